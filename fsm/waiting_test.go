package fsm_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// serves changes the listener so that it needs these secrets.
func (m *rolling) serves(body string, secrets ...string) *fsmpb.Result {
	m.t.Helper()
	l := resource(fsm.TypeListener, "l", body)
	for i, name := range secrets {
		l.References = append(l.References, &fsmpb.Reference{Kind: fsmpb.Reference_SECRET, Name: name, Path: fmt.Sprint(i), Ours: true})
	}
	return m.ok(change("edge", l))
}

func (m *rolling) waits(want bool) {
	m.t.Helper()
	if r := m.rollout(); (r.State == fsmpb.Rollout_PAUSED) != want || strings.Contains(r.Reason, "waits for secret") != want {
		m.t.Fatalf("%v, waits wanted: %t", r, want)
	}
}

func TestAChangeWaitsForItsSecret(t *testing.T) {
	t.Parallel()
	for _, strategy := range fsm.Strategies() {
		m := newRolling(t, 4)
		m.strategy(fsm.Preset(strategy))
		m.serves("2", "site")
		m.waits(true)
		m.delivers(1, 1, 4)
		m.ok(putSecret("other", "x"))
		m.waits(true)
		if strategy == "now" {
			m.ok(putSecret("site", "x"))
			m.delivers(2, 1, 4)
			continue
		}
		m.ok(putSecret("site", "x"))
		m.waits(false)
		if n := len(m.proxiesFor(2)); n != 1 && strategy != "zones" {
			t.Errorf("%s: %d try it", strategy, n)
		}
	}
}

func TestWhoNeverWaitsForASecret(t *testing.T) {
	t.Parallel()
	m := newRolling(t, 3)
	m.serves("2", "site")
	m.ok(control("edge", fsmpb.ControlRollout_PROMOTE)) // somebody wants it all the same
	m.waits(false)
	m.delivers(2, 1, 1)
	m.serves("3", "site") // who tries it has it already
	m.waits(false)
	m.advance()
	m.advance()
	m.bake()
	m.delivers(3, 3, 3)
	m.serves("4", "site")
	m.waits(false)
	m.report(rejects(m.proxiesFor(4)[0], 4))
	m.delivers(5, 5, 3) // a fleet that goes back

	elsewhere := change("edge", resource(fsm.TypeListener, "l", "6"))
	elsewhere.GetChangeFleet().Upsert[0].References = []*fsmpb.Reference{{Kind: fsmpb.Reference_SECRET, Name: "of an agent", Path: "p"}}
	m.ok(elsewhere)
	m.waits(false)

	m.ok(putFleet("default", "first"))
	first := change("first", resource(fsm.TypeListener, "l", "1"))
	first.GetChangeFleet().Upsert[0].References = []*fsmpb.Reference{{Kind: fsmpb.Reference_SECRET, Name: "none", Path: "p", Ours: true}}
	m.ok(first)
	if r, _ := m.state.Rollout("default", "first", 0); r.State != fsmpb.Rollout_PROGRESSING {
		t.Errorf("a first revision waits: %v", r)
	}
}

// Other fleets' secrets do not count, until this fleet may use them.
func TestAChangeWaitsForTheFleetsOfASecret(t *testing.T) {
	t.Parallel()
	m := newRolling(t, 3)
	secret := func(fleets ...string) {
		c := putSecret("site", "x")
		c.GetPutSecret().Fleets = fleets
		m.ok(c)
	}
	secret("other")
	m.serves("2", "site")
	m.waits(true)
	secret("other", "edge")
	m.waits(false)
	m.delivers(2, 1, 1)
}

// While a change waits, proxies keep what the change before has given them.
func TestAWaitingChangeTakesNothingBack(t *testing.T) {
	t.Parallel()
	m := newRolling(t, 12)
	m.strategy(fsm.Preset("canary"))
	m.change("2")
	m.advance()
	m.delivers(2, 1, 2) // a tenth of them
	had := m.proxiesFor(2)
	m.change("3")
	trial := m.proxiesFor(3)
	for n := range 30 { // more than rollouts are kept
		m.serves(fmt.Sprint("w", n), "site")
	}
	m.waits(true)
	if two, three := m.proxiesFor(2), m.proxiesFor(3); len(three) != len(trial) || len(two)+len(three) != len(had)+len(trial)-common(had, trial) {
		t.Fatalf("%v have 2, %v have 3; before %v and %v", two, three, had, trial)
	}
	m.ok(control("edge", fsmpb.ControlRollout_RESUME))
	m.waits(true)
	m.ok(control("edge", fsmpb.ControlRollout_PAUSE))
	m.ok(putSecret("site", "x"))
	if r := m.rollout(); r.Reason != "paused by ann" {
		t.Fatalf("what a person has paused goes on: %v", r)
	}
	m.ok(control("edge", fsmpb.ControlRollout_RESUME))
	if got := m.proxiesFor(m.fleet().Revision); len(got) < len(trial) {
		t.Errorf("%v try it", got)
	}
	for _, id := range trial {
		if now := m.proxiesFor(m.fleet().Revision); common(now, []string{id}) == 0 {
			t.Errorf("%s has gone back", id)
		}
	}
}

func common(a, b []string) (n int) {
	for _, x := range a {
		for _, y := range b {
			if x == y {
				n++
			}
		}
	}
	return n
}

func TestPromoteFullSendsAWaitingChangeToAll(t *testing.T) {
	t.Parallel()
	m := newRolling(t, 3)
	m.serves("2", "site")
	m.ok(control("edge", fsmpb.ControlRollout_PROMOTE_FULL))
	m.delivers(2, 1, 3)
	m.serves("3", "site", "another")
	m.ok(control("edge", fsmpb.ControlRollout_ABORT))
	m.delivers(4, 4, 3)
	if m.listener() != "1" {
		t.Errorf("listener %q", m.listener())
	}
}

// Below the level all nodes decide as released ones do.
func TestOlderLevelsDoNotWait(t *testing.T) {
	t.Parallel()
	m := &rolling{machine: founded(t, fsm.LevelRollout)}
	m.ok(putFleet("default", "edge"))
	m.report(connected("default", "a", 1, "edge"))
	m.change("1")
	m.advance()
	m.serves("2", "site")
	m.waits(false)
	m.delivers(2, 1, 1)
}

func TestWaitNamesTheRevisionThatNeedsTheSecret(t *testing.T) {
	t.Parallel()
	const waits = `waits for secret "site", which fleet "edge" does not have`
	for level, want := range map[uint32]string{
		fsm.LevelSpans - 1: waits,
		fsm.LevelSpans:     waits + `; create it, or undo revision 3, which needs it, with "ecpctl revert 3 --fleet edge --tenant default"`,
	} {
		m := rollingAt(t, level, 3)
		m.play("a")
		m.serves("3", "site")
		for _, later := range []string{"", "b", "c"} {
			m.play(later)
			if got := m.rollout().Reason; got != want {
				t.Errorf("level %d, after %q: got %q, want %q", level, later, got, want)
			}
		}
	}
}
