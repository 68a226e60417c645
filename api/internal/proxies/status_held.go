package proxies

import (
	"slices"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/fsm/rolloutstate"
	"github.com/org/envoy-control-plane/internal/revision/outcomes"
	"github.com/org/envoy-control-plane/internal/syncsummary"
)

// withoutHeld returns the reports of the proxies that the watched revision must reach. A proxy that keeps
// restarting is held on the fleet's baseline for minutes, and must not fail every job's wait.
//
// Whether a revision adds a protection is known only when its rollout completes. It then becomes the
// baseline, so a wait for a protecting change includes the held proxies.
func (w *watch) withoutHeld(r *fleetReport, o outcomes.Outcome) []syncsummary.Sync {
	f, _ := r.state.Fleet(w.Tenant, w.Fleet)
	baseline, revision := rolloutstate.Baseline(f), max(w.Revision, o.Carrier)
	if len(f.GetExperiment().GetSubjects()) == 0 || revision <= baseline {
		return r.live
	}
	isDelivered := revision <= f.GetProof().GetSpread() && !o.Withdrawn() && w.failedRollout(r.state) == nil
	if w.Revision > 0 && !isDelivered {
		return r.live
	}
	delivery := r.state.Delivery(w.Tenant, w.Fleet)
	isIgnored := func(p syncsummary.Sync) bool {
		if rolloutstate.SubjectOf(f.Experiment, p.Proxy) == nil {
			return false
		}
		// Without a revision, the status shows whether each proxy serves what it should.
		lacksProtection := baseline > f.GetProof().GetStable() && p.Revision < baseline
		if w.Revision == 0 && (lacksProtection || p.State == fsmpb.ProxySync_REJECTED) {
			return false
		}
		row, _ := r.state.Proxy(w.Tenant, p.Proxy)
		return delivery.IsHeld(p.Proxy, fsm.Place(w.Tenant, w.Fleet, p.Proxy), row)
	}
	return slices.DeleteFunc(slices.Clone(r.live), isIgnored)
}
