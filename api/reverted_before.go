package api

import (
	"bytes"
	"fmt"
	"slices"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/revision/impact"
)

// revertedBefore returns a notice if a change repeats one that the site check has undone. Repeating it
// is allowed, because the backend may work by now. st is the state with the change.
func revertedBefore(st *fsm.State, tenant, fleet string, r *fsmpb.Result) []wire.FieldError {
	if len(r.GetChanged()) == 0 {
		return nil
	}
	before, hasBefore := st.Revision(tenant, fleet, r.GetRevision()-1)
	after, hasAfter := st.Revision(tenant, fleet, r.GetRevision())
	if !hasBefore || !hasAfter {
		return nil
	}
	for failed := range st.Rollouts(tenant, fleet) {
		wasReverted := failed.State == fsmpb.Rollout_DEGRADED && failed.Cause == fsmpb.Rollout_TRAFFIC
		if !wasReverted || failed.GetSites().GetResult() != fsmpb.SiteCheck_BROKEN {
			continue
		}
		culprit, kept := st.Revision(tenant, fleet, failed.To)
		if !kept || !restoresContent(after, culprit) || !repeatsMove(before, after, culprit, failed.Sites.Findings) {
			continue
		}
		detail := fmt.Sprintf("revision %d made the same change, and was reverted at %s: %s",
			failed.To, instantJSON(failed.EndedAt).Format(time.RFC3339), failed.Sites.Detail)
		return []wire.FieldError{{Code: wire.CodeRevertedBefore, Detail: detail}}
	}
	return nil
}

// checkUndo refuses an urgent undo of the site check's own revert. Nothing checks a rollback, so the
// site would stay down. An older "ecpctl rollout undo" sends this request, because it takes the revert
// for an ordinary change. Any other rollback to the same revision is an explicit statement.
func checkUndo(st *fsm.State, to *fsmpb.RollbackFleet) error {
	isUndo := to.GetForce() && to.GetStrategy().GetPreset() == "now"
	if !isUndo {
		return nil
	}
	for r := range st.Rollouts(to.GetTenant(), to.GetFleet()) {
		hasFaultyChange := r.GetTo() <= to.GetTo() && to.GetTo() < r.GetRevertedBy()
		if hasFaultyChange && r.GetRevertedBy() == to.GetExpectRevision() {
			return refuse(wire.CodeRevertedBefore, "revision %d broke a site, and revision %d has already reverted it, so nothing "+
				`was changed; to restore it anyway, run "ecpctl rollback --to %d --fleet %s --tenant %s"`,
				r.GetTo(), r.GetRevertedBy(), to.GetTo(), to.GetFleet(), to.GetTenant())
		}
	}
	return nil
}

// restoresContent reports whether a revision has given anything the content that it had in an earlier
// one. It spares most writes the comparisons of repeatsMove.
func restoresContent(rev, earlier *fsm.Revision) bool {
	return slices.ContainsFunc(rev.Info.GetChanged(), func(c *fsmpb.Change) bool {
		now, _ := rev.Resource(c.GetTypeUrl(), c.GetName())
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
