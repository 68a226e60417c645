package sitecheck

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/fsm/rolloutstate"
)

// Below fsm.LevelProbes, Apply ignores a verdict's revert, and would roll back instead. Until the upgrade
// is finalized, the leader therefore proposes a plain revert: an ordinary change, as from "ecpctl revert".
// Such a level has no field for the reverted revisions, so the change's message is their only record.

const (
	// author is the subject of the checker's commands.
	author = "rollout"
	// A plain revert's message is, for example, "revert of revision 2, revision 4: REASON".
	revertPrefix = "revert of "
)

func revisionName(n uint64) string { return fmt.Sprint("revision ", n) }

func revertMessage(faulty []uint64, reason string) string {
	names := make([]string, len(faulty))
	for i, n := range faulty {
		names[i] = revisionName(n)
	}
	return revertPrefix + strings.Join(names, ", ") + ": " + reason
}

// revertReason returns the reason in a revertMessage, and whether the message lists a revision.
func revertReason(message string, revision uint64) (reason string, listed bool) {
	names, reason, _ := strings.Cut(strings.TrimPrefix(message, revertPrefix), ": ")
	return reason, slices.Contains(strings.Split(names, ", "), revisionName(revision))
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
// thus get the same result at every feature level. r may be nil.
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

// proposePlainRevert proposes a verdict's revert. It returns the verdict that records the findings, or
// nil if the check continues.
func (e *evaluation) proposePlainRevert(ctx context.Context, v *fsmpb.RolloutVerdict) *fsmpb.RolloutVerdict {
	// Apply checks only the revision, but an operator may have intervened during a probe.
	st := e.checker.cluster.State()
	f, _ := st.Fleet(e.fleet.Tenant, e.fleet.Name)
	newest, _ := st.Rollout(e.fleet.Tenant, e.fleet.Name, e.fleet.Revision)
	if isPausedCanary(newest) || f.GetSettings().GetSiteCheck() != fsmpb.SiteCheck_ROLLBACK {
		return nil
	}
	change := v.Revert
	change.Message = revertMessage(v.Faulty, v.Sites.Detail)
	change.Force = true // the guards are for people
	change.Strategy = e.revertStrategy(newest)
	result, err := e.checker.cluster.Propose(ctx, &fsmpb.Command{By: author, Op: &fsmpb.Command_ChangeFleet{ChangeFleet: change}})
	if err == nil {
		err = fsm.ResultError(result)
	}
	if err != nil {
		e.checker.log.Warn("cannot revert a change that broke a site", "tenant", f.Tenant, "fleet", f.Name, "error", err)
		if !e.final {
			return nil
		}
		v.Sites.Detail += notRolledBack + cut(err.Error())
		return &fsmpb.RolloutVerdict{Sites: v.Sites}
	}
	if !slices.Contains(v.Faulty, e.rollout.To) {
		return nil
	}
	return &fsmpb.RolloutVerdict{Sites: v.Sites, Newest: result.Revision}
}

// revertStrategy chooses as Apply does for a verdict's revert. newest may be nil.
func (e *evaluation) revertStrategy(newest *fsmpb.Rollout) *fsmpb.Strategy {
	if newest != nil && !newest.Steps[newest.Step].GetReach().GetAll() {
		return newest.Strategy // the revert also carries changes that must not skip their steps
	}
	quick := fsm.Preset(fsm.DefaultStrategy)
	if bake := e.rollout.Strategy.GetBakeMs(); bake != quick.BakeMs {
		quick.Preset, quick.BakeMs = "", bake
	}
	return quick
}
