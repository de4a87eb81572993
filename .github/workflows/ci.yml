# The targets of .ci/run, side by side.
name: ci
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read
env:
  MIDGE_REQUIRE_TOOLS: "1"
jobs:
  target:
    name: ${{ matrix.target }}
    runs-on: ubuntu-latest
    container: ${{ matrix.container }}
    timeout-minutes: 30
    strategy:
      fail-fast: false
      matrix:
        target: [test, lint, race, random, docker, package, platforms, fuzz]
        include:
          # Debian 12 has nats-server 2.9, and a chromium that is no snap.
          - { target: interop, container: "golang:1.26-bookworm" }
          - { target: browser, container: "golang:1.26-bookworm" }
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # lint and interop build released versions
      - uses: actions/setup-go@v7
        with:
          go-version: "1.26"
      - run: git config --global --add safe.directory "$PWD" # a container runs as another user
      - run: .ci/install ${{ matrix.target }}
      - run: make ${{ matrix.target }}
