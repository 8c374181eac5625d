name: All tests

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
  workflow_call:

permissions:
  contents: read

jobs:
  test-all:
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    # The tests install Debian's packages, and need root for namespaces and FUSE.
    container:
      image: golang:1.27-bookworm
      options: --privileged --init --shm-size 8g
    steps:
      - uses: actions/checkout@v5.0.0
        with: {fetch-depth: 0, persist-credentials: false}
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/setup-node@v5.0.0
        with: {node-version: 26}
      - uses: mamba-org/setup-micromamba@v3
        with: {init-shell: none}
      # The recordings are not in the repository, so the summary lists their tests as skipped.
      - run: CI='' make test-all
