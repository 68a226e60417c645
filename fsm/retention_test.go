package fsm_test

import (
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// newRollingWithShortHistory returns a fleet with one proxy, which keeps only its two newest revisions.
func newRollingWithShortHistory(t *testing.T, level uint32) *rolling {
	t.Helper()
	m := &rolling{machine: founded(t, level)}
	m.ok(&fsmpb.Command{Op: &fsmpb.Command_PutFleet{PutFleet: &fsmpb.PutFleet{
		Tenant: "default", Name: "edge", Settings: &fsmpb.FleetSettings{RevisionHistoryLimit: 2},
	}}})
	m.report(connected("default", "p00", 1, "edge"))
	m.spreadChanges("1")
	return m
}

func (m *rolling) hasRevision(n uint64) bool {
	_, ok := m.state.Revision("default", "edge", n)
	return ok
}

func TestBakingRevisionOutlivesTheHistory(t *testing.T) {
	t.Parallel()
	for level, wantKept := range map[uint32]bool{fsm.LevelRetention - 1: false, fsm.LevelRetention: true} {
		m := newRollingWithShortHistory(t, level)
		m.spreadChanges("2", "3", "4", "5")
		m.bake()
		m.delivers(5, 2, 1)
		if m.hasRevision(2) != wantKept {
			t.Errorf("at level %d, the stable revision is in memory: %v", level, m.hasRevision(2))
		}
		m.bake()
		m.delivers(5, 5, 1)
		if m.hasRevision(1) || m.hasRevision(2) {
			t.Errorf("at level %d, an earlier stable revision is still in memory", level)
		}
	}
}

func TestRollbackTargetOutlivesTheHistory(t *testing.T) {
	t.Parallel()
	m := newRollingWithShortHistory(t, fsm.LevelRetention)
	m.spreadChanges("2", "3") // 2 bakes, and 3 is the last revision that the proxy has accepted
	for _, body := range []string{"4", "5", "6"} {
		m.change(body)
	}
	m.report(rejects("p00", 6))
	m.delivers(7, 1, 1)
	if m.listener() != "3" {
		t.Errorf("the fleet has the listener %q after the rejection", m.listener())
	}
}

// A retained revision counts at its full size, although it shares nearly all memory with the newest one.
func TestRetainedRevisionsDoNotEvictOtherHistory(t *testing.T) {
	t.Parallel()
	const budget = 16 << 20 // a tenant's history may take a quarter
	for level, wantKept := range map[uint32]bool{fsm.LevelRetention - 1: false, fsm.LevelRetention: true} {
		m := newRollingWithShortHistory(t, level)
		m.ok(setBudget(budget))
		m.ok(putFleet("default", "other"))
		for _, body := range []string{"1", "2", "3"} {
			m.ok(change("other", resource(fsm.TypeListener, "l", body)))
		}
		for _, name := range []string{"a", "b", "c", "d", "e", "f"} {
			m.ok(change("edge", resource(fsm.TypeCluster, name, strings.Repeat(name, budget/20))))
			m.spread()
			m.bake()
		}

		m.spreadChanges("2", "3", "4", "5")
		if _, kept := m.state.Revision("default", "other", 2); kept != wantKept {
			t.Errorf("at level %d, the other fleet has its history: %v", level, kept)
		}
		wantCounted(t, m.state)
	}
}
