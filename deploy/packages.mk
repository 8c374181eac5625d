# What is shipped, and its checks: docs/getting-started/install.md.

DIST  ?= bin/dist
ARCH  ?= $(shell $(GO) env GOHOSTARCH)
IMAGE ?= localhost/sluice:$(subst +,_,$(VERSION))

release = DIST='$(DIST)' ARCH='$(ARCH)' IMAGE='$(IMAGE)' VERSION='$(VERSION)' REVISION='$(REVISION)' deploy/packages/release.sh

.PHONY: binary image packages sbom scan reproducible test-compose compose-drill packages-drill lint-shell

binary:
	@$(release) binary

image: binary ## build the container image as an archive in bin/dist, without a container engine (IMAGE=NAME:TAG ARCH=arm64)
	@$(release) image

packages: binary ## build the .deb and .rpm packages in bin/dist (ARCH=arm64)
	@$(release) packages

sbom: binary ## write a CycloneDX software bill of materials to bin/dist
	@$(release) sbom

scan: ## scan the source, or BINARY=FILE, for known vulnerabilities (VULNDB=URL or directory of the database)
	@deploy/packages/scan.sh

reproducible: ## build image, packages and SBOM twice, in different places, and compare the bytes
	@deploy/packages/reproducible.sh

# $(call with_podman,TOOLS,ARGUMENTS OF go test). Nothing can be downloaded inside.
with_podman = $(GO) mod download && tools=$$(deploy/tools.sh podman $(1)) && PATH=$$tools:$$PATH && \
	$(GO) test -tags deploy -count 1 -timeout 60m -v -exec '$(CURDIR)/deploy/test/engine/run.sh' $(2)

test-compose: ## start compose.yaml under podman and check that rows are stored (as root)
	@$(call require,micromamba apt namespaces) $(call with_podman,postgresql prometheus,-skip Drill ./deploy/test/compose)

compose-drill: ## test compose.yaml under load with node kills and log collection, and the Dockerfile (as root; ONLY=Stack selects tests)
	@$(call with_podman,postgresql prometheus telegraf debian-root,-run 'Drill.*$(ONLY)' ./deploy/test/compose)

packages-drill: ## .deb and .rpm under systemd, go install, SBOM, scan, and the runbook for an advisory (as root; ONLY=Runbook chooses tests)
	@$(GO) mod tidy -diff && cd / && $(GO) mod download github.com/tidwall/gjson@v1.18.0 github.com/tidwall/pretty@v1.2.0 github.com/tidwall/match@v1.1.1 github.com/tidwall/match@v1.2.0
	@$(call with_podman,debian-root nfpm cyclonedx-gomod govulncheck,-run '$(ONLY)' ./deploy/test/packages)

# These are older than the check.
UNLINTED := cmd/sluice/internal/inventory/script.sh bench/compare.sh deploy/dev.sh deploy/fuzz.sh

lint-shell: ## shellcheck
	@$(call require,clone) command -v shellcheck >/dev/null || { $(call require,apt) deploy/tools.sh shellcheck >/dev/null; } && \
	shellcheck -x $(filter-out $(UNLINTED),$(wildcard $(shell git ls-files --cached --others --exclude-standard '*.sh')))
