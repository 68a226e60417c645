# `make` lists the targets. You need Go, Python 3 with pip, and make. Other tools are pinned and
# installed on first use into TOOLS, which all checkouts share.

SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
.DELETE_ON_ERROR:
.DEFAULT_GOAL := help

GO      ?= go
PYTHON  ?= python3
VERSION ?= $(shell git describe --tags --always --dirty 2>/dev/null || echo dev)
COMMIT  ?= $(shell git rev-parse HEAD 2>/dev/null)
MODULE  := github.com/org/envoy-control-plane

# Property tests use a fixed seed, except in make soak.
export RAPID_SEED ?= 1

include internal/tools/tools.mk

# Options, as in make run DEV_FLAGS='--port-offset 1000', make bench BENCH=Write,
# make fuzz FUZZTIME=5m, make soak MOVES=10000 FAULTS=8h KILLS=1000, make simulate SCHEDULES=20000.
DEV_FLAGS ?=
FUZZTIME  ?= 20s
BENCH     ?= .
MOVES     ?= 1000
FAULTS    ?= 30m
KILLS     ?= 100
SCHEDULES ?= 1000
PACKAGES  ?= ./...
RUNS      ?= 10
PROXIES   ?= 2000

# Every command uses the same build flags, so that all of them share the build cache. grpcnotrace
# omits gRPC's trace pages, which would stop the linker from removing unused methods. The binaries
# are stripped, so generating debug information would only slow down the compiler.
export CGO_ENABLED := 0
export GOFLAGS     := $(filter-out -trimpath -tags=% -gcflags=all=-dwarf=false,$(shell $(GO) env GOFLAGS)) -trimpath -tags=grpcnotrace -gcflags=all=-dwarf=false
FULL               := -tags full,grpcnotrace

# The compiler, the linker and the tests spend much of their time collecting garbage. These settings
# collect less often while a process uses less than the limit. They also replace a node's own tuning,
# which the suites of make test-all cover.
LAZY_GC := GOGC=400 GOMEMLIMIT=1GiB

COMMANDS := ./cmd/...

# The protobuf messages of released versions.
PROTOBUF_RECORD := internal/test/released/interfaces/protobuf.binpb

# The licence notices that every archive, package and image contains.
NOTICES := deploy/packages/THIRD_PARTY_NOTICES

# The minimum statement coverage of fsm, in percent.
FSM_COVERAGE := 90

# The maximum size of the container image, in MB. It exists to catch a heavy import, not to ration
# features. Before you raise it, check what a new import links.
IMAGE_MAX_MB := 105

.PHONY: help
help: ## List the targets
	@awk -F ':.*## ' '/^[a-z0-9-]+:.*## / {printf "  %-17s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

.PHONY: run
run: COMMANDS := ./cmd/envoy-control-plane ./cmd/ecpctl
run: build envoy ## Build and start a local cluster with Postgres, Envoy and a sample fleet
	@exec bin/envoy-control-plane dev $(DEV_FLAGS)

# Unlike a plain "go run", this has the build flags of make run, so it reuses the compiled packages.
.PHONY: proxies
proxies: COMMANDS := ./cmd/ecpbench
proxies: build ## Connect simulated proxies to the cluster of make run, until Ctrl-C (PROXIES=2000)
	@exec bin/ecpbench proxies --proxies $(PROXIES)

.PHONY: build
build: ## Build the binaries into bin/
	@mkdir -p bin
	$(LAZY_GC) $(GO) build -ldflags '-s -w -X $(MODULE)/internal/build.version=$(VERSION) -X $(MODULE)/internal/build.commit=$(COMMIT) $(SOAK_LDFLAGS)' -o bin/ $(COMMANDS)

# One MB is left for the image's other files.
.PHONY: size-check
size-check: build ## Check that the binaries fit the size limit of the image
	@cat bin/envoy-control-plane bin/ecpctl | wc -c | awk -v most=$$(($(IMAGE_MAX_MB) - 1)) \
	  '{printf "the binaries of the image have %.1f MB, at most %d MB allowed\n", $$1 / 1e6, most; exit $$1 > most * 1e6}'

.PHONY: console
console: $(ESBUILD) $(CONSOLE_LIBRARIES) $(CONSOLE_TYPES) ## Bundle the web console; the next build embeds it
	@cd api/console && $(ESBUILD) src/main.tsx src/main.css src/index.html src/icon.svg --outdir=dist --bundle --minify \
	  --target=es2022 --format=esm --jsx=automatic --jsx-import-source=preact --loader:.html=copy --loader:.svg=copy --log-level=warning
	@$(GO) run ./internal/tools/notices -console >>api/console/dist/main.js

# The session code is a bundle of its own, which the tests load once for each simulated tab.
.PHONY: test-console
test-console: $(ESBUILD) $(CONSOLE_LIBRARIES) ## Part of test-all: the unit tests of the console
	@rm -rf dist/console
	@$(ESBUILD) api/console/test/*.test.ts api/console/src/session/session.ts --outdir=dist/console --bundle \
	  --platform=node --format=cjs --log-level=warning
	@env node --test --test-reporter=spec dist/console/test/*.test.js

# The types of the REST API are not committed: they have 10,000 lines, and only tsc reads them.
$(CONSOLE_TYPES): api/openapi/openapi.yaml Makefile $(OPENAPI_TS)/node_modules/.package-lock.json | $(NODE)
	@$(OPENAPI_TS)/node_modules/.bin/openapi-typescript $< --output $@ \
	  --root-types --root-types-no-schema-prefix --default-non-nullable=false >/dev/null

.PHONY: pictures
pictures: console build envoy ## Update the console screenshots in docs/start
	ECP_PICTURES=$(CURDIR)/bin $(GO_TEST) $(FULL) -run 'TestConsole(Traffic|Sites|OverviewDuringRollout)?$$' ./internal/test/e2e
	cp $(addprefix bin/console-,fleet.png mistake.png overview.png routes.png sites.png) docs/start
	rm bin/console-*.png

# Results are never cached, because the cache does not see the binaries that tests start. The
# linter already runs vet. Most tests wait more than they compute, so several run at once. Tests
# that call make cannot reach this one's job server, so MAKEFLAGS is cleared.
GO_TEST := env MAKEFLAGS= $(GO) test -count=1 -vet=off

# The tiers run through gotestsum, which lists the skipped and the failed tests, and saves all output
# in RESULTS. A target's second run needs another file: $(call TEST,-suffix).
RESULTS      := $(CURDIR)/dist/results
REQUIRE_TESTS = sh -c "[ $$TESTS_TOTAL -gt $$TESTS_SKIPPED ] || { echo no test ran; exit 1; }"
TEST          = $(GOTESTSUM) --format standard-quiet --jsonfile '$(RESULTS)/$@$(1).json' --ignore-non-json-output-lines \
  --post-run-command '$(REQUIRE_TESTS)' --raw-command -- $(GO_TEST) -json

# This makes one target after another, and continues after a failure.
EACH := --no-print-directory --keep-going --jobs=1

# packages lists the packages that have tests with the build flags $(1). without removes the
# directories $(1), and all below them, from the packages $(2).
go_list  = $(patsubst $(MODULE)/%,./%,$(shell $(GO) list -e $(1) ./...))
packages = $(call go_list,$(1) -f '{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}')
without  = $(filter-out $(1:%=./%) $(1:%=./%/%),$(2))

# The packages that share memory between goroutines run again under the race detector, which takes
# several times as long. Each package gets one CPU: the timers of a synctest bubble share one context
# in the detector, which crashes if two of them fire on different threads (golang/go#78156). The
# detector looks for missing synchronization, so it finds races without parallelism too.
RACE_PACKAGES := ./archive/... ./cluster/... ./xds/... ./internal/outbound/... ./internal/pending/...
RACE_BUILD     = CGO_ENABLED=1 $(if $(COMPILER),CC='$(COMPILER) cc') $(LAZY_GC)
RACE_TEST      = ECP_RACE=1 $(RACE_BUILD) $(TEST) -race -cpu 1

# These targets build first, so the test packages need not (see local.Binaries).
test flakes ingress-nginx-record: export ECP_BUILT := 1
test-%: export ECP_BUILT := 1
soak-%: export ECP_BUILT := 1

# make test omits these directories: the optional programs, the analysis of revisions,
# and the project's own tools. Most of their tests are costly to compile and link.
THOROUGH_ONLY := cmd/ecp-agent internal/agent internal/kubernetes cmd/envoy-control-plane/internal/migration \
  cmd/envoy-control-plane/internal/setup internal/revision/explain internal/revision/impact \
  cmd/ecpbench internal/test/flakes internal/test/imports

QUICK_PACKAGES = $(call without,$(THOROUGH_ONLY),$(call packages,))

# Linking the tests costs almost as much as running them, and Go reuses a test binary only if -o keeps
# it. Go names those files after their packages, so a package whose name is taken runs separately.
UNIQUE_PACKAGES = $(shell printf '%s\n' $(QUICK_PACKAGES) | awk -F/ '!seen[$$NF]++')
SHORT_TEST      = $(LAZY_GC) $(TEST) -short -p 3 -parallel 8

# PACKAGES and TESTS select a part of make test or make test-thorough. Few packages start the programs
# in bin, so a selection of packages leaves the build to those that do.
SELECTED_PACKAGES = $(addprefix ./,$(patsubst ./%,%,$(filter-out ./...,$(PACKAGES))))
SELECTED_TESTS    = $(if $(value TESTS),-run '$(value TESTS)')
ifeq ($(SELECTED_PACKAGES),)
test test-thorough: build
else
test test-thorough: export ECP_BUILT :=
endif

.PHONY: test test-thorough test-race
test: envoy $(GOTESTSUM) ## Run the quick tests against real clusters, Envoy and Postgres (PACKAGES, TESTS=regexp)
ifeq ($(SELECTED_PACKAGES)$(SELECTED_TESTS),)
	@failed=0; \
	  $(SHORT_TEST) -ldflags='-s -w' -o dist/tests/ $(UNIQUE_PACKAGES) || failed=1; \
	  $(call SHORT_TEST,-rest) $(filter-out $(UNIQUE_PACKAGES),$(QUICK_PACKAGES)) || failed=1; \
	  exit $$failed
else
	@$(SHORT_TEST) $(SELECTED_TESTS) $(or $(SELECTED_PACKAGES),$(QUICK_PACKAGES))
endif

test-thorough: envoy $(GOTESTSUM) ## Run all untagged tests in full; needs no root (PACKAGES, TESTS=regexp)
	@$(LAZY_GC) $(TEST) -p 3 -parallel 8 -timeout 30m $(SELECTED_TESTS) $(or $(SELECTED_PACKAGES),$(call packages,))

test-race: build envoy $(COMPILER) $(GOTESTSUM) ## Run the tests of the concurrent packages under the race detector
	@failed=0; \
	  $(RACE_TEST) -parallel 4 -timeout 20m $(RACE_PACKAGES) || failed=1; \
	  $(call RACE_TEST,-fsm) -run SideBySide ./fsm || failed=1; \
	  exit $$failed

.PHONY: flakes
flakes: build envoy $(if $(LONG),test-tools) ## Repeat tests beside a CPU load and list the failures (PACKAGES, RUNS=10, TESTS=regexp, LOAD=threads, LONG=1)
	@MAKEFLAGS= $(GO) run ./internal/test/flakes -runs $(RUNS) -tests '$(value TESTS)' $(if $(LOAD),-load $(LOAD)) \
	  $(if $(LONG),-long) $(addprefix ./,$(PACKAGES:./%=%))

# The full tier runs each package once, with the build tag full. The suites run in groups, two at a
# time: that keeps two cores busy, and more would only bring each test closer to its timeouts. The
# fault suites mostly wait and run beside each other, but not beside the rest: they check availability,
# which a saturated machine cannot provide. So does the controller's suite, which needs both cores.
E2E_SUITES        := $(addprefix ./internal/test/,e2e gateway clients files)
DEPLOYMENT_SUITES := $(addprefix ./internal/test/,kubernetes monitoring scripts nginx postgres)
CONTROLLER_SUITE  := ./internal/test/controller
FAULT_SUITES      := ./internal/test/statefulset ./internal/test/faults
ALL_SUITES        := $(E2E_SUITES) $(DEPLOYMENT_SUITES) $(CONTROLLER_SUITE) $(FAULT_SUITES)

# A new package belongs here automatically. make coverage runs fsm.
OTHER_PACKAGES = $(filter-out $(ALL_SUITES) ./fsm,$(call packages,$(FULL)))

# AFTER_TEST=1, which .ci/run passes, omits the packages that make test has run completely: they have
# no tagged test file, and use no library that observes -short.
TIERED_PACKAGES = $(call go_list,-f '{{range .IgnoredGoFiles}}{{$$.ImportPath}} {{end}} \
  {{range .TestImports}}$(IF_SHORT){{end}} {{range .XTestImports}}$(IF_SHORT){{end}}')
IF_SHORT        = {{if eq . "$(MODULE)/internal/test/short" "pgregory.net/rapid"}}{{$$.ImportPath}} {{end}}
ALREADY_TESTED  = $(if $(AFTER_TEST),$(filter-out $(TIERED_PACKAGES),$(QUICK_PACKAGES)))

# In the other packages, it omits the tests that passed in make test and do not depend on their tier.
REPEAT       := $(CURDIR)/dist/repeat
QUICK_RESULTS = $(RESULTS)/test.json,$(RESULTS)/test-rest.json
EXEC_REPEAT   = -exec '"$(REPEAT)" -module $(MODULE) -root "$(CURDIR)" -results "$(QUICK_RESULTS)"'

FULL_TEST   = $(TEST) $(FULL) -timeout 40m
FULL_STEPS := test-packages test-e2e test-deployment test-controller test-faults

.PHONY: test-all test-long $(FULL_STEPS)
test-all: ## Run all packages with the build tag full, and the race pass; installs Debian packages, so it needs root
	@$(MAKE) $(EACH) test-race test-long

test-long: ## Run test-all without test-race
	@$(MAKE) $(EACH) coverage test-console $(FULL_STEPS)

# The parts that do not run the latest release need not wait for it to be built.
$(FULL_STEPS): build downloads compiled-tools
test-e2e test-controller: releases

test-packages: ## Part of test-all: the packages that belong to no other part
	@$(if $(AFTER_TEST),$(GO) build -o '$(REPEAT)' ./internal/test/short/repeat)
	@$(LAZY_GC) $(FULL_TEST) -p 3 -parallel 4 $(if $(AFTER_TEST),$(EXEC_REPEAT)) \
	  $(filter-out $(ALREADY_TESTED),$(OTHER_PACKAGES))

test-e2e: ## Part of test-all: the end-to-end suites
	@$(FULL_TEST) -p 2 -parallel 4 $(E2E_SUITES)

test-deployment: ## Part of test-all: the suites of the chart, the scripts and the other deployment files
	@$(FULL_TEST) -p 2 -parallel 4 $(DEPLOYMENT_SUITES)

test-controller: ## Part of test-all: the suite of the Kubernetes controller
	@$(FULL_TEST) $(CONTROLLER_SUITE)

test-faults: ## Part of test-all: the fault suites
	@$(FULL_TEST) -p 2 -parallel 4 $(FAULT_SUITES)

# The Gateway API conformance suite is a module of its own. Only a complete run writes the report.
CONFORMANCE        := internal/test/conformance
CONFORMANCE_REPORT := $(CURDIR)/dist/conformance/report.yaml

.PHONY: conformance conformance-quick
conformance: build envoy $(GOTESTSUM) ## Run the Gateway API conformance suite (TESTS=regexp) and write dist/conformance/report.yaml
	@$(if $(TESTS),,rm -f $(CONFORMANCE_REPORT))
	@cd $(CONFORMANCE) && ECP_BUILT=1 $(TEST) -parallel 4 -timeout 60m -args -version=$(VERSION) \
	  $(if $(TESTS),-tests='$(value TESTS)',-report-output=$(CONFORMANCE_REPORT))

conformance-quick: ## Run a few conformance tests of each profile
	@$(MAKE) --no-print-directory conformance TESTS='^($(subst $() ,|,$(strip $(QUICK_TESTS))))$$'

QUICK_TESTS := BackendTLSPolicy GatewayInfrastructureMetadata GatewayModifyListeners GatewayStaticAddresses \
  GRPCExactMethodMatching HTTPRouteHTTPSListener HTTPRouteReferenceGrant HTTPRouteRequestMirror HTTPRouteServiceTypes \
  ListenerSetHTTPRouting TCPRouteParentRefAttachAll TLSRouteSimpleSameNamespace UDPRoute

# This fills Go's build cache for the last steps of .ci/run. Unlike go test -c, it links nothing.
COMPILE = $(GO) list -export >/dev/null

.PHONY: precompile
precompile: $(COMPILER)
	@$(RACE_BUILD) $(COMPILE) -race -test $(RACE_PACKAGES) ./fsm
	@$(LAZY_GC) $(COMPILE) $(FULL) -test $(CONTROLLER_SUITE) $(FAULT_SUITES)
	@cd $(CONFORMANCE) && $(LAZY_GC) $(COMPILE) -test .
	@cd $(CONFORMANCE) && $(LAZY_GC) $(COMPILE) sigs.k8s.io/gateway-api/conformance/echo-basic

.PHONY: simulate
simulate: ## Run SCHEDULES=1000 random fault schedules against simulated clusters and rollouts
	ECP_SCHEDULES=$$((($(SCHEDULES) + 24) / 25)) $(GO_TEST) -timeout 12h -run 'TestSimulation(WithRegions)?$$' ./cluster
	ECP_SCHEDULES=$$((($(SCHEDULES) + 199) / 200)) $(GO_TEST) -timeout 12h -run 'TestSimulation$$' ./cluster/rollout
	ECP_SEED=0 ECP_SCHEDULES=10 $(GO_TEST) -run 'TestSimulation$$|TestDetection' -v ./internal/traffic/sitecheck

# This runs the real ingress-nginx, in namespaces of its own, and compares it with its recording.
INGRESS_NGINX_TEST = $(TEST) $(FULL) -timeout 30m -exec $(CURDIR)/internal/test/internal/ingressnginx/isolate.sh \
  -run TestIngressNginxRecording ./internal/test/gateway

.PHONY: ingress-nginx-record
ingress-nginx-record: build envoy $(GOTESTSUM) ## Record the results of the real ingress-nginx for TestIngressParity (needs root)
	ECP_GENERATE=1 $(INGRESS_NGINX_TEST)

include internal/tools/soak.mk

# The node has no network access, so everything is downloaded and built before it starts.
.PHONY: node-test
node-test: export ECP_UPGRADE_FROM ?= $(lastword $(shell cat internal/test/released/releases.txt))
node-test: build envoys $(DEFINITIONS) $(POLICY_CRDS) ## Test the Kubernetes guide, an upgrade, network policies and pod failures on a real kubelet (TESTS=regexp); needs root
	$(GO) run ./internal/test/released/stage $(ECP_UPGRADE_FROM) true
	cd internal/test/kubernetes && ECP_BUILT=1 $(GO_TEST) $(FULL) -timeout 1h -exec $(CURDIR)/internal/test/node/run.sh -v -run 'RealNode/($(value TESTS))'

.PHONY: coverage
coverage: $(GOTESTSUM) ## Part of test-all: run the tests of fsm, and check their statement coverage
	@profile="$$(mktemp)"; trap 'rm -f "$$profile"' EXIT; \
	  $(LAZY_GC) $(FULL_TEST) -coverprofile="$$profile" ./fsm; \
	  $(GO) tool cover -func="$$profile" | awk -v least=$(FSM_COVERAGE) '/^total:/ {have = $$3 + 0; \
	    printf "fsm: %.1f %% of the statements covered, more than %d %% required\n", have, least; exit have <= least}'

BIOME := cd api/console && node_modules/.bin/biome

.PHONY: lint
lint: $(GOLANGCI_LINT) $(BUF) $(CONSOLE_LIBRARIES) $(CONSOLE_TYPES) ## Check formatting, import rules, types and protobuf compatibility
	$(GOLANGCI_LINT) run
	$(BUF) breaking --against $(PROTOBUF_RECORD)
	api/console/node_modules/.bin/tsc --project api/console
	api/console/node_modules/.bin/tsc --project api/console/test
	$(BIOME) ci --error-on-warnings
	$(GO) mod tidy -diff
	cd $(CONFORMANCE) && $(GOLANGCI_LINT) run && $(GO) mod tidy -diff

# Compiling without linking is the cheapest complete type check. make soak-platforms runs the program.
.PHONY: windows-check
windows-check: ## Type-check ecpctl for Windows
	@GOOS=windows GOARCH=amd64 $(LAZY_GC) $(COMPILE) ./cmd/ecpctl

.PHONY: format
format: $(GOLANGCI_LINT) $(CONSOLE_LIBRARIES) ## Format the Go source and the console
	$(GOLANGCI_LINT) fmt
	$(BIOME) check --write --linter-enabled=false
	cd $(CONFORMANCE) && $(GOLANGCI_LINT) fmt

# Unlike make generate, this records nothing, so a new field can still be renamed or removed.
.PHONY: proto
proto: $(BUF) ## Regenerate only the protobuf code
	$(BUF) generate

.PHONY: generate
generate: $(BUF) console envoy ## Regenerate code, the console bundle, docs/reference, the licence notices and the records in internal/test/released
	$(BUF) breaking --against $(PROTOBUF_RECORD)
	$(BUF) build --as-file-descriptor-set --exclude-source-info -o $(PROTOBUF_RECORD)
	$(BUF) generate
	$(GO) generate ./...
	$(GO) run ./internal/tools/notices >$(NOTICES)
	ECP_GENERATE=1 $(GO_TEST) -run 'Reference|Released' ./internal/test/checker ./api/wire ./cmd/ecp-agent ./cmd/ecpctl ./cmd/envoy-control-plane/... ./internal/test/released ./internal/agent/agentapi ./internal/diagnosis ./internal/gateway/ingress
	ECP_GENERATE=1 $(GO_TEST) -run GeneratedSchemas ./internal/gateway/document

# This is no part of make generate, because a pinned level is frozen. The first run of the tests records
# their logs, and the second pins some of them.
.PHONY: pins
pins: ## Pin the behaviour of Apply at the feature levels that have no pins yet, in fsm/testdata/pins
	@export ECP_RECORD_LOGS="$$(mktemp -d)"; trap 'rm -rf "$$ECP_RECORD_LOGS"' EXIT; \
	  $(GO_TEST) -short -skip TestEveryLevelIsPinned ./fsm; \
	  ECP_GENERATE=1 $(GO_TEST) -run TestEveryLevelIsPinned ./fsm

.PHONY: generate-check
generate-check: ## Check that the generated files are up to date
	@sums() { git ls-files -co --exclude-standard '*.pb.go' '*_gen.go' api/console/dist internal/gateway/document/schemas docs/reference internal/test/released $(NOTICES) | xargs sha256sum; }; \
	before="$$(sums)"; $(MAKE) --no-print-directory generate; \
	diff <(echo "$$before") <(sums) || { echo "generated files were out of date and have been regenerated: commit them"; exit 1; }

.PHONY: manifests
manifests: $(HELM) ## Copy the alert rules into the Helm chart and render deploy/k8s from it
	@rm -rf deploy/helm/envoy-control/files/rules
	@if [[ -d deploy/monitoring/rules ]]; then cp -r deploy/monitoring/rules deploy/helm/envoy-control/files/rules; fi
	@HELM=$(HELM) deploy/helm/render.sh deploy
	@ECP_GENERATE=1 $(GO_TEST) $(FULL) -run Released ./internal/test/files

.PHONY: deploy-check
deploy-check: $(HELM) $(KUBECTL_VALIDATE) $(KUBE_SCORE) $(ACTIONLINT) $(HADOLINT) ## Lint the Helm chart, the manifests, the workflows and the Dockerfile
	@$(ACTIONLINT)
	@$(HADOLINT) Dockerfile
	@HELM=$(HELM) KUBECTL_VALIDATE=$(KUBECTL_VALIDATE) KUBE_SCORE=$(KUBE_SCORE) internal/test/helm/check.sh

.PHONY: kubernetes-cluster
kubernetes-cluster: envoy ## Run an emulated Kubernetes cluster, for manual tests of the chart
	@$(GO) run ./internal/test/internal/emulator/cluster

.PHONY: deploy-test
deploy-test: image-test compose-test packages-test ## Test the image, the Compose files and the .deb package, without Docker

.PHONY: packages
packages: $(GORELEASER) ## Build release archives and .deb and .rpm packages into dist/
	$(GORELEASER) release --snapshot --clean --skip sign,sbom

.PHONY: host-packages
host-packages: COMMANDS := ./cmd/envoy-control-plane ./cmd/ecpctl ./cmd/ecp-agent
host-packages: build $(NFPM) ## Build only this machine's two .deb or .rpm packages into dist/host/
	deploy/packages/host.sh $(NFPM)

# Needs root; installs Debian's mmdebstrap.
.PHONY: packages-test
packages-test: $(GORELEASER) envoy ## Install, upgrade and remove the .deb packages in a clean Debian system
	@GORELEASER=$(GORELEASER) internal/test/packages/try.sh

.PHONY: vulnerabilities
vulnerabilities: $(GOVULNCHECK) ## Check the dependencies against the Go vulnerability database
	$(GOVULNCHECK) ./...

.PHONY: image
image: ## Build the container image
	docker build --build-arg VERSION=$(VERSION) --build-arg REVISION="$$(git rev-parse HEAD)" -t envoy-control-plane:$(VERSION) .

# Needs root; installs Debian's buildah and podman.
.PHONY: image-test
image-test: ## Build the image without Docker and run a cluster from it
	@IMAGE_MAX_MB=$(IMAGE_MAX_MB) internal/test/image/try.sh

# Needs root; builds the stand-in images from Debian packages.
.PHONY: compose-test
compose-test: ## Run the Compose files with podman and stand-in images
	@internal/test/compose/try.sh

.PHONY: bench
bench: ## Run the Go benchmarks (BENCH=pattern)
	$(GO) test $(FULL) -run '^$$' -bench '$(BENCH)' -benchmem ./...

# Go sometimes fails a target at the end of its time with only "context deadline exceeded" and no
# failing input (Go issue 75804). A count, such as FUZZTIME=10000x, has no deadline.
.PHONY: fuzz
fuzz: ## Run each fuzz target briefly (FUZZTIME=20s), and list those that fail
	@failed=; \
	for file in $$(grep -rl --include='*_test.go' --exclude-dir=.tools '^func Fuzz' . | sort); do \
	  for target in $$(sed -n 's/^func \(Fuzz[A-Za-z0-9_]*\)(.*/\1/p' "$$file"); do \
	    echo "$${file%/*} $$target"; \
	    $(GO_TEST) -run '^$$' -fuzz "^$$target\$$" -fuzztime $(FUZZTIME) "$${file%/*}" || failed+=" $${file%/*}:$$target"; \
	  done; \
	done; \
	[[ -z "$$failed" ]] || { echo "failed:$$failed"; exit 1; }

.PHONY: clean
clean: ## Remove build output; tools and .dev/ are kept
	rm -rf bin dist
