package fsm

import (
	"bytes"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/fsm/rolloutstate"
)

// A revision is a whole fleet, so any write takes a paused or baking change along. From LevelSpans on, an
// operator can keep a pause, which then passes on to newer revisions. Otherwise the write's result says
// which safeguard it has ended.
//
// An undo and the strategy now respond to a failure, so they end even a kept pause. So does a change that
// adds a protection, which only the leader can recognize.

// controlKeepPause is like controlPause, but the pause passes on to newer revisions. That includes a pause
// that has already begun, such as the wait for an approval.
func (t *transition) controlKeepPause(c controlTarget) (*fsmpb.Result, *Error) {
	r := c.running
	if !c.open || rolloutstate.IsPauseKept(r) {
		return t.controlPause(c)
	}
	r.KeptSince = r.To
	if r.State == fsmpb.Rollout_PAUSED && !r.Recovers {
		t.putRollout(r)
		t.emitMoved(r)
		return c.applied(), nil
	}
	return t.controlPause(c)
}

// inheritsPause reports whether r, the rollout of the next revision, stays paused like the one that it
// supersedes, which may be nil.
func inheritsPause(r, superseded *fsmpb.Rollout, next *Revision) bool {
	return rolloutstate.IsPauseKept(superseded) && next.Info.Undo == nil && r.Strategy.GetPreset() != "now"
}

// planWithinPause returns r, which is not stored yet, with steps that give the paused change to no further
// proxy. Its first step could be wider than the paused one: it may have another strategy, or need other
// canaries. r then reaches no proxy. before is the rollout that decides what proxies have now, or nil.
func (t *transition) planWithinPause(f *fsmpb.Fleet, r, paused, before *fsmpb.Rollout, changed []*fsmpb.Change) *fsmpb.Rollout {
	if reached := stepOf(paused).Reach; proto.Size(reached) > 0 {
		planned := proto.CloneOf(r)
		t.setSteps(f, planned, before, changed)
		isWithin := proto.Equal(union(reached, stepOf(planned).Reach), union(reached, nil))
		if isWithin || len(changed) == 0 { // without any change, there is nothing to hold back
			return planned
		}
	}
	r.Waits, r.Behind = true, before.GetTo()
	r.Steps = []*fsmpb.RolloutStep{t.emptyStep()}
	return r
}

// passPause gives r, which is planned but not stored, the pause of the rollout that it supersedes.
func passPause(r, paused *fsmpb.Rollout) {
	r.State, r.Recovers = fsmpb.Rollout_PAUSED, false
	r.Reason, r.KeptSince = paused.Reason, paused.KeptSince
	r.Cause, r.Proxy = paused.Cause, paused.Proxy
}

// endKeptPause applies the verdict that a revision adds a protection. It returns false if the pause has
// ended, or an operator has paused again since.
func (t *transition) endKeptPause(f *fsmpb.Fleet, protecting uint64) bool {
	r, _ := t.RunningRollout(f)
	if !rolloutstate.IsPauseKept(r) || protecting <= r.KeptSince || protecting > r.To {
		return false
	}
	r = proto.CloneOf(r)
	if r.Waits {
		t.startUnlessMissing(f, r)
	} else {
		t.restartStep(f, r, false)
	}
	return true
}

// overrideBy returns the safeguard of an unfinished rollout that the next revision has
// ended for its change. It returns nil if there is none.
func (t *transition) overrideBy(next *Revision, old *fsmpb.Rollout) *fsmpb.Override {
	r, _ := t.Rollout(next.Info.Tenant, next.Info.Fleet, next.Info.Revision)
	staysPaused := r.GetState() == fsmpb.Rollout_PAUSED && !r.Recovers
	if t.level < LevelSpans || r == nil || rolloutstate.IsQueued(r) || staysPaused {
		return nil
	}
	needsApproval := func(s *fsmpb.StrategyStep) bool { return s.GetApproval() }
	bakes := func(s *fsmpb.StrategyStep) bool { return s.GetBakeMs() > 0 }
	skips := func(isGate func(*fsmpb.StrategyStep) bool) bool {
		isAhead := slices.ContainsFunc(old.Steps[old.Step:], func(s *fsmpb.RolloutStep) bool { return isGate(s.Step) })
		return isAhead && !slices.ContainsFunc(r.Strategy.GetSteps(), isGate)
	}
	// After a failure, the next change is probably the fix, and has to pass the same checks.
	isPaused := old.State == fsmpb.Rollout_PAUSED && !old.Recovers && old.Cause == fsmpb.Rollout_CAUSE_UNSPECIFIED
	override := &fsmpb.Override{Revision: old.To}
	switch {
	case skips(needsApproval):
		override.Safeguard = fsmpb.Override_APPROVAL
	case isPaused && !stepOf(old).Step.GetApproval():
		override.Safeguard = fsmpb.Override_PAUSE
	case skips(bakes):
		override.Safeguard = fsmpb.Override_BAKE
	default:
		return nil
	}
	if !t.keepsChangeOf(old, next) {
		return nil
	}
	return override
}

// keepsChangeOf reports whether a revision still differs from the one that a rollout replaces, in a
// resource that the rollout changes.
func (t *transition) keepsChangeOf(r *fsmpb.Rollout, next *Revision) bool {
	from, hasFrom := t.Revision(r.Tenant, r.Fleet, r.From)
	_, hasTo := t.Revision(r.Tenant, r.Fleet, r.To)
	returnsBefore := next.Info.RollbackOf > 0 && next.Info.RollbackOf <= r.From
	if r.From == 0 || !hasFrom || returnsBefore {
		return false
	}
	if !hasTo {
		return true // the history is too short to tell
	}
	return slices.ContainsFunc(t.changes(r), func(c *fsmpb.Change) bool {
		old := from.row(c.TypeUrl, c.Name).getHead()
		now := next.row(c.TypeUrl, c.Name).getHead()
		return !bytes.Equal(old.GetHash(), now.GetHash())
	})
}
