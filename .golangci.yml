version: "2"
linters:
  default: none
  enable: [govet, staticcheck, errcheck, errorlint, ineffassign, unused, unconvert, misspell,
           revive, forbidigo, nolintlint, usetesting, wastedassign]
  settings:
    govet: { enable-all: true, disable: [fieldalignment, shadow] }
    # ST1003: NATS's own names. ST1005: error texts are the reference's. QF: matters of taste.
    staticcheck: { checks: ["all", "-ST1003", "-ST1005", "-QF*"] }
    errcheck: { exclude-functions: [fmt.Fprint, fmt.Fprintf, fmt.Fprintln, (io.Closer).Close, (net.Conn).Close] }
    errorlint: { comparison: false } # what is compared with == is never wrapped
    misspell: { ignore-rules: [mosquitto] }
    revive: { rules: [{name: exported, arguments: [disableStutteringCheck]}, {name: package-comments}] }
    nolintlint: { require-explanation: true, require-specific: true }
  exclusions:
    rules:
      # What a test closes at its end has nothing to report any more,
      # and frames that a test itself made may be read whole.
      - path: (_test\.go|^internal/testkit/harness/|/storetest/)
        linters: [errcheck, errorlint]
      - path: _test\.go
        text: SA1019
      - path: ^internal/testkit/harness/
        linters: [usetesting] # the binary is built once for all tests
      - path: ^internal/testkit/(testsum|tooltests|crosscheck)/
        linters: [forbidigo, errcheck] # it is there to print
formatters:
  enable: [gofmt, goimports]
