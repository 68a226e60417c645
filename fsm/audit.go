package fsm

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// This file has the fields of events that only the audit log needs. Apply never reads them. They
// count towards the size of the outbox, so they stay empty below LevelRevocations.

// previousBinding returns the role that a binding had before the current command, or nil.
func (t *transition) previousBinding(name string) *fsmpb.PreviousGrant {
	old, exists := t.before.access.Binding(name)
	if !exists || t.level < LevelRevocations {
		return nil
	}
	return &fsmpb.PreviousGrant{Grant: old.Grant, Subject: old.Subject, Group: old.Group, Email: old.Email}
}

// previousToken returns the role that a token had before the current command, or nil.
func (t *transition) previousToken(name string) *fsmpb.PreviousGrant {
	old, exists := t.before.access.Token(name)
	if !exists || t.level < LevelRevocations {
		return nil
	}
	return &fsmpb.PreviousGrant{Grant: old.Grant}
}

// noteApproval records in the next event of a rollout that an operator approves its current step,
// if that step needs an approval.
func (t *transition) noteApproval(r *fsmpb.Rollout) {
	if t.level >= LevelRevocations && stepOf(r).Step.GetApproval() {
		t.approval = fsmpb.Approval_GIVEN
	}
}

// noteSkippedSteps is like noteApproval, for a rollout that moves directly to its last step. That
// gives only the approval for which the rollout has paused, and skips all others on the way.
func (t *transition) noteSkippedSteps(r *fsmpb.Rollout) {
	passed := r.Steps[r.Step : len(r.Steps)-1]
	if len(passed) > 0 && r.State == fsmpb.Rollout_PAUSED {
		t.noteApproval(r)
		passed = passed[1:]
	}
	needsApproval := func(s *fsmpb.RolloutStep) bool { return s.Step.GetApproval() }
	if t.level >= LevelRevocations && slices.ContainsFunc(passed, needsApproval) {
		t.approval = fsmpb.Approval_SKIPPED
	}
}

// skipsApproval reports whether a fleet's newest revision, whose rollout has begun, avoids an
// approval: either one of the fleet's strategy, or one that the superseded rollout had yet to get.
// superseded may be nil.
func (t *transition) skipsApproval(f *fsmpb.Fleet, next *Revision, superseded *fsmpb.Rollout) bool {
	r, exists := t.Rollout(f.Tenant, f.Name, next.Info.Revision)
	if !exists || t.level < LevelRevocations {
		return false
	}
	if superseded != nil && t.overrideBy(next, superseded).GetSafeguard() == fsmpb.Override_APPROVAL {
		return true
	}
	// No strategy applies to a fleet's first revision, or to one that changes nothing for proxies.
	if r.From == 0 || len(t.servedChanges(next.Info.Changed)) == 0 {
		return false
	}
	for _, required := range f.GetSettings().GetStrategy().GetSteps() {
		isSame := func(s *fsmpb.StrategyStep) bool { return proto.Equal(s, required) }
		if required.Approval && !slices.ContainsFunc(r.Strategy.GetSteps(), isSame) {
			return true
		}
	}
	return false
}
