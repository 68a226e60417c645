package fsm_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// Apply judges restarts only up to LevelSpans. experiment_test.go covers the later levels.

// begins is an Envoy that has just started.
func begins(id string, stream uint64) *fsmpb.ProxyReport {
	r := connected("default", id, stream, "edge")
	r.GetConnected().Aggregated = true
	return r
}

// accepts is an Envoy that has just started and has the stable revision now.
func accepts(id string, stream uint64) *fsmpb.ProxyReport {
	return &fsmpb.ProxyReport{Tenant: "default", Id: id, Stream: stream, Report: &fsmpb.ProxyReport_Restarted_{Restarted: &fsmpb.ProxyReport_Restarted{}}}
}

// ends is the end of a stream. last: the proxy had no other one.
func ends(id string, stream uint64, last bool) *fsmpb.ProxyReport {
	r := disconnected("default", id, stream)
	r.GetDisconnected().Last = last
	return r
}

// restart is a proxy that restarts. Its node reports the end of the last stream late.
func (m *rolling) restart(id string, stream uint64) {
	m.t.Helper()
	previous := stream - 1
	if p, _ := m.state.Proxy("default", id); len(p.GetStreams()) > 0 {
		previous = min(previous, p.Streams[0].Number)
	}
	m.report(begins(id, stream), ends(id, previous, true), accepts(id, stream))
}

// tried is a fleet with a change that one proxy tries, and that proxy. Its stream has the number 2.
func tried(t *testing.T) (m *rolling, trial string) {
	t.Helper()
	m = rollingAt(t, fsm.LevelSpans, 5)
	m.change("2")
	trial = m.proxiesFor(2)[0]
	m.restart(trial, 2) // one restart is no proof
	m.delivers(2, 1, 1)
	return m, trial
}

func (m *rolling) from(node string, batch uint64, reports ...*fsmpb.ProxyReport) {
	m.t.Helper()
	m.ok(report(node, 1, batch, reports...))
}

// An Envoy that crashes may come back at another node, which can report that before the other node
// reports the end.
func TestRestartAtAnotherNode(t *testing.T) {
	t.Parallel()
	for name, order := range map[string]func(m *rolling, id string){
		"end first": func(m *rolling, id string) {
			m.report(ends(id, 2, true))
			m.from("n2", 1, begins(id, 1), accepts(id, 1))
		},
		"end between": func(m *rolling, id string) {
			m.from("n2", 1, begins(id, 1))
			m.report(ends(id, 2, true))
			m.from("n2", 2, accepts(id, 1))
		},
		"end last": func(m *rolling, id string) {
			m.from("n2", 1, begins(id, 1), accepts(id, 1))
			m.delivers(2, 1, 1)
			m.report(ends(id, 2, true))
		},
	} {
		m, trial := tried(t)
		order(m, trial)
		if r := m.rollout(); r.State != fsmpb.Rollout_DEGRADED {
			t.Errorf("%s: a change that crashes Envoy stays: %v", name, r)
		}
	}
}

func TestHotRestartsAreNoTrouble(t *testing.T) {
	t.Parallel()
	m, trial := tried(t)
	for stream := uint64(3); stream < 8; stream++ {
		m.report(begins(trial, stream), accepts(trial, stream))
		m.report(ends(trial, stream-1, false)) // the old process drains first
	}
	m.delivers(2, 1, 1)
}

func TestSeveralEnvoysWithOneIDAreNoTrouble(t *testing.T) {
	t.Parallel()
	m, trial := tried(t)
	m.report(begins(trial, 3), accepts(trial, 3))
	m.from("n2", 1, begins(trial, 1), accepts(trial, 1))
	m.from("n2", 2, ends(trial, 1, false))
	m.from("n2", 3, begins(trial, 2), accepts(trial, 2))
	m.delivers(2, 1, 1)

	// All of them crash, twice.
	m.report(ends(trial, 2, false), ends(trial, 3, false))
	m.from("n2", 4, ends(trial, 2, true))
	m.report(begins(trial, 4), accepts(trial, 4))
	if r := m.rollout(); r.State != fsmpb.Rollout_DEGRADED {
		t.Errorf("%v", r)
	}
}

// Released nodes count every stream of a proxy that has just started.
func TestRestartsBelowTheLevel(t *testing.T) {
	t.Parallel()
	m := &rolling{machine: founded(t, fsm.LevelRollout)}
	m.ok(putFleet("default", "edge"))
	m.report(connected("default", "a", 1, "edge"))
	m.change("1")
	m.advance()
	m.change("2")
	for stream := range uint64(2) {
		m.report(begins("a", stream+2), accepts("a", stream+2))
	}
	if r := m.rollout(); r.State != fsmpb.Rollout_DEGRADED {
		t.Errorf("%v", r)
	}
}

// stops is the end of a proxy's last stream while it is offered a revision.
func stops(id string, stream, offered, target uint64) *fsmpb.ProxyReport {
	r := ends(id, stream, true)
	r.GetDisconnected().Offered, r.GetDisconnected().Target = offered, target
	return r
}

// Each case is the second restart of a proxy. Its first one was counted against revision 2.
func TestRestartCountsAgainstTheOfferedRevision(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		change          bool
		offered, target uint64
		rolledBack      bool
	}{
		"the same revision":            {offered: 2, target: 2, rolledBack: true},
		"still on the stable revision": {offered: 1, target: 2},
		"a change while it was down":   {change: true, offered: 2, target: 2},
		"the first with a new change":  {change: true, offered: 3, target: 3},
	} {
		m, trial := tried(t)
		if c.change {
			m.change("3")
		}
		m.report(begins(trial, 3), stops(trial, 2, c.offered, c.target), accepts(trial, 3))
		if r := m.rollout(); (r.State == fsmpb.Rollout_DEGRADED) != c.rolledBack {
			t.Errorf("%s: %v", name, r)
		}
	}
}

// A proxy that is not a canary must not take a new revision down with the one that it had.
func TestRestartDoesNotDiscardANewerRevision(t *testing.T) {
	t.Parallel()
	m, trial := tried(t)
	m.advance()
	m.advance()
	other := slices.DeleteFunc(m.proxiesFor(2), func(id string) bool { return id == trial })[0]
	m.restart(other, 2)
	m.report(stops(other, 2, 2, 2))
	m.change("3")
	m.report(begins(other, 3), accepts(other, 3))
	m.delivers(3, 1, 1)
	m.restart(other, 4) // revision 2 keeps crashing it
	m.delivers(4, 4, 5)
}

func TestManyRestartsAreCountedPerRevision(t *testing.T) {
	t.Parallel()
	m := rollingAt(t, fsm.LevelSpans, 20)
	restart := func(proxies int, stream uint64) {
		for n := range proxies {
			m.restart(fmt.Sprintf("p%02d", n), stream)
		}
	}
	m.change("2")
	m.advance()
	restart(9, 2)
	m.change("3")
	m.advance()
	restart(9, 3)
	m.delivers(3, 1, 20)
	m.restart("p19", 2)
	if r := m.rollout(); r.Reason != "10 proxies have restarted" {
		t.Errorf("%v", r)
	}
}

func TestOfferedRevisionIsIgnoredBelowItsLevel(t *testing.T) {
	t.Parallel()
	m := &rolling{machine: founded(t, fsm.LevelSources)}
	m.ok(putFleet("default", "edge"))
	m.report(begins("a", 1))
	m.change("1")
	m.advance()
	m.change("2")
	for stream := uint64(2); stream < 4; stream++ {
		m.report(begins("a", stream), stops("a", stream-1, 1, 1), accepts("a", stream))
	}
	p, _ := m.state.Proxy("default", "a")
	if r := m.rollout(); r.State != fsmpb.Rollout_DEGRADED || p.LastOffered+p.LastTarget+p.RestartedWith != 0 {
		t.Errorf("%v\n%v", r, p)
	}
}

// baking returns a fleet whose revision 2 has reached all proxies and is not stable yet.
func baking(t *testing.T, proxies int) *rolling {
	t.Helper()
	m := rollingAt(t, fsm.LevelSpans, proxies)
	m.change("2")
	m.spread()
	return m
}

func TestOneProxysRestartsNeedConfirmation(t *testing.T) {
	t.Parallel()
	m := baking(t, 3)
	for stream := uint64(2); stream < 5; stream++ {
		since := m.fleet().Proof.BakingSince
		m.restart("p00", stream)
		if m.delivers(2, 1, 3); (m.fleet().Proof.BakingSince > since) != (stream > 2) {
			t.Errorf("restart %d: %v", stream-1, m.fleet().Proof)
		}
	}
	m.restart("p00", 5)
	if r := m.rollout(); r.Cause != fsmpb.Rollout_RESTARTED || r.Restored != 1 || r.RevertedThrough != 2 {
		t.Errorf("%v", r)
	}
}

func TestProxyThatRejectsASecretIsAWitness(t *testing.T) {
	t.Parallel()
	m := baking(t, 2)
	m.report(rejected("p01", 1, fsm.TypeSecret, "invalid certificate"))
	m.restart("p00", 2)
	m.restart("p00", 3)
	m.delivers(2, 1, 2)
}

func TestSecondRestartRollsBack(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		others func(m *rolling)
		cause  fsmpb.Rollout_Cause
	}{
		"another proxy has restarted": {func(m *rolling) { m.restart("p01", 2) }, fsmpb.Rollout_CRASHED},
		"the others are gone":         {func(m *rolling) { m.report(ends("p01", 1, true), ends("p02", 1, true)) }, fsmpb.Rollout_RESTARTED},
		"the others have another build": {func(m *rolling) {
			for _, id := range []string{"p01", "p02"} {
				r := connected("default", id, 2, "edge")
				r.GetConnected().Build = "envoy/other"
				m.report(r)
			}
		}, fsmpb.Rollout_RESTARTED},
	} {
		m := baking(t, 3)
		c.others(m)
		m.restart("p00", 2)
		m.restart("p00", 3)
		if r := m.rollout(); r.State != fsmpb.Rollout_DEGRADED || r.Cause != c.cause {
			t.Errorf("%s: %v", name, r)
		}
	}
}

func TestFlappingProxyIsIgnoredForTenMinutes(t *testing.T) {
	t.Parallel()
	m := rollingAt(t, fsm.LevelSpans, 3)
	m.change("2")
	id := m.proxiesFor(2)[0]
	m.spread()
	m.bake()
	m.restart(id, 2)
	m.restart(id, 3)
	if m.change("3"); m.proxiesFor(3)[0] == id {
		t.Errorf("%s is still the canary", id)
	}
	m.spread()
	for stream := uint64(4); stream < 10; stream++ {
		m.restart(id, stream)
	}
	m.delivers(3, 2, 3)
	m.now += int64(10 * time.Minute)
	for stream := uint64(10); stream < 14; stream++ {
		m.restart(id, stream)
	}
	m.delivers(4, 4, 3)
}
