package fsm

import (
	"slices"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// The history of a fleet is what only its old revisions need. It makes room by itself. So does the past of a
// tenant's endpoints and secrets, which counts as the history of a fleet (pastFleet).

// trimHistory forgets revisions until the history of a fleet, of its tenant and of the cluster
// is within bounds: the oldest of the fleet with the most.
func (t *transition) trimHistory(tenant, fleet string) {
	if t.level < LevelBudget {
		return
	}
	whole := t.Bounds().History
	own := t.orBefore(whole/fleetHistory, t.before.history(tenant, fleet))
	for t.history(tenant, fleet) > own && t.makeRoom(tenant, fleet) {
	}
	part := t.orBefore(whole/tenantPart, t.historyLoad(t.before.UsedBy(tenant)))
	if t.historyLoad(t.UsedBy(tenant)) > part {
		t.forgetRollouts(tenant, fleet)
	}
	t.trimTenant(tenant, part)
	t.trimCluster(t.orBefore(whole, t.historyLoad(t.before.budget.used)))
}

// trimHistories brings all histories within a smaller budget.
func (t *transition) trimHistories() {
	whole := t.Bounds().History
	for tenant := range t.budget.all() {
		t.trimTenant(tenant, whole/tenantPart)
	}
	t.trimCluster(whole)
}

func (t *transition) trimTenant(tenant string, bound uint64) {
	for t.historyLoad(t.UsedBy(tenant)) > bound && t.makeRoom(tenant, t.largestHistory(tenant)) {
	}
}

func (t *transition) trimCluster(bound uint64) {
	for t.historyLoad(t.budget.used) > bound {
		most, name := uint64(0), ""
		for tenant, u := range t.budget.all() {
			// From LevelBounds on, a tenant that cannot make room does not keep the others from it.
			if load := t.historyLoad(u); load > most && (t.level < LevelBounds || t.hasHistory(tenant)) {
				most, name = load, tenant
			}
		}
		if !t.makeRoom(name, t.largestHistory(name)) {
			return
		}
	}
}

// historyLoad returns what counts against the allowance for history. Retained revisions are accounted at
// their full size, so a few of a large fleet would otherwise evict everything else.
func (t *transition) historyLoad(u Usage) uint64 {
	if t.level < LevelRetention {
		return u.History
	}
	return u.History - u.retained
}

// orBefore returns the bound for something that makes room by itself. What was stored when the level rose
// stays, even if it is above the bound: from then on it does not grow.
func (t *transition) orBefore(bound, had uint64) uint64 {
	if t.level < LevelBounds {
		return bound
	}
	return max(bound, had)
}

// largestHistory returns the tenant's fleet whose old revisions take the most memory.
func (t *transition) largestHistory(tenant string) string {
	name, _ := first(t.budget.histories, prefix(tenant))
	return name
}

// hasHistory reports whether a tenant has something that can make room.
func (t *transition) hasHistory(tenant string) bool {
	_, ok := first(t.budget.histories, prefix(tenant))
	return ok
}

// moveHistory notes that the old revisions of a fleet take another amount of memory.
func (b *budget) moveHistory(tenant, fleet string, was, is uint64) {
	at := func(size uint64) []byte { return append(append(prefix(tenant), numberKey(^size)...), fleet...) }
	if was == is {
		return
	}
	if was > 0 {
		b.histories = b.histories.Delete(at(was))
	}
	if is > 0 {
		b.histories = b.histories.Insert(at(is), fleet)
	}
}

// history returns how much a fleet's old revisions take beside the current one.
func (s *State) history(tenant, fleet string) uint64 {
	if fleet == pastFleet {
		return s.UsedBy(tenant).past
	}
	now, ok := s.Revision(tenant, fleet, 0)
	oldest, found := first(s.revisions, prefix(tenant, fleet))
	if !ok || !found {
		return 0
	}
	return s.counted(now.replaced.minus(oldest.replaced))
}

// makeRoom forgets a fleet's oldest revision, and from LevelBounds on how it was rolled out.
func (t *transition) makeRoom(tenant, fleet string) bool {
	if fleet == pastFleet {
		return t.forgetOldestPast(tenant)
	}
	if !t.forgetOldest(tenant, fleet) {
		return false
	}
	t.forgetRollouts(tenant, fleet)
	return true
}

// forgetRollouts drops the rollouts of revisions that the history no longer has, but not the newest one.
func (t *transition) forgetRollouts(tenant, fleet string) {
	oldest, ok := first(t.revisions, prefix(tenant, fleet))
	if !ok || t.level < LevelBounds {
		return
	}
	var last *fsmpb.Rollout
	for r := range values(t.rollouts, prefix(tenant, fleet), "") {
		if last != nil {
			t.dropRollout(last)
		}
		if last = r; r.To >= oldest.Info.Revision {
			return
		}
	}
}

// forgetOldest drops a fleet's oldest revision, if it is not the current one.
func (t *transition) forgetOldest(tenant, fleet string) bool {
	oldest, ok := first(t.revisions, prefix(tenant, fleet))
	if !ok {
		return false
	}
	next, ok := t.revisions.Get(revisionKey(tenant, fleet, oldest.Info.Revision+1))
	if !ok {
		return false
	}
	t.budget.free(tenant, Usage{History: t.counted(next.replaced.minus(oldest.replaced))})
	f, _ := t.Fleet(tenant, fleet)
	if slices.Contains(t.revisionsToRetain(f), oldest.Info.Revision) {
		t.retain(oldest)
	}
	was := t.history(tenant, fleet)
	t.revisions = t.revisions.Delete(revisionKey(tenant, fleet, oldest.Info.Revision))
	t.budget.moveHistory(tenant, fleet, was, t.history(tenant, fleet))
	return true
}
