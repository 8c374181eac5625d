# The rehearsal of production: docs/guides/rehearsal.md.

.PHONY: rehearsal rehearsal-short rehearsal-capacity
rehearsal rehearsal-short rehearsal-capacity: $(if $(BINARY),,build) $(if $(AGENT),,edge)

# $(call rehearse,TEST)
rehearse = cd e2e/rehearsal && CI=1 \
	$(foreach name,DEVICES DURATION INTERVAL DATABASE SHARDS BUSY SABOTAGE STEP STEPS PORT,REHEARSAL_$(name)='$($(name))') \
	REHEARSAL_BINARY='$(abspath $(or $(BINARY),$(SLUICE)))' REHEARSAL_AGENT='$(abspath $(or $(AGENT),bin/sluice-edge))' \
	REHEARSAL_REPORT='$(abspath $(or $(REPORT),bin/$@.html))' $(GO) test -vet=off -count 1 -timeout 0 -run '^$(1)$$$(if $(ONLY),/$(ONLY))'

rehearsal: ## run all parts of production at once, with faults; report in bin/rehearsal.html (DEVICES=100000 DURATION=75m INTERVAL=60s DATABASE=superuser's URL)
	@$(call rehearse,TestRehearsal)

# The log levels off at 11 MiB. A slower fleet would reach that only at the end.
rehearsal-short: DEVICES ?= 300
rehearsal-short: DURATION ?= 3m
rehearsal-short: INTERVAL ?= 100ms
rehearsal-short: SHARDS ?= 6
rehearsal-short: ## the same in a few minutes (BUSY=1 allows for other load; SABOTAGE=1 shows that the checks can fail)
	@$(call rehearse,TestRehearsal)

rehearsal-capacity: ## the highest rate and the CPU time of that configuration, beside a bare cluster (STEP=2m STEPS=8 ONLY=production)
	@$(call rehearse,TestCapacity)
