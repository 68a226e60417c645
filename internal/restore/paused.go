// Package restore predicts the effects of restoring a backup.
package restore

import (
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
)

// PausedFleets lists the fleets of a backup that a restore returns to their stable revision.
func PausedFleets(st *fsm.State) (out []wire.PausedFleet) {
	for t := range st.Tenants("") {
		for f := range st.Fleets(t.GetName(), "") {
			if stable := f.GetProof().GetStable(); stable != 0 && stable != f.Revision {
				out = append(out, wire.PausedFleet{Tenant: f.Tenant, Fleet: f.Name, Revision: f.Revision, Stable: stable})
			}
		}
	}
	return out
}
