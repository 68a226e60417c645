version: "2"

run:
  allow-parallel-runners: true
  # The tests of make test-all, compiled as the Makefile does.
  build-tags: [full, grpcnotrace]

linters:
  default: none
  enable:
    - bidichk
    - bodyclose
    - containedctx
    - copyloopvar
    - depguard
    - durationcheck
    - errcheck
    - errorlint
    - forbidigo
    - forcetypeassert
    - funlen
    - gochecknoglobals
    - gochecknoinits
    - gocheckcompilerdirectives
    - gosec
    - govet
    - ineffassign
    - intrange
    - makezero
    - mirror
    - misspell
    - nilerr
    - noctx
    - nolintlint
    - nosprintfhostport
    - predeclared
    - promlinter
    - reassign
    - revive
    - rowserrcheck
    - sloglint
    - sqlclosecheck
    - staticcheck
    - testableexamples
    - unconvert
    - unparam
    - unused
    - usestdlibvars
    - usetesting
    - wastedassign

  settings:
    # These rules keep single packages pure or small. internal/test/imports checks the direction of
    # imports, and what each program links.
    depguard:
      rules:
        fsm:
          files: ["**/fsm/*.go", "**/fsm/rolloutstate/*.go", "!$test"]
          deny:
            - {pkg: context, desc: &pure "fsm does no I/O: no clock, randomness, goroutine, log, metric, context"}
            - {pkg: crypto/rand, desc: *pure}
            - {pkg: log, desc: *pure}
            - {pkg: math/rand, desc: *pure}
            - {pkg: net$, desc: *pure}
            - {pkg: net/http, desc: *pure}
            - {pkg: os, desc: *pure}
            - {pkg: sync, desc: *pure}
            - {pkg: github.com/prometheus, desc: *pure}
        # What proxies are sent, and when, without server: xds imports session and content, session imports content.
        session:
          files: ["**/xds/session/*.go", "**/xds/content/*.go", "!$test"]
          deny:
            - {pkg: github.com/org/envoy-control-plane/xds$, desc: &still "no server, network or metric here: xds has them"}
            - {pkg: google.golang.org/grpc$, desc: *still}
            - {pkg: github.com/prometheus, desc: *still}
            - {pkg: context, desc: *still}
            - {pkg: log, desc: *still}
            - {pkg: net$, desc: *still}
            - {pkg: os, desc: *still}
        content:
          files: ["**/xds/content/*.go"]
          deny:
            - {pkg: github.com/org/envoy-control-plane/xds/session, desc: "xds/content knows no session"}
        envoyfile:
          files: ["**/internal/envoy/envoyfile/*.go", "!$test"]
          list-mode: lax
          allow: [github.com/org/envoy-control-plane/internal/envoy/xdscluster]
          deny:
            - {pkg: github.com/org/envoy-control-plane, desc: "internal/envoy/envoyfile imports internal/envoy/xdscluster only: clients link it"}
        kinds:
          files: ["**/internal/gateway/kinds/*.go", "**/internal/gateway/policyapi/*.go", "**/internal/envoy/xdscluster/*.go", "**/internal/envoy/names/*.go", "!$test"]
          list-mode: strict
          allow: [$gostd]
        everywhere:
          deny:
            - {pkg: github.com/golang/protobuf, desc: google.golang.org/protobuf has taken its place}
            - {pkg: github.com/pkg/errors, desc: use errors and fmt.Errorf with %w}
            - {pkg: io/ioutil, desc: use io and os}
            - {pkg: math/rand$, desc: use math/rand/v2}
            - {pkg: log$, desc: use log/slog}

    errcheck:
      check-type-assertions: false
      exclude-functions:
        - (io.Closer).Close
        - (*os.File).Close
        - (net.Conn).Close
        - (net.Listener).Close
        - (*google.golang.org/grpc.ClientConn).Close

    forbidigo:
      analyze-types: true
      forbid:
        - pattern: ^time\.(Now|Since|Until|Sleep|After|AfterFunc|NewTimer|NewTicker|Tick)$
          msg: no clock here, time comes with the command or the call
        - pattern: ^(print|println)$
          msg: left over from a look inside

    funlen:
      lines: 80
      statements: -1
      ignore-comments: true

    gosec:
      excludes:
        - G104 # unchecked errors: errcheck
        - G115 # integer conversions: too many that cannot overflow
        - G122 # walks of folders that are ours alone
        - G304 # paths that come from flags
        - G404 # jitter and tests need no secure randomness; secrets come from crypto/rand
        - G703 # the same, by data flow
        - G704 # requests to addresses that come from flags

    govet:
      enable-all: true
      disable:
        - fieldalignment # order of fields is for readers
        - shadow         # err in an inner scope is fine

    nolintlint:
      require-explanation: true
      require-specific: true

    revive:
      rules:
        - name: blank-imports
        - name: context-as-argument
        - name: context-keys-type
        - name: dot-imports
        - name: early-return
        - name: error-naming
        - name: error-return
        - name: error-strings
        - name: errorf
        - name: exported
          arguments: ["sayRepetitiveInsteadOfStutters"]
        - name: increment-decrement
        - name: indent-error-flow
        - name: package-comments
        - name: range
        - name: receiver-naming
        - name: redefines-builtin-id
        - name: superfluous-else
        - name: time-equal
        - name: time-naming
        - name: unexported-return
        - name: unreachable-code
        - name: unused-parameter
        - name: use-any
        - name: var-declaration
        - name: waitgroup-by-value

    sloglint:
      no-global: all
      static-msg: true
      key-naming-case: snake

    staticcheck:
      checks: [all, -ST1000, -QF1008] # package comments: revive; naming the embedded field is no fault
      initialisms: [ACL, API, ASCII, CPU, CSS, DNS, EOF, GUID, HTML, HTTP, HTTPS, ID, IP, JSON, JWT, RPC, SLA, SMTP, SQL, SSH, TCP, TLS, TTL, UDP, UI, UID, URI, URL, UTF8, VM, XML]

    usestdlibvars:
      http-method: true
      http-status-code: true

  exclusions:
    generated: strict
    presets: [std-error-handling]
    paths:
      - \.pb\.go$
      - types_gen\.go$
      - ^\.tools/
    rules:
      # The clock is forbidden to the core, and to what decides and makes what proxies are sent.
      - path-except: ^(fsm|fsm/rolloutstate|xds/content|xds/session)/[^/]+\.go$
        linters: [forbidigo]
        text: no clock here
      - path: _test\.go$
        linters: [containedctx, forbidigo, forcetypeassert, funlen, gochecknoglobals, gosec, noctx, unparam]
      # The name of an error code is no credential.
      - path: api/wire/code\.go
        text: G101
        linters: [gosec]
      # Tables that never change, compiled patterns and embedded files.
      - linters: [gochecknoglobals]
        source: (= (map\[|\[\.\.\.\]|\[\])|regexp\.MustCompile|embed\.FS)
      # A context ends requests and queries; these two live until they are closed.
      - linters: [noctx]
        text: (net\.Listen|os/exec\.Command) must not be called
      # Stored entries use S2, and users' manifests still have these Kubernetes fields.
      - linters: [staticcheck]
        text: SA1019.*(s2\.Encode|LoadBalancerIP|AppArmorBetaContainerAnnotationKeyPrefix)
      # The linker sets these.
      - path: ^internal/build/
        linters: [gochecknoglobals]
        source: ^\s*(var )?(version|commit)\s+=
      # Starts programs by name or path, and another user reads what it fetched.
      - path: ^internal/(launch|test/local|test/internal/emulator|tools/envoyfilegen|tools/notices|envoy/resource/gen)/
        linters: [gosec]
        text: G204|G301|G302|G306

formatters:
  enable: [gofumpt, gci]
  settings:
    gofumpt:
      module-path: github.com/org/envoy-control-plane
      extra-rules: false
    gci:
      sections: [standard, default, prefix(github.com/org/envoy-control-plane)]
      custom-order: true
  exclusions:
    generated: strict
    paths:
      - \.pb\.go$
      - types_gen\.go$
      - ^\.tools/

issues:
  max-issues-per-linter: 0
  max-same-issues: 0
