package rollout

import (
	"fmt"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// dropNode ends a proxy's stream as the death of its node does, which leaves its revision unknown.
func (w *world) dropNode(e *envoy) {
	e.offered = 0
	w.disconnect(e, true)
	w.reportDeferred(e.id)
}

func TestReturnWithoutTheRevisionDoesNotExcuseALoss(t *testing.T) {
	t.Parallel()
	for _, dismissed := range []bool{false, true} {
		t.Run(fmt.Sprint("dismissed ", dismissed), func(t *testing.T) {
			scripted(t, "aaabbb", func(w *world) {
				hold := fsm.Preset("prove")
				hold.Hold = true
				w.setStrategy(hold)
				w.poison(onLoad, "ab")
				w.sleep(time.Minute)
				w.want(fsmpb.Rollout_PAUSED)

				// The canary restarts, and leaves again while it loads the stable revision.
				canary := w.canary()
				w.start(canary)
				canary.silent = true
				w.sleep(15 * time.Second)
				w.disconnect(canary, dismissed)
				w.sleep(time.Minute)

				w.change()
				w.sleep(time.Minute)
				if r := w.want(fsmpb.Rollout_PAUSED); len(w.victims) != 2 {
					w.t.Errorf("victims %v: %v", w.victims, r)
				}
			})
		})
	}
}

func TestDeadNodeDoesNotCountAgainstReturnedCanaries(t *testing.T) {
	scripted(t, "aaabbb", func(w *world) {
		w.setStrategy(custom(&fsmpb.StrategyStep{Proxies: 2, BakeMs: 120_000}))
		w.change()
		ids := w.rollout().Trial.Canaries
		for _, id := range ids {
			w.reconnect(w.envoy(id), false, time.Second)
		}
		w.sleep(time.Minute)
		for _, id := range ids {
			w.dropNode(w.envoy(id))
		}
		w.arrives(120, 130)
	})
}

// applyReplace commits a verdict that the leader reached before the pending reports.
func (w *world) applyReplace(silent, gone []string) {
	w.flush()
	r := w.rollout()
	step := &fsmpb.StepRollouts{Verdicts: []*fsmpb.RolloutVerdict{{
		Tenant: r.Tenant, Fleet: r.Fleet, To: r.To, Action: fsmpb.RolloutVerdict_REPLACE, Silent: silent, Gone: gone,
	}}}
	w.apply(&fsmpb.Command{Op: &fsmpb.Command_StepRollouts{StepRollouts: step}})
}

func TestOutdatedVerdictReplacesNoCanary(t *testing.T) {
	t.Parallel()
	for _, returns := range []bool{false, true} {
		t.Run(fmt.Sprint("returns ", returns), func(t *testing.T) {
			scripted(t, "aaabbb", func(w *world) {
				w.poison(onLoad, "ab")
				slow := w.canary()
				slow.silent = true
				w.sleep(time.Minute)
				r := w.want(fsmpb.Rollout_PAUSED)

				w.crash(slow, r.To)
				w.reportDeferred(slow.id)
				if returns {
					w.start(slow)
					w.applyReplace(nil, r.Trial.Canaries)
				} else {
					w.applyReplace([]string{slow.id}, r.Lost)
				}

				w.untilOver(nil)
				if r := w.want(fsmpb.Rollout_DEGRADED); len(w.victims) != 2 {
					w.t.Errorf("victims %v: %v", w.victims, r)
				}
			})
		})
	}
}
