package proxies

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/fsm/rolloutstate"
	"github.com/org/envoy-control-plane/internal/revision/outcomes"
	"github.com/org/envoy-control-plane/internal/syncsummary"
)

const (
	// stateLag is how long a status waits for this node's state to reflect what the proxies have reported.
	stateLag = time.Second
	// undoneWait replaces the wait for a revision that can no longer converge. It is not zero, because
	// clients that do not know the outcome repeat their request without a pause.
	undoneWait = 250 * time.Millisecond
)

// awaitState returns this node's state as soon as it meets a condition, or after the limit.
func (w *watch) awaitState(ctx context.Context, limit time.Duration, done func(*fsm.State) bool) *fsm.State {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	st := w.s.node.State()
	for !done(st) && ctx.Err() == nil {
		next, err := w.s.node.Cluster.WaitApplied(ctx, st.Index()+1)
		if err != nil {
			break
		}
		st = next
	}
	return st
}

// catchUp returns a state with the newest revision that the proxies have reported, because any of
// the revisions may have undone the watched one. It returns false if this node stays behind.
func (w *watch) catchUp(ctx context.Context, reported uint64) (*fsm.State, bool) {
	st := w.s.node.State()
	f, _ := st.Fleet(w.Tenant, w.Fleet)
	if reported <= f.GetRevision() {
		return st, true
	}
	// Waiting for that revision would not do, because a restore may have removed it.
	ctx, cancel := context.WithTimeout(ctx, stateLag)
	defer cancel()
	if fresh, err := w.s.node.ConfirmedState(ctx); err == nil {
		return fresh, true
	}
	return st, false
}

// markPending makes the synced proxies pending whose revision meets a condition.
func (r *fleetReport) markPending(waitingFor string, matches func(revision uint64) bool) {
	for i, p := range r.live {
		if p.State == fsmpb.ProxySync_SYNCED && matches(p.Revision) {
			r.live[i] = pendingSync(p.Proxy, p.Revision, waitingFor)
		}
	}
}

// failedRollout returns the rollout of the watched revision if that has failed, and otherwise nil.
func (w *watch) failedRollout(st *fsm.State) *fsmpb.Rollout {
	if r, _ := st.Rollout(w.Tenant, w.Fleet, w.Revision); w.Revision > 0 && rolloutstate.HasFailed(r) {
		return r
	}
	return nil
}

// discountUndone corrects the proxies that are synced only because they have a later revision, although
// that lacks the watched change.
func (w *watch) discountUndone(st *fsm.State, r *fleetReport, o outcomes.Outcome) {
	isRestored := w.Revision > 0 && o.Kind == outcomes.Pending && o.Carrier > w.Revision
	switch failed := w.failedRollout(st); {
	case failed != nil:
		r.withdraw(failed.GetProxy(), failed.GetReason())
	case o.Withdrawn():
		undo := o.UndoneBy.GetUndo()
		r.withdraw(undo.GetProxy(), undo.GetReason())
	case isRestored && !o.WasDelivered:
		r.markPending(fmt.Sprintf("revision %d, which restores this one", o.Carrier), func(has uint64) bool { return has < o.Carrier })
	}
}

// withdraw makes all proxies pending, except for the one that has rejected the rollout, if any.
func (r *fleetReport) withdraw(rejecting, reason string) {
	r.live = slices.DeleteFunc(r.live, func(p syncsummary.Sync) bool { return p.Proxy == rejecting })
	r.unreported = slices.DeleteFunc(r.unreported, func(p *fsmpb.Proxy) bool { return p.GetId() == rejecting })
	for i, p := range r.live {
		r.live[i] = pendingSync(p.Proxy, 0, "nothing: the fleet has gone back from this revision")
	}
	if rejecting != "" {
		rejection := &fsmpb.ProxySync{Proxy: rejecting, State: fsmpb.ProxySync_REJECTED, RejectedDetail: reason}
		r.live = append(r.live, syncsummary.SyncOf(rejection))
	}
}

// allHave reports whether there are proxies, and all are synced with a revision or a later one.
func (r *fleetReport) allHave(revision uint64) bool {
	for _, p := range r.live {
		if p.State != fsmpb.ProxySync_SYNCED || p.Revision < revision {
			return false
		}
	}
	return len(r.live) > 0
}

// setOutcome adds an outcome to a status.
func (w *watch) setOutcome(ctx context.Context, st *fsm.State, status *wire.FleetStatus, o outcomes.Outcome) {
	status.Outcome = string(o.Kind)
	if o.Kind != outcomes.Undone {
		return
	}
	if o.Withdrawn() {
		status.Converged = false // even without proxies
	}
	out := UndoneJSON(o)
	if out.Proxy != "" {
		out.Reason = w.s.Blame(ctx, st, Target{w.Tenant, w.Fleet, out.Revision - 1}, "", out.Reason)
	}
	status.Undone = out
}

// UndoneJSON says why a change is gone, or returns nil if it is not.
func UndoneJSON(o outcomes.Outcome) *wire.Undone {
	if o.Kind != outcomes.Undone {
		return nil
	}
	by, undo := o.UndoneBy, o.UndoneBy.GetUndo()
	out := &wire.Undone{Revision: by.GetRevision(), Proxy: undo.GetProxy(), Delivered: o.WasDelivered}
	switch {
	case undo.GetCause() != fsmpb.Rollout_CAUSE_UNSPECIFIED:
		out.Cause = strings.ToLower(undo.GetCause().String())
		out.Reason = undo.GetReason()
	case by.GetRollbackOf() > 0:
		out.Cause = wire.CauseRollback
		out.Reason = fmt.Sprintf("rollback to revision %d by %s", by.GetRollbackOf(), by.GetBy())
	default:
		out.Cause = wire.CauseRevert
		out.Reason = fmt.Sprintf("revert of revision %d by %s", by.GetRevertOf(), by.GetBy())
	}
	return out
}

// cannotConverge reports whether a status is that of an undone revision for which no proxy counts as synced.
func (w *watch) cannotConverge(status *wire.FleetStatus) bool {
	if status.Undone == nil {
		return false
	}
	return !status.Undone.Delivered || w.failedRollout(w.s.node.State()) != nil
}

// endsWithRejection reports whether a status has a rejection that cannot be that of another change.
func (w *watch) endsWithRejection(status *wire.FleetStatus) bool {
	if status.Proxies.Rejected == 0 {
		return false
	}
	return status.Outcome != wire.OutcomePending || !outcomes.MaySurviveRejection(w.s.node.State(), w.Tenant, w.Fleet, w.Revision)
}

// awaitRollback updates the outcome of a wait that ends with a rejection. The nodes see a NACK shortly
// before the rollback is committed.
func (w *watch) awaitRollback(ctx context.Context, status *wire.FleetStatus) {
	isUndecided := status.Proxies.Rejected > 0 && status.Outcome == wire.OutcomePending
	if w.Revision == 0 || !isUndecided {
		return
	}
	st := w.awaitState(ctx, min(stateLag, time.Until(w.until)), func(st *fsm.State) bool {
		r, _ := st.Rollout(w.Tenant, w.Fleet, 0)
		mayRollBack := r.GetFrom() > 0 && rolloutstate.IsProgressing(r)
		return !mayRollBack || outcomes.Of(st, w.Tenant, w.Fleet, w.Revision).Kind != outcomes.Pending
	})
	w.setOutcome(ctx, st, status, outcomes.Of(st, w.Tenant, w.Fleet, w.Revision))
}
