# Sluice. `make help` lists the targets; the text comes from the ## comments, and the groups from deploy/help.awk.

DATA      ?= data/dev
MQTT_PORT ?= 1883
HTTP_PORT ?= 8080
SIMULATE  ?= 100
API       := http://127.0.0.1:$(HTTP_PORT)
# Without a tag, the commit tells builds apart, as rolling upgrades require.
RELEASE_VERSION := $(shell sed -n 's/^const Version = "\(.*\)"/\1/p' internal/lib/release/doc.go)
VERSION   := $(or $(shell git describe --tags --dirty --abbrev=12 2>/dev/null),$(RELEASE_VERSION)$(addprefix +,$(shell git describe --always --dirty --abbrev=12 2>/dev/null)))
REVISION  := $(shell git rev-parse HEAD 2>/dev/null)
GO        ?= go
SLUICE    := bin/sluice
DEV       := $(SLUICE) dev --data $(DATA) --mqtt-port $(MQTT_PORT) --http-port $(HTTP_PORT) --simulate $(SIMULATE)

# Everything is compiled as a release is, so that program, tests, image and other clones share one compilation.
export CGO_ENABLED := 0
# The linker strips debug information anyway. Without it, and with fewer garbage collections, compiling takes a third less time.
BUILD_FLAGS        := -trimpath -gcflags=all=-dwarf=false '-toolexec=env GOGC=400 GOMEMLIMIT=1GiB'
export GOFLAGS     := $(BUILD_FLAGS) $(filter-out $(BUILD_FLAGS),$(shell $(GO) env GOFLAGS 2>/dev/null))

.DEFAULT_GOAL := help
.PHONY: help build run up status logs health smoke-test down lint-go vet faults upgrade-drill sim mutations FORCE soak lint fmt bench bench-million bench-connections bench-console bench-failover bench-store bench-query bench-rivals bench-compare bench-guard bench-gossip fuzz clean

# $(call require,PREREQUISITES) starts a recipe line. If one is missing, the line is skipped and reported; in CI it fails.
require = deploy/test/require.sh $@ $(1) || exit $(if $(CI),1,0);

include $(wildcard deploy/*.mk)

help: ## list the targets
	@awk -f deploy/help.awk $(MAKEFILE_LIST)

build: ## build bin/sluice, one static binary
	@test -e $(SLUICE) || echo 'Building $(SLUICE). The first build takes several minutes; later builds take seconds.' >&2
	$(QUIET)$(GO) build -ldflags "-s -w -X main.version=$(VERSION) -X main.revision=$(REVISION)" -o $(SLUICE) ./cmd/sluice

# These targets hide the compiler's command line, so that the address of the console is easy to find.
run up: QUIET := @

run: build ## start three local nodes with 100 simulated devices, until Ctrl-C; the first build takes minutes
	@exec $(DEV)

up: build ## start the same cluster in the background
	@deploy/dev.sh up $(DATA) $(API) $(DEV)

status: ## show the nodes, shards and ledger of the local cluster
	@deploy/dev.sh status $(DATA) $(API) $(SLUICE)

logs: ## follow the nodes' logs
	@tail -n 20 -F $(DATA)/dev.log $(DATA)/n*.log

health: ## check the health and readiness of every node
	@deploy/dev.sh health $(DATA)

smoke-test: ## publish through each node, read back through another
	@$(SLUICE) smoke-test --data $(DATA)

down: ## stop the background cluster
	@deploy/dev.sh down $(DATA)

faults: build bin/sluice-mutations ## run each fault scenario once, on disks that simulate power loss (ONLY=F1,F4 SEED=7)
	$(GO) run ./e2e/faults/cmd/faults --binary $(SLUICE) --wrong bin/sluice-mutations $(if $(ONLY),--only $(ONLY)) --seed $(or $(SEED),1)
	$(if $(ONLY),,$(MAKE) faults-partial)

upgrade-drill: ## upgrade from the previous release under load, roll back, upgrade again and finish, with both stores (RELEASE=REVISION ONLY=files; DATABASE=superuser's URL adds TimescaleDB)
	UPGRADE_DRILL=1 UPGRADE_FROM=$(RELEASE) UPGRADE_DATABASE='$(DATABASE)' \
		$(GO) test -count 1 -timeout 30m -v -run 'RollingUpgrade$(if $(ONLY),Drill/($(ONLY)))' ./e2e

bin/sluice-mutations: FORCE
	$(GO) build -tags mutations -ldflags "-s -w" -o $@ ./cmd/sluice

FORCE:

sim: ## simulate nodes and shards under faults in virtual time; about two minutes (SIM_SEEDS=8, or SIM_SEED=7 for one seed)
	SIM_SEEDS=$${SIM_SEEDS:-8} $(GO) test -count 1 -timeout 60m -v -run 'SurviveWhatever|KeepsItsPromises|LoseNothingWhatever|DisksThatLie' ./internal/testing/simcluster ./e2e/sim

.PHONY: sim-mutations
sim-mutations: ## verify that the simulation of the broker detects each injected bug
	@deploy/test/sim-mutations.sh

.PHONY: model replay
model: ## random sequences of operator actions, compared with a model (SEEDS=300 SEED=1 PARALLEL=4, or PLAN='postgres backup restore'; BINARY=FILE, REDUCE=1, TIMESCALE=directory of its postgres)
	MODEL_SEED=$(SEED) MODEL_SEEDS=$(or $(SEEDS),$(if $(SEED),1,300)) MODEL_PLAN='$(PLAN)' MODEL_REDUCE=$(REDUCE) MODEL_BINARY=$(abspath $(BINARY)) \
		MODEL_TIMESCALE=$(abspath $(TIMESCALE)) $(GO) test -count 1 -timeout 0 -parallel $(or $(PARALLEL),4) -v -run TestSeeds ./e2e/model

replay: ## replay the recordings in SLUICE_DATA over MQTT during a migration, kill -9, a resize, a restore and a rollback (DATABASE=TimescaleDB URL)
	@MODEL_DATABASE='$(or $(DATABASE),local)' MODEL_PLAN='$(PLAN)' MODEL_BINARY=$(abspath $(BINARY)) \
		$(GO) test -count 1 -timeout 0 -v -run TestReplay ./e2e/model

# With CI set, a missing tool fails the run instead of skipping it.
.PHONY: fleet
fleet: $(if $(BINARY),,build) ## check the cookbook and the console against the reference fleet during ingest (DEVICES=100000 NODES=3 SEED=7 ONLY=Console; STORE=postgres or DATABASE=URL of an empty one)
	@cd e2e/fleetcheck && CI=1 FLEET_DEVICES=$(or $(DEVICES),10000) FLEET_NODES=$(or $(NODES),1) FLEET_SEED=$(SEED) FLEET_ONLY='$(ONLY)' \
		FLEET_STORE=$(if $(DATABASE),postgres,$(or $(STORE),embedded)) FLEET_DATABASE='$(DATABASE)' FLEET_BINARY='$(abspath $(or $(BINARY),$(SLUICE)))' \
		$(GO) test -count 1 -timeout 0 -run TestReferenceFleet

.PHONY: bench-rules
bench-rules: $(if $(BINARY),,build) ## the CPU time of ingest in two clusters, without rules and with 100 (DEVICES=100000 RATE=8000)
	@cd e2e/fleetcheck && FLEET_DEVICES=$(or $(DEVICES),100000) FLEET_RATE=$(or $(RATE),8000) \
		FLEET_BINARY='$(abspath $(or $(BINARY),$(SLUICE)))' $(GO) test -count 1 -timeout 0 -run TestRuleCost

.PHONY: bench-apply
bench-apply: $(if $(BINARY),,build) ## the p99 of PUBACK at half load, with and without an apply of 200 rules (DEVICES=1000000 NODES=3 ROUNDS=3)
	@cd e2e/fleetcheck && FLEET_DEVICES=$(or $(DEVICES),1000000) FLEET_NODES=$(or $(NODES),3) FLEET_ROUNDS=$(or $(ROUNDS),3) \
		FLEET_BINARY='$(abspath $(or $(BINARY),$(SLUICE)))' $(GO) test -count 1 -timeout 0 -run TestApplyLatency

.PHONY: fleet-sensors
fleet-sensors: $(if $(BINARY),,build) ## check totals and alerts of each sensor type, before and after retention (DEVICES=100000 STORE=postgres DATABASE=URL)
	@cd e2e/fleetcheck && CI=1 FLEET_DEVICES=$(or $(DEVICES),100000) FLEET_NODES=$(or $(NODES),1) \
		FLEET_STORE=$(if $(DATABASE),postgres,$(or $(STORE),embedded)) FLEET_DATABASE='$(DATABASE)' FLEET_BINARY='$(abspath $(or $(BINARY),$(SLUICE)))' \
		$(GO) test -count 1 -timeout 0 -v -run TestDeclaredSensors

.PHONY: bench-declared
bench-declared: $(if $(BINARY),,build) ## the CPU time of queries on undeclared and declared sensors, beside the previous release (DEVICES=100000 BEFORE=BINARY)
	@before=$(or $(BEFORE),$$(bench/release.sh)) && before=$$(realpath "$$before") && cd e2e/fleetcheck && \
		FLEET_DEVICES=$(or $(DEVICES),100000) FLEET_NODES=1 FLEET_BEFORE="$$before" FLEET_BINARY='$(abspath $(or $(BINARY),$(SLUICE)))' \
		$(GO) test -count 1 -timeout 0 -run TestCostOfDeclaredQueries

.PHONY: bench-sensors
bench-sensors: $(if $(BINARY),,build) ## the ingest capacity of one node with declared sensors, beside the previous release (DEVICES=100000 BEFORE=BINARY)
	@before=$(or $(BEFORE),$$(bench/release.sh)) && before=$$(realpath "$$before") && cd e2e/fleetcheck && \
		FLEET_DEVICES=$(or $(DEVICES),100000) FLEET_NODES=1 FLEET_BEFORE="$$before" FLEET_BINARY='$(abspath $(or $(BINARY),$(SLUICE)))' \
		$(GO) test -count 1 -timeout 0 -run TestCapacityWithDeclarations

.PHONY: bench-peers
bench-peers: test-deps $(if $(BINARY),,build) ## find one faulty meter in the reference fleet, and measure the CPU time that a comparison adds to ingest (DEVICES=100000 RATE=8000)
	@cd e2e/fleetcheck && FLEET_DEVICES=$(or $(DEVICES),100000) FLEET_RATE=$(or $(RATE),8000) \
		FLEET_BINARY='$(abspath $(or $(BINARY),$(SLUICE)))' $(GO) test -count 1 -timeout 0 -run TestPeer

.PHONY: bench-coap
bench-coap: ## the CPU time of a CoAP message beside MQTT, and the memory of idle DTLS sessions (SESSIONS=100000)
	@$(GO) test -run '^$$' -bench CoAPBesideMQTT -benchtime 5x ./e2e
	@$(GO) test -run '^$$' -bench IdleSession -benchtime $(or $(SESSIONS),100000)x ./internal/features/coap

.PHONY: tune-detector
tune-detector: ## choose the detector's constants with one set of SLUICE_DATA left out at a time, and remove each of its signals
	$(GO) test -run '^$$' -bench 'LeaveOneSetOut|WithoutEachSignal' -benchtime 1x -timeout 0 ./anomaly

.PHONY: elasticity-drill
elasticity-drill: ## scale from 3 to 15 nodes and back under a fivefold load, without rejected messages (NODES=9 DEVICES=100)
	SLUICE_DRILL_NODES=$(or $(NODES),15) SLUICE_DRILL_DEVICES=$(or $(DEVICES),60) $(GO) test -count 1 -timeout 60m -v -run ElasticityDrill ./e2e

mutations: bin/sluice-mutations ## verify that the checks detect every injected bug
	$(GO) run ./e2e/faults/cmd/faults mutations --binary bin/sluice-mutations --dir $${TMPDIR:-/tmp}/sluice-mutations

.PHONY: test-analysis bench-tier
test-analysis: ## read the tier in SeaweedFS with DuckDB and pyspark (examples/tier)
	@tools=$$(deploy/tools.sh analysis seaweedfs) && PATH=$$tools:$$PATH JAVA_HOME= ANALYSIS_PYTHON=$${tools%%:*}/python $(GO) test -count 1 -timeout 30m -run SparkAndDuckDB ./e2e

bench-tier: ## queries and node operations with a tier in SeaweedFS, at 30 ms per request (INTERVAL=10s between messages, DAYS=30)
	@tools=$$(deploy/tools.sh seaweedfs) && PATH=$$tools:$$PATH BENCH_TIER=$(or $(INTERVAL),10s) BENCH_TIER_DAYS=$(DAYS) $(GO) test -count 1 -p 1 -timeout 90m -v \
		-run 'CostOfADevicesMonth|TierKeepsNodesLight' ./internal/features/retention/tiering ./e2e

.PHONY: dr-drill
dr-drill: ## destroy a cluster under load, restore it from S3 onto new nodes and fail back; prints RTO and RPO (DEVICES=10000)
	@tools=$$(deploy/tools.sh seaweedfs) && cd e2e && PATH=$$tools:$$PATH DR_DRILL_DEVICES=$(or $(DEVICES),10000) $(GO) test -count 1 -timeout 60m -run DisasterRecoveryDrill

soak: build bin/sluice-mutations ## inject random faults for ten minutes, in one long-running cluster and as separate scenarios (SLUICE_SOAK_SEED, SLUICE_SOAK_DURATION)
	@seed=$${SLUICE_SOAK_SEED:-$$(date +%s)}; length=$${SLUICE_SOAK_DURATION:-10m}; set -e; \
	SLUICE_SOAK_DURATION=$$length SLUICE_SOAK_SEED=$$seed $(GO) test -count 1 -timeout 0 -v -run Soak ./e2e; \
	$(GO) run ./e2e/faults/cmd/faults --binary $(SLUICE) --wrong bin/sluice-mutations --seed $$seed --for $$length

lint: lint-go lint-shell ## gofmt, vet, go mod tidy, golangci-lint, shellcheck, ESLint, tsc, ruff, mypy, actionlint and the manual

vet: ## gofmt and go vet
	@test -z "$$(gofmt -l .)" || { gofmt -l .; echo "run make fmt"; exit 1; }
	$(GO) vet -tags deploy ./...

# Cached findings name the files of the checkout that produced them, so checkouts cannot share the cache.
lint-go: export GOLANGCI_LINT_CACHE := $(CURDIR)/bin/lint-cache
lint-go: ## go mod tidy and golangci-lint, which includes gofmt and vet
	$(GO) mod tidy -diff && cd bench/rivals && $(GO) mod tidy -diff
	tools=$$(deploy/tools.sh golangci-lint) && GOGC=400 GOMEMLIMIT=4GiB $$tools/golangci-lint run --build-tags deploy ./...

fmt: ## gofmt everything
	gofmt -w .

.PHONY: bench-tools
bench-tools: build ## build bin/sluice-bench, which has the benchmarks of single components
	$(GO) build -ldflags "-s -w -X main.version=$(VERSION)" -o bin/sluice-bench ./bench/cmd/sluice-bench

bench-failover: bench-tools ## measure failover time over 50 leader kills, and elections on a busy machine
	$(SLUICE) bench failover --kills 50
	bin/sluice-bench elections --duration 1m

bench: bench-tools ## measure acknowledged messages per second, latency, CPU and log bytes per message
	bin/sluice-bench ingest

bench-rivals: build bin/nats-server bin/mosquitto bin/floor ## the same loads on Sluice, mosquitto and nats-server; the report is bin/compare.html (ARGS='--rounds 1')
	$(SLUICE) bench compare --html bin/compare.html $(ARGS)

bench-query: build bin/duckdb ## CPU time of queries on 150 and 100,000 devices in Sluice, VictoriaMetrics and DuckDB; keeps its data (ARGS='-only topk', ARGS='-parts dashboard,latency')
	$(GO) run ./bench/query -sluice $(SLUICE) $(ARGS)

bin/duckdb:
	@mkdir -p bin; if have=$$(command -v duckdb); then ln -sf "$$have" $@; \
	elif command -v micromamba >/dev/null; then micromamba create -y -q -p "$(CURDIR)/bin/conda-duckdb" -c conda-forge duckdb-cli && ln -sf conda-duckdb/bin/duckdb $@; \
	else echo "duckdb is missing: install its command line, or micromamba" >&2; exit 1; fi

bin/floor: FORCE
	$(QUIET)$(GO) build -o $@ ./bench/floor/cmd/floor

bin/nats-server:
	GOBIN="$(CURDIR)/bin" $(GO) install github.com/nats-io/nats-server/v2@v2.15.3

bin/mosquitto:
	@mkdir -p bin; if have=$$(PATH=$$PATH:/usr/sbin; command -v mosquitto); then ln -sf "$$have" $@; \
	elif command -v micromamba >/dev/null; then micromamba create -y -q -p "$(CURDIR)/bin/conda" -c conda-forge mosquitto && ln -sf conda/sbin/mosquitto $@; \
	else echo "mosquitto is missing: apt-get install mosquitto, or install micromamba" >&2; exit 1; fi

bench-million: build ## the highest rate that passes with a million devices, beside the previous release, then faults at 70% of it; 12 GiB of memory, 90 minutes; report in bin/million.html (BEFORE=BINARY ARGS='--duration 150s')
	@before=$(or $(BEFORE),$$(bench/release.sh)) && \
		$(SLUICE) bench million --capacity --baseline "$$before" --sample 100 --html bin/million.html $(ARGS)

.PHONY: bench-budget
bench-budget: $(if $(BINARY),,build) ## CPU, syncs and traffic of a small load with a latency budget of 50 ms, beside the default and the previous release (ROUNDS=3 BEFORE=BINARY)
	@before=$(or $(BEFORE),$$(bench/release.sh)) && before=$$(realpath "$$before") && cd bench/scenarios && BUDGET_BEFORE="$$before" \
		BUDGET_BINARY='$(abspath $(or $(BINARY),$(SLUICE)))' BUDGET_ROUNDS=$(or $(ROUNDS),3) $(GO) test -count 1 -timeout 0 -run TestLatencyBudget

.PHONY: bench-rounds
bench-rounds: $(if $(BINARY),,build) ## rates of busy clients and syncs of sparse fleets with a latency budget of 50 ms, beside the default and the previous release (ROUNDS=3 BEFORE=BINARY)
	@before=$(or $(BEFORE),$$(bench/release.sh)) && before=$$(realpath "$$before") && cd bench/scenarios && BUDGET_BEFORE="$$before" \
		BUDGET_BINARY='$(abspath $(or $(BINARY),$(SLUICE)))' BUDGET_ROUNDS=$(or $(ROUNDS),3) $(GO) test -vet=off -count 1 -timeout 0 -run TestRoundsKeep

.PHONY: bench-database
bench-database: $(if $(BINARY),,build) ## CPU, WAL, disk and read times of a local, otherwise idle TimescaleDB, beside the previous release (DATABASE=superuser's URL, or three for simultaneous runs; DEVICES=100000 INTERVAL=10s DURATION=1h WINDOW=15m SHARDS=24)
	@test -n '$(DATABASE)' || { echo "DATABASE is not set" >&2; exit 2; }
	@base=$(or $(BASE_BINARY),$$(bench/release.sh)) && cd bench/million && COST_BINARIES="$$base:$(abspath $(or $(BINARY),$(SLUICE)))" COST_DATABASE='$(DATABASE)' \
		COST_DEVICES=$(or $(DEVICES),100000) COST_INTERVAL=$(or $(INTERVAL),10s) COST_DURATION=$(or $(DURATION),1h) COST_WINDOW=$(or $(WINDOW),15m) \
		COST_SHARDS=$(or $(SHARDS),24) $(GO) test -count 1 -parallel 3 -timeout 0 -run TestDatabaseCost

.PHONY: bench-pipeline
bench-pipeline: $(if $(BINARY),,build) ## cost in TimescaleDB and losses after kill -9, beside Mosquitto with Telegraf and the last release (TIMESCALE=directory of its PostgreSQL programs; DEVICES=10000 RATE=10000 DURATION=90s WINDOW=1m VALUES=5 FAULTS=0 ONLY='telegraf|rows')
	@test -n '$(TIMESCALE)' || { echo "TIMESCALE is not set" >&2; exit 2; }
	@tools=$$(deploy/tools.sh mosquitto telegraf-pipeline) && before=$(or $(BEFORE),$$(bench/release.sh)) && before=$$(realpath "$$before") && \
		cd bench/pipeline && PATH=$$tools:$$PATH PIPELINE_TIMESCALE='$(abspath $(TIMESCALE))' PIPELINE_BEFORE="$$before" \
		PIPELINE_BINARY='$(abspath $(or $(BINARY),$(SLUICE)))' PIPELINE_DEVICES=$(or $(DEVICES),10000) PIPELINE_RATE=$(or $(RATE),10000) \
		PIPELINE_DURATION=$(or $(DURATION),90s) PIPELINE_WINDOW=$(or $(WINDOW),1m) PIPELINE_VALUES=$(or $(VALUES),5) PIPELINE_FAULTS=$(or $(FAULTS),1) \
		$(GO) test -count 1 -timeout 0 -v -run 'TestPipelines/($(ONLY))'

.PHONY: bench-layout
bench-layout: ## CPU, WAL, disk and read times of TimescaleDB's layouts, beside those of 1.1 and a plain hypertable (DATABASE=superuser's URL; ONLY=ADay, TheIndex or Rows; DEVICES=1000)
	@test -n '$(DATABASE)' || { echo "DATABASE is not set" >&2; exit 2; }
	@TEST_DATABASE_URL='$(DATABASE)' LAYOUT_DEVICES=$(DEVICES) $(GO) test -run '^$$' -bench 'LayoutOf$(ONLY)' -benchtime 1x -timeout 0 ./store/postgres

bench-connections: ## 500,000 clients on one node over an in-memory listener, without sockets; needs 4 GiB of memory (CLIENTS=100000)
	$(GO) test -run '^$$' -bench InMemoryConnections -benchtime $(or $(CLIENTS),500000)x -timeout 30m ./internal/node

bench-console: bench-tools ## measure console page size and load time with a million devices; needs 3 GiB of memory per node (ARGS='--nodes 1')
	bin/sluice-bench console $(ARGS)

bench-store: ## measure latency and CPU of querying one device's last hour among 100 M samples; generates 400 MB once (SLUICE_BENCH_STORE)
	@uptime
	SLUICE_BENCH_STORE=$${SLUICE_BENCH_STORE:-$${TMPDIR:-/tmp}/sluice-bench-store} $(GO) test -run x -bench LastHourOfLarge -benchtime 150x ./store/parquet
	@uptime

bench-compare: ## compare the benchmarks of the working tree with another revision (BASE=v1 PKG=./wal BENCH=StoreLogs ROUNDS=10)
	@bench/compare.sh "$(or $(BASE),HEAD~1)" "$(or $(PKG),$(error name a package: PKG=./wal))" "$(or $(BENCH),.)" $(ROUNDS)

bench-gossip: ## simulate gossip in a cluster sized for 100 M devices: convergence, failures, traffic (NODES=99 for another size)
	SLUICE_GOSSIP_NODES=$(or $(NODES),planned) $(GO) test -count 1 -timeout 60m -v -run Gossip ./bench/plan

bench-guard: ## find CPU regressions per message stage since the last release (BASE=v1 ONLY='parse|log' ROUNDS=9 TOLERANCE=10)
	@$(GO) run ./bench/guard $(if $(BASE),-base '$(BASE)') $(if $(ONLY),-only '$(ONLY)') $(if $(ROUNDS),-rounds $(ROUNDS)) $(if $(TOLERANCE),-tolerance $(TOLERANCE))

fuzz: ## every fuzz target for 20 seconds
	@deploy/fuzz.sh 20s

clean: ## remove build output and local cluster data
	rm -rf bin data
