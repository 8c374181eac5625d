# HAProxy, Mosquitto and Paho as counterparts of a cluster: e2e/stock.

.PHONY: stock-tools stock-drill migration-drill faults-partial faults-uniform
stock-drill faults faults-partial faults-uniform soak alerts-drill rehearsal rehearsal-short: stock-tools

stock-tools:
	@deploy/tools.sh stock >/dev/null

stock-drill: $(if $(BINARY),,build) ## send a recording through Paho, a Mosquitto bridge and HAProxy, with lost packets and kill -9 (DATABASE=superuser's URL of TimescaleDB, ROWS=5000, BINARY=FILE)
	@$(if $(DATABASE),,deploy/tools.sh postgresql >/dev/null &&) cd e2e/stock && \
		CI=1 STOCK_BINARY='$(abspath $(or $(BINARY),$(SLUICE)))' STOCK_DATABASE='$(DATABASE)' STOCK_ROWS='$(ROWS)' \
		$(GO) test -vet=off -count 1 -timeout 0 -v -run TestRecordingIsStoredOnce

migration-drill: $(if $(BINARY),,build) ## move Paho devices from Mosquitto and back by the guide, compare ACL decisions, and load an MQTT source (RATE=5000, ONLY=Source, BINARY=FILE)
	@deploy/tools.sh postgresql >/dev/null && cd e2e/migration && \
		CI=1 MIGRATION_BINARY='$(abspath $(or $(BINARY),$(SLUICE)))' MIGRATION_RATE='$(RATE)' $(GO) test -vet=off -count 1 -timeout 30m -v -run '$(ONLY)'

PARTIAL_TEST = cd e2e/partial && PARTIAL_BINARY='$(abspath $(or $(BINARY),$(SLUICE)))' PARTIAL_DURATION='$(DURATION)' \
	$(GO) test -vet=off -count 1 -timeout 0 -v

faults-partial: $(if $(BINARY),,build) ## compare a partly failed zone with a dead one, on three and six nodes, as root (ONLY=narrow-link-3, BINARY=FILE)
	@$(PARTIAL_TEST) -run 'TestSickZone/($(ONLY))'

faults-uniform: $(if $(BINARY),,build) ## check that overload and distant zones make no node unfit, as root (ONLY=overload, DURATION=10m)
	@$(PARTIAL_TEST) -run 'TestUniform/($(ONLY))'
