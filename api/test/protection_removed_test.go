package api_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// removeProtection rolls back two revisions, and has the leader find that this removes a login.
func (r *rig) removeProtection() {
	decide := func(v *fsmpb.RolloutVerdict) {
		v.Tenant, v.Fleet = "default", "edge"
		r.ledger.apply(&fsmpb.Command{Op: &fsmpb.Command_StepRollouts{StepRollouts: &fsmpb.StepRollouts{Verdicts: []*fsmpb.RolloutVerdict{v}}}})
	}
	r.change(numberedCluster(1))
	decide(&fsmpb.RolloutVerdict{To: 1, Action: fsmpb.RolloutVerdict_ADVANCE})
	r.change(numberedCluster(2))
	r.change(numberedCluster(3))
	decide(&fsmpb.RolloutVerdict{To: 3, Action: fsmpb.RolloutVerdict_FAIL, Cause: fsmpb.Rollout_REJECTED})
	decide(&fsmpb.RolloutVerdict{
		To: 4, Newest: 4, Action: fsmpb.RolloutVerdict_REVIEWED,
		Removed: []*fsmpb.RemovedProtection{{Key: "k", Phrase: "shop.test / loses its login", Revision: 4}},
	})
}

func TestRemovedProtectionIsListedForADay(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, withoutNetwork, withEnvoy, new(diagnosed).install).withFleet()
		r.removeProtection()
		time.Sleep(23 * time.Hour)
		contains(t, r.get(problemsPath).lists("warning ProtectionRemoved edge"), "revision 4, shop.test / loses its login")
		time.Sleep(2 * time.Hour)
		r.get(problemsPath).lists()
	})
}
