# Devices that connect by themselves, on a closed local cluster: bench/load.sh.

.PHONY: bench-sleepers bench-sleepers-mtls bench-wakeups bench-plan bench-busy

# A slow or busy machine only makes these runs longer.
SLEEPERS = --sockets 1000 --timeout 30s --patience 2h --late-max 0s

bench-sleepers: $(if $(BINARY),,build) ## two wake-ups of a million devices from two generators, with a node killed; 16 GiB of memory (BINARY=FILE, OUT=bin/load)
	SLUICE=$(or $(BINARY),$(SLUICE)) KILL_AFTER=1300000 bench/load.sh examples/fleets/million-sleepers.yaml $(SLEEPERS) $(ARGS)

bench-sleepers-mtls: $(if $(BINARY),,build) stock-tools ## the same with 100,000 devices over mTLS through HAProxy
	SLUICE=$(or $(BINARY),$(SLUICE)) KILL_AFTER=130000 BALANCER=1 bench/load.sh examples/fleets/mtls-sleepers.yaml $(SLEEPERS) $(ARGS)

bench-busy: ## the latency of a quiet client beside a backlog and a flood, and the rate of those
	$(GO) test -run '^$$' -bench QuietBesideBusy -benchtime 3x ./e2e/busy

bench-wakeups: build bin/nats-server bin/mosquitto ## the peak rate of wake-ups of Sluice, nats-server and mosquitto (SYSTEMS=sluice NODES=9 SHARDS=64 NODE_BINARY=FILE)
	@echo '1,000 devices at once:' # nats-server refuses their subscriptions on a small machine; try SYSTEMS=nats
	PATH=$(abspath bin):$$PATH SLUICE=$(SLUICE) ROUNDS=8 bench/wakeups.sh $(or $(SYSTEMS),sluice mosquitto)
	@echo '10 devices at once:'
	PATH=$(abspath bin):$$PATH SLUICE=$(SLUICE) ROUNDS=30 DEVICES=100 SOCKETS=10 bench/wakeups.sh $(or $(SYSTEMS),sluice mosquitto nats)

bench-plan: build ## compare sluice bench plan with load tests of three fleets (FLEETS=FILES DURATION=2m)
	SLUICE=$(SLUICE) bench/plancheck.sh $(or $(FLEETS),$(addprefix examples/fleets/,mixed.yaml meters.yaml plugs.yaml))
