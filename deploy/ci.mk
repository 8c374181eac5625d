# The checks of each push: CONTRIBUTING.md.

.PHONY: ci ci-tools ci-release ci-e2e ci-shipped runner-postgres-client

# $(call timed,TITLE) precedes the targets of a stage.
timed = deploy/test/stage.sh '$(1)' $(MAKE) --no-print-directory -k

ci: export STAGE_TIMES := $(CURDIR)/bin/ci-times
ci: export SKIPPED_STEPS := $(CURDIR)/$(TEST_LOGS)/skipped-steps

# Downloads overlap the build. The previous release, the linters and ci-shipped use the CPU time that the tests leave while they wait.
ci: ## make test, the other tests of e2e, the model, TimescaleDB, the chart, Terraform, the release check and the linters; prints the time of each stage
	@mkdir -p bin && rm -f "$$STAGE_TIMES"; status=0; began=$$(date +%s); \
	$(call timed,Tools) ci-tools & tools=$$!; \
	$(call timed,Build) build || status=1; \
	wait $$tools && [ $$status = 0 ] || exit 1; \
	nice -n 19 $(call timed,Previous release) ci-release & release=$$!; \
	$(call timed,make test) test || status=1; \
	wait $$release || status=1; \
	nice -n 19 $(call timed,Linters and type checkers) -o build lint >bin/ci-lint.log 2>&1 & lint=$$!; \
	$(call timed,Model; TimescaleDB; deployment) -o build ci-shipped >bin/ci-shipped.log 2>&1 & shipped=$$!; \
	$(call timed,End-to-end tests and release check) ci-e2e || status=1; \
	wait $$shipped || status=1; \
	wait $$lint || status=1; \
	cat bin/ci-shipped.log bin/ci-lint.log; deploy/test/summary.sh $(TEST_LOGS); \
	printf '\n=== Stages, %d s in total\n' $$(($$(date +%s) - began)); cat "$$STAGE_TIMES"; exit $$status

ci-tools: test-deps
	@deploy/tools.sh release-check helm terraform terraform-provider-aws shellcheck golangci-lint scikit-learn python-lint mkdocs actionlint >/dev/null

ci-release:
	@bench/release.sh --quick

ci-e2e:
	@$(MAKE) --no-print-directory test-e2e-extended E2E='./e2e ./e2e/releasecheck' E2E_SKIP='|$$(E2E_SIMULATED)'

ci-shipped: test-model test-timescale-wasm test-chart test-terraform

# GitHub's runner has an older pg_dump than the server of the workflow, which would skip the test of dump and restore.
runner-postgres-client:
	sudo /usr/share/postgresql-common/pgdg/apt.postgresql.org.sh -y
	sudo apt-get install -y postgresql-client-18
	echo /usr/lib/postgresql/18/bin >>"$${GITHUB_PATH:-/dev/stdout}"
