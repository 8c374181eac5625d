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

  release-check:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5.0.0
        with: {fetch-depth: 0, persist-credentials: false}
      - uses: actions/setup-go@v6.0.0
        with: {go-version-file: go.mod}
      - uses: mamba-org/setup-micromamba@v3
        with: {init-shell: none}
      - run: make release-check

  rehearsal:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5.0.0
        with: {persist-credentials: false}
      - uses: actions/setup-go@v6.0.0
        with: {go-version-file: go.mod}
      - run: make rehearsal-short

  lint:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5.0.0
        with: {persist-credentials: false}
      - uses: actions/setup-go@v6.0.0
        with: {go-version-file: go.mod}
      - uses: actions/setup-node@v5.0.0
        with: {node-version: 26}
      - uses: mamba-org/setup-micromamba@v3
        with: {init-shell: none}
      - run: make lint test-python test-race vet-macos

  # This job has never run. The same versions were tested as builds from source.
  timescaledb:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        version: [2.29.2, 2.32.3]
    services:
      database:
        image: timescale/timescaledb:${{ matrix.version }}-pg18
        env: {POSTGRES_PASSWORD: test, TIMESCALEDB_TELEMETRY: "off", TS_TUNE_MAX_CONNS: "100"}
        ports: ["5432:5432"]
        options: --health-cmd "pg_isready -h 127.0.0.1" --health-interval 5s --health-retries 20
    steps:
      - uses: actions/checkout@v5.0.0
        with: {persist-credentials: false}
      - uses: actions/setup-go@v6.0.0
        with: {go-version-file: go.mod}
      - run: make runner-postgres-client
      - run: make test-database rehearsal-short
        env: {CI: "", DATABASE: "postgres://postgres:test@127.0.0.1:5432/postgres"}
