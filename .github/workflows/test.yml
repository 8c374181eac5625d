name: Test

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5.0.0
        with: {fetch-depth: 0, persist-credentials: false}
      - uses: actions/setup-go@v6.0.0
        with: {go-version-file: go.mod}
      # The recordings are not in the repository, so the summary lists their tests as skipped.
      - run: make test
        env: {CI: ""}

  lint:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5.0.0
        with: {persist-credentials: false}
      - uses: actions/setup-go@v6.0.0
        with: {go-version-file: go.mod}
      - uses: mamba-org/setup-micromamba@v2.0.5
        with: {init-shell: none}
      - run: make lint test-python test-race vet-macos
