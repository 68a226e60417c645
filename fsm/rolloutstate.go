package fsm

import (
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/rolloutstate"
)

// These functions make parts of internal/rolloutstate available to other modules. Code in this module
// calls that package directly.

// CheckRolloutTransition returns an error if no command other than a restore may take a rollout from the
// phase of before to that of after. Either is nil if the rollout does not exist. It is meant for
// simulations; later releases may allow other transitions.
func CheckRolloutTransition(before, after *fsmpb.Rollout) error {
	return rolloutstate.CheckTransition(before, after)
}

// IsPauseKept reports whether a rollout, which may be nil, has a pause that passes on to newer revisions.
func IsPauseKept(r *fsmpb.Rollout) bool { return rolloutstate.IsPauseKept(r) }

// Tolerated returns how many of the given number of proxies may reject a revision that others have
// accepted.
func Tolerated(r *fsmpb.Rollout, proxies uint32) uint32 { return rolloutstate.Tolerated(r, proxies) }

// HasIndependentChanges reports whether each revision of a fleet, which may be nil, is declared to be safe
// without its neighbours.
func HasIndependentChanges(f *fsmpb.Fleet) bool { return rolloutstate.HasIndependentChanges(f) }

// IsQueued reports whether a rollout, which may be nil, waits for the end of the one that it names in Behind.
func IsQueued(r *fsmpb.Rollout) bool { return rolloutstate.IsQueued(r) }

// IsStarved reports whether newer revisions have kept restarting a fleet's running rollout, which may be nil.
func IsStarved(f *fsmpb.Fleet, running *fsmpb.Rollout) bool {
	return rolloutstate.IsStarved(f, running)
}

// Baseline returns the newest of a fleet's revisions that has delivered a protection to all proxies, or
// the stable revision if that is newer.
func Baseline(f *fsmpb.Fleet) uint64 { return rolloutstate.Baseline(f) }

// SubjectOf returns a proxy's entry in an experiment, or nil.
func SubjectOf(e *fsmpb.Experiment, id string) *fsmpb.Experiment_Subject {
	return rolloutstate.SubjectOf(e, id)
}

// IsSetAside reports whether a proxy is no canary, because it keeps restarting.
func IsSetAside(f *fsmpb.Fleet, id string) bool { return rolloutstate.IsSetAside(f, id) }

// StartedAt returns the log time of a proxy's last known start.
func StartedAt(p *fsmpb.Proxy) int64 { return rolloutstate.StartedAt(p) }
