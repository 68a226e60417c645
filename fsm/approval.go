package fsm

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/fsm/rolloutstate"
)

// Steps are planned from the connected proxies, and one that adds none is skipped. An approval would
// then vanish whenever its region is cut off. From LevelExperiments on, steps with an approval
// therefore depend on all of a fleet's records. Other empty steps are only reported (EmptySteps).

// recordsForApprovals returns all of a fleet's proxies, whatever their state or role, if a strategy's
// approvals depend on them. Otherwise it returns nil.
func (t *transition) recordsForApprovals(f *fsmpb.Fleet, s *fsmpb.Strategy) (records []candidate) {
	if t.level < LevelExperiments || !slices.ContainsFunc(s.GetSteps(), (*fsmpb.StrategyStep).GetApproval) {
		return nil
	}
	for p := range t.ProxiesOf(f.Tenant, f.Name) {
		records = append(records, candidate{Proxy: p, place: Place(f.Tenant, f.Name, p.Id)})
	}
	return records
}

// selectsAny reports whether a step has a selector that matches one of some proxies.
func selectsAny(step *fsmpb.StrategyStep, proxies []candidate) bool {
	isSelected := func(c candidate) bool { return matches(step.Selector, c.Id, c) }
	return step.Selector != "" && slices.ContainsFunc(proxies, isSelected)
}

// keepApprovals keeps r from resuming beyond an approval that the superseded rollout has yet to get.
// The two plans number their steps differently if proxies have come or gone. r is not stored yet.
func (t *transition) keepApprovals(r, old *fsmpb.Rollout) {
	if t.level < LevelExperiments {
		return
	}
	ahead := old.Steps[min(int(r.Resume), len(old.Steps)):]
	for i, planned := range r.Steps[:min(int(r.Resume), len(r.Steps))] {
		isSame := func(s *fsmpb.RolloutStep) bool { return proto.Equal(s.Step, planned.Step) }
		if planned.Step.Approval && slices.ContainsFunc(ahead, isSame) {
			r.Resume = uint32(i)
			return
		}
	}
}

// EmptySteps returns the indexes of the strategy's steps that an unfinished rollout skips, because
// their selectors match no proxy that could be a canary. For a rollout that has not started, it assumes
// the current proxies. r may be nil. Below LevelExperiments, the result is nil.
func (s *State) EmptySteps(r *fsmpb.Rollout) (indexes []int) {
	hasSelector := func(step *fsmpb.StrategyStep) bool { return step.Selector != "" }
	if s.level < LevelExperiments || !rolloutstate.IsOpen(r) || !slices.ContainsFunc(r.GetStrategy().GetSteps(), hasSelector) {
		return nil
	}
	t := &transition{State: *s}
	f, _ := s.Fleet(r.Tenant, r.Fleet)
	fleet := t.candidates(f, nil)
	planned := r.Steps
	if r.Waits {
		planned = t.plan(f, r.Strategy, fleet)
	}
	for i, step := range r.Strategy.Steps {
		isSame := func(other *fsmpb.RolloutStep) bool { return proto.Equal(other.Step, step) }
		if hasSelector(step) && !selectsAny(step, fleet) && !slices.ContainsFunc(planned, isSame) {
			indexes = append(indexes, i)
		}
	}
	return indexes
}
