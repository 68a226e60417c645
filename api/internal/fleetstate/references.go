package fleetstate

import (
	"cmp"
	"maps"
	"slices"

	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// outlivesDeletion reports whether a service was deleted while it had endpoints. Envoy ignores the
// removal of endpoints in delta xDS, so only an empty list stops its traffic.
func outlivesDeletion(st *fsm.State, tenant, service string) bool {
	if _, exists := st.Endpoints(tenant, service); exists {
		return false
	}
	for latest := range st.PastEndpoints(tenant, service) {
		return fsm.HasEndpoints(latest.GetEndpoints().GetBody())
	}
	return false
}

// UsedBy returns the resources in service that need each of the tenant's endpoints or secrets, if the request asks for
// them with used_by: the first ones, of the fleets that the caller sees.
func UsedBy(c *rest.Call, st *fsm.State, kind fsmpb.Reference_Kind) (map[string][]wire.Use, error) {
	if wanted, err := c.QueryBool("used_by"); err != nil || !wanted {
		return nil, err
	}
	uses := map[string][]wire.Use{}
	tenant := c.Param("tenant")
	for f := range st.Fleets(tenant, "") {
		if !c.HasRole(f.GetName()) {
			continue
		}
		for _, res := range st.InService(tenant, f.GetName(), "") {
			use := wire.Use{Fleet: f.GetName(), Type: fsm.ShortType(res.GetTypeUrl()), Name: res.GetName()}
			for _, ref := range res.GetReferences() {
				if of := uses[ref.GetName()]; ref.GetKind() == kind && len(of) < rest.MaxListed && !slices.Contains(of, use) {
					uses[ref.GetName()] = append(of, use)
				}
			}
		}
	}
	return uses, nil
}

// Referrers returns the first of a fleet's resources in service that refer to endpoints or to a
// secret, or nil if there are none.
func Referrers(st *fsm.State, f *fsmpb.Fleet, kind fsmpb.Reference_Kind, name string) []wire.ResourceKey {
	keys := map[wire.ResourceKey]bool{} // a resource may differ between revisions in service
	for _, res := range st.InService(f.GetTenant(), f.GetName(), "") {
		if fsm.Refers(res, kind, name) {
			if keys[wire.ResourceKey{Type: fsm.ShortType(res.GetTypeUrl()), Name: res.GetName()}] = true; len(keys) == rest.MaxListed {
				break
			}
		}
	}
	return slices.SortedFunc(maps.Keys(keys), func(a, b wire.ResourceKey) int {
		return cmp.Or(cmp.Compare(a.Type, b.Type), cmp.Compare(a.Name, b.Name))
	})
}
