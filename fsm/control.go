package fsm

import (
	"cmp"
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// controlRollout applies an operator command to the active rollout.
func (t *transition) controlRollout(c *fsmpb.ControlRollout) (*fsmpb.Result, *Error) {
	f, err := t.fleet(c.GetTenant(), c.GetFleet())
	if err == nil {
		err = t.writable()
	}
	if err != nil {
		return nil, err
	}
	last, _ := t.Rollout(f.Tenant, f.Name, 0)
	switch step := uint64(last.GetStep()) + 1; {
	case t.level < LevelCanaries:
	case cmp.Or(c.ExpectRevision, f.Revision) != f.Revision:
		return nil, Refusal(CodeRevisionConflict, "fleet %q is at revision %d, not %d", f.Name, f.Revision, c.ExpectRevision)
	case cmp.Or(c.ExpectStep, step) != step:
		return nil, Refusal(CodeRevisionConflict, "the rollout of fleet %q is at step %d, not %d", f.Name, step, c.ExpectStep)
	}
	r, open := t.openRollout(f)
	started := open && t.startQueued(r) // a command applies to all unfinished revisions
	if started {
		r, _ = t.openRollout(f)
		last = r
	}
	r = proto.CloneOf(r)
	promotes := c.Action == fsmpb.ControlRollout_PROMOTE || c.Action == fsmpb.ControlRollout_PROMOTE_FULL
	held := proto.CloneOf(t.HeldRollout(f.Tenant, f.Name))
	reverted := t.revertedByNewest(f)
	switch paused := r.GetState() == fsmpb.Rollout_PAUSED; {
	case c.Action == fsmpb.ControlRollout_RETRY && last.GetState() == fsmpb.Rollout_DEGRADED:
		return t.retryRollout(f, last, last.To)
	case c.Action == fsmpb.ControlRollout_RETRY && reverted != nil && !paused:
		return t.retryRollout(f, reverted, f.Revision-1)
	case started && c.Action == fsmpb.ControlRollout_PROMOTE: // the batch's next step is its first
	case held != nil && !open:
		return t.controlHeld(f, held, c.Action), nil
	case c.Action == fsmpb.ControlRollout_ABORT && last.GetTo() == f.Revision && last.EndedAt == 0 && f.Proof.Stable > 0:
		previous := last.From
		if onlyConfirms(last) {
			previous = f.Proof.Stable
		}
		if faulty := t.revertedChangeIn(f, previous); faulty != nil {
			return nil, errAbortRestores(f, faulty)
		}
		return t.abort(f, proto.CloneOf(last), previous), nil
	case !open:
		return nil, Refusal(CodeNoRollout, "no rollout of fleet %q is under way", f.Name)
	case c.Action == fsmpb.ControlRollout_PAUSE && (!paused || r.Recovers):
		t.pause(r, "paused by "+t.by, false)
	case r.Waits && c.Action != fsmpb.ControlRollout_PAUSE:
		t.controlWaiting(f, r, c.Action)
	case (c.Action == fsmpb.ControlRollout_RESUME || c.Action == fsmpb.ControlRollout_RETRY) && paused,
		c.Action == fsmpb.ControlRollout_RETRY && r.Trial != nil && hasLosses(r):
		if t.level >= LevelBounds && proto.Size(stepOf(r).Reach) == 0 {
			t.advance(f, r) // after a restore, this step has no canaries
			break
		}
		if r.Trial != nil {
			r.Trial.Since = t.stamp
			if c.Action == fsmpb.ControlRollout_RETRY || r.Cause == fsmpb.Rollout_LOST {
				forgetLosses(r)
			}
		}
		t.resume(r)
	case c.Action == fsmpb.ControlRollout_PROMOTE && int(r.Step) < len(r.Steps)-1:
		t.advance(f, r)
	case promotes && !stepOf(r).Reach.All:
		t.beginLastStep(r)
	case promotes && paused && stepOf(r).Step.Approval && t.level >= LevelCanaries: // the step has the whole fleet
		t.complete(f, r)
		t.emitMoved(r)
	case c.Action == fsmpb.ControlRollout_PROMOTE_FULL && t.level >= LevelCanaries && f.Proof.Stable > 0:
		t.skipStable(r)
	case c.Action == fsmpb.ControlRollout_PAUSE || c.Action == fsmpb.ControlRollout_RESUME:
		return &fsmpb.Result{Unchanged: !started, Revision: f.Revision}, nil
	default:
		return nil, Refusal(CodeNoRollout, "the change of fleet %q has reached all proxies already", f.Name)
	}
	f, _ = t.Fleet(f.Tenant, f.Name)
	return &fsmpb.Result{Revision: f.Revision}, nil
}

// skipStable gives starting proxies a rollout's revision directly, if it is meant for all proxies. This
// is the way out when the stable revision crashes them. r must be a copy.
func (t *transition) skipStable(r *fsmpb.Rollout) {
	r.SkipsStable = stepOf(r).Reach.All
	t.putRollout(r)
}

// abort rolls a fleet back to a revision that preceded a rollout. r must be a copy.
func (t *transition) abort(f *fsmpb.Fleet, r *fsmpb.Rollout, to uint64) *fsmpb.Result {
	why, result := "aborted by "+t.by, &fsmpb.Result{}
	if _, kept := t.Revision(f.Tenant, f.Name, to); !kept && t.level >= LevelCanaries {
		gone := fmt.Sprintf("revision %d is no longer in the history, so the fleet returns to the stable revision %d", to, f.Proof.Stable)
		why, to = why+"; "+gone, f.Proof.Stable
		result.Warnings = []*fsmpb.FieldError{{Detail: gone}}
	} else if r.SpreadAt > 0 && t.level < LevelCanaries {
		to = f.Proof.Stable
	}
	t.degrade(f, r, fsmpb.Rollout_ABORTED, why, to)
	if t.level >= LevelSites {
		t.degradeAfter(f, to, fsmpb.Rollout_ABORTED, why)
	}
	t.goBack(f, to, undoCause{kind: fsmpb.Rollout_ABORTED, reason: why, proxy: r.Proxy})
	now, _ := t.Revision(f.Tenant, f.Name, 0)
	result.Revision, result.Restored, result.RevertedThrough = now.Info.Revision, r.Restored, r.RevertedThrough
	if t.level >= LevelCanaries && now.Info.Revision > f.Revision {
		result.Changed = now.Info.Changed
	}
	return result
}

// retryRollout starts a new rollout with the content of a revision that has a failed change.
func (t *transition) retryRollout(f *fsmpb.Fleet, failed *fsmpb.Rollout, content uint64) (*fsmpb.Result, *Error) {
	target, ok := t.Revision(f.Tenant, f.Name, content)
	if !ok {
		return nil, Refusal(CodeRevisionNotFound, "revision %d of fleet %q is no longer in memory", content, f.Name)
	}
	r := t.next(f)
	r.copyFrom(target)
	next := r.finish(fmt.Sprintf("%d again", failed.To), content)
	if len(next.Info.Changed) == 0 {
		return &fsmpb.Result{Unchanged: true, Revision: f.Revision}, nil
	}
	if err := r.commit(next, failed.Strategy); err != nil {
		return nil, err
	}
	t.checkRetry(f, failed)
	return &fsmpb.Result{Created: true, Revision: next.Info.Revision, Changed: next.Info.Changed}, nil
}
