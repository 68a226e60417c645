# Defines the soak tier. Each part is a target that should take less than 45 minutes on two cores.
# The tests state their own counts; see internal/test/short.

# Together, these parts run every package, with the costly tests.
PACKAGE_PARTS := $(addprefix soak-,packages api cluster-1 rollout fsm-1 sitecheck kubernetes ecpbench \
  e2e-1 e2e-2 e2e-3 gateway deployment controller statefulset faults-1 faults-2 faults-3 ingress-nginx platforms)

# These parts share the schedules of the cluster's simulation, and the cases of fsm's property tests.
# Each starts at another seed.
CLUSTER_PARTS := $(addprefix soak-cluster-,1 2 3 4 5)
FSM_PARTS     := $(addprefix soak-fsm-,1 2 3 4)
RACE_PARTS    := $(addprefix soak-race-,api fsm internal rest)
SEEDED_PARTS  := $(sort $(PACKAGE_PARTS) $(CLUSTER_PARTS) $(FSM_PARTS) $(RACE_PARTS))
SOAK_PARTS    := $(SEEDED_PARTS) conformance node-test

.PHONY: soak soak-parts soak-seed soak-fsm test-rare $(SOAK_PARTS)
soak: ## Run the costly tests, and the others for longer with a new seed (FAULTS=30m, KILLS=100, SCHEDULES=20000, ECP_SEED); needs root
	@$(MAKE) $(EACH) $(SOAK_PARTS)

soak-parts: ## List the parts of make soak, each of which is a target
	@printf '%s\n' $(SOAK_PARTS)

test-rare: ## Run the costly tests of make soak, with the counts of make test-all; needs root
	@$(MAKE) $(EACH) $(PACKAGE_PARTS) SCHEDULES=0 MOVES= FAULTS= KILLS=

# Each run draws a new seed and prints it; ECP_SEED=n repeats the schedules of an earlier run.
SOAK_SEED := $(or $(ECP_SEED),$(shell echo $$((RANDOM * 32768 + RANDOM + 1))))
$(SEEDED_PARTS): export ECP_SEED := $(SOAK_SEED)
$(SEEDED_PARTS): export RAPID_SEED := $(SOAK_SEED)
$(SEEDED_PARTS): SCHEDULES = 20000
# The nodes also translate small fleets in parts, which they otherwise do only for large ones.
$(SEEDED_PARTS): SOAK_LDFLAGS := -X $(MODULE)/internal/gateway.splitsEveryFleet=true
$(SEEDED_PARTS): soak-seed build envoy $(GOTESTSUM)
$(filter-out soak-ingress-nginx soak-platforms,$(PACKAGE_PARTS)): test-tools
$(RACE_PARTS): $(COMPILER)

soak-seed:
	@echo ECP_SEED=$(SOAK_SEED)

# Costly tests starve those beside them, so few run at once. The timeout allows for options such as FAULTS=8h.
SOAK_TEST = ECP_SOAK=1 ECP_SOAK_PERCENT=$$((100 * $(SCHEDULES) / 20000)) \
  ECP_SOAK_MOVES=$(MOVES) ECP_FAULTS_FOR=$(FAULTS) ECP_FAULTS_KILLS=$(KILLS) \
  $(TEST) $(FULL) -p 1 -parallel 2 -timeout 24h

# These packages have parts of their own.
SOAKED_APART := ./api ./api/% ./cluster ./cluster/rollout ./internal/traffic/sitecheck ./internal/kubernetes/% ./cmd/ecpbench \
  ./internal/test/platforms

soak-packages:
	@$(SOAK_TEST) $(filter-out $(SOAKED_APART),$(OTHER_PACKAGES))

soak-api:
	@$(SOAK_TEST) ./api/...

$(CLUSTER_PARTS): soak-cluster-%:
	@ECP_SEED=$$((ECP_SEED + ($* - 1) * $(SCHEDULES))) $(SOAK_TEST) ./cluster

soak-rollout:
	@$(SOAK_TEST) ./cluster/rollout

soak-fsm:
	@$(MAKE) $(EACH) $(FSM_PARTS)

# The seeds of rapid's cases are far apart, so those of the parts must be too.
$(FSM_PARTS): soak-fsm-%:
	@RAPID_SEED=$$((RAPID_SEED + ($* << 40))) RAPID_CHECKS=$$((100 + 5 * $(SCHEDULES) / $(words $(FSM_PARTS)))) \
	  $(LAZY_GC) $(SOAK_TEST) ./fsm

# The seed is fixed, because these tests assert rates that an unlucky sample can miss.
soak-sitecheck:
	@ECP_SEED=0 $(SOAK_TEST) ./internal/traffic/sitecheck

soak-kubernetes:
	@$(SOAK_TEST) ./internal/kubernetes/...

soak-ecpbench:
	@$(SOAK_TEST) ./cmd/ecpbench

# Two suites are too long for one part, and are split alphabetically.
soak-e2e-1:
	@$(SOAK_TEST) -run '^Test[A-E]' ./internal/test/e2e

soak-e2e-2:
	@$(SOAK_TEST) -run '^Test[F-M]' ./internal/test/e2e

soak-e2e-3:
	@$(SOAK_TEST) -skip '^Test[A-M]' ./internal/test/e2e

soak-faults-1:
	@$(SOAK_TEST) -run '^Test[A-E]' ./internal/test/faults

soak-faults-2:
	@$(SOAK_TEST) -skip '^Test([A-E]|Regions)' ./internal/test/faults

soak-faults-3:
	@$(SOAK_TEST) -run '^TestRegions' ./internal/test/faults

soak-gateway:
	@$(SOAK_TEST) $(filter-out %/e2e,$(E2E_SUITES))

soak-deployment:
	@$(SOAK_TEST) $(DEPLOYMENT_SUITES)

soak-controller:
	@$(SOAK_TEST) $(CONTROLLER_SUITE)

soak-statefulset:
	@$(SOAK_TEST) $(filter-out %/faults,$(FAULT_SUITES))

soak-ingress-nginx:
	@$(INGRESS_NGINX_TEST)

# This cross-builds the programs, runs ecpctl under Wine, and runs an arm64 node under QEMU.
soak-platforms:
	@$(LAZY_GC) $(SOAK_TEST) ./internal/test/platforms

# All untagged tests run under the race detector, with the counts of make test-race.
SOAK_RACE_TEST = $(RACE_TEST) -parallel 4 -timeout 1h

soak-race-api soak-race-fsm soak-race-internal: soak-race-%:
	@$(SOAK_RACE_TEST) $(filter ./$* ./$*/%,$(call packages,))

soak-race-rest:
	@$(SOAK_RACE_TEST) $(call without,api fsm internal,$(call packages,))
