# Two simulated years of a cluster: internal/testing/simcluster/ageing.

.PHONY: ageing
ageing: ## compare a simulated cluster after two years with itself after six months (DEVICES=100, STEP=7 days)
	go test -count=1 -v -timeout 60m ./internal/testing/simcluster/ageing -run TwoYears -args -nodes 3 -step $(or $(STEP),7) -devices $(or $(DEVICES),100) -full
