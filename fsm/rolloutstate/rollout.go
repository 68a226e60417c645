package rolloutstate

import "github.com/org/envoy-control-plane/fsm/fsmpb"

// Unless a comment says otherwise, the predicates in this file accept a nil rollout, and are false for it.

// IsOpen reports whether a rollout has proxies left to reach. It is true for nil, so callers must know
// that the rollout exists.
func IsOpen(r *fsmpb.Rollout) bool { return !HasSpread(r) && !HasEnded(r) }

// HasStarted reports whether a rollout has assigned its revision to the proxies of a step. It has not if it is
// queued, awaits a secret or is paused before its start, or if it has ended in one of those phases.
func HasStarted(r *fsmpb.Rollout) bool { return r != nil && !r.Waits }

// HasSpread reports whether a rollout has reached all proxies. It may have failed since.
func HasSpread(r *fsmpb.Rollout) bool { return r.GetSpreadAt() != 0 }

// HasEnded reports whether a rollout is superseded, stable or failed.
func HasEnded(r *fsmpb.Rollout) bool { return r.GetEndedAt() != 0 }

// HasFailed reports whether a rollout's revision was rolled back, aborted or reverted.
func HasFailed(r *fsmpb.Rollout) bool { return PhaseOf(r) == Failed }

// IsProgressing reports whether a rollout is queued, delivering or baking, or was so when it was
// superseded.
func IsProgressing(r *fsmpb.Rollout) bool { return r != nil && r.State == fsmpb.Rollout_PROGRESSING }

// IsPaused reports whether a rollout is paused for any reason, or was so when it was superseded. That
// covers more than the phase Paused: also AwaitingSecret, PausedBeforeStart, Blocked and Halted.
func IsPaused(r *fsmpb.Rollout) bool { return r.GetState() == fsmpb.Rollout_PAUSED }

// AwaitsOperator reports whether an open rollout has a pause that does not end automatically.
func AwaitsOperator(r *fsmpb.Rollout) bool {
	phase := PhaseOf(r)
	return phase == Paused || phase == PausedBeforeStart
}

// IsPauseKept reports whether a rollout has a pause that passes on to newer revisions.
func IsPauseKept(r *fsmpb.Rollout) bool { return AwaitsOperator(r) && r.KeptSince > 0 }

// IsJudged reports whether the leader's verdicts on its current step can move a rollout.
func IsJudged(r *fsmpb.Rollout) bool {
	phase := PhaseOf(r)
	return phase == Delivering || phase == Blocked
}

// IsHalted reports whether a rollout has reached all proxies, broken a site, and paused instead of
// rolling back.
func IsHalted(r *fsmpb.Rollout) bool {
	return IsPaused(r) && r.SpreadAt > 0 && r.GetSites().GetResult() == fsmpb.SiteCheck_BROKEN
}

// OnlyConfirms reports whether a restore has given a rollout's revision to all proxies already. Resuming
// such a rollout only confirms that they accept the revision, and starts its bake time. r must exist.
func OnlyConfirms(r *fsmpb.Rollout) bool { return r.From == r.To }

// Tolerated returns how many of the given number of proxies may reject a revision that others have
// accepted. A port that is in use on one machine is no reason to roll back the whole fleet.
func Tolerated(r *fsmpb.Rollout, proxies uint32) uint32 {
	return max(1, uint32(float64(proxies)*r.GetStrategy().GetToleratePercent()/100))
}
