package proxies

import (
	"slices"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/fsm/rolloutstate"
)

// isLost reports whether a proxy is disconnected, and counts against a revision that is not yet stable.
func isLost(st *fsm.State, row *fsmpb.Proxy) bool {
	if len(row.GetStreams()) > 0 {
		return false
	}
	fleet, _ := st.Fleet(row.GetTenant(), row.GetFleet())
	for r := range st.Rollouts(row.GetTenant(), row.GetFleet()) { // newest first
		if r.GetTo() <= fleet.GetProof().GetStable() {
			break
		}
		if slices.Contains(r.GetLost(), row.GetId()) || isMissedByTrial(r, row.GetId()) {
			return true
		}
	}
	return false
}

// isMissedByTrial reports whether a running trial is waiting for a proxy to return, or has replaced it.
func isMissedByTrial(r *fsmpb.Rollout, id string) bool {
	if !rolloutstate.IsOpen(r) {
		return false
	}
	isOwn := func(a *fsmpb.Absence) bool { return a.GetProxy() == id }
	return r.GetTrial().GetReplaced() == id || slices.ContainsFunc(r.GetTrial().GetAbsent(), isOwn)
}
