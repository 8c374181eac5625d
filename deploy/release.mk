# Releases and the manual: CONTRIBUTING.md.

RELEASE_DIR   := bin/release
RELEASE_ARCHS ?= amd64 arm64
MACOS_ARCHS   ?= arm64
RELEASE_IMAGE ?= ghcr.io/sluice-iot/sluice:$(RELEASE_VERSION)

.PHONY: release publish chart macos-binary vet-macos docs docs-serve lint-workflows
lint: docs lint-workflows

release: ## build the files of a release in bin/release (RELEASE_ARCHS="amd64 arm64" MACOS_ARCHS=arm64)
	@rm -rf $(RELEASE_DIR)
	@set -e; build() { $(MAKE) --no-print-directory DIST=$(RELEASE_DIR) VERSION=$(RELEASE_VERSION) "$$@"; }; \
	for arch in $(RELEASE_ARCHS); do build image packages sbom ARCH=$$arch IMAGE=$(RELEASE_IMAGE); done; \
	for arch in $(MACOS_ARCHS); do build macos-binary ARCH=$$arch; done; \
	build edge-packages chart wheel docs
	@tar -czf $(RELEASE_DIR)/sluice-manual.tar.gz -C bin site
	@awk '/^## / { on = $$2 == "$(RELEASE_VERSION)"; next } on' CHANGELOG.md >$(RELEASE_DIR)/CHANGES.md
	@cd $(RELEASE_DIR) && sums=$$(sha256sum -- *) && echo "$$sums" >SHA256SUMS

publish: ## push the image, and upload bin/release as a draft GitHub release; the commit must have its version as a tag
	@test '$(VERSION)' = 'v$(RELEASE_VERSION)' || { echo "this tree is $(VERSION), not a clean checkout of the tag v$(RELEASE_VERSION)" >&2; exit 2; }
	@test -z "$$GITHUB_ACTOR" || printenv GH_TOKEN | podman login ghcr.io --username "$$GITHUB_ACTOR" --password-stdin
	deploy/packages/push.sh 'docker://$(RELEASE_IMAGE)' $(RELEASE_ARCHS:%=$(RELEASE_DIR)/sluice-image-%.tar)
	gh release create '$(VERSION)' --draft --verify-tag --title 'Sluice $(RELEASE_VERSION)' --notes-file $(RELEASE_DIR)/CHANGES.md $(RELEASE_DIR)/*

chart: ## package the Helm chart in bin/dist
	@tools=$$(deploy/tools.sh helm) && $$tools/helm package deploy/helm/sluice --destination $(DIST)

macos-binary:
	@$(release) macos-binary

vet-macos: ## compile all programs and tests for macOS
	GOOS=darwin GOARCH=arm64 $(GO) vet -tags deploy ./...

mkdocs = tools=$$(deploy/tools.sh mkdocs) && NO_MKDOCS_2_WARNING=1 $$tools/mkdocs

docs: ## build the manual in bin/site, and check its links and anchors
	@$(call require,micromamba) $(mkdocs) build --strict

docs-serve: ## serve the manual at http://127.0.0.1:8000
	@$(mkdocs) serve

lint-workflows: ## actionlint
	@$(call require,micromamba) tools=$$(deploy/tools.sh actionlint) && $$tools/actionlint .github/workflows/*.yml
