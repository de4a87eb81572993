# The long tests, once a week. A failure prints the seed that repeats it.
name: soak
on:
  schedule:
    - cron: "17 2 * * 6"
  workflow_dispatch:
permissions:
  contents: read
env:
  MIDGE_REQUIRE_TOOLS: "1"
jobs:
  soak:
    runs-on: ubuntu-latest
    container:
      image: golang:1.26-bookworm
      options: --privileged # test/faults/process creates network namespaces
    timeout-minutes: 360
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # some tests build released versions
      - run: git config --global --add safe.directory "$PWD" # a container runs as another user
      - run: .ci/install soak interop
      # A hosted job ends after six hours, which leaves no room for the default factor.
      - run: mkdir /tmp/soak && TMPDIR=/tmp/soak make soak FACTOR=3
      - if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: failed-seeds
          path: /tmp/soak
