// Package outcomes decides what has become of a revision's change. The fleet status and the convergence
// report both use it, and ecpctl reads its result from the status.
//
// A change is undone if a later revision lists it in its [fsmpb.Undo], and that revision is not undone
// itself. An ordinary later edit undoes nothing, even if it overwrites the change.
//
// The package only reads an immutable state, so any goroutine may call it.
package outcomes

import (
	"slices"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/fsm/rolloutstate"
)

// Kind classifies an outcome. Its values are those of the REST API.
type Kind string

const (
	// Unknown means that the history does not tell whether the change was undone.
	Unknown Kind = "unknown"
	// Pending means that no rollout has brought the change to all proxies yet.
	Pending Kind = "pending"
	// Delivered means that the change has reached all proxies, but can still be rolled back automatically.
	Delivered Kind = "delivered"
	// Stable means that the stable revision includes the change.
	Stable Kind = "stable"
	// Undone means that a rollback or a revert has removed the change.
	Undone Kind = "undone"
)

// Outcome is the fate of a revision's change.
type Outcome struct {
	Kind Kind
	// Carrier is the revision that brings the change to the proxies: the change's own, or the last one
	// that has restored it.
	Carrier uint64
	// UndoneBy is set if Kind is Undone.
	UndoneBy *fsmpb.Revision
	// WasDelivered is true if the change had reached all proxies before it was undone.
	WasDelivered bool
}

// Withdrawn reports whether the change was undone before it reached all proxies.
func (o Outcome) Withdrawn() bool { return o.Kind == Undone && !o.WasDelivered }

// Of returns the outcome of a fleet's revision. Its cost depends on the number of later revisions.
func Of(st *fsm.State, tenant, fleet string, revision uint64) Outcome {
	f, _ := st.Fleet(tenant, fleet)
	exists := revision > 0 && revision <= f.GetRevision()
	if !exists || st.FeatureLevel() < fsm.LevelOutcomes {
		return Outcome{Kind: Unknown}
	}
	own := &fsmpb.Revision{Revision: revision}
	if r, kept := st.Revision(tenant, fleet, revision); kept {
		own = r.Info
	}
	undos, complete := undosAfter(st, f, revision)
	o := replay(own, undos)
	switch {
	case o.UndoneBy != nil:
		o.Kind = Undone
	case !complete:
		o.Kind = Unknown
	case o.Carrier <= f.GetProof().GetStable():
		o.Kind = Stable
	case o.Carrier <= f.GetProof().GetSpread():
		o.Kind = Delivered
	default:
		o.Kind = Pending
	}
	return o
}

// MayHaveChanged reports whether any change may have been undone or restored since a revision was the fleet's
// newest. Its cost depends on the number of revisions since then.
func MayHaveChanged(st *fsm.State, tenant, fleet string, since uint64) bool {
	f, exists := st.Fleet(tenant, fleet)
	if !exists {
		return true
	}
	undos, complete := undosAfter(st, f, since)
	return len(undos) > 0 || !complete
}

// MaySurviveRejection reports whether a revision is among the changes of a rollout in progress whose
// rejection may undo only the others.
func MaySurviveRejection(st *fsm.State, tenant, fleet string, revision uint64) bool {
	f, _ := st.Fleet(tenant, fleet)
	if !st.UndoesPartially(f) || revision <= f.GetProof().GetSpread() {
		return false
	}
	r, _ := st.RunningRollout(f)
	if r.GetFrom() == 0 || !rolloutstate.IsProgressing(r) {
		return false
	}
	return rolloutstate.HasIndependentChanges(f) || st.MayUndoPartially(f, r)
}

// undosAfter returns the later revisions that undo any others, oldest first. complete is false if one
// that concerns the given revision may be missing.
func undosAfter(st *fsm.State, f *fsmpb.Fleet, revision uint64) (undos []*fsmpb.Revision, complete bool) {
	n := f.Revision
	for ; n > revision; n-- {
		r, kept := st.Revision(f.Tenant, f.Name, n)
		if !kept || mayUndoWithoutRecord(r.Info, revision) {
			break
		}
		if r.Info.Undo != nil {
			undos = append(undos, r.Info)
		}
	}
	slices.Reverse(undos)
	return undos, n == revision
}

// automaticAuthor is the author of the revisions that the cluster writes after a failure.
const automaticAuthor = "rollout"

// mayUndoWithoutRecord reports whether a later revision from below fsm.LevelOutcomes may have undone one.
func mayUndoWithoutRecord(later *fsmpb.Revision, revision uint64) bool {
	switch {
	case later.Undo != nil:
		return false
	case later.RollbackOf > 0:
		return later.RollbackOf < revision
	case later.By == automaticAuthor:
		return later.RevertOf <= revision // the site check names at most the first of the reverted revisions
	}
	return later.RevertOf == revision
}

// replay follows a change through the later undos, and returns all of its outcome but the kind. A second
// rollback across a change that is already gone alters neither the reason nor WasDelivered.
func replay(own *fsmpb.Revision, undos []*fsmpb.Revision) Outcome {
	o := Outcome{Carrier: own.Revision}
	for i, undo := range undos {
		if i > 0 && undo.Undo.Revisions[0].First > undos[i-1].Revision {
			continue // it undoes only later, ordinary changes, as most rollbacks do
		}
		switch gone := isUndone(own, undos[:i+1]); {
		case gone && o.UndoneBy == nil:
			o.UndoneBy = undo
			o.WasDelivered = o.WasDelivered || o.Carrier <= undo.Undo.Spread
		case !gone && o.UndoneBy != nil:
			o.UndoneBy = nil
			o.Carrier = undo.Revision
		}
	}
	return o
}

// isUndone reports whether a change is gone after the given undos, which are in ascending order.
func isUndone(own *fsmpb.Revision, undos []*fsmpb.Revision) bool {
	var inEffect []*fsmpb.Revision
	isCancelled := func(r *fsmpb.Revision) bool {
		return slices.ContainsFunc(inEffect, func(undo *fsmpb.Revision) bool { return undoes(undo, r) })
	}
	for _, undo := range slices.Backward(undos) {
		if !isCancelled(undo) {
			inEffect = append(inEffect, undo)
		}
		// Dropping those that reach no further back keeps the list short.
		inEffect = slices.DeleteFunc(inEffect, func(r *fsmpb.Revision) bool {
			return r.Undo.Revisions[0].First >= undo.Revision
		})
	}
	return isCancelled(own)
}

// undoes reports whether a revision removes the change of an earlier one.
func undoes(undo, earlier *fsmpb.Revision) bool {
	if earlier.RollbackOf > 0 && earlier.RollbackOf == undo.RollbackOf {
		return false // both have the same content
	}
	return slices.ContainsFunc(undo.Undo.Revisions, func(r *fsmpb.Undo_Range) bool {
		return r.First <= earlier.Revision && earlier.Revision <= r.Last
	})
}
