package fsm

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// A rollback can remove another job's login. From LevelSpans on, the rollback after a crash therefore stops
// at a delivered protection, and the fleet records the protections that any automatic rollback removes.
// Apply cannot compare protections, so both depend on verdicts of the leader.

const (
	// maxProtected limits the revisions at which a rollback can stop. Each stays in memory until it is stable.
	maxProtected = 4
	// maxRemoved limits the removed protections that a fleet records.
	maxRemoved = 20
)

// noteProtections applies the leader's comparison of a rollout whose last step has passed its checks. It
// returns the fleet's current row. r must be a copy.
func (t *transition) noteProtections(f *fsmpb.Fleet, r *fsmpb.Rollout, v *fsmpb.RolloutVerdict) *fsmpb.Fleet {
	if t.level < LevelSpans || int(r.Step) < len(r.Steps)-1 {
		return f
	}
	r.Protects = r.Protects || v.Protects
	if len(v.Returned) == 0 || f.Review == nil {
		return f
	}
	review := proto.CloneOf(f.Review)
	review.Removed = slices.DeleteFunc(review.Removed, func(x *fsmpb.RemovedProtection) bool {
		return slices.Contains(v.Returned, x.Key)
	})
	return t.putReview(f, review)
}

// withProtected returns a fleet's protected revisions after another one has completed. At the limit, the
// oldest stays, because it is the most likely to precede a faulty change.
func withProtected(protected []uint64, revision uint64) []uint64 {
	protected = slices.Clone(protected)
	if len(protected) == maxProtected {
		protected = slices.Delete(protected, 1, 2)
	}
	return append(protected, revision)
}

// protectedWithin returns the protected revisions that follow one revision, up to and including another.
func protectedWithin(proof *fsmpb.Proof, after, through uint64) (protected []uint64) {
	for _, n := range proof.GetProtected() {
		if after < n && n <= through {
			protected = append(protected, n)
		}
	}
	return protected
}

// crashTarget returns the revision to which a fleet returns after a failure that the accused revision, or
// an earlier one of the span, may have caused. Once per span, that is a delivered protection. If the
// failures continue, the next rollback goes all the way.
func (t *transition) crashTarget(f *fsmpb.Fleet, accused uint64) uint64 {
	if f.Proof.KeptProtection {
		return f.Proof.Stable
	}
	to := t.protectedBefore(f, accused)
	// The rollback of an unfinished rollout may have returned to the protection already. If that very
	// content is accused, returning to it again cannot help.
	if t.level >= LevelReturnedMembers && t.isRollbackAfterRestarts(f, accused, to) {
		return f.Proof.Stable
	}
	return to
}

// isRollbackAfterRestarts reports whether a revision has restored another one because proxies restarted.
func (t *transition) isRollbackAfterRestarts(f *fsmpb.Fleet, revision, to uint64) bool {
	r, kept := t.Revision(f.GetTenant(), f.GetName(), revision)
	if !kept || r.Info.GetRollbackOf() != to {
		return false
	}
	cause := r.Info.GetUndo().GetCause()
	return cause == fsmpb.Rollout_RESTARTED || cause == fsmpb.Rollout_CRASHED
}

// protectedBefore returns the newest protected revision that precedes another one, or else the stable one.
func (t *transition) protectedBefore(f *fsmpb.Fleet, accused uint64) uint64 {
	for _, n := range slices.Backward(protectedWithin(f.Proof, f.Proof.Stable, accused-1)) {
		if _, kept := t.Revision(f.Tenant, f.Name, n); kept {
			return n
		}
	}
	return f.Proof.Stable
}

// reviewAfterRollback returns a fleet's review after a rollback to a revision. f is the row before it.
func (t *transition) reviewAfterRollback(f *fsmpb.Fleet, to uint64, cause undoCause) *fsmpb.RollbackReview {
	// The author of a lone change that was never delivered sees it fail.
	isLone := to+1 == f.Revision && f.Proof.Spread < f.Revision
	if t.level < LevelSpans || isLone || cause.kind == fsmpb.Rollout_ABORTED {
		return f.Review
	}
	review := &fsmpb.RollbackReview{
		FirstPending: f.Review.GetFirstPending(), LastPending: f.Revision + 1, Removed: f.Review.GetRemoved(),
	}
	if review.FirstPending == 0 {
		review.FirstPending = review.LastPending
	}
	return review
}

// applyReview records the protections that pending rollbacks have removed. It returns false if the verdict
// is outdated.
func (t *transition) applyReview(f *fsmpb.Fleet, v *fsmpb.RolloutVerdict) bool {
	first, last := f.Review.GetFirstPending(), f.Review.GetLastPending()
	if first == 0 || v.To != first || v.Newest < first {
		return false
	}
	review := &fsmpb.RollbackReview{}
	if v.Newest < last {
		review.FirstPending, review.LastPending = v.Newest+1, last
	}
	add := func(x *fsmpb.RemovedProtection) {
		isListed := slices.ContainsFunc(review.Removed, func(other *fsmpb.RemovedProtection) bool { return other.Key == x.Key })
		if !isListed && len(review.Removed) < maxRemoved {
			review.Removed = append(review.Removed, x)
		}
	}
	for _, x := range v.Removed {
		add(&fsmpb.RemovedProtection{Key: cutReason(x.GetKey()), Phrase: cutReason(x.GetPhrase()), Revision: x.GetRevision(), At: t.stamp})
	}
	for _, x := range f.Review.Removed {
		add(x)
	}
	t.putReview(f, review)
	return true
}

// putReview stores a fleet's review, and returns its new row.
func (t *transition) putReview(f *fsmpb.Fleet, review *fsmpb.RollbackReview) *fsmpb.Fleet {
	row := proto.CloneOf(f)
	row.Review = review
	if proto.Size(review) == 0 {
		row.Review = nil
	}
	t.fleets = t.fleets.Insert(key(f.Tenant, f.Name), row)
	t.pruneRetained(row)
	return row
}
