package api_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

func TestChangeYieldsToAnOutdatedRepair(t *testing.T) {
	t.Parallel()
	for _, repairTime := range []time.Duration{time.Second, time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t, withoutNetwork, withEnvoy).withFleet()
			decide := func(v *fsmpb.RolloutVerdict) {
				v.Tenant, v.Fleet = "default", "edge"
				step := &fsmpb.StepRollouts{Verdicts: []*fsmpb.RolloutVerdict{v}}
				r.ledger.apply(&fsmpb.Command{Op: &fsmpb.Command_StepRollouts{StepRollouts: step}})
			}
			repair := func(plannedFor uint64) {
				broken := &fsmpb.SiteCheck{Result: fsmpb.SiteCheck_BROKEN, LastGood: 1}
				decide(&fsmpb.RolloutVerdict{To: 2, Newest: plannedFor, Action: fsmpb.RolloutVerdict_FAIL, Sites: broken})
			}
			r.change(numberedCluster(1))
			decide(&fsmpb.RolloutVerdict{To: 1, Action: fsmpb.RolloutVerdict_ADVANCE})
			r.change(numberedCluster(2))
			decide(&fsmpb.RolloutVerdict{To: 2, Action: fsmpb.RolloutVerdict_ADVANCE})
			r.change(numberedCluster(3))
			repair(2)

			began := time.Now()
			again := time.AfterFunc(repairTime, func() { repair(3) })
			defer again.Stop()
			r.change(numberedCluster(4))
			want := min(repairTime, 3*time.Second)
			if took := time.Since(began); took < want || took > want+100*time.Millisecond {
				t.Errorf("with a repair after %v, the change has waited for %v, want %v", repairTime, took, want)
			}
		})
	}
}
