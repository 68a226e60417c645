package fsm

import (
	"slices"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// A secret that lists no fleets is shared: it is served to every fleet that refers to it. From
// LevelSafeDefaults on, only an operator of the whole tenant can make a fleet do so. The reference and the
// secret can be written in either order, and through different nodes, so Apply checks both writes.

// isShared reports whether every fleet may use a secret, or the managed certificate that will replace a
// missing one.
func (s *State) isShared(tenant, name string) bool {
	if x, exists := s.Secret(tenant, name); exists {
		return len(x.Fleets) == 0 && x.GetInfo().GetFor() == ""
	}
	c, isManaged := s.Certificate(tenant, name)
	return isManaged && len(c.GetSpec().GetFleets()) == 0
}

// checkOperatorSecrets rejects a revision with which a fleet's operator would obtain a shared secret. That
// includes a rollback, because the secret may have been taken from the fleet on purpose.
func (r *revisionBuilder) checkOperatorSecrets(next *Revision) *Error {
	if !r.t.byFleetOperator {
		return nil
	}
	added := r.addedSecrets(next)
	if len(added) == 0 {
		return nil
	}
	used := r.t.secretsUsedBy(r.fleet)
	for _, name := range added {
		if used[name] {
			continue
		}
		if r.t.isShared(r.fleet.Tenant, name) {
			return Refusal(CodeForbidden, "secret %q lists no fleets, so only an operator of the whole tenant can give it to fleet %q; "+
				"nothing was written. Ask one to make this change, or to store the secret with --fleets, including %[2]s",
				name, r.fleet.Name)
		}
		r.namesSecrets = true
	}
	return nil
}

// addedSecrets returns the sorted secrets that a changed resource refers to, and did not before.
func (r *revisionBuilder) addedSecrets(next *Revision) (added []string) {
	for _, c := range next.Info.Changed {
		had := map[string]bool{}
		for _, name := range secretsOf(r.base.row(c.TypeUrl, c.Name)) {
			had[name] = true
		}
		for _, name := range secretsOf(next.row(c.TypeUrl, c.Name)) {
			if !had[name] {
				added = append(added, name)
			}
		}
	}
	slices.Sort(added)
	return slices.Compact(added)
}

// checkSharing rejects a write after which a secret is shared, if a fleet's operator may have referred to it
// while it was missing or restricted to other fleets.
func (t *transition) checkSharing(tenant, name string) *Error {
	if t.level < LevelSafeDefaults || t.isShared(tenant, name) {
		return nil
	}
	old, exists := t.Secret(tenant, name)
	for f := range t.Fleets(tenant, "") {
		hasSecret := exists && Serves(old, f.Name)
		if f.OperatorNamedSecrets && !hasSecret && t.secretsUsedBy(f)[name] {
			return Refusal(CodeInUse, "fleet %q already refers to a secret %q, so its own operator would obtain this one; "+
				"nothing was written, even with force. List the fleets that may use the secret, with --fleets", f.Name, name)
		}
	}
	return nil
}

// secretsUsedBy returns the secrets in the revisions that a fleet serves, and in those that are not stable
// yet, to which an automatic rollback may return.
func (s *State) secretsUsedBy(f *fsmpb.Fleet) map[string]bool {
	used := map[string]bool{}
	for _, res := range s.referrers(f.Tenant, f.Name, fsmpb.Reference_SECRET) {
		for _, ref := range res.References {
			if ref.Kind == fsmpb.Reference_SECRET {
				used[ref.Name] = true
			}
		}
	}
	for n := f.Revision; n > f.GetProof().GetStable(); n-- {
		rev, kept := s.Revision(f.Tenant, f.Name, n)
		if !kept {
			break
		}
		for _, c := range rev.Info.Changed {
			for _, name := range secretsOf(rev.row(c.TypeUrl, c.Name)) {
				used[name] = true
			}
		}
	}
	return used
}

// secretsOf returns the secrets that a resource, which may be nil, refers to.
func secretsOf(row *storedResource) (names []string) {
	if row == nil || !IsServed(row.head.TypeUrl) || !row.mayRefer(fsmpb.Reference_SECRET) {
		return nil
	}
	for _, ref := range row.whole().References {
		if ref.Kind == fsmpb.Reference_SECRET {
			names = append(names, ref.Name)
		}
	}
	return names
}
