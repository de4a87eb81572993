# midge as the broker of your tests. Copy the steps; the server is up in
# milliseconds, on a free port, and prints its address in one line of JSON. Without that
# line, as after a misspelled option, the step fails.
name: test
on: [push]
jobs:
  test:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-go@v7
        with:
          go-version: "1.26"
      - name: Start midge
        run: |
          go install github.com/midge-nats/midge/cmd/midge@latest
          mkfifo ready
          midge -a 127.0.0.1 -p -1 --ready-json >ready 2>midge.log &
          url=$(head -n 1 ready | jq -r .client)
          [ -n "$url" ]
          echo "NATS_URL=$url" >>"$GITHUB_ENV"
      - name: Test
        run: go test ./...
      - name: The broker's log
        if: failure()
        run: cat midge.log
