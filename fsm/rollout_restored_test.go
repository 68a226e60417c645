package fsm_test

import (
	"testing"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// newBaking returns a fleet whose five proxies have revision 2, while revision 1 is stable.
func newBaking(t *testing.T, level uint32) *rolling {
	t.Helper()
	m := rollingAt(t, level, 5)
	m.change("2")
	m.advance()
	m.advance()
	return m
}

// restoreComplete restores the current state, and asks for the fleet's complete revision.
func (m *rolling) restoreComplete(epoch string) {
	m.t.Helper()
	c := restore(m.take(m.machine), epoch)
	c.GetRestoreState().ServeComplete = []*fsmpb.FleetKey{{Tenant: "default", Name: "edge"}}
	m.ok(c)
	m.staysPaused()
}

func (m *rolling) staysPaused() {
	m.t.Helper()
	if m.rollout().State != fsmpb.Rollout_PAUSED || m.fleet().Proof.Baking != 0 {
		m.t.Fatalf("want a paused rollout and no baking revision, got %v and %v", m.rollout(), m.fleet().Proof)
	}
}

func TestRestoreServesTheCompleteRevision(t *testing.T) {
	t.Parallel()
	for name, next := range map[string]func(m *rolling){
		"resume": func(m *rolling) {
			m.ok(control("edge", fsmpb.ControlRollout_RESUME))
			m.delivers(2, 1, 5)
			m.advance()
			m.bake()
			m.delivers(2, 2, 5)
			if from := m.rollout().From; from != 1 {
				m.t.Errorf("the finished rollout starts at revision %d, want 1", from)
			}
		},
		"abort": func(m *rolling) {
			m.ok(control("edge", fsmpb.ControlRollout_ABORT))
			m.delivers(3, 3, 5)
			if got := m.listener(); got != "1" {
				m.t.Errorf("the fleet has the listener of revision %s, want 1", got)
			}
		},
		"another restore": func(m *rolling) {
			m.restoreComplete("e3")
			m.delivers(2, 1, 5)
		},
		"a rejection": func(m *rolling) {
			m.report(rejects("p00", 2))
			m.staysPaused()
			m.delivers(2, 1, 5)
		},
		"a rejected change": func(m *rolling) {
			m.change("3")
			m.delivers(2, 1, 4)
			m.report(rejects(m.proxiesFor(3)[0], 3))
			m.delivers(4, 1, 5)
			if got := m.listener(); got != "2" {
				m.t.Errorf("the fleet has the listener of revision %s, want 2", got)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := newBaking(t, fsm.SupportedLevel)
			m.restoreComplete("e2")
			m.delivers(2, 1, 5)
			next(m)
		})
	}
}

func TestRestartsCountOnlyAfterARestoreIsResumed(t *testing.T) {
	t.Parallel()
	m := newBaking(t, fsm.LevelSpans)
	m.restoreComplete("e2")
	for stream := uint64(2); stream < 8; stream++ {
		m.restart("p00", stream)
	}
	m.staysPaused()
	m.delivers(2, 1, 5)

	m.ok(control("edge", fsmpb.ControlRollout_RESUME))
	for stream := uint64(8); stream < 14; stream++ {
		m.restart("p00", stream)
	}
	if r := m.rollout(); r.State != fsmpb.Rollout_DEGRADED || r.From != 1 {
		t.Errorf("want a rollback to revision 1 after the rollout was resumed, got %v", r)
	}
}

func TestRestoreWithholdsAnIncompleteRevision(t *testing.T) {
	t.Parallel()
	m := newBaking(t, fsm.SupportedLevel)
	m.change("3")
	m.restoreComplete("e2")
	m.delivers(2, 1, 5)
	m.ok(control("edge", fsmpb.ControlRollout_RESUME))
	m.delivers(3, 1, 1)
	m.delivers(2, 1, 4)
}
