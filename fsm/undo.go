package fsm

import (
	"slices"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// A proxy that has a later revision usually has the changes of the earlier ones too. From LevelOutcomes
// on, each revision for which that is not true records which ones it undoes. The record outlasts the
// rollouts and the undone revisions themselves. internal/revision/outcomes interprets it.

// undoCause is the failure or abort because of which a revision undoes others. It is zero for a
// rollback, a revert or a retry that a client has requested.
type undoCause struct {
	kind   fsmpb.Rollout_Cause
	reason string
	// proxy is set if a single proxy has caused the failure.
	proxy string
}

// undoRecord returns the record for the next revision, or nil if that is an ordinary change. rollbackOf
// is the revision whose content it has, or 0.
func (r *revisionBuilder) undoRecord(rollbackOf uint64) *fsmpb.Undo {
	if r.t.level < LevelOutcomes {
		return nil
	}
	var undone []*fsmpb.Undo_Range
	switch {
	case rollbackOf > 0:
		undone = []*fsmpb.Undo_Range{{First: rollbackOf + 1, Last: r.fleet.Revision}}
	case len(r.reverted) > 0:
		undone = rangesOf(r.reverted)
	default:
		return nil
	}
	return &fsmpb.Undo{
		Revisions: undone, Spread: r.fleet.GetProof().GetSpread(),
		Cause: r.cause.kind, Reason: cutReason(r.cause.reason), Proxy: r.cause.proxy,
	}
}

// rangesOf joins consecutive revisions.
func rangesOf(revisions []uint64) (ranges []*fsmpb.Undo_Range) {
	var current *fsmpb.Undo_Range
	for _, n := range slices.Sorted(slices.Values(revisions)) {
		if current == nil || n > current.Last+1 {
			current = &fsmpb.Undo_Range{First: n}
			ranges = append(ranges, current)
		}
		current.Last = n
	}
	return ranges
}
