# The edge agent: docs/guides/edge/install.md.

EDGE        := bin/sluice-edge
EDGE_ARCHS  ?= amd64 arm64 armv7
EDGE_DATA   := $(wildcard $(or $(SLUICE_DATA),../shared/data)/healthy/healthy.tar.xz)
EDGE_SAMPLE := $(if $(RECORDING),,$(if $(EDGE_DATA),bin/office.csv))

edge_bench   = $(GO) run ./bench/edge -sluice $(SLUICE) -agent $(EDGE) -recording '$(or $(RECORDING),$(EDGE_SAMPLE))' $(ARGS)
# $(call edge_release,ARCHITECTURES,TARGET OF release.sh)
edge_release = $(foreach ARCH,$(1),$(release) $(2) &&) true

.PHONY: edge edge-packages edge-demo bench-edge test-edge-arm test-edge-package test-writes

edge: ## build bin/sluice-edge, the edge agent
	$(QUIET)GO='$(GO)' cmd/sluice-edge/build.sh $(EDGE) '$(VERSION)'

edge-packages: ## build the agent's binaries and .deb packages in bin/dist (EDGE_ARCHS="amd64 arm64 armv7")
	@$(call edge_release,$(EDGE_ARCHS),edge-binary) && $(call edge_release,$(EDGE_ARCHS),edge-package)

bin/office.csv: $(EDGE_DATA)
	@mkdir -p bin && tar -xmf $< -C bin --strip-components 1 healthy/office.csv

edge-demo bench-edge: QUIET := @

edge-demo: build edge $(EDGE_SAMPLE) ## replay a recording through an agent, an outage and kill -9, and check every row (RECORDING=FILE)
	@$(edge_bench) -only demo

bench-edge: build edge $(EDGE_SAMPLE) ## measure the agent beside a mosquitto bridge (ONLY=uplink,drain,memory,flash,idle; RECORDING=FILE)
	@tools=$$(deploy/tools.sh mosquitto) && PATH=$$tools:$$PATH $(edge_bench) $(if $(ONLY),-only $(ONLY))

test-writes: ## random commands and faults against simulated machines (SEEDS=20, or SEED=7)
	WRITE_SEEDS="$(or $(SEED),$$(seq $(or $(SEEDS),20)))" $(GO) test -count 1 -timeout 0 -parallel 4 -v -run TestWritesKeepTheirGuarantees ./e2e

test-edge-arm: build $(EDGE_SAMPLE) ## run the demo with the arm64 and armv7 agents under qemu
	@deploy/tools.sh qemu >/dev/null && $(call edge_release,arm64 armv7,edge-binary)
	@$(edge_bench) -only demo -emulator qemu-aarch64-static -agent $(DIST)/sluice-edge-arm64
	@$(edge_bench) -only demo -emulator qemu-arm-static -agent $(DIST)/sluice-edge-armv7

test-edge-package: ## install, enroll, reload, upgrade and remove the agent's .deb under systemd (as root)
	@$(call with_podman,debian-root nfpm,-run EdgePackage ./deploy/test/packages)
