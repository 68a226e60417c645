package translation

import (
	"bytes"
	"iter"
	"slices"
	"weak"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// diff returns the changes that replace the generated resources of rev with those of the snapshot.
// Both may be nil.
func (s *snapshot) diff(rev *fsm.Revision) (upsert []*fsmpb.Resource, remove []*fsmpb.ResourceKey) {
	if !rev.HasDocuments() {
		return s.resources(), nil
	}
	return s.replacing(func(yield func(*fsmpb.Resource) bool) {
		for _, url := range rev.Types() {
			if !fsm.IsServed(url) {
				continue
			}
			for res := range rev.Resources(url) {
				if !yield(res) {
					return
				}
			}
		}
	})
}

// replacing is like diff, for a list of resources. It is fastest if they have the order of the snapshot's.
func (s *snapshot) replacing(stored iter.Seq[*fsmpb.Resource]) (upsert []*fsmpb.Resource, remove []*fsmpb.ResourceKey) {
	all := s.resources()
	isStored := make([]bool, len(all))
	next := 0
	for res := range stored {
		i, found := next, next < len(all) && hasSameKey(all[next], res)
		if !found {
			i, found = s.find(res.GetTypeUrl(), res.GetName())
		}
		if found {
			isStored[i] = all[i] == res || bytes.Equal(all[i].GetHash(), res.GetHash())
			next = i + 1
		} else if reserved(res.GetName()) {
			remove = append(remove, keyOf(res))
		}
	}
	for i, res := range all {
		if !isStored[i] {
			upsert = append(upsert, res)
		}
	}
	return upsert, remove
}

func hasSameKey(x, y *fsmpb.Resource) bool {
	return x == y || x.GetName() == y.GetName() && x.GetTypeUrl() == y.GetTypeUrl()
}

// generates reports whether a revision has exactly the generated resources of the snapshot, which may be nil.
// The caller must hold the fleet's lock.
func (s *snapshot) generates(rev *fsm.Revision) bool {
	if s == nil || s.result == nil {
		return false
	}
	id := weak.Make(rev)
	if s.verified != id && len(s.drift(rev)) == 0 {
		s.verified = id
	}
	return s.verified == id
}

// drift returns the generated resources in which a revision differs from its snapshot.
func (s *snapshot) drift(rev *fsm.Revision) []*fsmpb.ResourceKey {
	if s == nil || s.result == nil {
		return nil
	}
	upsert, keys := s.diff(rev)
	for _, res := range upsert {
		keys = append(keys, keyOf(res))
	}
	return keys
}

// generatedChanges is the diff of the new snapshot against the base revision. Two translations share most
// of their resources, so comparing those is much faster than reading the revision.
func (p *planner) generatedChanges() (upsert []*fsmpb.Resource, remove []*fsmpb.ResourceKey) {
	if p.before.generates(p.base) {
		return p.after.replacing(slices.Values(p.before.resources()))
	}
	return p.after.diff(p.base)
}
