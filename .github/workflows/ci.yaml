name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:
    inputs:
      release:
        description: Also run the parts that take hours
        type: boolean
        default: false

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  checks:
    name: ${{ matrix.part }}
    strategy:
      fail-fast: false
      matrix:
        part: [lint, tests, containers, apps, browser, packages, counts, api-server, cluster, nodes, upgrade]
        exclude:
          - part: ${{ inputs.release && 'none' || 'nodes' }}
          - part: ${{ inputs.release && 'none' || 'upgrade' }}
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ matrix.part == 'nodes' && 360 || 90 }}
    container:
      # The scripts install Debian's packages, as root.
      image: rust:1.100-bookworm
      # The test cluster creates namespaces and cgroups, and its containerd cannot keep layers on an overlay.
      options: --privileged --cgroupns=host --init --volume /tmp
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
          # The upgrade builds the last release.
          fetch-depth: ${{ matrix.part == 'upgrade' && '0' || '1' }}
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
      - uses: actions/setup-go@v6
        if: contains(fromJSON('["api-server", "cluster", "nodes", "upgrade"]'), matrix.part)
        with:
          go-version: '1.27'
          cache: false
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      # Keeps the compiled dependencies, by toolchain and lock file.
      - uses: Swatinem/rust-cache@v2
        with:
          key: ${{ matrix.part }}
          save-if: ${{ github.ref == 'refs/heads/main' }}
      - run: bash .ci/run full ${{ matrix.part }}
