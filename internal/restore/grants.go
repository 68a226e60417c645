package restore

import (
	"cmp"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// Access lists the tokens and role bindings of the tenants and fleets that a restore brings back, says
// which of them it omits or ends, and counts the agents that they lack. It applies the restore to a
// copy of the state, so that it cannot disagree with the real one.
func Access(current *fsm.State, backup *fsm.Backup) ([]wire.RestoredGrant, []wire.LostAgents) {
	restored, ok := simulate(current, backup)
	if !ok {
		return nil, nil
	}
	o := &outcome{current: current, backup: backup.State, restored: restored, returningTenants: map[string]bool{}}
	// A tenant that comes back starts a new history.
	for saved := range backup.Tenants("") {
		row, _ := restored.Tenant(saved.Name)
		o.returningTenants[saved.Name] = row.GetFirstSeq() != saved.FirstSeq || row.GetFirstTenantSeq() != saved.FirstTenantSeq
	}
	grants := o.tenantGrants()
	missing := o.missingFleetGrants()
	deleted := o.deletedFleets(missing)
	for _, grant := range missing {
		if deleted[fleetID{grant.Tenant, grant.Fleet}] {
			grants = append(grants, grant)
		}
	}
	return grants, o.lostAgents(deleted)
}

// outcome has the states that take part in a restore.
type outcome struct {
	current, backup, restored *fsm.State
	returningTenants          map[string]bool
}

// tenantGrants lists the grants of the returning tenants.
func (o *outcome) tenantGrants() (grants []wire.RestoredGrant) {
	current, backup, returns := o.current, o.backup, o.returningTenants
	access := o.restored.Access()
	for k := range backup.Access().Tokens("") {
		if !returns[k.Grant.Tenant] || hasExpired(k, current) {
			continue
		}
		grant := describe("token", k.Name, k.Grant)
		if row, _ := access.Token(k.Name); row != k {
			grant.Omitted = reasonToOmit(access.TokenSince(backup.Access(), k))
		}
		grants = append(grants, grant)
	}
	for b := range backup.Access().Bindings("") {
		if !returns[b.Grant.Tenant] {
			continue
		}
		grant := describeBinding(b)
		if row, _ := access.Binding(b.Name); row != b {
			grant.Omitted = reasonToOmit(access.BindingSince(backup.Access(), b))
		}
		grants = append(grants, grant)
	}
	return append(grants, newerGrants(current, access, returns)...)
}

// newerGrants lists the current grants that end because the restore replaces their tenant.
func newerGrants(current *fsm.State, restored *fsm.Access, returns map[string]bool) (grants []wire.RestoredGrant) {
	for k := range current.Access().Tokens("") {
		if !returns[k.Grant.Tenant] || hasExpired(k, current) {
			continue
		}
		if row, _ := restored.Token(k.Name); !proto.Equal(row, k) {
			grants = append(grants, describe("token", k.Name, k.Grant))
		}
	}
	for b := range current.Access().Bindings("") {
		if !returns[b.Grant.Tenant] {
			continue
		}
		row, exists := restored.Binding(b.Name)
		if !exists || describeBinding(row) != describeBinding(b) {
			grants = append(grants, describeBinding(b))
		}
	}
	for i := range grants {
		grants[i].Omitted = wire.OmittedNewer
	}
	return grants
}

func hasExpired(k *fsmpb.Token, st *fsm.State) bool {
	return k.ExpiresAt != 0 && k.ExpiresAt <= st.Stamp()
}

// simulate returns the state after a restore, unless the restore would be refused.
func simulate(current *fsm.State, backup *fsm.Backup) (*fsm.State, bool) {
	restore := &fsmpb.RestoreState{Sha256: backup.SHA256[:], Epoch: "dry run"}
	entry := &fsmpb.Entry{
		Stamp:    current.Stamp(),
		Commands: []*fsmpb.Command{{Op: &fsmpb.Command_RestoreState{RestoreState: restore}}},
	}
	load := func([]byte) *fsm.State { return backup.State }
	restored, results, _ := current.WithoutReadOnly().ApplyWith(current.Index()+1, entry, load)
	return restored, fsm.ResultError(results[0]) == nil
}

func describe(kind, name string, g *fsmpb.Grant) wire.RestoredGrant {
	return wire.RestoredGrant{Kind: kind, Name: name, Role: strings.ToLower(g.Role.String()), Tenant: g.Tenant, Fleet: g.Fleet}
}

func describeBinding(b *fsmpb.Binding) wire.RestoredGrant {
	grant := describe("binding", b.Name, b.Grant)
	grant.Holder = cmp.Or(b.Subject, b.Group, b.Email)
	return grant
}

func reasonToOmit(history fsm.GrantHistory) string {
	switch history {
	case fsm.GrantEnded:
		return wire.OmittedRevoked
	case fsm.GrantDoubtful:
		return wire.OmittedDoubtful
	default:
		return wire.OmittedNameTaken
	}
}
