package fsm_test

import (
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// spread passes all steps of the newest rollout.
func (m *rolling) spread() {
	m.t.Helper()
	for m.rollout().SpreadAt == 0 {
		m.advance()
	}
}

func (m *rolling) spreadChanges(bodies ...string) {
	m.t.Helper()
	for _, body := range bodies {
		m.change(body)
		m.spread()
	}
}

func TestAbortRestoresThePreviousRevision(t *testing.T) {
	t.Parallel()
	for level, want := range map[uint32]string{fsm.LevelCanaries - 1: "1", fsm.LevelCanaries: "2"} {
		m := &rolling{machine: founded(t, level)}
		m.ok(putFleet("default", "edge"))
		m.spreadChanges("1", "2", "3")
		r := m.ok(control("edge", fsmpb.ControlRollout_ABORT))
		if reported := r.Restored == 2 && r.RevertedThrough == 3; m.listener() != want || reported != (level == fsm.LevelCanaries) {
			t.Errorf("level %d: listener %q, %v", level, m.listener(), r)
		}
	}
}

func TestAbortedRevisionDoesNotBecomeStable(t *testing.T) {
	t.Parallel()
	m := newRolling(t, 3)
	m.spreadChanges("2", "3", "4")
	m.bake() // 2 is stable, and 4 bakes
	m.ok(control("edge", fsmpb.ControlRollout_ABORT))
	m.bake()
	if m.delivers(5, 5, 3); m.listener() != "3" {
		t.Errorf("listener %q", m.listener())
	}
}

func TestAbortFallsBackToTheStableRevision(t *testing.T) {
	t.Parallel()
	m := newRolling(t, 3)
	m.spreadChanges("2", "3", "4") // 2 bakes, so only 3 is dropped
	m.ok(&fsmpb.Command{Op: &fsmpb.Command_PutFleet{PutFleet: &fsmpb.PutFleet{
		Tenant: "default", Name: "edge", Settings: &fsmpb.FleetSettings{RevisionHistoryLimit: 1},
	}}})
	r := m.ok(control("edge", fsmpb.ControlRollout_ABORT))
	if m.delivers(5, 5, 3); r.Restored != 1 || len(r.Warnings) != 1 || !strings.Contains(m.rollout().Reason, "revision 3 is no longer") {
		t.Errorf("%v\n%v", r, m.rollout())
	}
}

func TestEarlierRejectionIsNotRecordedAgainstAChange(t *testing.T) {
	t.Parallel()
	m := newRolling(t, 1)
	m.report(rejects("p00", 1))
	m.change("2")
	fail := verdict("edge", 2, 0, fsmpb.RolloutVerdict_FAIL)
	fail.GetStepRollouts().Verdicts[0].Proxy = "p00"
	m.ok(fail)
	m.change("2")
	m.delivers(4, 3, 1)
}

func TestControlWithoutRevisions(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	m.ok(putFleet("default", "edge"))
	for action := range fsmpb.ControlRollout_Action_name {
		m.refused(fsm.CodeNoRollout, control("edge", fsmpb.ControlRollout_Action(action)))
	}
	m.refused(fsm.CodeNoRollout, keepPause())
	retry := control("edge", fsmpb.ControlRollout_RETRY)
	retry.GetControlRollout().RetryRevision = 1
	m.refused(fsm.CodeRevisionConflict, retry)
}
