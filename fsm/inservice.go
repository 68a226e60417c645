package fsm

import (
	"iter"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// InService yields the Envoy resources of one type, or of all types for "", in the revisions that a
// fleet's proxies are served, each with its revision. A resource can appear more than once.
func (s *State) InService(tenant, fleet, typeURL string) iter.Seq2[uint64, *fsmpb.Resource] {
	return s.inService(tenant, fleet, typeURL, func(*storedResource) bool { return true })
}

// referrers is like InService for all types, but may skip resources without references of a kind.
func (s *State) referrers(tenant, fleet string, kind fsmpb.Reference_Kind) iter.Seq2[uint64, *fsmpb.Resource] {
	return s.inService(tenant, fleet, "", func(row *storedResource) bool { return row.mayRefer(kind) })
}

func (s *State) inService(tenant, fleet, typeURL string, wanted func(*storedResource) bool) iter.Seq2[uint64, *fsmpb.Resource] {
	return func(yield func(uint64, *fsmpb.Resource) bool) {
		var seen *Revision
		for _, n := range s.Delivery(tenant, fleet).Revisions() {
			r, _ := s.Revision(tenant, fleet, n)
			for _, url := range s.served(r).Types() {
				if typeURL != "" && url != typeURL || seen != nil && r.SameType(seen, url) {
					continue
				}
				for row := range r.rows(url) {
					if wanted(row) && !yield(n, row.whole()) {
						return
					}
				}
			}
			seen = r
		}
	}
}

// FleetsUsing returns, for each of the named services or secrets, the sorted names of the fleets
// that refer to it in a revision that is being served. It scans the tenant's resources once.
func (s *State) FleetsUsing(tenant string, kind fsmpb.Reference_Kind, names []string) map[string][]string {
	if len(names) == 0 {
		return nil
	}
	users := make(map[string][]string, len(names))
	for _, name := range names {
		users[name] = nil
	}
	for f := range s.Fleets(tenant, "") {
		for _, res := range s.referrers(tenant, f.Name, kind) {
			for _, ref := range res.References {
				found, wanted := users[ref.Name]
				if wanted && ref.Kind == kind && (len(found) == 0 || found[len(found)-1] != f.Name) {
					users[ref.Name] = append(found, f.Name)
				}
			}
		}
	}
	return users
}
