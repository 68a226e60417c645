package rollout

import (
	"testing"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/fsm/rolloutstate"
)

// The stable revision has the login, but the one that will succeed it does not.
func TestBaselineKeepsALoginThatTheBakingRevisionLacks(t *testing.T) {
	scripted(t, "aaa", func(w *world) {
		w.deliverLogin()
		w.untilStable(2*time.Minute, w.fleet().Revision)
		w.rollBackTo(1)
		w.arrives(0, 5)
		open, _ := w.state.Revision("default", "edge", 0)

		w.deliverLogin()
		w.rollBackTo(open.Info.Revision)
		w.control(fsmpb.ControlRollout_ABORT)
		w.change()
		w.arrives(0, 5)

		w.untilStable(2*time.Minute, open.Info.Revision)
		baseline, _ := w.state.Revision("default", "edge", rolloutstate.Baseline(w.fleet()))
		if !addsLogin(open, baseline) {
			w.t.Errorf("the baseline lacks the login: %v", w.fleet().Proof)
		}
	})
}

// The stable revision has the login, but the protected one that remains after the undo does not.
func TestBaselineKeepsALoginThatAnEarlierProtectedRevisionLacks(t *testing.T) {
	scripted(t, "aaa", func(w *world) {
		w.deliverLogin()
		w.untilStable(2*time.Minute, w.fleet().Revision)
		stable := w.fleet().Revision
		w.change() // it bakes until the end of the test
		w.arrives(0, 5)
		w.rollBackTo(1)
		w.put(fsm.TypeCluster, login+"2", "")
		w.arrives(0, 5)
		open, _ := w.state.Revision("default", "edge", 0)

		w.exchange(login+"2", login)
		w.arrives(0, 5)
		w.rollBackTo(open.Info.Revision)
		w.control(fsmpb.ControlRollout_ABORT)
		w.change()
		w.arrives(0, 5)

		baseline, _ := w.state.Revision("default", "edge", rolloutstate.Baseline(w.fleet()))
		if w.fleet().Proof.Stable != stable || !addsLogin(open, baseline) {
			w.t.Errorf("the baseline lacks the login: %v", w.fleet().Proof)
		}
	})
}

// After the failed undo, the login is no longer on record, and an ordinary change removes it.
func TestBaselineRegainsALoginWhenItsRemovalIsAborted(t *testing.T) {
	t.Parallel()
	scenario := func(w *world) {
		open, _ := w.state.Revision("default", "edge", 1)
		w.deliverLogin()
		w.rollBackTo(1)
		w.control(fsmpb.ControlRollout_ABORT)
		w.exchange(login, "other")
		w.arrives(0, 5)
		w.control(fsmpb.ControlRollout_ABORT)

		served, _ := w.state.Revision("default", "edge", w.fleet().Proof.Spread)
		baseline, _ := w.state.Revision("default", "edge", rolloutstate.Baseline(w.fleet()))
		if !addsLogin(open, served) || !addsLogin(open, baseline) {
			w.t.Errorf("the served revision has the login: %t, but the proof is %v", addsLogin(open, served), w.fleet().Proof)
		}
	}
	// The leader prevents that below the level, and Apply from then on.
	for _, level := range []uint32{fsm.LevelLosses - 1, fsm.LevelLosses} {
		inWorldAt(t, level, 1, "aaa", scenario)
	}
}

func (w *world) rollBackTo(revision uint64) {
	w.apply(&fsmpb.Command{Op: &fsmpb.Command_RollbackFleet{RollbackFleet: &fsmpb.RollbackFleet{
		Tenant: "default", Fleet: "edge", To: revision, Force: true,
	}}})
}

// exchange replaces one cluster with another in a single revision.
func (w *world) exchange(removed, added string) {
	w.apply(&fsmpb.Command{Op: &fsmpb.Command_ChangeFleet{ChangeFleet: &fsmpb.ChangeFleet{
		Tenant: "default", Fleet: "edge",
		Upsert: []*fsmpb.Resource{resourceOf(fsm.TypeCluster, added, "")},
		Delete: []*fsmpb.ResourceKey{{TypeUrl: fsm.TypeCluster, Name: removed}},
	}}})
}

// No revision has a protection, so the baseline must stay at the stable one.
func TestCrashIsUndoneBesideTwoAborts(t *testing.T) {
	scripted(t, "aab", func(w *world) {
		w.afterCrash = w.restartAfter(3 * time.Second)
		w.poison("20s", "b")
		for range 2 {
			w.sleep(2 * time.Second)
			w.change()
			w.sleep(2 * time.Second)
			w.control(fsmpb.ControlRollout_ABORT)
		}
		w.untilUndone(30 * time.Minute)
	})
}

func TestCrashIsUndoneBesideAnUndoAndAnAbort(t *testing.T) {
	scripted(t, "aab", func(w *world) {
		w.afterCrash = w.restartAfter(3 * time.Second)
		w.poison("20s", "b")
		w.sleep(2 * time.Second)
		w.change()
		w.sleep(2 * time.Second)
		w.rollBackTo(w.fleet().GetRevision() - 1)
		w.sleep(2 * time.Second)
		w.change()
		w.sleep(2 * time.Second)
		w.control(fsmpb.ControlRollout_ABORT)
		w.untilUndone(30 * time.Minute)
	})
}
