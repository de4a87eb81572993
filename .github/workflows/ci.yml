# The targets of .ci/run, side by side, and the packages that programs embed on macOS and Windows.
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
        target: [test, faults, lint, vuln, race, random, workloads, docker, package, platforms, fuzz]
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
          check-latest: true # vuln also checks the standard library
      - run: git config --global --add safe.directory "$PWD" # a container runs as another user
      - run: .ci/install ${{ matrix.target }}
      - run: make ${{ matrix.target }}
  embedded:
    name: ${{ matrix.os }}
    runs-on: ${{ matrix.os }}
    timeout-minutes: 30
    strategy:
      fail-fast: false
      matrix:
        os: [macos-latest, windows-latest]
    steps:
      - run: git config --global core.autocrlf false
      - uses: actions/checkout@v7
      - uses: actions/setup-go@v7
        with:
          go-version: "1.26"
      - run: go test -timeout 20m ./server ./test
