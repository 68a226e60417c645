package rollout

import (
	"slices"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/fsm/rolloutstate"
)

// cutZone disconnects the proxies of the zone z1 for ten minutes. Their processes keep running.
func (w *world) cutZone() {
	for _, e := range w.connected() {
		if e.zone == "z1" {
			w.reconnect(e, false, 10*time.Minute)
		}
	}
}

// staysInZone writes for some minutes, and checks that no proxy outside the zone z1 gets a change.
func (w *world) staysInZone(minutes int) {
	w.t.Helper()
	for range minutes * 3 {
		w.change()
		w.sleep(20 * time.Second)
		for _, e := range w.connected() {
			if e.zone != "z1" && e.offered != 1 {
				w.t.Fatalf("%s has revision %d: %v", e.id, e.offered, w.rollout())
			}
		}
	}
}

func TestApprovalOutlastsAPartition(t *testing.T) {
	t.Parallel()
	for name, begin := range map[string]func(w *world){
		"before the step": func(w *world) {
			w.cutZone()
			w.sleep(time.Minute)
		},
		"during the step": func(w *world) {
			w.change()
			w.cutZone()
		},
	} {
		t.Run(name, func(t *testing.T) {
			scripted(t, "aaa", func(w *world) {
				w.setStrategy(custom(&fsmpb.StrategyStep{Selector: "zone=z1", Approval: true}))
				begin(w)
				w.staysInZone(8)
				if r := w.want(fsmpb.Rollout_PAUSED); !r.Recovers {
					w.t.Errorf("the rollout does not wait for the zone: %v", r)
				}
				w.staysInZone(4)
				if r := w.want(fsmpb.Rollout_PAUSED); r.Recovers {
					w.t.Errorf("the rollout does not wait for the approval: %v", r)
				}
				w.control(fsmpb.ControlRollout_PROMOTE)
				w.arrives(0, 5)
			})
		})
	}
}

func TestChangeCanBeRepeatedAfterAPartition(t *testing.T) {
	scripted(t, "aaaa", func(w *world) {
		w.setStrategy(custom(&fsmpb.StrategyStep{Selector: "zone=z1"}))
		write := func() *fsmpb.Result { return w.put(fsm.TypeListener, "l", "good") }
		write()
		w.cutZone()
		w.untilOver(nil)
		if again := write(); again.Code != string(fsm.CodeRejectedBefore) {
			w.t.Fatalf("while the proxies are away: %v", again)
		}
		w.sleep(10 * time.Minute)
		if again := write(); !again.Created {
			w.t.Fatalf("after they have returned: %v", again)
		}
		w.arrives(0, 5)
	})
}

// The failed undo is not among the revisions of the next rollout, but has removed the protected revision.
func TestBaselineOutlastsAFailedUndo(t *testing.T) {
	scripted(t, "aaa", func(w *world) {
		w.put(fsm.TypeCluster, "login", "on")
		w.arrives(0, 5)
		w.rollBackTo(1)
		w.control(fsmpb.ControlRollout_ABORT)
		w.change()
		w.arrives(0, 5)
		stable, _ := w.state.Revision("default", "edge", 1)
		baseline, _ := w.state.Revision("default", "edge", rolloutstate.Baseline(w.fleet()))
		if !addsLogin(stable, baseline) {
			w.t.Errorf("the baseline lacks the login: %v", w.fleet().Proof)
		}
	})
}

// awaitsMatch reports whether a step with a selector is paused, and the steps so far have no proxy that
// could be its canary, or take over from a lost one.
func (w *world) awaitsMatch(r *fsmpb.Rollout) bool {
	step := r.Steps[r.Step]
	if step.Step.Selector == "" || r.State != fsmpb.Rollout_PAUSED {
		return false
	}
	var builds []string
	for _, e := range w.connected() {
		isExcluded := rolloutstate.IsSetAside(w.fleet(), e.id) || slices.Contains(step.Silent, e.id)
		if w.assigned(w.state, e) == r.To && !isExcluded {
			builds = append(builds, e.build)
		}
	}
	isUncovered := func(id string) bool { return !slices.Contains(builds, w.envoy(id).build) }
	return len(builds) == 0 || slices.ContainsFunc(r.Lost, isUncovered)
}
