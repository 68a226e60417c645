package sitecheck_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/traffic/sitecheck"
)

func TestPlainRevertInTheHistory(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const reason = "shop.test /, revision 3: refused"
		w := newEmptyWorld(t, 1, 5, fsm.LevelProbes-1)
		w.apply(shop("old"), wiki("old"))
		w.run(2 * time.Minute)
		w.resign()
		w.apply(shop("closed"), wiki("old"))
		w.apply(shop("closed"), wiki("new"))
		w.apply(shop("closed too"), wiki("new"))
		revert := w.changeTo([]route{shop("old"), wiki("new")})
		revert.Message = "revert of revision 2, revision 4: " + reason
		w.do(&fsmpb.Command{By: "rollout", Op: &fsmpb.Command_ChangeFleet{ChangeFleet: revert}})
		w.do(&fsmpb.Command{Op: &fsmpb.Command_RaiseLevel{RaiseLevel: &fsmpb.RaiseLevel{Level: fsm.FloorLevel}}})

		for _, n := range []uint64{2, 4} {
			r := sitecheck.WithRevert(w.State(), w.rollout(n))
			if r.State != fsmpb.Rollout_DEGRADED || r.RevertedBy != 5 || r.Reason != reason {
				t.Errorf("revision %d was not reverted: %v", n, r)
			}
		}
		if r := sitecheck.WithRevert(w.State(), w.rollout(3)); r != w.rollout(3) {
			t.Errorf("revision 3 was reverted: %v", r)
		}
		for rev := range w.State().Revisions(tenant, fleet, 0) {
			if got := sitecheck.IsRevert(rev.Info); got != (rev.Info.Revision == 5) {
				t.Errorf("IsRevert of revision %d is %t", rev.Info.Revision, got)
			}
		}
	})
}
