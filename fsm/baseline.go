package fsm

import (
	"slices"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/fsm/rolloutstate"
)

// From LevelExperiments on, held and starting proxies get a fleet's baseline. It is the most proven
// revision that lacks no delivered protection, so that neither a hold nor a restart opens a site.

// outdateBaseline keeps the baseline in service if an undo, which begins at a revision, is about to
// remove it from the protected revisions. The undo has not reached all proxies yet, so it cannot take
// its place. proof must be a copy.
func (t *transition) outdateBaseline(proof *fsmpb.Proof, firstUndone uint64) {
	isRemoved := func(n uint64) bool { return n >= firstUndone }
	if t.level >= LevelExperiments && slices.ContainsFunc(proof.Protected, isRemoved) {
		proof.OutdatedBaseline = rolloutstate.BaselineOf(proof)
	}
}

// endOutdatedBaseline ends the service of an outdated baseline, because a rollout has completed.
// r.Protects says whether its revision takes that place. proof must be a copy.
func (t *transition) endOutdatedBaseline(f *fsmpb.Fleet, proof *fsmpb.Proof, r *fsmpb.Rollout) {
	outdated := proof.GetOutdatedBaseline()
	proof.OutdatedBaseline = 0
	if outdated == 0 || t.level < LevelLosses {
		return
	}
	// If the rollout has not delivered the undo, that has failed. The protections must be on record
	// again, or a rollback of this rollout would restore them and leave the baseline without them.
	if !t.MayRestoreUndone(f, r.GetTo(), r.GetFrom()) {
		proof.Protected = withProtected(proof.GetProtected(), outdated)
	}
}

// MayRestoreUndone reports whether a rollback from one revision to another may bring back changes
// that an undo between them has removed. Their protections are no longer on record.
func (s *State) MayRestoreUndone(f *fsmpb.Fleet, from, to uint64) bool {
	for n := from; n > to; n-- {
		rev, kept := s.Revision(f.GetTenant(), f.GetName(), n)
		if !kept {
			return true
		}
		if undone := rev.Info.GetUndo().GetRevisions(); len(undone) > 0 && undone[0].GetFirst() <= to {
			return true
		}
	}
	return false
}

// replaceBaseline chooses the baseline after a rollback that has invalidated the previous one. Revision
// now has the content of revision to. The remaining protected revisions may lack one of its protections,
// because their list is incomplete. proof must be a copy.
func replaceBaseline(proof *fsmpb.Proof, to, now uint64) {
	proof.OutdatedBaseline = 0
	if rolloutstate.BaselineOf(proof) != to {
		proof.Protected = withProtected(proof.Protected, now)
	}
}
