# The test suites: CONTRIBUTING.md.

.PHONY: check test test-all test-extended test-deps test-unit test-packages test-serial
.PHONY: test-e2e test-e2e-main test-e2e-extended test-simulated test-deferred
.PHONY: test-race test-race-all test-stress test-database test-jobs test-timescale test-timescale-wasm test-model test-deploy

# Property tests are reproducible. RAPID_SEED=0 draws a new seed for each test.
export RAPID_SEED ?= 1

TEST_LOGS := bin/test
JOBS      ?= 2
# Failed tests keep the logs of their nodes here.
export TEST_NODE_LOGS := $(CURDIR)/$(TEST_LOGS)/nodes
# Vet runs separately. Many tests wait more than they compute, so more of them run at once than a small machine has cores.
TEST_FLAGS := -vet=off -parallel 4 -exec "'$(CURDIR)/deploy/test/tmpfs.sh'"
# Runs go test, prints one line per package and the failures, and keeps the full log for the summary.
TEST_FORMAT := standard-quiet
go_test = tools=$$(deploy/tools.sh gotestsum) && \
	$$tools/gotestsum --format $(TEST_FORMAT) --hide-summary skipped --jsonfile $(TEST_LOGS)/$@.json -- $(TEST_FLAGS) -count 1

E2E := ./e2e ./e2e/memorycap ./e2e/faults ./e2e/model ./e2e/releasecheck
# The tests of e2e that make test runs: some on real processes, which need only PostgreSQL, and all that can be simulated.
E2E_MAIN      = ^($(shell sed -n '/^Test/p' e2e/main-suite.txt | paste -sd '|'))$$
E2E_SIMULATED = ^($(shell awk -f deploy/test/simulated.awk e2e/*_test.go | paste -sd '|'))$$
# The slowest packages start first, so that none of them runs alone at the end.
SLOW := ./store/postgres ./internal/node ./anomaly ./broker ./cluster/mux
# These packages spend their time in simulations and property tests. A second thread only adds wake-ups and idle marking there.
SERIAL := ./shard ./internal/testing/simcluster ./wal ./shard/machine ./e2e/sim ./internal/features/retention/tiering ./internal/testing/simcluster/ageing
UNIT    = $(SLOW) $$($(GO) list -f '{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}' ./... | grep -v $(patsubst ./%,-e '/sluice/%$$',$(E2E) $(SLOW) $(SERIAL)))
RACE := ./shard ./wal ./broker $(addprefix ./cluster/,mux raftgroup meta gossip detector) ./broker/pubsub ./broker/ingest ./shard/flush ./broker/poll ./internal/testing/testbin
RACE += $(addprefix ./internal/edge/,queue local relay managed uplink) ./internal/features/sites
RACE += $(addprefix ./store/,parquet archive postgres) ./api/client ./internal/httpapi ./internal/console ./internal/control/coordinator ./e2e/api
RACE += $(addprefix ./internal/features/alerts/,history notify) $(addprefix ./shard/query/,aggregate export querymem stream promql/engine)
# The tests that make test left to make test-all (testenv.Extended).
DEFERRED := $(CURDIR)/$(TEST_LOGS)/deferred

submake = $(MAKE) --no-print-directory -j $(JOBS) -k
# $(call stage,TITLE)
stage = printf '\n=== %s %s\n' "$$(date +%T)" '$(1)'

check: vet ## gofmt, vet and the short tests; needs only Go
	@$(GO) test $(TEST_FLAGS) -short -p 4 $(SERIAL) $(UNIT)

test test-extended: export SKIPPED_STEPS := $(CURDIR)/$(TEST_LOGS)/skipped-steps

test: ## the package tests, the features on simulated clusters, and the main tests with real processes; installs PostgreSQL
	@rm -rf $(TEST_LOGS) && mkdir -p $(TEST_LOGS)
	@deploy/test-deps.sh main
	@status=0; export TEST_DEFERRED='$(DEFERRED)'; \
	$(call stage,Package tests and end-to-end tests); $(submake) test-packages test-e2e-main test-simulated test-serial || status=$$?; \
	deploy/test/summary.sh $(TEST_LOGS) && exit $$status

test-all: test ## make test, then linters, the race detector, deployment, browsers and third-party clients (JOBS=2 steps at a time)
	@$(MAKE) --no-print-directory test-extended

# The end-to-end tests run alone: a cluster costs CPU for as long as it lives, so slowing them down adds work.
test-extended:
	@$(call stage,1/4 Test tools and builds); $(submake) test-deps build bin/sluice-mutations
	@status=0; $(call stage,2/4 Remaining end-to-end tests); $(submake) test-e2e-extended || status=$$?; \
	$(call stage,3/4 Race detector; deferred tests; deployment; linters); \
	$(submake) -o build test-race test-deferred test-deploy test-monitoring lint || status=$$?; \
	$(call stage,4/4 Rehearsal of production); $(submake) -o build rehearsal-short BUSY=1 || status=$$?; \
	deploy/test/summary.sh $(TEST_LOGS) && exit $$status

test-deps: ## install the tools of all tests (Debian packages, npm packages, pandas)
	@deploy/test-deps.sh

test-unit: test-packages test-serial ## all package tests, including the long ones

test-packages:
	@$(go_test) -p 4 -timeout 30m $(UNIT)

test-serial:
	@export GOGC=400; $(go_test) -p 3 -cpu 1 -timeout 30m $(SERIAL)

test-deferred:
	@test -s '$(DEFERRED)' || { echo "no deferred tests are listed: run make test first" >&2; exit 2; }
	@$(go_test) -p 3 -timeout 30m -run "$$(cut -f 2 '$(DEFERRED)' | paste -sd '|')" $$(cut -f 1 '$(DEFERRED)' | sed 's|^$(CURDIR)|.|' | awk '!seen[$$0]++')

# A dozen nodes share the machine. If each spins on all cores, the tests take a third more CPU time.
test-e2e test-e2e-main test-e2e-extended test-race-all: export TEST_CHILD_GOMAXPROCS ?= $(shell echo $$((($$(getconf _NPROCESSORS_ONLN) + 1) / 2)))
test-e2e test-e2e-main test-e2e-extended: TEST_FORMAT := testname

test-e2e test-e2e-extended test-race-all: export TEST_CLUSTER := processes

test-e2e: ## all end-to-end tests on real processes
	@$(go_test) -p 2 -parallel 3 -timeout 60m $(E2E)

test-e2e-main:
	@$(go_test) -parallel 2 -timeout 30m -run '$(E2E_MAIN)' ./e2e

test-simulated: ## the end-to-end tests that run on simulated clusters (COUNT=20)
	@$(go_test) -parallel 2 -timeout 60m -count $(or $(COUNT),1) -run '$(E2E_SIMULATED)' ./e2e

test-e2e-extended:
	@$(go_test) -p 2 -parallel 6 -timeout 60m -skip '$(E2E_MAIN)$(E2E_SKIP)' $(E2E)

# One test per package at a time: instrumented clusters in one process starve each other.
test-race: ## the concurrent packages and one cluster test under the race detector
	@$(call require,cgo) export CGO_ENABLED=1; \
	$(GO) test $(TEST_FLAGS) -race -parallel 1 -count 1 -timeout 30m -p 3 -short $(RACE) && \
	$(GO) test $(TEST_FLAGS) -race -count 1 -timeout 30m -run '^TestKillOfAnyNodeLosesNothingAndStoresNothingTwice$$/^n0$$' ./e2e

# -cpu 1: in long simulations the detector crashes when synctest timers fire on two threads (golang/go#78156).
test-race-all: test-deps ## all package and end-to-end tests under the race detector (slow)
	@export CGO_ENABLED=1; $(go_test) -race -cpu 1 -p 2 -parallel 1 -timeout 6h ./...

test-stress: ## run the concurrent packages ten times, all at once, to find flaky tests (COUNT=10 PKG=./shard)
	@export TEST_DEFERRED=/dev/null; $(go_test) -count $(or $(COUNT),10) -p 20 -timeout 0 $(or $(PKG),$(RACE))

test-database: ## the tests of store/postgres against your own server (DATABASE=postgres://superuser:password@host:port/postgres)
	@test -n '$(DATABASE)' || { echo "DATABASE is not set" >&2; exit 2; }
	@deploy/test-deps.sh main
	@TEST_DATABASE_URL='$(DATABASE)' $(GO) test -count 1 -timeout 30m ./store/postgres

# The tests that make test has deferred in this package are those of the WebAssembly TimescaleDB.
test-timescale-wasm:
	@$(go_test) -timeout 30m -run "$$(grep '/store/postgres	' '$(DEFERRED)' | cut -f 2 | paste -sd '|')" ./store/postgres

# TestWriterProcess is the child process of other tests.
test-timescale: ## all tests that use a native TimescaleDB; fails if one is skipped (TIMESCALE=directory of its PostgreSQL programs)
	@test -n '$(TIMESCALE)' || { echo "TIMESCALE is not set" >&2; exit 2; }
	@deploy/test-deps.sh
	@tools=$$(deploy/tools.sh gotestsum) && mkdir -p $(TEST_LOGS) && export CI=1 JOBS_SEED=$(or $(SEED),1) UPGRADE_DRILL=1 && \
	run() { $(GO) run ./deploy/test/timescale '$(abspath $(TIMESCALE))' $$tools/gotestsum --format testname --jsonfile $(TEST_LOGS)/$@-$$1.json -- \
		-vet=off -parallel 4 -count 1 -timeout 60m -run "$$2" -skip TestWriterProcess $$3 && ! grep '"Action":"skip"' $(TEST_LOGS)/$@-$$1.json; }; status=0; \
	run store . ./store/postgres || status=1; \
	run e2e 'OneAnswer|^TestTable(Takes|Of|Window)|RegroupingKeeps|TieredReadings.*Database|RollingUpgradeDrill/timescaledb' ./e2e || status=1; \
	run model 'TestSeeds|KnownFaults|MeetAtAChunk' ./e2e/model || status=1; \
	exit $$status

test-model:
	@$(go_test) -parallel 3 -timeout 30m -run TestSeeds ./e2e/model

test-jobs: ## interrupt TimescaleDB's scheduled jobs by readers, dumps and a crash; takes up to 8 minutes (TIMESCALE=directory of its PostgreSQL programs; SEED=1)
	@test -n '$(TIMESCALE)' || { echo "TIMESCALE is not set" >&2; exit 2; }
	@JOBS_TIMESCALE='$(TIMESCALE)' JOBS_SEED=$(or $(SEED),1) $(GO) test -count 1 -v -timeout 40m -run ScheduledJobs ./store/postgres

test-deploy: test-kubernetes test-terraform test-compose ## check the Helm chart, Terraform and compose.yaml, including one installation in real pods

.PHONY: release-check test-inputs
release-check: ## compare new and upgraded clusters and the chart with the previous release (BEFORE=REVISION AFTER=REVISION BINARY=FILE ONLY=new|upgraded|chart VERBOSE=1)
	@deploy/tools.sh release-check helm >/dev/null
	@CI=1 RELEASE_BEFORE='$(BEFORE)' RELEASE_AFTER='$(AFTER)' RELEASE_BINARY='$(abspath $(BINARY))' RELEASE_VERBOSE='$(VERBOSE)' \
		$(GO) test $(TEST_FLAGS) -count 1 -timeout 60m -v -run '/($(ONLY))' ./e2e/releasecheck

test-inputs: $(if $(BINARY),,build edge bin/sluice-mutations) ## run the reported cases in INPUTS, and list right, wrong and not run (ONLY='analytics ops3/05' SKIP=storage JOBS=2 PORT=21000)
	@DASHBOARD=$(abspath deploy/grafana/dashboards/device.json) python3 -B e2e/inputs/run.py --binary '$(or $(BINARY),$(SLUICE))' --inputs '$(or $(INPUTS),../shared/inputs)' --jobs $(JOBS) \
		$(addprefix --port=,$(PORT)) $(addprefix --skip=,$(SKIP)) $(ONLY)
