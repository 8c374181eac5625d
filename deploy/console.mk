# The JavaScript of the console and of tests. Nothing here is needed to build.

JS_TOOLS := e2e/testdata/console

.PHONY: lint-js screenshots
lint: lint-js

lint-js: ## run ESLint on all JavaScript and type-check the console
	@$(call require,clone nodejs) deploy/test/npm-install.sh $(JS_TOOLS) && \
	$(JS_TOOLS)/node_modules/.bin/eslint --config $(JS_TOOLS)/eslint.config.mjs --max-warnings 0 \
		$(wildcard $(shell git ls-files --cached --others --exclude-standard '*.js' '*.mjs' ':!*/third_party/*')) && \
	$(JS_TOOLS)/node_modules/.bin/tsc --project $(JS_TOOLS)

screenshots: test-deps ## run the console tests with axe (desktop and phone, dark and light); saves screenshots in bin/screenshots, and renews docs/images (ONLY=Pictures)
	CONSOLE_SCREENSHOTS=$(CURDIR)/bin/screenshots $(GO) test -count 1 -timeout 30m -v -run '$(or $(ONLY),Console|RefusedRowsByCommand)' ./e2e
	cp bin/screenshots/manual/*.png docs/images/
