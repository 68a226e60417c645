package revision

import (
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/fsm/rolloutstate"
)

// IsBakingAccessRules reports whether the last revision that reached all of a fleet's proxies has
// access rules that the stable revision lacks.
func IsBakingAccessRules(st *fsm.State, f *fsmpb.Fleet) bool {
	proof := f.GetProof()
	if proof.GetStable() == 0 || proof.GetSpread() <= proof.GetStable() {
		return false
	}
	// The comparison below sees only documents, whereas the baseline also follows raw resources.
	if st.FeatureLevel() >= fsm.LevelExperiments && rolloutstate.Baseline(f) > proof.GetStable() {
		return true
	}
	complete, _ := st.Revision(f.GetTenant(), f.GetName(), proof.GetSpread())
	stable, _ := st.Revision(f.GetTenant(), f.GetName(), proof.GetStable())
	return new(Fallbacks).HasNewAccessRules(complete, stable)
}

// FleetsBakingAccessRules lists the fleets that a restore must not return to their stable revision.
// The proposer decides this, because the comparison changes between releases, and Apply must not.
func FleetsBakingAccessRules(backup *fsm.State) (fleets []*fsmpb.FleetKey) {
	for tenant := range backup.Tenants("") {
		for f := range backup.Fleets(tenant.GetName(), "") {
			if IsBakingAccessRules(backup, f) {
				fleets = append(fleets, &fsmpb.FleetKey{Tenant: f.GetTenant(), Name: f.GetName()})
			}
		}
	}
	return fleets
}
