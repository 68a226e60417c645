package rollout

import (
	"testing"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

func TestReturnWithoutTheRevisionDoesNotExcuseALoss(t *testing.T) {
	scripted(t, "aaabbb", func(w *world) {
		hold := fsm.Preset("prove")
		hold.Hold = true
		w.setStrategy(hold)
		w.poison(onLoad, "ab")
		w.sleep(time.Minute)
		w.want(fsmpb.Rollout_PAUSED)

		// The canary restarts, and is killed while it loads the stable revision.
		canary := w.canary()
		w.start(canary)
		canary.silent = true
		w.sleep(time.Second)
		w.kill(canary)
		w.sleep(time.Minute)

		w.change()
		w.sleep(time.Minute)
		if r := w.want(fsmpb.Rollout_PAUSED); len(w.victims) != 2 {
			w.t.Errorf("victims %v: %v", w.victims, r)
		}
	})
}

func TestOutdatedVerdictReplacesNoCanary(t *testing.T) {
	scripted(t, "aaabbb", func(w *world) {
		w.poison(onLoad, "ab")
		slow := w.canary()
		slow.silent = true
		w.sleep(time.Minute)
		r := w.want(fsmpb.Rollout_PAUSED)
		verdict := &fsmpb.RolloutVerdict{
			Tenant: r.Tenant, Fleet: r.Fleet, To: r.To, Action: fsmpb.RolloutVerdict_REPLACE,
			Silent: []string{slow.id}, Gone: r.Lost,
		}

		// The slow canary crashes too, before the leader's verdict is committed.
		w.crash(slow, r.To)
		w.reportDeferred(slow.id)
		w.flush()
		step := &fsmpb.StepRollouts{Verdicts: []*fsmpb.RolloutVerdict{verdict}}
		w.apply(&fsmpb.Command{Op: &fsmpb.Command_StepRollouts{StepRollouts: step}})

		w.untilOver(nil)
		if r := w.want(fsmpb.Rollout_DEGRADED); len(w.victims) != 2 {
			w.t.Errorf("victims %v: %v", w.victims, r)
		}
	})
}
