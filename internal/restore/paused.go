// Package restore predicts the effects of restoring a backup.
package restore

import (
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/revision"
)

// PausedFleets lists the fleets of a backup whose rollout a restore pauses.
func PausedFleets(backup *fsm.State) (out []wire.PausedFleet) {
	for t := range backup.Tenants("") {
		for f := range backup.Fleets(t.GetName(), "") {
			stable := f.GetProof().GetStable()
			if stable == 0 || stable == f.Revision {
				continue
			}
			paused := wire.PausedFleet{Tenant: f.Tenant, Fleet: f.Name, Revision: f.Revision, Stable: stable}
			if revision.IsBakingAccessRules(backup, f) {
				paused.Served = f.GetProof().GetSpread()
			}
			out = append(out, paused)
		}
	}
	return out
}
