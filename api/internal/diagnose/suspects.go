package diagnose

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/fsm/rolloutstate"
	"github.com/org/envoy-control-plane/internal/diagnosis"
	"github.com/org/envoy-control-plane/internal/revision/impact"
	"github.com/org/envoy-control-plane/internal/revision/outcomes"
)

// A hold never takes a delivered protection away, so it cannot test the changes up to that protection. If
// the proxy keeps restarting, only an operator can weigh the restarts against the protection. The same
// applies to changes that have become stable at the deadline of their test.

// revisionRange includes both ends.
type revisionRange struct{ first, last uint64 }

func (r revisionRange) String() string {
	if r.first == r.last {
		return fmt.Sprint("revision ", r.first)
	}
	return fmt.Sprintf("revisions %d to %d", r.first, r.last)
}

// checkUnexplained lists the proxies whose restarts no hold could explain, with the command that undoes
// the suspected revisions. Once those are undone, only a note remains.
func (t *tenantCheckup) checkUnexplained(ctx context.Context, f *restartingFleet) {
	var open, undone []*fsmpb.Proxy
	var suspects revisionRange
	isUndone := map[revisionRange]bool{}
	for _, row := range f.byRole[fsmpb.Experiment_Subject_UNEXPLAINED] {
		subject := rolloutstate.SubjectOf(f.GetExperiment(), row.GetId())
		accused := revisionRange{first: subject.GetFirstAccused(), last: subject.GetLastAccused()}
		if _, known := isUndone[accused]; !known {
			isUndone[accused] = t.isUndone(f.GetName(), accused)
		}
		if isUndone[accused] {
			undone = append(undone, row)
			continue
		}
		if len(open) == 0 {
			suspects = accused
		}
		suspects.first = min(suspects.first, accused.first)
		suspects.last = max(suspects.last, accused.last)
		open = append(open, row)
	}
	t.addRestarting(f, diagnosis.Note, t.withoutLost(undone), "the suspected revisions have since been undone")
	if len(open) == 0 {
		return
	}
	effect, next := t.adviseUndo(ctx, f.Fleet, suspects)
	const obstacle = "a delivered protection or the test's deadline prevents an automatic rollback"
	cause := fmt.Sprintf("%s; %s may be the cause, but %s; %s", f.describe(open), suspects, obstacle, effect)
	t.Add(diagnosis.ProxiesRestarting, diagnosis.Fleet(t.tenant, f.GetName()), cause, next).Severity = diagnosis.Critical
}

// isUndone reports whether all of some revisions have been undone.
func (t *tenantCheckup) isUndone(fleet string, r revisionRange) bool {
	for n := r.first; n <= r.last; n++ {
		o := outcomes.Of(t.st, t.tenant, fleet, n)
		if o.Kind != outcomes.Undone {
			return false
		}
		// Each outcome reads all later revisions, so skip those that the same rollback has undone.
		for _, together := range o.UndoneBy.GetUndo().GetRevisions() {
			if together.GetFirst() <= n && n <= together.GetLast() {
				n = together.GetLast()
				break
			}
		}
	}
	return true
}

// adviseUndo returns the command that undoes some revisions, and describes its other effects. It prefers
// a revert, which keeps the later revisions, but takes only one and can conflict with them.
func (t *tenantCheckup) adviseUndo(ctx context.Context, f *fsmpb.Fleet, suspects revisionRange) (effect, command string) {
	fleet := f.GetName()
	target := suspects.first - 1
	if suspects.first == suspects.last && t.canRevert(ctx, fleet, suspects.first) {
		losses, _ := t.describeLosses(fleet, suspects.first, target)
		return "the revert " + losses, t.ecpctl("revert", strconv.FormatUint(suspects.first, 10), "--fleet", fleet)
	}
	if _, inMemory := t.st.Revision(t.tenant, fleet, target); !inMemory && !t.st.Archive().GetEnabled() {
		effect = fmt.Sprintf("revision %d is no longer kept, so apply the earlier configuration again, with any protections that you still need", target)
		return effect, t.ecpctl("get", "revisions", "--fleet", fleet)
	}
	effect = "the rollback "
	switch later := f.GetRevision() - suspects.last; {
	case later == 1:
		effect += "also undoes 1 later revision, and "
	case later > 1:
		effect += fmt.Sprintf("also undoes %d later revisions, and ", later)
	}
	losses, opensSite := t.describeLosses(fleet, f.GetRevision(), target)
	effect += losses
	// The command never includes the flag, so that pasting it opens no site.
	if opensSite && f.GetRevision() > suspects.first {
		effect += "; it therefore needs --force"
	}
	return effect, t.ecpctl("rollback", "--fleet", fleet, "--to", strconv.FormatUint(target, 10))
}

func (t *tenantCheckup) canRevert(ctx context.Context, fleet string, revision uint64) bool {
	ctx, cancel := context.WithTimeout(ctx, checkupQueryTimeout)
	defer cancel()
	_, err := t.service.deps.PlanRevert(ctx, t.st, t.tenant, fleet, revision)
	return err == nil
}

// describeLosses says whether going from one revision to another removes a protection. The phrase begins
// with a verb.
func (t *tenantCheckup) describeLosses(fleet string, from, to uint64) (phrase string, opensSite bool) {
	const unknown = "may remove a protection, so preview it with --dry-run"
	before, hasBefore := t.st.Revision(t.tenant, fleet, from)
	after, hasAfter := t.st.Revision(t.tenant, fleet, to)
	if !hasBefore || !hasAfter {
		return unknown, false
	}
	switch losses := impact.LostProtections(before, after); {
	case len(losses.Items) > 0:
		opensSite = slices.ContainsFunc(losses.Items, func(l impact.Loss) bool { return l.Kind.IsAccessControl() })
		return "removes a protection: " + oneOfMany(losses.Items[0].Phrase, len(losses.Items)), opensSite
	case losses.Incomplete != "":
		return unknown, false
	case impact.Protects(after, before):
		return "may weaken a protection, so preview it with --dry-run", false
	}
	return "removes no protection", false
}
