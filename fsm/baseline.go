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

// mayRestoreUndone reports whether a rollback to a revision may bring back changes that an undo has
// removed. Their protections are no longer on record.
func (t *transition) mayRestoreUndone(f *fsmpb.Fleet, to uint64) bool {
	after := to
	if t.level >= LevelLosses && to < f.GetProof().GetSpread() {
		// An older undo may have failed. The protections then stayed in service, but not on record.
		after = f.GetProof().GetStable()
	}
	return t.MayUndo(f, after, f.GetProof().GetSpread(), to)
}

// MayUndo reports whether one of a fleet's revisions in the range (after, through] undoes a change
// that the revision target has. A revision that has left the history may have done so.
func (s *State) MayUndo(f *fsmpb.Fleet, after, through, target uint64) bool {
	for n := through; n > after; n-- {
		rev, kept := s.Revision(f.GetTenant(), f.GetName(), n)
		if !kept {
			return true
		}
		if undone := rev.Info.GetUndo().GetRevisions(); len(undone) > 0 && undone[0].GetFirst() <= target {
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
