.PHONY: lint-python
lint: lint-python

lint-python: ## ruff on all Python, mypy on its sources
	@$(call require,clone micromamba) tools=$$(deploy/tools.sh scikit-learn python-lint) && PATH=$$tools:$$PATH && \
	ruff check --no-cache $(wildcard $(shell git ls-files --cached --others --exclude-standard '*.py')) && \
	ruff format --no-cache --check examples clients && \
	mypy --config-file examples/pyproject.toml --cache-dir bin/mypy --python-executable "$${tools%%:*}/python" clients/python/src/sluice $(wildcard examples/*/*.py) && \
	mypy --config-file examples/pyproject.toml --cache-dir bin/mypy-inputs e2e/inputs e2e/stock e2e/migration && \
	mypy --config-file examples/pyproject.toml --cache-dir bin/mypy-manual --python-executable "$$(deploy/tools.sh mkdocs)/python" deploy/manual

.PHONY: test-remaining-life
test-remaining-life: ## run examples/remaining-life against a cluster, and check its RMSE (needs micromamba, and C-MAPSS in SLUICE_DATA)
	@tools=$$(deploy/tools.sh skl2onnx) && PYTHONPATH=$(CURDIR)/clients/python/src REMAINING_LIFE_PYTHON=$$tools/python $(GO) test -count 1 -timeout 30m -v -run RemainingLifeExample ./e2e

.PHONY: test-python wheel bench-python
test-python: ## install the Python client and test it against a cluster (CLIENT_PYTHON=FILE for other versions)
	@$(GO) test -count 1 -run PythonClient ./e2e

wheel: ## build the Python client in bin/dist
	@tools=$$(deploy/tools.sh scikit-learn) && $$tools/python -m pip wheel -q --no-index --no-deps --no-build-isolation -w $(DIST) clients/python

bench-python: ## read a million rows with the Python client, beside sluice export
	@$(GO) test -run '^$$' -bench PythonBesideExport -benchtime 1x ./e2e
