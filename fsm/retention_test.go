package fsm_test

import (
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
