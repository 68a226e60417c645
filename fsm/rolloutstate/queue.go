package rolloutstate

import (
	"slices"
	"time"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

const (
	// minPeriod is the period of a rollout whose steps bake for less.
	minPeriod = 5 * time.Second
	// fixPeriods is the number of periods after which even a possible fix queues. Without a limit, a
	// route table that many writers share would starve.
	fixPeriods = 3
	// A change that is still being superseded after starvedPeriods is starved. A queue takes up to
	// fixPeriods more to form.
	starvedPeriods = 2
	// labelManagedBy marks the fleets of the Kubernetes controller, which batches and bisects its changes.
	labelManagedBy = "ecp.internal/managed-by"
)

// HasIndependentChanges reports whether each revision of a fleet, which may be nil, is declared to be safe
// without its neighbours.
func HasIndependentChanges(f *fsmpb.Fleet) bool {
	return f.GetSettings().GetChanges() == fsmpb.FleetSettings_CHANGES_INDEPENDENT && !IsManaged(f)
}

// IsManaged reports whether a fleet belongs to the Kubernetes controller.
func IsManaged(f *fsmpb.Fleet) bool { return f.Labels[labelManagedBy] != "" }

// AllowsQueue reports whether a fleet's revisions may wait for a rollout with a strategy. Behind a step that
// bakes, they wait for minutes, during which proxies have only the first of two changes.
func AllowsQueue(f *fsmpb.Fleet, s *fsmpb.Strategy) bool {
	if IsManaged(f) || s.GetPreset() == "now" {
		return false
	}
	if slices.ContainsFunc(s.GetSteps(), (*fsmpb.StrategyStep).GetApproval) {
		return false
	}
	bakes := slices.ContainsFunc(s.GetSteps(), func(step *fsmpb.StrategyStep) bool { return step.BakeMs > 0 })
	return !bakes || HasIndependentChanges(f)
}

// IsQueued reports whether a rollout, which may be nil, waits for the end of the one that it names in Behind.
func IsQueued(r *fsmpb.Rollout) bool {
	return PhaseOf(r) == Queued
}

// IsUnderWay reports whether a rollout, which may be nil, would finish if no revision superseded it. It is
// false for one that began below fsm.LevelQueues.
func IsUnderWay(r *fsmpb.Rollout) bool {
	if r.GetPendingSince() == 0 || !IsOpen(r) {
		return false
	}
	return IsProgressing(r) && r.Steps[r.Step].Proxies > 0
}

// IsOverdue reports whether a rollout, which may be nil, is under way, and has started at least one period
// after its oldest change. Newer revisions may then queue behind it.
func IsOverdue(r *fsmpb.Rollout) bool { return IsUnderWay(r) && periodsUntil(r, r.StartedAt) >= 1 }

// QueuesFixes reports whether an overdue rollout is so late that even a possible fix queues behind it.
func QueuesFixes(r *fsmpb.Rollout) bool { return periodsUntil(r, r.StartedAt) >= fixPeriods }

// IsStarved reports whether newer revisions have kept restarting a fleet's running rollout, which may be nil.
func IsStarved(f *fsmpb.Fleet, running *fsmpb.Rollout) bool {
	if !IsUnderWay(running) {
		return false
	}
	// Below fsm.LevelSpans, a revision that changes only documents moves StartedAt without restarting the
	// steps. A new canary does the opposite, so the earlier time is the better estimate of the last restart.
	restarted := min(running.StartedAt, running.Steps[0].Since)
	late := periodsUntil(running, restarted)
	if AllowsQueue(f, running.Strategy) {
		return late >= fixPeriods+starvedPeriods
	}
	return late >= starvedPeriods
}

// periodsUntil returns the number of periods from a rollout's oldest change to a log time.
func periodsUntil(r *fsmpb.Rollout, at int64) int64 {
	return (at - r.GetPendingSince()) / int64(periodOf(r))
}

// periodOf returns a rollout's period: the time for which its steps bake.
func periodOf(r *fsmpb.Rollout) time.Duration {
	var period time.Duration
	for _, step := range r.Steps {
		period += time.Duration(step.Step.BakeMs) * time.Millisecond
	}
	return max(period, minPeriod)
}
