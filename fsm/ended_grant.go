package fsm

import (
	"crypto/sha256"
	"encoding/hex"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// A restore that brings back a deleted tenant also brings back its tokens and role bindings. To omit
// those that were revoked, replaced or narrowed after the backup, the state has a row for each name to
// which that has happened. A backup contains these rows too, so a row that the backup lacks is newer
// than the backup. That comparison needs neither a clock nor a log index, both of which can start again.
//
// A revocation is never refused for lack of room. Instead, one row without an ID replaces many, and
// stands for every name. The rows are small and of a fixed size, so they count towards no quota.
const (
	// maxEndedGrantsPerTenant is the number of a tenant's revocations that the cluster remembers. With
	// more, a restore of an earlier backup brings that tenant back without tokens and bindings.
	maxEndedGrantsPerTenant = 5000
	// maxEndedGrants is the number of revocations that the cluster remembers for all tenants. With more,
	// a restore of an earlier backup brings deleted tenants back without tokens and bindings.
	maxEndedGrants = 50_000
)

// GrantHistory says what has happened to a backup's token or role binding since the backup.
type GrantHistory int

const (
	// GrantUnchanged means that nobody has taken any of the grant's access away. It may have been
	// deleted along with its fleet or tenant.
	GrantUnchanged GrantHistory = iota
	// GrantEnded means that the grant was revoked, replaced or narrowed.
	GrantEnded
	// GrantDoubtful means that the cluster has forgotten revocations that may include this grant.
	GrantDoubtful
)

// TokenSince returns what has happened to one of a backup's tokens, which must belong to a tenant.
func (a *Access) TokenSince(backup *Access, k *fsmpb.Token) GrantHistory {
	return a.historySince(backup, k.Grant.Tenant, tokenID(k.Name))
}

// BindingSince is like TokenSince, for a role binding.
func (a *Access) BindingSince(backup *Access, b *fsmpb.Binding) GrantHistory {
	return a.historySince(backup, b.Grant.Tenant, bindingID(b.Name))
}

// EndedGrants returns the number of revoked, replaced or narrowed grants that the state remembers.
func (a *Access) EndedGrants() int { return a.ended.Len() }

func (a *Access) historySince(backup *Access, tenant, id string) GrantHistory {
	isNewer := func(tenant, id string) bool {
		row, exists := a.ended.Get(key(tenant, id))
		saved, _ := backup.ended.Get(key(tenant, id))
		return exists && !proto.Equal(row, saved)
	}
	switch {
	case isNewer(tenant, id):
		return GrantEnded
	case isNewer(tenant, ""), isNewer("", ""):
		return GrantDoubtful
	}
	return GrantUnchanged
}

func tokenID(name string) string { return grantID("token", name) }

func bindingID(name string) string { return grantID("binding", name) }

// grantID has a fixed length, although a binding's name can have a kilobyte.
func grantID(kind, name string) string {
	sum := sha256.Sum256(key(kind, name))
	return hex.EncodeToString(sum[:16])
}

// endGrant remembers that a tenant's token or binding has lost some or all of its access. A restore
// never brings back a cluster-wide grant, so those need no row.
func (t *transition) endGrant(tenant, id string) {
	if t.level < LevelRevocations || tenant == "" {
		return
	}
	access := *t.access
	remember := func(tenant, id string) {
		row := &fsmpb.EndedGrant{Tenant: tenant, Id: id, Index: t.index, At: t.stamp}
		access.ended = access.ended.Insert(key(tenant, id), row)
	}
	remember(tenant, id)
	if access.endedGrantsOf(tenant) > maxEndedGrantsPerTenant {
		access.ended = access.ended.DeletePrefix(prefix(tenant))
		remember(tenant, "")
	}
	if access.ended.Len() > maxEndedGrants {
		access.ended = newTable[*fsmpb.EndedGrant]()
		remember("", "")
	}
	t.access = &access
}

func (a *Access) endedGrantsOf(tenant string) int {
	count := 0
	for range values(a.ended, prefix(tenant), "") {
		count++
	}
	return count
}

// keepsAccess reports whether the new version of a binding gives the old one's holder all that it had
// in the same tenant. A move to another scope, even the cluster's, ends the binding as the tenant's own.
func keepsAccess(old, next *fsmpb.Binding) bool {
	sameHolder := old.Subject == next.Subject && old.Group == next.Group && SameEmail(old.Email, next.Email)
	coversFleet := next.Grant.Fleet == "" || next.Grant.Fleet == old.Grant.Fleet
	coversScope := next.Grant.Tenant == old.Grant.Tenant && coversFleet
	return sameHolder && coversScope && next.Grant.Role >= old.Grant.Role
}
