package fsm

import (
	"cmp"
	"iter"
	"maps"
	"slices"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// SecretsInService returns those of the named secrets to which a revision in service refers. It counts
// and reads only the fleets that may use them.
func (s *State) SecretsInService(tenant string, names []string) map[string]bool {
	wanted := map[string]*fsmpb.Secret{}
	fleets := map[string]bool{}
	anyFleet := false
	for _, name := range names {
		secret, _ := s.Secret(tenant, name)
		wanted[name] = secret
		anyFleet = anyFleet || len(secret.GetFleets()) == 0
		for _, fleet := range secret.GetFleets() {
			fleets[fleet] = true
		}
	}
	used := map[string]bool{}
	for f := range s.Fleets(tenant, "") {
		if !anyFleet && !fleets[f.Name] {
			continue
		}
		for _, res := range s.referrers(tenant, f.Name, fsmpb.Reference_SECRET) {
			for _, ref := range res.References {
				secret, ok := wanted[ref.Name]
				if ok && ref.Kind == fsmpb.Reference_SECRET && Serves(secret, f.Name) {
					used[ref.Name] = true
				}
			}
		}
	}
	return used
}

// Secrets returns the names of the secrets to which a revision, which may be nil, refers.
func (r *Revision) Secrets() map[string]bool {
	names := map[string]bool{}
	for _, url := range r.Types() {
		for row := range r.rows(url) {
			row.addSecrets(names)
		}
	}
	return names
}

// addSecrets adds the names of the secrets to which a resource, which may be nil, refers.
func (r *storedResource) addSecrets(names map[string]bool) {
	for _, name := range secretsOf(r) {
		names[name] = true
	}
}

// AddedSecrets returns the sorted names of the secrets to which the changed resources refer only after the
// change. An unchanged resource may refer to them too. Either revision may be nil.
func AddedSecrets(from, to *Revision) []string {
	before, after := map[string]bool{}, map[string]bool{}
	for _, c := range Diff(from, to) {
		from.row(c.TypeUrl, c.Name).addSecrets(before)
		to.row(c.TypeUrl, c.Name).addSecrets(after)
	}
	maps.DeleteFunc(after, func(name string, _ bool) bool { return before[name] })
	return slices.Sorted(maps.Keys(after))
}

// SameDeliveries reports whether all fleets have the same revisions in service in both states. It is
// cheap, and may be false although they do.
func (s *State) SameDeliveries(other *State) bool {
	return s.fleets == other.fleets && s.rollouts == other.rollouts
}

// SecretUseChanges yields the tenant and name of each secret that has entered or left the service of a
// fleet since an earlier state. It can repeat them, and include others that are in service in either.
func (s *State) SecretUseChanges(since *State) iter.Seq2[string, string] {
	return func(yield func(tenant, name string) bool) {
		for f := range s.changedFleets(since) {
			old, now := since.revisionsInService(f), s.revisionsInService(f)
			for _, name := range slices.Concat(secretsOnlyIn(old, now), secretsOnlyIn(now, old)) {
				if !yield(f.tenant, name) {
					return
				}
			}
		}
	}
}

type fleetName struct{ tenant, fleet string }

// changedFleets returns the fleets whose rows or rollouts differ in another state.
func (s *State) changedFleets(other *State) map[fleetName]bool {
	changed := map[fleetName]bool{}
	if s.SameDeliveries(other) {
		return changed
	}
	for old, now := range differences(other.fleets, s.fleets) {
		f := cmp.Or(now, old)
		changed[fleetName{f.Tenant, f.Name}] = true
	}
	for old, now := range differences(other.rollouts, s.rollouts) {
		r := cmp.Or(now, old)
		changed[fleetName{r.Tenant, r.Fleet}] = true
	}
	return changed
}

// revisionsInService returns those of a fleet, oldest first.
func (s *State) revisionsInService(f fleetName) (revisions []*Revision) {
	for _, n := range s.Delivery(f.tenant, f.fleet).Revisions() {
		if r, ok := s.Revision(f.tenant, f.fleet, n); ok {
			revisions = append(revisions, r)
		}
	}
	return revisions
}

// secretsOnlyIn returns at least the secrets that one of some revisions uses, and none of the others.
// Any one of the others lacks those, so comparing with the newest is enough.
func secretsOnlyIn(some, others []*Revision) (names []string) {
	var newest *Revision
	if len(others) > 0 {
		newest = others[len(others)-1]
	}
	for _, r := range some {
		if !slices.Contains(others, r) {
			names = append(names, AddedSecrets(newest, r)...)
		}
	}
	return names
}
