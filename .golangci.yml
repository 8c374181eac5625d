version: "2"
run:
  timeout: 30m
linters:
  default: standard
  enable:
    - bodyclose
    - copyloopvar
    - errorlint
    - gocritic
    - misspell
    - nolintlint
    - revive
    - unconvert
    - usestdlibvars
  settings:
    errorlint:
      comparison: false # io.EOF and friends come unwrapped by contract
    gocritic:
      disabled-checks:
        - assignOp # the detectors spell every operation out, see anomaly/DESIGN.md
        - ifElseChain
    misspell:
      ignore-rules: [mosquitto, ect] # ECT is a time zone
    revive:
      rules:
        - name: exported
          arguments: [disableStutteringCheck]
        - name: package-comments
        - name: error-strings
        - name: receiver-naming
    staticcheck:
      checks: [all, -QF*, -ST1000, -ST1003, -ST1016, -ST1020, -ST1021, -ST1022, -ST1023]
  exclusions:
    presets:
      - std-error-handling # Close, Flush and Print* where the error says nothing new
    rules:
      - path: _test\.go
        linters: [usestdlibvars, bodyclose, errcheck]
      - path: _test\.go
        text: SA5011 # it does not always know that t.Fatal ends the test
      - path: cluster/mux/
        text: SA1019 # raft's deprecated fields travel too, because raft still reads them
formatters:
  enable:
    - gofmt
issues:
  max-issues-per-linter: 0
  max-same-issues: 0
