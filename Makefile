# Sluice. `make help` lists the targets; the text comes from the ## comments.

DATA      ?= data/dev
MQTT_PORT ?= 1883
HTTP_PORT ?= 8080
SIMULATE  ?= 100
API       := http://127.0.0.1:$(HTTP_PORT)
VERSION   := $(shell git describe --tags --always --dirty --abbrev=12 2>/dev/null || echo 0.0.0-dev)
REVISION  := $(shell git rev-parse HEAD 2>/dev/null)
GO        ?= go
SLUICE    := bin/sluice
DEV       := $(SLUICE) dev --data $(DATA) --mqtt-port $(MQTT_PORT) --http-port $(HTTP_PORT) --simulate $(SIMULATE)

# Everything is compiled as a release is, so that program, tests, image and other clones share one compilation.
export CGO_ENABLED := 0
export GOFLAGS     := $(filter-out -trimpath,$(shell $(GO) env GOFLAGS 2>/dev/null)) -trimpath

.DEFAULT_GOAL := help
.PHONY: help build run up status logs health smoke-test down test test-deps test-unit test-database test-e2e test-deploy faults upgrade-drill sim mutations FORCE soak lint fmt bench bench-million bench-console bench-failover bench-store bench-rivals bench-compare bench-guard bench-gossip fuzz clean

include $(wildcard deploy/*.mk)

help: ## list the targets
	@awk -F ':.*## ' '/^[a-z0-9-]+:.*## / { printf "  %-18s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

build: ## build bin/sluice, one static binary
	$(QUIET)$(GO) build -ldflags "-s -w -X main.version=$(VERSION) -X main.revision=$(REVISION)" -o $(SLUICE) ./cmd/sluice

# What they print first is the address of the console.
run up: QUIET := @

run: build ## three nodes in three zones on loopback with 100 simulated devices, until Ctrl-C
	@exec $(DEV)

up: build ## the same in the background
	@deploy/dev.sh up $(DATA) $(API) $(DEV)

status: ## nodes, shards and ledger of the cluster that up or run started, from a node that answers
	@deploy/dev.sh status $(DATA) $(API) $(SLUICE)

logs: ## follow the nodes' logs
	@tail -n 20 -F $(DATA)/dev.log $(DATA)/n*.log

health: ## ask every node whether it is healthy and ready
	@deploy/dev.sh health $(DATA)

smoke-test: ## publish through each node, read back through another
	@$(SLUICE) smoke-test --data $(DATA)

down: ## stop the cluster that up started
	@deploy/dev.sh down $(DATA)

test: test-deps lint test-unit test-e2e test-monitoring test-deploy ## install what the tests need, lint, and run all of them

test-deps: ## install what the tests need (Debian packages, npm packages, pandas)
	@deploy/test-deps.sh

# These take minutes: last, they would run alone. The second and third mostly wait, so they run beside one that computes.
SLOW := ./store/postgres ./broker ./cluster/mux ./shard ./bench/sim ./wal ./node

test-unit: ## the tests of the packages
	$(GO) test -p 2 -parallel 4 -count 1 -timeout 20m $(SLOW) $$($(GO) list ./... | grep -v -e /e2e -e '/bench/faults$$' $(SLOW:./%=-e '/sluice/%$$'))
	@test -n "$$TEST_DATABASE_URL" || echo "NOT RUN: the tests that need a native TimescaleDB with background workers (make test-database)" >&2

test-database: ## the tests of store/postgres against your own server (DATABASE=postgres://superuser:password@host:port/postgres)
	@test -n '$(DATABASE)' || { echo "DATABASE is not set" >&2; exit 2; }
	@TEST_DATABASE_URL='$(DATABASE)' $(GO) test -count 1 -timeout 30m ./store/postgres

# Both packages build the program with mutations: compiled before, it is compiled once.
test-e2e: bin/sluice-mutations ## the tests that run real processes
	$(GO) test -p 2 -parallel 4 -count 1 -timeout 60m ./e2e ./bench/faults

# They wait more than they compute.
test-deploy: build ## the quick checks of chart, Terraform and compose.yaml, with one installation in real pods
	@command -v micromamba >/dev/null || { echo "NOT RUN: the checks of deploy/ install their tools with micromamba, which is missing" >&2; exit 0; }; \
	if [ "$$(id -u)" = 0 ] && unshare --mount --net --pid --fork --mount-proc true; then compose=test-compose; \
	else echo "NOT RUN: test-compose needs root, and namespaces" >&2; fi; \
	$(MAKE) --no-print-directory -j 3 -O test-kubernetes test-terraform $$compose

faults: build bin/sluice-mutations ## every fault of the table once, on power-loss disks (ONLY=F1,F4 SEED=7 choose)
	$(GO) run ./bench/faults/cmd/faults --binary $(SLUICE) --wrong bin/sluice-mutations $(if $(ONLY),--only $(ONLY)) $(if $(SEED),--seed $(SEED))

upgrade-drill: ## the release before and this one in one cluster under load: up, back, up, finish; with either store (RELEASE=REVISION)
	UPGRADE_DRILL=1 UPGRADE_FROM=$(RELEASE) $(GO) test -count 1 -timeout 30m -v -run 'RollingUpgrade' ./e2e

bin/sluice-mutations: FORCE
	$(GO) build -tags mutations -o $@ ./cmd/sluice

FORCE:

sim: ## whole nodes, and shards alone, in simulated time under faults: about two minutes (SIM_SEEDS=8 of each, SIM_SEED=7 for one)
	SIM_SEEDS=$${SIM_SEEDS:-8} $(GO) test -count 1 -timeout 60m -v -run 'SurviveWhatever|LoseNothingWhatever|DisksThatLie' ./node ./bench/sim

.PHONY: model replay
model: ## random sequences of operator actions, compared with a model (SEEDS=300 SEED=1 PARALLEL=4, or PLAN='postgres backup restore'; BINARY=FILE, REDUCE=1)
	MODEL_SEED=$(SEED) MODEL_SEEDS=$(or $(SEEDS),$(if $(SEED),1,300)) MODEL_PLAN='$(PLAN)' MODEL_REDUCE=$(REDUCE) MODEL_BINARY=$(abspath $(BINARY)) \
		$(GO) test -count 1 -timeout 0 -parallel $(or $(PARALLEL),4) -v -run TestSeeds ./bench/model

replay: ## recordings of SLUICE_DATA over MQTT through a resize, a restore and a disk rollback (DATABASE=postgres://... of a TimescaleDB server)
	@MODEL_DATABASE='$(or $(DATABASE),$(error name a server: DATABASE=postgres://...))' MODEL_BINARY=$(abspath $(BINARY)) \
		$(GO) test -count 1 -timeout 0 -v -run TestReplay ./bench/model

.PHONY: elasticity-drill
elasticity-drill: ## five times the load, three nodes become 15 and leave again, nothing refused (NODES=9 DEVICES=100)
	SLUICE_DRILL_NODES=$(or $(NODES),15) SLUICE_DRILL_DEVICES=$(or $(DEVICES),60) $(GO) test -count 1 -timeout 60m -v -run ElasticityDrill ./e2e

mutations: bin/sluice-mutations ## show that every deliberate mistake is noticed by a check
	$(GO) run ./bench/faults/cmd/faults mutations --binary bin/sluice-mutations --dir $${TMPDIR:-/tmp}/sluice-mutations

.PHONY: dr-drill
dr-drill: ## lose a cluster under load, restore it from an S3 server into other nodes, go back; prints RTO and RPO (DEVICES=10000)
	@tools=$$(deploy/tools.sh seaweedfs) && cd e2e && PATH=$$tools:$$PATH DR_DRILL_DEVICES=$(or $(DEVICES),10000) $(GO) test -count 1 -timeout 60m -run DisasterRecoveryDrill

soak: build bin/sluice-mutations ## random faults for ten minutes, in one cluster and from the table (SLUICE_SOAK_SEED, SLUICE_SOAK_DURATION)
	@seed=$${SLUICE_SOAK_SEED:-$$(date +%s)}; length=$${SLUICE_SOAK_DURATION:-10m}; set -e; \
	SLUICE_SOAK_DURATION=$$length SLUICE_SOAK_SEED=$$seed $(GO) test -count 1 -timeout 0 -v -run Soak ./e2e; \
	$(GO) run ./bench/faults/cmd/faults --binary $(SLUICE) --wrong bin/sluice-mutations --seed $$seed --for $$length

lint: lint-shell ## gofmt, vet, go mod tidy, shellcheck, ESLint, tsc and golangci-lint (built from source on first use)
	@test -z "$$(gofmt -l .)" || { gofmt -l .; echo "run make fmt"; exit 1; }
	$(GO) vet -tags deploy ./...
	$(GO) mod tidy -diff && cd bench/rivals && $(GO) mod tidy -diff
	$(GO) run github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v2.15.0 run --build-tags deploy ./...

fmt: ## gofmt everything
	gofmt -w .

bench-failover: build ## 50 kills of a leader's node: time until publishes are acknowledged again; elections of a busy machine
	$(SLUICE) bench failover --kills 50
	$(SLUICE) bench elections --duration 1m

bench: build ## measure acknowledged messages per second, latency, CPU and log bytes per message
	$(SLUICE) bench ingest

bench-rivals: build bin/nats-server bin/mosquitto bin/floor ## the same loads on Sluice, mosquitto and nats-server; the report is bin/compare.html (ARGS='--rounds 1')
	$(SLUICE) bench compare --html bin/compare.html $(ARGS)

bin/floor: FORCE
	$(QUIET)$(GO) build -o $@ ./bench/floor/cmd/floor

bin/nats-server:
	GOBIN="$(CURDIR)/bin" $(GO) install github.com/nats-io/nats-server/v2@v2.15.3

bin/mosquitto:
	@mkdir -p bin; if have=$$(PATH=$$PATH:/usr/sbin; command -v mosquitto); then ln -sf "$$have" $@; \
	elif command -v micromamba >/dev/null; then micromamba create -y -q -p "$(CURDIR)/bin/conda" -c conda-forge mosquitto && ln -sf conda/sbin/mosquitto $@; \
	else echo "mosquitto is missing: apt-get install mosquitto, or install micromamba" >&2; exit 1; fi

bench-million: build ## a million devices for ten minutes, then faults under that load; 12 GiB of memory, half an hour; report in bin/million.html
	$(SLUICE) bench million --html bin/million.html

bench-console: build ## size and time of the console's pages with a million devices; 3 GiB of memory a node (ARGS='--nodes 1')
	$(SLUICE) bench console $(ARGS)

bench-store: ## one device's last hour out of 100 M samples: p50, p99, CPU, and the load; builds 400 MB once, see SLUICE_BENCH_STORE
	@uptime
	SLUICE_BENCH_STORE=$${SLUICE_BENCH_STORE:-$${TMPDIR:-/tmp}/sluice-bench-store} $(GO) test -run x -bench LastHourOfLarge -benchtime 150x ./store/parquet
	@uptime

bench-compare: ## benchmarks of the working tree against those of another revision, in turn (BASE=v1 PKG=./wal BENCH=StoreLogs ROUNDS=10)
	@bench/compare.sh "$(or $(BASE),HEAD~1)" "$(or $(PKG),$(error name a package: PKG=./wal))" "$(or $(BENCH),.)" $(ROUNDS)

bench-gossip: ## gossip in simulated time among the nodes that 100 M devices need: convergence, failures, bytes (NODES=99 for another size)
	SLUICE_GOSSIP_NODES=$(or $(NODES),planned) $(GO) test -count 1 -timeout 60m -v -run Gossip ./bench/plan

bench-guard: ## which stages of a message take more CPU than in the last release (BASE=v1 ONLY='parse|log' ROUNDS=9 TOLERANCE=10)
	@$(GO) run ./bench/guard $(if $(BASE),-base '$(BASE)') $(if $(ONLY),-only '$(ONLY)') $(if $(ROUNDS),-rounds $(ROUNDS)) $(if $(TOLERANCE),-tolerance $(TOLERANCE))

fuzz: ## every fuzz target for 20 seconds
	@deploy/fuzz.sh 20s

clean: ## remove what the build and the local cluster made
	rm -rf bin data
