package rolloutstate

import (
	"slices"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// Baseline returns the newest of a fleet's revisions that has delivered a protection to all proxies, or
// the stable revision if that is newer.
func Baseline(f *fsmpb.Fleet) uint64 { return BaselineOf(f.GetProof()) }

// BaselineOf is like Baseline, for a proof that is not stored in its fleet yet.
func BaselineOf(proof *fsmpb.Proof) uint64 {
	baseline := max(proof.GetStable(), proof.GetOutdatedBaseline())
	for _, n := range proof.GetProtected() {
		baseline = max(baseline, n)
	}
	return baseline
}

// NextBaselines returns the stable revision, and those that can be a fleet's baseline between the end
// of an outdated one and the stability of the rollout that ends it. A protection that any of them
// lacks makes that rollout's revision the baseline.
func NextBaselines(proof *fsmpb.Proof) []uint64 {
	remaining := BaselineOf(&fsmpb.Proof{Stable: proof.GetStable(), Protected: proof.GetProtected()})
	return slices.Compact([]uint64{proof.GetStable(), remaining, max(remaining, proof.GetBaking())})
}

// IsInSpan reports whether a revision is after a fleet's stable one, and not after its newest.
func IsInSpan(f *fsmpb.Fleet, revision uint64) bool {
	return f.GetProof().GetStable() < revision && revision <= f.GetRevision()
}

// IsUndone reports whether the last rollback to an unstable revision has undone a revision.
func IsUndone(proof *fsmpb.Proof, revision uint64) bool {
	return proof.GetUndone().GetFirst() <= revision && revision <= proof.GetUndone().GetLast()
}
