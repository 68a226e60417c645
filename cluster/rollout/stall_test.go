package rollout

import (
	"crypto/sha256"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// enrol gives every proxy an agent.
func (w *world) enrol() {
	for _, e := range w.envoys {
		w.kill(e)
		w.sleep(time.Minute)
		hash := sha256.Sum256([]byte(e.id))
		w.apply(&fsmpb.Command{Op: &fsmpb.Command_PutJoinToken{PutJoinToken: &fsmpb.PutJoinToken{
			Tenant: "default", Fleet: "edge", Name: e.id, Hash: hash[:], TtlMs: time.Hour.Milliseconds(), Uses: 1,
		}}})
		result := w.apply(&fsmpb.Command{Op: &fsmpb.Command_JoinAgent{JoinAgent: &fsmpb.JoinAgent{
			TokenHash: hash[:], Id: e.id, KeyHash: hash[:], Enrolment: e.id,
		}}})
		if result.Code != "" {
			w.t.Fatal(result)
		}
		w.start(e)
	}
	w.sleep(time.Minute)
}

// stall starts a stall a second from now. The agent reports it every 25 s while it lasts, and then
// any kill twice.
func (w *world) stall(e *envoy, lasts time.Duration, killed bool) {
	w.sleep(time.Second)
	since := time.Now().UnixNano()
	report := func(delay time.Duration, killed bool) {
		w.after(delay, func() {
			c := &fsmpb.RecordCrash{Tenant: "default", Id: e.id, Enrolment: e.id, StalledSince: since, StallKilled: killed}
			agent, _ := w.state.Access().Agent("default", e.id)
			due := w.state.StallDue(agent, c, time.Now())
			if result := w.apply(&fsmpb.Command{Op: &fsmpb.Command_RecordCrash{RecordCrash: c}}); result.Unchanged == due {
				w.t.Errorf("StallDue is %t, but got %v", due, result)
			}
		})
	}
	for delay := 25 * time.Second; delay < lasts; delay += 25 * time.Second {
		report(delay, false)
	}
	if killed {
		report(lasts, true)
		report(lasts+30*time.Second, true)
	}
	w.sleep(time.Second)
}

func TestStalls(t *testing.T) {
	t.Parallel()
	const untilKill = 68 * time.Second
	const baking, healthy, degraded = fsmpb.Rollout_PROGRESSING, fsmpb.Rollout_HEALTHY, fsmpb.Rollout_DEGRADED
	wantAfter := func(w *world, seconds int, state fsmpb.Rollout_State, stable uint64) *fsmpb.Rollout {
		w.t.Helper()
		w.sleep(time.Duration(seconds) * time.Second)
		if f, _ := w.state.Fleet("default", "edge"); f.Proof.Stable != stable {
			w.t.Fatalf("want the stable revision %d: %v", stable, f.Proof)
		}
		return w.want(state)
	}
	for name, test := range map[string]func(w *world, e *envoy){
		"the first kill rolls back, also after a retry": func(w *world, e *envoy) {
			w.change()
			for _, stable := range []uint64{1, 3} {
				w.stall(e, untilKill, true)
				w.after(61*time.Second, func() { // a verdict that raced with the report
					w.apply(command(&fsmpb.RolloutVerdict{Tenant: "default", Fleet: "edge", To: 2, Action: fsmpb.RolloutVerdict_BAKED}))
				})
				if r := wantAfter(w, 62, baking, stable); !strings.Contains(r.Reason, `"a0" stalled`) {
					w.t.Errorf("no reason: %v", r)
				}
				w.changeLeader()
				wantAfter(w, 6, degraded, stable+2)
				w.control(fsmpb.ControlRollout_RETRY)
			}
			wantAfter(w, 62, healthy, 6)
		},
		"a baking step keeps it to the canary": func(w *world, _ *envoy) {
			w.setStrategy(fsm.Preset("canary"))
			w.change()
			w.stall(w.canary(), untilKill, true)
			if r := wantAfter(w, 70, degraded, 3); r.Step != 0 {
				w.t.Errorf("the rollout advanced: %v", r)
			}
		},
		"a proxy without the change is no evidence": func(w *world, e *envoy) {
			w.setStrategy(fsm.Preset("canary"))
			if w.change(); e == w.canary() {
				e = w.envoys[1]
			}
			w.sleep(50 * time.Second)
			w.stall(e, untilKill, true)
			wantAfter(w, 300, healthy, 2)
		},
		"a fleet that the site check holds is left to its operator": func(w *world, e *envoy) {
			hold := fsm.Preset("prove")
			hold.Hold = true
			w.setStrategy(hold)
			w.change()
			w.stall(e, untilKill, true)
			w.apply(command(&fsmpb.RolloutVerdict{
				Tenant: "default", Fleet: "edge", To: 2, Newest: 2, Action: fsmpb.RolloutVerdict_FAIL,
				Sites: &fsmpb.SiteCheck{Result: fsmpb.SiteCheck_BROKEN, LastGood: 1},
			}))
			wantAfter(w, 120, fsmpb.Rollout_PAUSED, 1)
		},
		"a hold expires": func(w *world, e *envoy) {
			w.change()
			w.stall(e, 30*time.Second, false)
			wantAfter(w, 110, baking, 1)
			wantAfter(w, 5, healthy, 2)
		},
		"recurring stalls have a deadline": func(w *world, e *envoy) {
			w.change()
			for range 13 {
				w.stall(e, 35*time.Second, false)
				w.sleep(time.Minute)
			}
			wantAfter(w, 0, degraded, 3)
		},
		"a kept Envoy has a deadline": func(w *world, e *envoy) {
			w.change()
			w.stall(e, time.Hour, false)
			wantAfter(w, 590, baking, 1)
			wantAfter(w, 30, degraded, 3)
			w.change()
			wantAfter(w, 62, healthy, 4)
		},
		"an Envoy that stalled before is ignored until it recovers": func(w *world, e *envoy) {
			w.stall(e, untilKill, true)
			w.change()
			wantAfter(w, 70, healthy, 2)
			for n := range uint64(20) {
				w.change()
				w.stall(e, untilKill, true)
				wantAfter(w, 70, healthy, 3+n)
			}
			w.sleep(15 * time.Minute)
			w.change()
			w.stall(e, untilKill, true)
			wantAfter(w, 70, degraded, 24)
		},
		"a fix survives the kill": func(w *world, e *envoy) {
			w.change()
			w.stall(e, untilKill, true)
			w.change()
			wantAfter(w, 150, baking, 1)
			wantAfter(w, 10, healthy, 3)
		},
		"constant changes do not survive the second kill": func(w *world, e *envoy) {
			w.change()
			for range 2 {
				w.stall(e, untilKill, true)
				for range 34 {
					w.change()
					w.sleep(2 * time.Second)
				}
			}
			if r := w.want(degraded); r.Restored != 1 {
				w.t.Errorf("%v", r)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, 1, "aa", func(w *world) {
				w.enrol()
				test(w, w.envoys[0])
			})
		})
	}
}

func TestStallOfAHeldProxyIsNoEvidence(t *testing.T) {
	scripted(t, "aaa", func(w *world) {
		w.enrol()
		undone, e := w.countUndone(), w.envoys[2]
		w.change()
		w.keepKilling(e, 10*time.Second)
		w.untilRole(e, held)
		e.sick = false
		w.stall(e, 68*time.Second, true)
		w.untilStable(6*time.Minute, 2)
		w.wantNoRollback(undone)
	})
}
