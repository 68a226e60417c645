package fsm

import (
	"iter"
	"slices"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/fsm/rolloutstate"
)

// At twenty writes a second, a fleet has up to 2,400 rollouts that are not stable. A write must not cost more
// for that, so it reads only the newest and the oldest few.

const (
	// maxRollouts is the number of rollouts kept per fleet. The oldest are deleted first.
	maxRollouts = 20
	// maxUnstableRollouts is the number of rollouts kept per fleet if they are newer than its stable
	// revision, and the site check is off or revision_history_limit is lower. The oldest are deleted first.
	maxUnstableRollouts = 100
	// maxSpan is the number of revisions and rollouts kept per fleet for the site check if they are newer than
	// its stable revision. The site check gives up on older ones.
	maxSpan = 3000
)

// Rollout returns the rollout of a fleet's revision, or the newest rollout if to is 0.
func (s *State) Rollout(tenant, fleet string, to uint64) (*fsmpb.Rollout, bool) {
	if to > 0 {
		return s.rollouts.Get(revisionKey(tenant, fleet, to))
	}
	for r := range s.Rollouts(tenant, fleet) {
		return r, true
	}
	return nil, false
}

// Rollouts yields a fleet's rollouts, newest first.
func (s *State) Rollouts(tenant, fleet string) iter.Seq[*fsmpb.Rollout] {
	return func(yield func(*fsmpb.Rollout) bool) {
		// The table can only be read in ascending order, so this reads ever larger ranges of revisions. The
		// first range is open, because a new rollout is stored before its fleet's row.
		rollouts, under := s.rollouts, prefix(tenant, fleet) // Apply may replace s.rollouts meanwhile
		f, _ := s.Fleet(tenant, fleet)
		after, through := f.GetRevision(), ^uint64(0)
		rows := make([]*fsmpb.Rollout, 0, 2*maxRollouts)
		for size := uint64(maxRollouts + 1); through > 0; size *= 4 {
			after -= min(after, size)
			rows = rows[:0]
			for r := range values(rollouts, under, string(numberKey(after))) {
				if r.To > through {
					break
				}
				rows = append(rows, r)
			}
			for _, r := range slices.Backward(rows) {
				if !yield(r) {
					return
				}
			}
			through = after
		}
	}
}

// HeldRollout returns a fleet's oldest halted rollout, or nil. It has reached all proxies, broken a site,
// and paused instead of rolling back. No revision after its last good one becomes stable.
func (s *State) HeldRollout(tenant, fleet string) *fsmpb.Rollout {
	to, ok := first(s.haltedIndex, prefix(tenant, fleet))
	if !ok {
		return nil
	}
	r, _ := s.Rollout(tenant, fleet, to)
	return r
}

// insertRollout stores a rollout, and keeps the index of halted ones up to date. A halted one is never
// deleted, except with its fleet.
func (s *State) insertRollout(r *fsmpb.Rollout) {
	k := revisionKey(r.Tenant, r.Fleet, r.To)
	s.rollouts = s.rollouts.Insert(k, r)
	if rolloutstate.IsHalted(r) {
		s.haltedIndex = s.haltedIndex.Insert(k, r.To)
	} else if s.haltedIndex.Len() > 0 {
		s.haltedIndex = s.haltedIndex.Delete(k)
	}
}

// putRollout stores a rollout, and deletes the oldest ones if there are too many.
func (t *transition) putRollout(r *fsmpb.Rollout) {
	endSiteCheck(r)
	old, _ := t.rollouts.Get(revisionKey(r.Tenant, r.Fleet, r.To))
	t.budget.replace(r.Tenant, Usage{History: t.rolloutBytes(old)}, Usage{History: t.rolloutBytes(r)})
	t.insertRollout(r)
	if old != nil {
		return
	}
	f, _ := t.Fleet(r.Tenant, r.Fleet)
	if t.spanLimit(f) > maxUnstableRollouts {
		t.dropRolloutsBeforeSpan(f, r.To)
		return
	}
	n := 0
	for old := range t.Rollouts(r.Tenant, r.Fleet) {
		if n >= t.rolloutLimit(f, old) {
			t.dropRollout(old)
		}
		n++
	}
}

// spanLimit returns how many of a fleet's revisions after the stable one are kept for the site check, which
// needs them for its baseline and its revert. The budget still applies.
func (s *State) spanLimit(f *fsmpb.Fleet) uint64 {
	isChecked := f.GetSettings().GetSiteCheck() != fsmpb.SiteCheck_OFF && f.GetProof().GetStable() > 0
	if s.level < LevelSpans || !isChecked {
		return 0
	}
	if limit := f.GetSettings().GetRevisionHistoryLimit(); limit > 0 {
		return min(uint64(limit), maxSpan)
	}
	return maxSpan
}

// keepsSpan reports whether a fleet keeps a revision beyond the default history, because it is the stable
// one or a later one.
func (s *State) keepsSpan(f *fsmpb.Fleet, revision uint64) bool {
	return revision >= f.GetProof().GetStable() && revision+s.spanLimit(f) > f.Revision
}

// dropRolloutsBeforeSpan deletes the rollouts that are neither in a fleet's span nor among its newest.
func (t *transition) dropRolloutsBeforeSpan(f *fsmpb.Fleet, newest uint64) {
	limit := t.spanLimit(f)
	isInSpan := func(r *fsmpb.Rollout) bool { return r.To > f.Proof.Stable && r.To+limit > newest }
	if oldest, _ := first(t.rollouts, prefix(f.Tenant, f.Name)); isInSpan(oldest) {
		return
	}
	var recent uint64
	n := 0
	for r := range t.Rollouts(f.Tenant, f.Name) {
		recent = r.To
		n++
		if n == maxRollouts {
			break
		}
	}
	for r := range values(t.rollouts, prefix(f.Tenant, f.Name), "") { // iterates over the tree as it was before the loop
		if r.To >= recent || isInSpan(r) {
			return
		}
		t.dropRollout(r)
	}
}

// rolloutLimit returns the number of newer rollouts at which r is deleted.
func (s *State) rolloutLimit(f *fsmpb.Fleet, r *fsmpb.Rollout) int {
	stable := f.GetProof().GetStable()
	mayBeUndone := stable > 0 && r.To > stable
	if mayBeUndone && s.level >= LevelOutcomes {
		return int(max(maxUnstableRollouts, s.spanLimit(f)))
	}
	return maxRollouts
}

// dropRollout deletes a rollout, unless it still determines which revision proxies have, or which
// one is stable.
func (t *transition) dropRollout(r *fsmpb.Rollout) {
	if last, _ := t.Rollout(r.Tenant, r.Fleet, 0); last.GetBehind() == r.To || rolloutstate.IsHalted(r) {
		return
	}
	t.budget.free(r.Tenant, Usage{History: t.rolloutBytes(r)})
	t.rollouts = t.rollouts.Delete(revisionKey(r.Tenant, r.Fleet, r.To))
}
