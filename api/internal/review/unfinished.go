package review

import (
	"bytes"
	"context"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/fsm/rolloutstate"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
	"github.com/org/envoy-control-plane/internal/revision/impact"
)

// A revision is a whole fleet, so a write also delivers the unfinished revisions before it. This file
// refuses one that would take them past their pause, approval or bake time.

// maxNamedRevisions is the number of unfinished revisions that a refusal names.
const maxNamedRevisions = 5

// whileUnfinished skips the check unless the fleet's rollout has a safeguard, so that ordinary writes
// need neither a simulation nor an up-to-date state. [Review.Precondition] catches a state that is too old.
func whileUnfinished(r *Review) action {
	before := r.change.Before
	switch {
	case !r.heedsSafeguards(), r.intent.Quick:
		return skip
	case r.intent.DryRun:
		return onRequest(r)
	case before.ReadOnly() != nil:
		return skip // Apply refuses the write with a better reason
	case before.FeatureLevel() < fsm.LevelSafeDefaults, r.hasSafeguard():
		return enforce
	}
	return skip
}

// heedsSafeguards reports whether the write must wait for unfinished revisions. The writes of the
// Kubernetes controller never do, because they include deletions and revocations.
func (r *Review) heedsSafeguards() bool {
	return r.change.Revises && r.fleet().GetLabels()[kinds.LabelManagedBy] == ""
}

// running returns the fleet's running rollout before the write, or nil.
func (r *Review) running() *fsmpb.Rollout {
	rollout, _ := r.change.Before.RunningRollout(r.fleet())
	return rollout
}

// hasSafeguard reports whether the fleet's rollout is paused, or has an approval or a bake time ahead.
func (r *Review) hasSafeguard() bool {
	rollout := r.running()
	if rollout == nil || !rolloutstate.IsOpen(rollout) {
		return false
	}
	waits := func(s *fsmpb.RolloutStep) bool { return s.GetStep().GetApproval() || s.GetStep().GetBakeMs() > 0 }
	return rolloutstate.IsPaused(rollout) || slices.ContainsFunc(rollout.GetSteps()[rollout.GetStep():], waits)
}

// overtakenRevisions finds the unfinished revisions that the write takes past a safeguard.
func (r *Review) overtakenRevisions(context.Context) ([]wire.FieldError, error) {
	running := r.running()
	if r.from == r.to || !r.hasSafeguard() || r.mayFix(running) {
		return nil, nil
	}
	safeguard, err := r.endedSafeguard(running)
	if err != nil || safeguard == fsmpb.Override_SAFEGUARD_UNSPECIFIED {
		return nil, err
	}
	if safeguard == fsmpb.Override_BAKE && r.change.Immediate {
		return nil, nil
	}
	last := running.GetTo()
	if safeguard == fsmpb.Override_PAUSE && rolloutstate.IsPauseKept(running) {
		last = running.GetKeptSince() // later revisions only wait for this one
	}
	overtaken := r.deliveredRevisions(running.GetFrom()+1, last)
	if len(overtaken) == 0 || r.allProxiesHave(overtaken[len(overtaken)-1]) {
		return nil, nil
	}
	detail := fmt.Sprintf("the change would also deliver %s, %s", r.withAuthors(overtaken), r.waysOut(safeguard, overtaken))
	return []wire.FieldError{{Code: wire.CodeRolloutUnfinished, Detail: detail}}, nil
}

func refuseUnfinished(_ *Review, found []wire.FieldError) error {
	return problem.New(wire.CodeRolloutUnfinished, "nothing was written: %s", found[0].Detail)
}

// mayFix reports whether the write may be the fix for a rollout that has paused because it failed. A fix
// can be anywhere in the fleet. But if an operator keeps that pause, it has to edit the failed change.
func (r *Review) mayFix(rollout *fsmpb.Rollout) bool {
	hasFailed := rolloutstate.IsPaused(rollout) && rollout.GetCause() != fsmpb.Rollout_CAUSE_UNSPECIFIED
	if !hasFailed || !rolloutstate.IsPauseKept(rollout) {
		return hasFailed
	}
	spread, failed := r.revision(rollout.GetFrom()), r.revision(rollout.GetKeptSince())
	return slices.ContainsFunc(r.changed, func(c *fsmpb.Change) bool {
		isDerived := r.to.IsGenerated(c.GetName()) || c.GetTypeUrl() == fsm.TypeTranslationInputs
		return !isDerived && differsIn(spread, failed, c)
	})
}

// endedSafeguard returns the safeguard that the write ends for the changes of a rollout. That includes a
// kept pause that the leader would end, because the write adds a protection.
func (r *Review) endedSafeguard(rollout *fsmpb.Rollout) (fsmpb.Override_Safeguard, error) {
	const none = fsmpb.Override_SAFEGUARD_UNSPECIFIED
	if override := r.change.Override(); override != nil || !rolloutstate.IsPauseKept(rollout) {
		return override.GetSafeguard(), nil
	}
	next, _ := r.after.Rollout(r.change.Tenant, r.change.Fleet, r.to.Info.GetRevision())
	spread, paused := r.revision(rollout.GetFrom()), r.revision(rollout.GetKeptSince())
	remains := func(c *fsmpb.Change) bool { return isServed(c) && differsIn(spread, r.to, c) }
	if !rolloutstate.IsPauseKept(next) || !slices.ContainsFunc(fsm.Diff(spread, paused), remains) {
		return none, nil
	}
	if err := r.awaitTurn(); err != nil || !impact.Protects(paused, r.to) {
		return none, err
	}
	return fsmpb.Override_PAUSE, nil
}

// deliveredRevisions returns the revisions from first to last that change Envoy resources, and that the
// write does not undo.
func (r *Review) deliveredRevisions(first, last uint64) (numbers []uint64) {
	if r.change.Restores > 0 {
		last = min(last, r.change.Restores)
	}
	for n := first; n <= last; n++ {
		rev := r.revision(n)
		isForProxies := rev == nil || slices.ContainsFunc(rev.Info.GetChanged(), isServed)
		if isForProxies && n != r.to.Info.GetRevertOf() {
			numbers = append(numbers, n)
		}
	}
	return numbers
}

// allProxiesHave reports whether a safeguard no longer keeps a revision from any proxy. Disconnected
// proxies count while they are expected to return.
func (r *Review) allProxiesHave(revision uint64) bool {
	tenant, fleet := r.change.Tenant, r.change.Fleet
	delivery := r.change.Before.Delivery(tenant, fleet)
	hasProxies := false
	for p := range r.change.Before.ProxiesOf(tenant, fleet) {
		place := fsm.Place(tenant, fleet, p.GetId())
		if p.GetRetiredAt() != 0 || delivery.IsHeld(p.GetId(), place, p) {
			continue
		}
		if delivery.RevisionFor(p.GetId(), place, p) < revision {
			return false
		}
		hasProxies = true
	}
	// After a restore, the proxies may not be on record yet. One that no early step selects stands for them.
	return hasProxies || delivery.RevisionFor("", math.MaxUint64, &fsmpb.Proxy{}) >= revision
}

// withAuthors returns a list such as "revision 12 by ann and revision 13 by bob".
func (r *Review) withAuthors(numbers []uint64) string {
	var names []string
	for _, n := range numbers[:min(len(numbers), maxNamedRevisions)] {
		name := fmt.Sprint("revision ", n)
		if rev := r.revision(n); rev != nil {
			name += " by " + rev.Info.GetBy()
		}
		names = append(names, name)
	}
	if more := len(numbers) - len(names); more > 0 {
		names = append(names, fmt.Sprint(more, " more"))
	}
	last := len(names) - 1
	if last == 0 {
		return names[0]
	}
	return strings.Join(names[:last], ", ") + " and " + names[last]
}

// waysOut names a safeguard, and the commands after which the write passes.
func (r *Review) waysOut(safeguard fsmpb.Override_Safeguard, overtaken []uint64) string {
	command := func(words string) string {
		return fmt.Sprintf(`"ecpctl %s --fleet %s --tenant %s"`, words, r.change.Fleet, r.change.Tenant)
	}
	undo := command("rollout abort")
	if len(overtaken) == 1 { // otherwise, a revert would deliver the others
		undo += " or " + command(fmt.Sprint("revert ", overtaken[0]))
	}
	promote := command("rollout promote")
	switch safeguard {
	case fsmpb.Override_APPROVAL:
		return fmt.Sprintf("whose rollout needs an approval; first approve it with %s, or undo it with %s", promote, undo)
	case fsmpb.Override_BAKE:
		return fmt.Sprintf("whose rollout has bake time left; wait for it, advance it with %s, undo it with %s, "+
			"or skip the bake time with --strategy now", promote, undo)
	default:
		return fmt.Sprintf("whose rollout is paused; first continue it with %s or %s, or undo it with %s",
			command("rollout resume"), promote, undo)
	}
}

// revision returns one of the fleet's revisions before the write. It is nil for 0, or if it has left the history.
func (r *Review) revision(number uint64) *fsm.Revision {
	if number == 0 {
		return nil
	}
	rev, _ := r.change.Before.Revision(r.change.Tenant, r.change.Fleet, number)
	return rev
}

// differsIn reports whether two revisions, which may be nil, differ in the resource of a change.
func differsIn(a, b *fsm.Revision, c *fsmpb.Change) bool {
	old, _ := a.Resource(c.GetTypeUrl(), c.GetName())
	now, _ := b.Resource(c.GetTypeUrl(), c.GetName())
	return !bytes.Equal(old.GetHash(), now.GetHash())
}

func isServed(c *fsmpb.Change) bool { return fsm.IsServed(c.GetTypeUrl()) }
