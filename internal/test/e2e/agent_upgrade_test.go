//go:build full

package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/test/short"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

func (f *agentFleet) startUpgrade(flags ...string) error {
	_, err := f.try(append([]string{"upgrades", "start", "--fleet", "edge", "--to", f.newest.version}, flags...)...)
	return err
}

// awaitUpgrade waits until the upgrade has ended and no machine is restarting, and checks its state.
func (f *agentFleet) awaitUpgrade(state string) (u wire.Upgrade) {
	f.t.Helper()
	var out string
	testkit.Eventually(f.t, "the upgrade ends", func() (err error) {
		out, err = f.try("upgrades", "status", "--fleet", "edge", "-o", "json")
		if u = (wire.Upgrade{}); json.Unmarshal([]byte(out), &u) != nil || u.State == wire.UpgradeRunning ||
			strings.Contains(out, `"`+wire.MachineRestarting+`"`) {
			return errors.Join(err, errors.New(out))
		}
		return nil
	})
	if u.State != state {
		f.t.Fatalf("want the state %s:\n%s", state, out)
	}
	return u
}

// TestFleetUpgradeFailsNoRequest upgrades and reverts real machines under load. "make soak" uses six.
func TestFleetUpgradeFailsNoRequest(t *testing.T) {
	t.Parallel()
	f := newAgentFleet(t, 3)
	if f == nil {
		return
	}
	size := short.Tiers{Full: 2, Soak: 6}
	for n := range min(6, size.Count(t)) {
		agent := bin
		if n == 1 { // the nodes must also be able to upgrade a machine with the release's agent
			agent = f.released
		}
		f.add(agent, fmt.Sprint("--zone=zone-", n%3))
	}
	machines, first := f.machines, f.machines[0]
	unprepared := f.add(bin, "--zone=zone-2")
	for _, m := range machines {
		m.awaitEnvoy(f.oldest)
		m.install(f.newest, "", "")
	}
	untouched := unprepared.awaitEnvoy(f.oldest)
	stopLoad := f.load(f.machines...)

	t.Log("A machine without the new Envoy is named as not ready.")
	testkit.Eventually(t, "only that machine is not ready", func() error {
		err := f.startUpgrade()
		if err == nil {
			t.Fatal("the upgrade started")
		}
		if strings.Count(err.Error(), "edge-") != 1 || !strings.Contains(err.Error(), unprepared.id+": its installed Envoy is") {
			return err
		}
		return nil
	})
	// An order must neither read nor apply the settings.
	settings := filepath.Join(first.dir, "config.yaml")
	f.check(os.WriteFile(settings, []byte(readText(t, settings)+"merge: /missing.yaml\n"), 0o600))
	f.check(os.WriteFile(first.hold, nil, 0o600))
	begin := func(args ...string) { // New agents sync immediately.
		first.killAgent()
		f.ecpctl(append(args, "--fleet", "edge", "--bake", "1s", "--batch", "2")...)
		first.startAgent()
		machines[1].restartAgent()
	}
	begin("upgrades", "start", "--to", f.newest.version, "--partial")

	t.Log("The upgrade survives a new leader, a new revision and a killed agent.")
	candidate := first.awaitCandidate(shopEnvoy{})
	f.killLeader()
	f.apply(emptyCluster("meanwhile"))
	candidate = first.awaitCandidate(candidate)
	first.restartAgent()
	f.check(os.Remove(first.hold))
	t.Logf("%+v", f.awaitUpgrade(wire.UpgradeSucceeded))
	if got := first.awaitEnvoy(f.newest); got.PID != candidate.PID {
		t.Errorf("the killed agent repeated its order: got %+v, want %+v", got, candidate)
	}
	for _, m := range machines {
		m.awaitEnvoy(f.newest)
	}
	if out, _ := first.command("status").Output(); !strings.Contains(string(out), "to "+f.newest.version+", ordered by the cluster: succeeded") {
		t.Errorf("the status does not show the order:\n%s", out)
	}

	t.Log("So does the revert, which also loses its candidate with the agent, as in a reboot.")
	f.check(os.WriteFile(first.hold, nil, 0o600))
	begin("upgrades", "revert")
	candidate = first.awaitCandidate(shopEnvoy{})
	first.killAgent()
	candidate.signal(t, syscall.SIGKILL)
	testkit.Until(t, "the candidate has exited", func() bool {
		command, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", candidate.PID))
		return len(command) == 0
	})
	first.startAgent()
	candidate = first.awaitCandidate(candidate)
	f.killLeader()
	f.apply(emptyCluster("again"))
	first.awaitCandidate(candidate)
	f.check(os.Remove(first.hold))
	f.awaitUpgrade(wire.UpgradeSucceeded)
	for _, m := range machines {
		m.awaitEnvoy(f.oldest)
	}
	if got := unprepared.awaitEnvoy(f.oldest); got.PID != untouched.PID {
		t.Errorf("the unprepared machine's Envoy was replaced: %+v", got)
	}
	if failures := stopLoad(); len(failures) > 0 {
		t.Errorf("requests failed: %v", failures)
	}
}

// endBake ends a long bake once both Envoys have enough responses, which leaves the watch after the
// switch running for as long as the test needs.
func (m *fleetMachine) endBake() {
	m.t.Helper()
	state := filepath.Join(m.dir, "data/private/state.json")
	until := regexp.MustCompile(`"bake_until": \d+`)
	s := m.await("the bake has begun", func(s machineStatus) bool {
		return s.Order.Step == "restarting" && until.MatchString(readText(m.t, state)) && s.envoy("candidate").PID != 0
	})
	testkit.Until(m.t, "the previous Envoy has a baseline", func() bool {
		return s.envoy("active").stat(m.t, "^http.edge.downstream_rq_completed") >= 100
	})
	m.killAgent()
	m.check(os.WriteFile(state, []byte(until.ReplaceAllString(readText(m.t, state), `"bake_until": 1`)), 0o600))
	m.startAgent()
}

func TestBadEnvoysStopAtTheFirstMachine(t *testing.T) {
	t.Parallel()
	f := newAgentFleet(t, 1)
	if f == nil {
		return
	}
	first, second := f.add(bin, "--label=canary=true"), f.add(bin, "--zone=b")
	second.install(f.newest, "", "")
	untouched := second.awaitEnvoy(f.oldest)
	for _, c := range []struct {
		name, before, runtime, detail string
		// harmless is set if no request may fail, and switches if the Envoy passes the first bake.
		harmless, switches bool
	}{
		{name: "crashes on startup", before: "kill -SEGV $$", detail: "the new Envoy exited", harmless: true},
		{name: "rejects a route", runtime: "re2.max_program_size.error_level: 5", detail: "RE2 program size", harmless: true},
		{name: "returns 500", runtime: "all: 100", detail: "requests with a 5xx status"},
		{name: "returns 403", runtime: "deny: 100", detail: "no successful response on listener 0.0.0.0_10000"},
		{name: "returns 500 on kept-alive connections", runtime: "kept: 100", detail: "after the switch.*5xx.*; the machine reverted", switches: true},
		{name: "crashes after the switch", detail: "after the switch, the new Envoy exited.*; the machine reverted", switches: true},
	} {
		t.Log("An Envoy that", c.name)
		previous := first.awaitEnvoy(f.oldest)
		first.install(f.newest, c.before, c.runtime)
		stopLoad := f.load(first)
		testkit.Eventually(t, "the nodes know that the machines are ready", func() error { return f.startUpgrade("--bake", "10m") })
		first.restartAgent()
		if c.switches {
			first.endBake()
		}
		if c.switches && c.runtime == "" {
			first.await("the new Envoy is watched", func(s machineStatus) bool { return s.Order.Step == "watching" }).
				envoy("active").signal(t, syscall.SIGKILL)
		}
		u := f.awaitUpgrade(wire.UpgradeFailed)
		explained := regexp.MustCompile(c.detail).MatchString(u.Machines[0].Detail)
		if !explained || u.Machines[0].State != wire.MachineFailed || u.Machines[1].State != wire.MachinePending {
			t.Fatalf("got %+v, want %q on the first machine only", u, c.detail)
		}
		if now := first.awaitEnvoy(f.oldest); (now.PID != previous.PID) != c.switches {
			t.Fatalf("got %+v after %+v", now, previous)
		}
		if failures := stopLoad(); c.harmless && len(failures) > 0 {
			t.Fatalf("requests failed: %v", failures)
		}
	}

	t.Log("A restart on the machine compares the error rates too.")
	first.install(f.newest, "", "all: 100")
	f.load(first)
	out, err := first.command("restart", "--bake", "1h").CombinedOutput()
	if err == nil || !strings.Contains(string(out), "requests with a 5xx status") {
		t.Errorf("got %v:\n%s", err, out)
	}
	if got := second.awaitEnvoy(f.oldest); got.PID != untouched.PID {
		t.Errorf("the second machine's Envoy was replaced: %+v", got)
	}

	t.Log("A listener that two Envoys cannot share makes the machine report that it cannot overlap.")
	f.apply(httpListener("exclusive", 10001, adsSource, "router.v3.Router") + "enable_reuse_port: false\n")
	second.await("the obstacle is known", func(s machineStatus) bool { return strings.Contains(s.Facts.CannotOverlap, `"exclusive"`) })
}
