package sitecheck

import (
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/fsm/rolloutstate"
)

// Below fsm.LevelProbes, a verdict could not contain a revert. A fleet's history can therefore have plain
// reverts: ordinary changes by the leader, whose message is the only record of the reverted revisions.

const (
	// author is the subject of the checker's commands.
	author = "rollout"
	// A plain revert's message is, for example, "revert of revision 2, revision 4: REASON".
	revertPrefix = "revert of "
)

// revertReason returns the reason in a plain revert's message, and whether the message lists a revision.
func revertReason(message string, revision uint64) (reason string, listed bool) {
	names, reason, _ := strings.Cut(strings.TrimPrefix(message, revertPrefix), ": ")
	return reason, slices.Contains(strings.Split(names, ", "), fmt.Sprint("revision ", revision))
}

func isPlainRevert(info *fsmpb.Revision) bool {
	return info.By == author && info.RevertOf == 0 && strings.HasPrefix(info.Message, revertPrefix)
}

// IsRevert reports whether a revision undoes single earlier ones that proxies may have served. The undo of a
// rejected revision restores nothing: it only delivers the remaining changes, which need their check.
func IsRevert(info *fsmpb.Revision) bool {
	if info.GetUndo().GetCause() == fsmpb.Rollout_REJECTED {
		return false
	}
	return info.RevertOf > 0 || isPlainRevert(info)
}

// WithRevert returns a rollout as failed if a plain revert has undone it, and otherwise unchanged. Clients
// thus get the same result as for the revert in a verdict. r may be nil.
func WithRevert(st *fsm.State, r *fsmpb.Rollout) *fsmpb.Rollout {
	// A rollout with PendingSince is from a later level, so a long history need not be searched.
	if r.GetSites() == nil || rolloutstate.HasFailed(r) || r.PendingSince > 0 {
		return r
	}
	for rev := range st.Revisions(r.Tenant, r.Fleet, 0) {
		if rev.Info.Revision <= r.To {
			break
		}
		if !isPlainRevert(rev.Info) {
			continue
		}
		if reason, listed := revertReason(rev.Info.Message, r.To); listed {
			return degraded(r, rev.Info, reason)
		}
	}
	return r
}

// degraded returns a copy of a faulty rollout, as Apply stores it from fsm.LevelProbes on.
func degraded(r *fsmpb.Rollout, revert *fsmpb.Revision, reason string) *fsmpb.Rollout {
	r = proto.CloneOf(r)
	r.State, r.Cause = fsmpb.Rollout_DEGRADED, fsmpb.Rollout_TRAFFIC
	r.Reason = reason
	r.Sites.Result, r.Sites.Detail = fsmpb.SiteCheck_BROKEN, reason
	r.EndedAt = revert.At
	r.SupersededBy = 0
	r.Restored, r.RevertedThrough = r.To-1, r.To
	r.RevertedBy = revert.Revision
	if r.Sites.LastGood == 0 {
		r.Sites.LastGood = r.Restored
	}
	return r
}
