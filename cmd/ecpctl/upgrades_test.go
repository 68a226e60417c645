package main

import (
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

const upgradePath = "/tenants/default/fleets/edge/upgrade"

func upgradeIn(state, reason string, machines ...string) wire.Upgrade {
	u := wire.Upgrade{ID: "u", To: "1.40.2", State: state, Reason: reason, Wave: 1, Waves: 2}
	for i, m := range machines {
		u.Machines = append(u.Machines, wire.UpgradeMachine{ID: "edge-" + string(rune('1'+i)), Zone: "a", Wave: uint32(i + 1), State: m})
	}
	return u
}

func TestUpgradeCommands(t *testing.T) {
	t.Parallel()
	s := newCanned(t)
	s.on("GET /tenants/default/agents", 200, wire.List[wire.Agent]{Items: []wire.Agent{
		{ID: "edge-1", EnvoyVersion: "1.40.2", InstalledEnvoyVersion: "1.40.2"},
		{ID: "edge-2", EnvoyVersion: "1.39.3", InstalledEnvoyVersion: "1.40.2"},
		{ID: "edge-3"},
	}})
	const counts = "Envoy running: 1.39.3 on 1, 1.40.2 on 1, unknown on 1; installed: 1.40.2 on 2, unknown on 1"
	s.onFunc("GET "+upgradePath, func(w http.ResponseWriter, _ *http.Request, _ []byte) { problem(w, wire.CodeNoUpgrade) })
	ecpctl(t, s.url, "", "upgrades", "status", "--fleet", "edge").exits(cli.ExitDone).prints("no upgrades yet", counts)
	ecpctl(t, s.url, "", "agents", "list").exits(cli.ExitDone).prints("INSTALLED").complains(counts)
	completes(t, "--timeout 1m --server "+s.url+" upgrades start --fleet edge --to ", "1.40.2")
	ecpctl(t, s.url, "", "upgrades", "start", "--fleet", "edge").exits(cli.ExitUsage).complains("--to")
	ecpctl(t, s.url, "", "upgrades", "revert", "--fleet", "edge", "--wait=soon").exits(cli.ExitUsage).complains("duration")

	start := []string{"upgrades", "start", "--fleet", "edge", "--to", "1.40.2", "--batch", "5", "--bake", "1m", "--partial"}
	s.onFunc("POST "+upgradePath, func(w http.ResponseWriter, _ *http.Request, _ []byte) {
		problem(w, wire.CodeMachinesNotReady, wire.FieldError{Path: "edge-3", Detail: "its agent is offline"})
	})
	ecpctl(t, s.url, "", start...).exits(cli.ExitFailed).complains("edge-3: its agent is offline")
	running := upgradeIn(wire.UpgradeRunning, "", wire.MachineRestarting, wire.MachinePending)
	s.on("POST "+upgradePath, 200, running)
	s.on("GET "+upgradePath, 200, running)
	ecpctl(t, s.url, "", start...).exits(cli.ExitDone).prints("running in wave 1 of 2", "restarting").complains("status --fleet edge --wait")
	if got := strings.TrimSpace(s.body("POST " + upgradePath)); got != `{"to":"1.40.2","batch":"5","bake":"1m0s","partial":true}` {
		t.Errorf("the request is %s", got)
	}
	ecpctl(t, s.url, "", append(start, "--wait=10ms")...).exits(cli.ExitWait).complains("The upgrade continues")

	reverted := upgradeIn(wire.UpgradeSucceeded, "", wire.MachineUpgraded, wire.MachineSkipped)
	reverted.To, reverted.Reverts = "1.39.3", "1.40.2"
	s.on("POST "+upgradePath+"/revert", 200, reverted)
	ecpctl(t, s.url, "", "upgrades", "revert", "--fleet", "edge", "--wait").exits(cli.ExitDone).
		prints("edge-1: reverted", "from Envoy 1.40.2 to 1.39.3").complains("skipped machines")
	s.on("POST "+upgradePath+"/cancel", 200, upgradeIn(wire.UpgradeCancelled, "", wire.MachinePending))
	if u := decode[wire.Upgrade](ecpctl(t, s.url, "", "upgrades", "cancel", "--fleet", "edge", "-o", "json").exits(cli.ExitDone)); u.ID != "u" {
		t.Errorf("printed %+v", u)
	}
}

func TestUpgradeAdviceKeepsTheTenant(t *testing.T) {
	t.Parallel()
	s := newCanned(t)
	s.on("POST /tenants/acme/fleets/edge/upgrade/cancel", 200, upgradeIn(wire.UpgradeCancelled, "", wire.MachinePending))
	ecpctl(t, s.url, "", "--tenant", "acme", "upgrades", "cancel", "--fleet", "edge").exits(cli.ExitDone).
		complains("ecpctl --tenant acme upgrades start --fleet edge", "ecpctl --tenant acme upgrades revert --fleet edge")
}

func TestUpgradeWaitOutlastsAnErrorAndTheLastRestart(t *testing.T) {
	t.Parallel()
	s := newCanned(t)
	const reason = "edge-1: \x1b[2Jit crashed"
	s.on("POST "+upgradePath, 200, upgradeIn(wire.UpgradeFailed, reason, wire.MachineFailed, wire.MachineRestarting))
	var polls atomic.Int32
	s.onFunc("GET "+upgradePath, func(w http.ResponseWriter, _ *http.Request, _ []byte) {
		if polls.Add(1) == 1 {
			problem(w, wire.CodeInternal)
			return
		}
		reply(w, 200, upgradeIn(wire.UpgradeFailed, reason, wire.MachineFailed, wire.MachineUpgraded))
	})
	r := ecpctl(t, s.url, "", "upgrades", "start", "--fleet", "edge", "--to", "1.40.2", "--wait").exits(cli.ExitFailed).
		prints("edge-2: restarting", "edge-2: upgraded").complains("it crashed", "upgrades revert --fleet edge")
	if strings.Count(r.out, "edge-1: failed") != 1 || strings.Contains(r.out, "\x1b") {
		t.Errorf("the output is %q", r.out)
	}
}

func TestUpgradesWaitForPendingReports(t *testing.T) {
	t.Parallel()
	for path, verb := range map[string]string{"": "start --to 1.40.2", "/revert": "revert"} {
		s := newCanned(t)
		var polls atomic.Int32
		s.onFunc("GET /tenants/default/agents", func(w http.ResponseWriter, _ *http.Request, _ []byte) {
			reply(w, 200, cli.AsList([]wire.Agent{{ID: "edge-1", ReportPending: polls.Add(1) == 1}}))
		})
		s.onFunc("POST "+upgradePath+path, func(w http.ResponseWriter, _ *http.Request, _ []byte) {
			if polls.Load() != 2 {
				t.Errorf("%s began after %d polls", verb, polls.Load())
			}
			reply(w, 200, upgradeIn(wire.UpgradeSucceeded, "", wire.MachineUpgraded))
		})
		ecpctl(t, s.url, "", strings.Fields("upgrades "+verb+" --fleet edge")...).exits(cli.ExitDone).complains("edge-1")
	}
}

// While a node is missing, the report of an Envoy that is really down stays pending.
func TestUpgradesDoNotWaitForAnEnvoyThatIsDown(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		verb, path string
		polls      int32
	}{
		{"start --to 1.40.2 --partial", "", 2},
		{"revert", "/revert", 1},
	} {
		s := newCanned(t)
		var polls atomic.Int32
		s.onFunc("GET /tenants/default/agents", func(w http.ResponseWriter, _ *http.Request, _ []byte) {
			contact := time.Unix(int64(polls.Add(1)), 0)
			reply(w, 200, cli.AsList([]wire.Agent{{ID: "edge-1", State: wire.AgentEnvoyDown, ReportPending: true, LastContact: contact}}))
		})
		s.onFunc("POST "+upgradePath+c.path, func(w http.ResponseWriter, _ *http.Request, _ []byte) {
			reply(w, 200, upgradeIn(wire.UpgradeSucceeded, "", wire.MachineUpgraded))
		})
		ecpctl(t, s.url, "", strings.Fields("upgrades "+c.verb+" --fleet edge")...).exits(cli.ExitDone)
		if polls.Load() != c.polls {
			t.Errorf("%s began after %d polls, want %d", c.verb, polls.Load(), c.polls)
		}
	}
}
