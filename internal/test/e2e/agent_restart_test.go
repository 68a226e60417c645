//go:build full

package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/org/envoy-control-plane/internal/test/short"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

func (m *shopMachine) setMigration(value string) {
	m.t.Helper()
	// The setting belongs to the test's network namespace.
	if err := os.WriteFile("/proc/sys/net/ipv4/tcp_migrate_req", []byte(value), 0o600); err != nil {
		m.t.Fatal(err)
	}
}

// withRegexRoute adds a route that the Envoy of rejectingEnvoy rejects.
func (m *shopMachine) withRegexRoute() {
	m.t.Helper()
	const route = "      - match: {prefix: /}\n        route:"
	const regex = "      - {match: {safe_regex: {regex: '/old/[a-z]+/[0-9]+'}}, direct_response: {status: 410}}\n"
	m.apply(strings.Replace(example(m.t, "https/routes.yaml"), route, regex+route, 1))
}

func (m *shopMachine) rejectingEnvoy() string {
	const runtime = "{layered_runtime: {layers: [{name: strict, static_layer: {re2.max_program_size.error_level: 5}}]}}"
	return envoyScript(m.t, m.newest, "--config-yaml '"+runtime+"'")
}

// awaitPhase waits until the agent has saved one of the given phases of the restart.
func (m *shopMachine) awaitPhase(phases ...string) {
	m.t.Helper()
	testkit.Until(m.t, "the restart is "+phases[0], func() bool {
		var state struct{ Restart struct{ Phase string } }
		text, _ := os.ReadFile(filepath.Join(m.dir, "data/private/state.json"))
		return json.Unmarshal(text, &state) == nil && slices.Contains(phases, state.Restart.Phase)
	})
}

func (m *shopMachine) awaitCandidate() shopEnvoy {
	m.t.Helper()
	return m.await("a candidate runs", func(s shopStatus) bool { return s.envoy("candidate").PID != 0 }).envoy("candidate")
}

// awaitServing waits until a candidate has accepted a connection.
func (m *shopMachine) awaitServing() {
	m.t.Helper()
	m.awaitPhase("baking")
	candidate := m.awaitCandidate()
	testkit.Until(m.t, "the candidate serves", func() bool {
		// A listener has no statistics of connections until the workers have started.
		hasWorkers := candidate.stat(m.t, "^listener_manager.workers_started") > 0
		return hasWorkers && candidate.stat(m.t, "^listener.*10443.downstream_cx_total") > 0
	})
}

func (m *shopMachine) crashAgent() {
	m.agent.Kill()
	m.startAgent()
}

// expectEnvoy waits until one Envoy is left, and checks that it is the given one.
func (m *shopMachine) expectEnvoy(want shopEnvoy) {
	m.t.Helper()
	if got := m.await("one Envoy is left", shopStatus.live).envoy("active"); got.PID != want.PID {
		m.t.Fatalf("the active Envoy is %+v, want %+v", got, want)
	}
}

func TestAgentRestartsWithoutFailures(t *testing.T) {
	t.Parallel()
	m := newShopMachine(t)
	if m == nil {
		return
	}
	m.setMigration("1")
	current := m.join(m.oldest).envoy("active")
	m.withoutFailures(func() {
		rounds := short.Tiers{Full: 1, Soak: 4}
		for range rounds.Count(t) {
			t.Log("An upgrade survives the agent's death in every phase.")
			// The candidate stops itself, so that the agent certainly dies before the gate opens.
			slow := envoyScript(t, m.newest, `$(case "$*" in *--version* | *validate*) ;; *) kill -STOP $$ ;; esac)`)
			restart := m.begin("restart", "--envoy", slow, "--bake", "2s")
			candidate := m.awaitCandidate()
			m.agent.Kill()
			testkit.Until(t, "the candidate has loaded its configuration", func() bool {
				candidate.signal(t, syscall.SIGCONT)
				loaded := fmt.Sprintf(`\[%d\].*add/update listener 'https'`, candidate.PID)
				return regexp.MustCompile(loaded).MatchString(readText(t, candidate.Log))
			})
			if candidate.stat(t, "workers_started") != 0 {
				t.Fatal("the gate opened without an agent")
			}
			m.startAgent()
			m.awaitPhase("baking", "succeeded")
			m.crashAgent()
			m.awaitPhase("succeeded")
			m.crashAgent()
			restart.wait(0, "is now active", "To revert to "+current.Version)
			m.expectEnvoy(candidate)

			t.Log("A downgrade works too.")
			m.begin("restart", "--bake", "0").wait(0, "version "+current.Version+" is now active")
		}
	})

	t.Log("A restart applies new settings, and a crash keeps them.")
	m.addSetting("zone: east")
	m.begin("restart", "--bake", "0").wait(0, "is now active")
	current = m.await("one Envoy is left", shopStatus.live).envoy("active")
	current.signal(t, syscall.SIGKILL)
	s := m.await("Envoy is back", func(s shopStatus) bool { return s.live() && s.envoy("active").PID != current.PID })
	if bootstrap := readText(t, filepath.Join(s.envoy("active").AdminSocket, "../../bootstrap.json")); !strings.Contains(bootstrap, `"east"`) {
		t.Errorf("the setting was lost:\n%s", bootstrap)
	}
}

func TestAgentRevertsFailedRestarts(t *testing.T) {
	t.Parallel()
	m := newShopMachine(t)
	if m == nil {
		return
	}
	m.setMigration("1")
	m.withRegexRoute()
	current := m.join(m.newest).envoy("active")
	m.withoutFailures(func() {
		t.Log("A candidate that rejects a route gets no traffic.")
		m.begin("restart", "--envoy", m.rejectingEnvoy()).wait(1, "rejected its configuration", "RE2 program size", current.Version+") keeps serving")
		m.expectEnvoy(current)
	})

	t.Log("A candidate that dies while baking leaves the previous Envoy serving.")
	restart := m.begin("restart", "--bake", "1h")
	m.awaitPhase("baking")
	m.awaitCandidate().signal(t, syscall.SIGKILL)
	restart.wait(1, "the new Envoy exited: SIGKILL")
	m.expectEnvoy(current)

	t.Log("So does Ctrl-C.")
	restart = m.begin("restart", "--bake", "1h")
	m.awaitPhase("baking")
	_ = restart.cmd.Process.Signal(os.Interrupt)
	restart.wait(1, "the restart was cancelled")
	m.expectEnvoy(current)

	t.Log("If the previous Envoy dies instead, the candidate takes over.")
	restart = m.begin("restart", "--bake", "1h")
	m.awaitPhase("baking")
	candidate := m.awaitCandidate()
	current.signal(t, syscall.SIGKILL)
	m.expectEnvoy(candidate)
	_ = restart.cmd.Process.Signal(os.Interrupt)
	restart.wait(0, "is now active")

	t.Log("A new revision cancels the restart, and prevents another until it is stable.")
	m.withoutFailures(func() {
		restart := m.begin("restart", "--bake", "1h")
		m.awaitServing()
		m.begin("restart").wait(1, "another restart is in progress")
		m.applyUnstable(emptyCluster("meanwhile"))
		restart.wait(1, "cancelled because revision", "keeps serving")
		m.expectEnvoy(candidate)
		m.begin("restart").wait(1, "is not stable yet")
		m.awaitRollout("Progressing")
	})
}

func TestAgentRestartsWithDowntime(t *testing.T) {
	t.Parallel()
	m := newShopMachine(t)
	if m == nil {
		return
	}
	m.setMigration("0")
	m.withRegexRoute()
	m.apply(strings.Replace(example(t, "https/listeners.yaml"), "name: https\n", "name: https\nenable_reuse_port: false\n", 1))
	current := m.join(m.oldest).envoy("active")
	m.begin("restart").wait(1, "enable_reuse_port: false", "tcp_migrate_req=1", "--allow-downtime")
	m.expectEnvoy(current)

	t.Log("After a failure, the previous binary starts again.")
	m.begin("restart", "--allow-downtime", "--envoy", m.rejectingEnvoy()).wait(1, "rejected its configuration", "is starting again")
	reverted := m.await("Envoy is back", shopStatus.live).envoy("active")
	if reverted.Version != current.Version || reverted.stat(t, "update_rejected") != 0 {
		t.Fatalf("got %+v, want version %s without rejections", reverted, current.Version)
	}

	t.Log("It also does if the agent dies while the previous Envoy is stopping.")
	idle := shopClient(false, true)
	testkit.Eventually(t, "a connection is open", func() error { return postToShop(idle) })
	restart := m.begin("restart", "--allow-downtime", "--envoy", m.newest)
	// An idle Envoy drains for only five seconds, which a slow "ecp-agent status" could miss.
	testkit.Until(t, "Envoy drains", func() bool {
		var state struct{ Instances []struct{ Role string } }
		if err := json.Unmarshal([]byte(readText(t, filepath.Join(m.dir, "data/private/state.json"))), &state); err != nil {
			t.Fatal(err)
		}
		return len(state.Instances) == 1 && state.Instances[0].Role == "draining"
	})
	m.crashAgent()
	idle.CloseIdleConnections()
	restart.wait(1, "interrupted")
	m.await("Envoy is back", shopStatus.live)

	m.begin("restart", "--allow-downtime", "--envoy", m.newest, "--bake", "0").wait(0, "is now active")
	m.awaitShop()
}
