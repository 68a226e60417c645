package restore

import (
	"cmp"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// The deletion of a fleet ends its tokens, role bindings and agents. A restore brings the fleet back
// without them, except that a returning tenant gets its tokens and bindings.

// fleetID identifies a fleet.
type fleetID struct{ tenant, name string }

// missingFleetGrants lists the backup's grants for single fleets that the restored state lacks, in
// the tenants that stay.
func (o *outcome) missingFleetGrants() (grants []wire.RestoredGrant) {
	saved, access := o.backup.Access(), o.restored.Access()
	for k := range saved.Tokens("") {
		row, _ := access.Token(k.Name)
		if !o.isFleetOfKeptTenant(k.Grant) || hasExpired(k, o.current) || proto.Equal(row, k) {
			continue
		}
		grant := describe("token", k.Name, k.Grant)
		grant.Omitted = reasonMissing(access.TokenSince(saved, k), k.Grant, row.GetGrant())
		grants = append(grants, grant)
	}
	for b := range saved.Bindings("") {
		row, exists := access.Binding(b.Name)
		if !o.isFleetOfKeptTenant(b.Grant) || exists && includes(row, b) {
			continue
		}
		grant := describeBinding(b)
		grant.Omitted = reasonMissing(access.BindingSince(saved, b), b.Grant, row.GetGrant())
		grants = append(grants, grant)
	}
	return grants
}

func (o *outcome) isFleetOfKeptTenant(g *fsmpb.Grant) bool {
	return g.Fleet != "" && !o.returningTenants[g.Tenant]
}

// includes reports whether a binding gives the holder of a fleet's binding all of its access.
func includes(b, saved *fsmpb.Binding) bool {
	sameHolder := b.Subject == saved.Subject && b.Group == saved.Group && fsm.SameEmail(b.Email, saved.Email)
	coversTenant := b.Grant.Tenant == "" || b.Grant.Tenant == saved.Grant.Tenant
	coversFleet := b.Grant.Fleet == "" || b.Grant.Fleet == saved.Grant.Fleet
	return sameHolder && coversTenant && coversFleet && b.Grant.Role >= saved.Grant.Role
}

// reasonMissing says why a fleet's grant is missing. present is the grant that has its name, or nil.
func reasonMissing(history fsm.GrantHistory, saved, present *fsmpb.Grant) string {
	switch {
	case history == fsm.GrantUnchanged && present == nil:
		return wire.OmittedFleetDeleted
	case present.GetTenant() == saved.Tenant && present.GetFleet() == saved.Fleet:
		return wire.OmittedRevoked // it was replaced
	}
	return reasonToOmit(history)
}

// deletedFleets returns the backup's fleets that were deleted since. If an earlier restore has
// already brought one back, a grant that is missing without a revocation still gives it away.
func (o *outcome) deletedFleets(missing []wire.RestoredGrant) map[fleetID]bool {
	deleted := map[fleetID]bool{}
	for tenant := range o.backup.Tenants("") {
		for saved := range o.backup.Fleets(tenant.Name, "") {
			fleet, exists := o.current.Fleet(tenant.Name, saved.Name)
			deleted[fleetID{tenant.Name, saved.Name}] = !exists || fleet.CreatedIndex != saved.CreatedIndex
		}
	}
	remembersRevocations := o.backup.FeatureLevel() >= fsm.LevelRevocations
	for _, grant := range missing {
		if remembersRevocations && grant.Omitted == wire.OmittedFleetDeleted {
			deleted[fleetID{grant.Tenant, grant.Fleet}] = true
		}
	}
	return deleted
}

// lostAgents counts the machines of returning fleets and tenants that are not enrolled after the
// restore. The state does not remember which of them were removed on purpose.
func (o *outcome) lostAgents(deleted map[fleetID]bool) (lost []wire.LostAgents) {
	type agentID struct{ tenant, id string }
	counted, counts := map[agentID]bool{}, map[fleetID]int{}
	for _, st := range []*fsm.State{o.backup, o.current} {
		for agent := range st.Access().AllAgents() {
			id, fleet := agentID{agent.Tenant, agent.Id}, fleetID{agent.Tenant, agent.Fleet}
			_, isEnrolled := o.restored.Access().Agent(agent.Tenant, agent.Id)
			returns := deleted[fleet] || o.returningTenants[agent.Tenant]
			if returns && !isEnrolled && !counted[id] {
				counted[id] = true
				counts[fleet]++
			}
		}
	}
	for fleet, count := range counts {
		lost = append(lost, wire.LostAgents{Tenant: fleet.tenant, Fleet: fleet.name, Count: count})
	}
	slices.SortFunc(lost, func(a, b wire.LostAgents) int {
		return cmp.Or(cmp.Compare(a.Tenant, b.Tenant), cmp.Compare(a.Fleet, b.Fleet))
	})
	return lost
}
