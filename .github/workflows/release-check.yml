# make release-check, for each change of main and before a release.
name: release-check
on:
  workflow_call:
  workflow_dispatch:
permissions:
  contents: read
jobs:
  check:
    runs-on: ubuntu-latest
    container: ${{ matrix.container }}
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        include:
          # The runner has Docker. Debian 12 has nats-server 2.9, and a chromium that is no snap.
          - { install: vuln, skip: interop browser }
          - { install: interop browser, skip: test api vuln platforms package docker random workloads, container: "golang:1.26-bookworm" }
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # api and interop build the last release
      - uses: actions/setup-go@v7
        with:
          go-version: "1.26"
          check-latest: true # vuln also checks the standard library
      - run: git config --global --add safe.directory "$PWD" # a container runs as another user
      - run: .ci/install ${{ matrix.install }}
      - run: make release-check SKIP="${{ matrix.skip }}"
