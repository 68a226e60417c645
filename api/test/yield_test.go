package api_test

import (
	"fmt"
	"net/http"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

func (r *rig) applyVerdict(v *fsmpb.RolloutVerdict) {
	v.Tenant, v.Fleet = "default", "edge"
	step := &fsmpb.StepRollouts{Verdicts: []*fsmpb.RolloutVerdict{v}}
	r.ledger.apply(&fsmpb.Command{Op: &fsmpb.Command_StepRollouts{StepRollouts: step}})
}

// breakSite delivers revision 2, whose site check is pending, and writes another one.
func (r *rig) breakSite() {
	r.change(numberedCluster(1))
	r.applyVerdict(&fsmpb.RolloutVerdict{To: 1, Action: fsmpb.RolloutVerdict_ADVANCE})
	r.change(numberedCluster(2))
	r.applyVerdict(&fsmpb.RolloutVerdict{To: 2, Action: fsmpb.RolloutVerdict_ADVANCE})
	r.change(numberedCluster(3))
}

// repairSite applies the verdict that undoes revision 2.
func (r *rig) repairSite(plannedFor uint64) {
	broken := &fsmpb.SiteCheck{Result: fsmpb.SiteCheck_BROKEN, LastGood: 1}
	r.applyVerdict(&fsmpb.RolloutVerdict{To: 2, Newest: plannedFor, Action: fsmpb.RolloutVerdict_FAIL, Sites: broken})
}

func TestChangeYieldsToAnOutdatedRepair(t *testing.T) {
	t.Parallel()
	for _, repairTime := range []time.Duration{time.Second, time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t, withoutNetwork, withEnvoy).withFleet()
			r.breakSite()
			r.repairSite(2)

			began := time.Now()
			again := time.AfterFunc(repairTime, func() { r.repairSite(3) })
			defer again.Stop()
			r.change(numberedCluster(4))
			want := min(repairTime, 3*time.Second)
			if took := time.Since(began); took < want || took > want+100*time.Millisecond {
				t.Errorf("with a repair after %v, the change has waited for %v, want %v", repairTime, took, want)
			}
		})
	}
}

// The leader's clock is ahead, so the yield has not ended yet by this node's.
func TestWaitsForARepairDoNotAddUp(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, withoutNetwork, withEnvoy).withFleet()
		r.breakSite()
		setLogTime := func(at time.Time) {
			r.ledger.mu.Lock()
			defer r.ledger.mu.Unlock()
			r.ledger.st, _, _ = r.ledger.st.Apply(r.ledger.st.Index()+1, &fsmpb.Entry{Stamp: at.UnixNano()})
		}
		began := time.Now()
		setLogTime(began.Add(time.Minute))
		r.repairSite(2)

		var writers sync.WaitGroup
		for n := range 3 {
			writers.Go(func() {
				namespace := fmt.Sprintf(`{"apiVersion":"v1","kind":"Namespace","metadata":{"name":"n%d"}}`, n)
				r.post(changePath, withDocuments("", namespace)).is(http.StatusCreated)
			})
		}
		writers.Wait()
		if took := time.Since(began); took < 3*time.Second || took > 4*time.Second {
			t.Errorf("three concurrent changes have waited for %v, want 3s", took)
		}

		setLogTime(began.Add(time.Minute + 3*time.Second))
		began = time.Now()
		r.change(numberedCluster(4))
		if took := time.Since(began); took > time.Second {
			t.Errorf("a change has waited for %v after the yield ended in the log", took)
		}
	})
}
