package fsm

import (
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/fsm/rolloutstate"
)

// A rejection undoes only the suspect, which is the rollout's last revision that changed a rejected
// resource, and the revisions after it. In a fleet with independent changes, those stay up to the first one
// that may depend on the suspect. Documents and generated resources therefore return to a state in which
// they have existed together, and need no translator. Below LevelSafeDefaults, only such a fleet spares
// any revision.
//
// The result has not passed a rollout, so it gets one of its own. If that is rejected too, the next suspect
// is undone.

// UndoesPartially reports whether a rejection in a fleet, which may be nil, can spare unfinished revisions.
// The Kubernetes controller bisects its own changes, and needs a complete rollback for that.
func (s *State) UndoesPartially(f *fsmpb.Fleet) bool {
	if s.level < LevelSafeDefaults {
		return rolloutstate.HasIndependentChanges(f)
	}
	return f != nil && !rolloutstate.IsManaged(f)
}

// MayUndoPartially reports whether a rejection of the running rollout may spare any revision.
func (s *State) MayUndoPartially(f *fsmpb.Fleet, r *fsmpb.Rollout) bool {
	rollsBack := r.From > 0 && !r.Strategy.GetHold()
	hasSeveral := f.Revision > r.From+1
	isJudged := r.State == fsmpb.Rollout_PROGRESSING // the leader does not watch a paused rollout
	return s.UndoesPartially(f) && rollsBack && hasSeveral && isJudged
}

// partialUndo is the plan for a rejection.
type partialUndo struct {
	suspect *Revision
	// revisions are the ones to undo, in ascending order. They include the suspect.
	revisions []*Revision
	// removesProtections means that the leader must review the undo like a rollback (protection.go).
	removesProtections bool
}

// planPartialUndo returns nil if the history has no suspect.
func (t *transition) planPartialUndo(f *fsmpb.Fleet, r *fsmpb.Rollout, v *fsmpb.RolloutVerdict) *partialUndo {
	if len(v.Suspects) == 0 || !t.MayUndoPartially(f, r) {
		return nil
	}
	rejected := map[[2]string]bool{}
	for _, k := range v.Suspects {
		rejected[[2]string{k.GetTypeUrl(), k.GetName()}] = true
	}
	isRejected := func(c *fsmpb.Change) bool { return rejected[[2]string{c.TypeUrl, c.Name}] }
	unfinished := t.revisionsInEffect(f, r.From)
	for i, rev := range slices.Backward(unfinished) {
		if rev.Info.Revision > r.To || !slices.ContainsFunc(rev.Info.Changed, isRejected) {
			continue
		}
		plan := &partialUndo{suspect: rev, revisions: unfinished[i:]}
		switch {
		case v.UndoFrom > 0 && t.level >= LevelSafeDefaults:
			first := slices.IndexFunc(unfinished, func(x *Revision) bool { return x == rev || x.Info.Revision >= v.UndoFrom })
			plan.revisions = unfinished[first:]
			plan.removesProtections = true
		case rolloutstate.HasIndependentChanges(f):
			plan.revisions = append([]*Revision{rev}, dependents(rev, unfinished[i+1:])...)
		}
		return plan
	}
	return nil
}

// revisionsInEffect returns the revisions after a given one in ascending order, as far as the history has
// them. It omits earlier partial undos and the revisions that those have undone, which must never return.
func (t *transition) revisionsInEffect(f *fsmpb.Fleet, after uint64) (out []*Revision) {
	undone := map[uint64]bool{}
	for n := f.Revision; n > after; n-- {
		rev, kept := t.Revision(f.Tenant, f.Name, n)
		if !kept {
			break
		}
		if rev.Info.Undo.GetCause() == fsmpb.Rollout_REJECTED {
			for _, span := range rev.Info.Undo.Revisions {
				for u := span.First; u <= span.Last; u++ {
					undone[u] = true
				}
			}
		} else if !undone[n] {
			out = append(out, rev)
		}
	}
	slices.Reverse(out)
	return out
}

// dependents returns the later revisions from the first one that may need the suspect. Only raw clusters
// are simple enough to rule that out.
func dependents(suspect *Revision, later []*Revision) []*Revision {
	clusters := map[string]bool{}
	restoresCluster := false
	for _, c := range suspect.Info.Changed {
		if c.TypeUrl != TypeCluster || suspect.IsGenerated(c.Name) {
			return later
		}
		clusters[c.Name] = true
		restoresCluster = restoresCluster || c.Op != fsmpb.Change_ADDED
	}
	isSuspect := func(ref *fsmpb.Reference) bool { return ref.Kind == fsmpb.Reference_CLUSTER && clusters[ref.Name] }
	for i, rev := range later {
		for _, c := range rev.Info.Changed {
			res, _ := rev.Resource(c.TypeUrl, c.Name)
			changes := c.TypeUrl == TypeCluster && clusters[c.Name]
			uses := slices.ContainsFunc(res.GetReferences(), isSuspect)
			mayRemoveDependency := restoresCluster && c.Op == fsmpb.Change_REMOVED
			if changes || uses || mayRemoveDependency {
				return later[i:]
			}
		}
	}
	return nil
}

// failPartially applies the verdict on a rejection, for which planPartialUndo has returned plan. It returns
// false if the leader has yet to check some of those revisions. r must be a copy.
func (t *transition) failPartially(f *fsmpb.Fleet, r *fsmpb.Rollout, v *fsmpb.RolloutVerdict, plan *partialUndo) bool {
	undo := plan.revisions
	isAllowed := v.Newest > 0
	if isAllowed && undo[len(undo)-1].Info.Revision > v.Newest {
		return false
	}
	cause := undoCause{kind: fsmpb.Rollout_REJECTED, reason: cutReason(v.Reason), proxy: v.Proxy}
	t.putRollout(proto.CloneOf(r)) // it has the counts of the verdict
	if !isAllowed || !t.undoPartially(f, r, undo, cause) {
		r.Proxy = v.Proxy
		t.fail(f, r, cause.kind, cause.reason, !t.rejectedEarlier(r, v.Proxy))
	} else if plan.removesProtections {
		now, _ := t.Fleet(f.Tenant, f.Name)
		t.putReview(now, t.reviewAfterRollback(f, r.From, cause))
	}
	mayBeInnocent := len(v.Suspects) > 1 || t.rejectionPrecedes(r, v.Proxy, plan.suspect.Info.Revision)
	if !mayBeInnocent {
		t.recordRejected(plan.suspect, cause.reason)
	}
	return true
}

// recordRejected makes a repetition of a revision's change fail with rejected_before.
func (t *transition) recordRejected(rev *Revision, why string) {
	r, kept := t.Rollout(rev.Info.Tenant, rev.Info.Fleet, rev.Info.Revision)
	if !kept {
		return
	}
	r = proto.CloneOf(r)
	r.Rejected = difference(t.servedChanges(rev.Info.Changed))
	if r.State != fsmpb.Rollout_DEGRADED {
		r.Reason = why
	}
	t.putRollout(r)
}

// undoPartially creates a revision that lacks the changes of some others. If it returns false, nothing has
// changed, and the fleet must roll back completely.
func (t *transition) undoPartially(f *fsmpb.Fleet, r *fsmpb.Rollout, undo []*Revision, cause undoCause) bool {
	// After its first step, the result continues at the step that r has reached (see takeOver).
	skipsSteps := max(r.Step, r.Resume) > 1 && t.queuedRollout(f) != nil
	if skipsSteps {
		return false
	}
	by := t.by
	t.by = rolloutSubject
	defer func() { t.by = by }()

	b := t.next(f)
	b.cause = cause
	if !b.revert(undo) {
		return false
	}
	next := b.finish(fmt.Sprintf("revert of %s: %s", cutReason(listRevisions(b.reverted)), cause.reason), 0)
	complete, _ := t.Revision(f.Tenant, f.Name, r.From)
	if len(Diff(complete, next)) == 0 || addsDanglingReference(next, complete, b.base) {
		return false
	}
	newest, _ := t.Rollout(f.Tenant, f.Name, f.Revision)
	if b.commit(next, r.Strategy) != nil {
		return false
	}
	if newest.Sites != nil {
		t.setSiteCheck(f, newest.Sites.Mode) // the remaining changes have not been judged yet
	}
	for _, n := range b.reverted {
		t.degradeReverted(f, n, next.Info.Revision, cause, nil)
	}
	return true
}

// revert restores the resources that some revisions, in ascending order, have changed. It returns false if
// the history lacks the old content, or if a rollback or a revert would be undone.
func (r *revisionBuilder) revert(revisions []*Revision) bool {
	restored := map[[2]string]bool{}
	for _, rev := range revisions {
		info := rev.Info
		before, kept := r.t.Revision(info.Tenant, info.Fleet, info.Revision-1)
		isResponse := info.RollbackOf > 0 || info.RevertOf > 0
		if !kept || isResponse {
			return false
		}
		r.reverted = append(r.reverted, info.Revision)
		for _, c := range info.Changed {
			id := [2]string{c.TypeUrl, c.Name}
			if restored[id] {
				continue
			}
			restored[id] = true
			if old, existed := before.Resource(c.TypeUrl, c.Name); existed {
				r.upsert(old)
			} else {
				r.remove(c.TypeUrl, c.Name)
			}
		}
	}
	return true
}

// addsDanglingReference reports whether a revision names a resource that it lacks, and that is missing in
// neither of two others. For example, a route may have been written before its rejected cluster.
func addsDanglingReference(next, complete, newest *Revision) bool {
	dangling := danglingReferences(next)
	if len(dangling) == 0 {
		return false
	}
	for _, other := range []*Revision{complete, newest} {
		for id := range danglingReferences(other) {
			delete(dangling, id)
		}
	}
	return len(dangling) > 0
}

// danglingReferences returns the types and names of the resources that a revision refers to, but lacks.
func danglingReferences(r *Revision) map[[2]string]bool {
	dangling := map[[2]string]bool{}
	for _, url := range r.Types() {
		for res := range r.Resources(url) {
			for _, ref := range res.References {
				if needs, ok := referenceTypes[ref.Kind]; ok && !r.has(needs, ref.Name) {
					dangling[[2]string{needs, ref.Name}] = true
				}
			}
		}
	}
	return dangling
}
