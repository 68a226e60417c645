package review

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/fsm/rolloutstate"
	"github.com/org/envoy-control-plane/internal/revision/impact"
)

// maxSearchedRollouts keeps the cost of a write independent of the number of rollouts that a fleet keeps.
const maxSearchedRollouts = 100

// revertedRollouts returns the fleet's rollouts that the site check has undone.
func (r *Review) revertedRollouts() (reverted []*fsmpb.Rollout) {
	if r.change.Fleet == "" {
		return nil
	}
	searched := 0
	for rollout := range r.change.Before.Rollouts(r.change.Tenant, r.change.Fleet) {
		if searched == maxSearchedRollouts {
			break
		}
		searched++
		wasReverted := rolloutstate.HasFailed(rollout) && rollout.Cause == fsmpb.Rollout_TRAFFIC
		if wasReverted && rollout.GetSites().GetResult() == fsmpb.SiteCheck_BROKEN {
			reverted = append(reverted, rollout)
		}
	}
	return reverted
}

// revertedBefore finds a change that repeats one that the site check has undone. Repeating it is
// allowed, because the backend may work by now.
func (r *Review) revertedBefore(context.Context) ([]wire.FieldError, error) {
	if r.from == r.to {
		return nil, nil
	}
	for _, failed := range r.revertedRollouts() {
		culprit, kept := r.change.Before.Revision(r.change.Tenant, r.change.Fleet, failed.To)
		if !kept || !r.restoresContent(culprit) || !repeatsMove(r.from, r.to, culprit, failed.Sites.Findings) {
			continue
		}
		detail := fmt.Sprintf("revision %d made the same change, and was reverted at %s: %s",
			failed.To, formatStamp(failed.EndedAt), failed.Sites.Detail)
		return []wire.FieldError{{Code: wire.CodeRevertedBefore, Detail: detail}}, nil
	}
	return nil, nil
}

func formatStamp(stamp int64) string { return time.Unix(0, stamp).UTC().Format(time.RFC3339) }

// restoresContent reports whether the change gives anything the content that it had in an earlier
// revision. It spares most writes the comparisons of repeatsMove.
func (r *Review) restoresContent(earlier *fsm.Revision) bool {
	return slices.ContainsFunc(r.changed, func(c *fsmpb.Change) bool {
		now, _ := r.to.Resource(c.GetTypeUrl(), c.GetName())
		then, _ := earlier.Resource(c.GetTypeUrl(), c.GetName())
		return bytes.Equal(now.GetHash(), then.GetHash())
	})
}

// repeatsMove reports whether a change sends the requests of a broken rule where the culprit sent them.
func repeatsMove(before, after, culprit *fsm.Revision, findings []*fsmpb.SiteCheck_Finding) bool {
	moves := func(d impact.Diff, f *fsmpb.SiteCheck_Finding) bool {
		return slices.ContainsFunc(d.Changes, func(c impact.Change) bool {
			sameRule := c.Site == f.Site && c.Rule == f.Rule
			return sameRule && (c.New == nil || c.Aspects&(impact.Backend|impact.Protocol|impact.Rewrite) != 0)
		})
	}
	change, sinceCulprit := impact.Compare(before, after), impact.Compare(culprit, after)
	return slices.ContainsFunc(findings, func(f *fsmpb.SiteCheck_Finding) bool {
		return f.Result == fsmpb.SiteCheck_BROKEN && moves(change, f) && !moves(sinceCulprit, f)
	})
}
