# Alert rules, dashboards and runbooks: docs/guides/monitoring.md.

.PHONY: test-monitoring alerts-drill runbooks-drill

with_prometheus = tools=$$(deploy/tools.sh promtool postgresql jq) && PATH=$$tools:$$PATH &&

test-monitoring: ## promtool on the rules; every panel and every metric against a real cluster, Prometheus and PostgreSQL
	@$(call require,apt) $(with_prometheus) $(go_test) -tags deploy -skip Drill ./deploy/test/monitoring

alerts-drill: build bin/sluice-mutations ## verify with a real Prometheus that each fault scenario raises only its own alert (as root; ONLY=F1,F5 SEED=7)
	@$(with_prometheus) $(GO) run ./e2e/faults/cmd/faults --binary $(SLUICE) --wrong bin/sluice-mutations --rules deploy/prometheus/rules.yaml \
		--light --no-times --no-routes $(if $(ONLY),--only $(ONLY)) --seed $(or $(SEED),1)

runbooks-drill: ## trigger each alert, follow its runbook and verify that it resolves (as root; ONLY=zone-lost)
	@$(with_prometheus) $(GO) test -tags deploy -count 1 -timeout 60m -parallel 2 -v -run 'Drill/$(ONLY)' ./deploy/test/monitoring

.PHONY: test-perses
test-perses: test-deps ## show readings in a Perses dashboard in Chromium (installs 350 MB of npm packages); saves bin/perses.png
	@deploy/test/npm-install.sh e2e/testdata/perses
	PERSES_SCREENSHOT=$(CURDIR)/bin/perses.png $(GO) test -count 1 -run PersesDashboard ./e2e
