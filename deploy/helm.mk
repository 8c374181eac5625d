# The Helm chart in real pods: docs/getting-started/kubernetes.md. Kubelets need root.

.PHONY: test-kubernetes kubernetes-drill argocd-drill

.PHONY: test-chart
test-chart: ## the static checks of the chart, with valid and invalid values
	@$(call require,micromamba) tools=$$(deploy/tools.sh helm) && PATH=$$tools:$$PATH $(GO) test -vet=off -tags deploy -count 1 -run Chart ./deploy/test/kubernetes

test-kubernetes: ## test the chart with valid and invalid values, then install it in real pods and store a row
	@$(call require,micromamba) deploy/test/kubernetes/run.sh quick

kubernetes-drill: ## upgrade, scaling, node drain, zone loss and new addresses under load, with both stores (ONLY=files/zone)
	@deploy/test/kubernetes/run.sh drill '$(ONLY)'

argocd-drill: ## test sync, self-healing and updates of the chart with a real Argo CD
	@deploy/test/kubernetes/run.sh argocd
