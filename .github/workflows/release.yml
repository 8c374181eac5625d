name: Release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+"]

permissions:
  contents: read

jobs:
  # Includes the release check.
  test:
    uses: ./.github/workflows/test.yml

  test-all:
    uses: ./.github/workflows/test-all.yml

  release:
    needs: [test, test-all]
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    permissions:
      contents: write
      packages: write
    steps:
      - uses: actions/checkout@v5.0.0
        with: {fetch-depth: 0, persist-credentials: false}
      - uses: actions/setup-go@v6.0.0
        with: {go-version-file: go.mod, cache: false}
      - uses: mamba-org/setup-micromamba@v3
        with: {init-shell: none}
      - run: make release
      - run: make publish
        env:
          GH_TOKEN: ${{ github.token }}
