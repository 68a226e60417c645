package sitecheck_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

func TestCheckAmongIndependentChanges(t *testing.T) {
	t.Parallel()
	scenario(t, "beside a queue", func(w *world) {
		w.configure(&fsmpb.FleetSettings{Strategy: fsm.Preset("canary"), Changes: fsmpb.FleetSettings_CHANGES_INDEPENDENT})
		addCluster := func(n int) uint64 {
			cluster := &fsmpb.Resource{TypeUrl: fsm.TypeCluster, Name: fmt.Sprint("job", n), Hash: fsm.ResourceHash(nil, nil, 0)}
			change := &fsmpb.ChangeFleet{Tenant: tenant, Fleet: fleet, Upsert: []*fsmpb.Resource{cluster}, Force: true}
			return w.do(&fsmpb.Command{Op: &fsmpb.Command_ChangeFleet{ChangeFleet: change}}).Revision
		}
		for n := range 3 {
			addCluster(n)
			w.run(41 * time.Second)
		}
		typo := w.apply(shop("closed"), wiki("old"))
		if r := w.rollout(addCluster(3)); r.Behind != typo {
			w.t.Fatalf("nothing is queued: %v", r)
		}
		if r := w.await(typo); r.Sites.Result != fsmpb.SiteCheck_BROKEN {
			w.t.Errorf("the typo was missed: %v", r)
		}
	})
	scenario(t, "after a partial undo of the same rule", func(w *world) {
		w.configure(&fsmpb.FleetSettings{Changes: fsmpb.FleetSettings_CHANGES_INDEPENDENT})
		typo := w.apply(shop("closed"), wiki("old"))
		rejected := w.apply(shop("new"), wiki("old"))
		w.do(&fsmpb.Command{Op: &fsmpb.Command_StepRollouts{StepRollouts: &fsmpb.StepRollouts{Verdicts: []*fsmpb.RolloutVerdict{{
			Tenant: tenant, Fleet: fleet, To: rejected, Newest: rejected, Action: fsmpb.RolloutVerdict_FAIL,
			Suspects: []*fsmpb.ResourceKey{{TypeUrl: fsm.TypeRoute, Name: "x"}},
		}}}}})
		w.settlesOn([]route{shop("old"), wiki("old")}, typo, rejected)
	})
}
