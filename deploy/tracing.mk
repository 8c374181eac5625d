.PHONY: test-jaeger
test-jaeger: ## build Jaeger, export a cluster's spans to it and read them back
	@tools=$$(deploy/tools.sh jaeger) && JAEGER=$$tools/all-in-one $(GO) test -count 1 -v -run Jaeger ./e2e
