package sitecheck

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/fsm/rolloutstate"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
	"github.com/org/envoy-control-plane/internal/probe"
	"github.com/org/envoy-control-plane/internal/revision/impact"
)

// planUndo decides how to repair the broken rules. If only faulty revisions have followed the last good
// one, the fleet simply rolls back to that. Otherwise planUndo adds a revert of the faulty ones to the
// verdict. An error says why neither may happen automatically.
func (e *evaluation) planUndo(ctx context.Context, v *fsmpb.RolloutVerdict) error {
	lastGood := v.Sites.LastGood
	target := e.revision(lastGood)
	if lastGood < max(e.fleet.Proof.Stable, 1) {
		return fmt.Errorf("the site last worked in revision %d, before the stable one", lastGood)
	}
	if target == nil {
		return fmt.Errorf("the site last worked in revision %d, which is no longer in the history", lastGood)
	}
	since := e.lineage.revisionsAfter(lastGood)
	faulty := slices.DeleteFunc(slices.Clone(since), func(n uint64) bool { return !e.isFaulty(n) })
	if len(faulty) == len(since) || !e.mayRevert() {
		if err := e.checkUndone(since); err != nil {
			return err
		}
		if refusal := e.checkHarmless(ctx, target); refusal != nil {
			return e.planDocumentRevert(ctx, v, since, refusal)
		}
		return nil
	}
	return e.planRevert(ctx, v, faulty)
}

// planRevert adds a revert of the faulty revisions to the verdict.
func (e *evaluation) planRevert(ctx context.Context, v *fsmpb.RolloutVerdict, faulty []uint64) error {
	if err := e.checkUndone(faulty); err != nil {
		return err
	}
	target, err := e.without(ctx, faulty)
	if err != nil {
		return err
	}
	if err := e.checkHarmless(ctx, target); err != nil {
		return err
	}
	v.Revert, v.Faulty = changeBetween(e.revision(e.fleet.Revision), target), faulty
	return nil
}

// mayRevert reports whether single revisions of the fleet can be undone. The Kubernetes controller
// expects a rollback: it is its fleets' only author, and applies the innocent changes again.
func (e *evaluation) mayRevert() bool {
	managed := e.fleet.Labels[kinds.LabelManagedBy] != ""
	return e.checker.PlanRevert != nil && !managed
}

// isFaulty reports whether a revision has changed where the requests of a broken rule go.
func (e *evaluation) isFaulty(n uint64) bool {
	if i := e.lineage.delivering(n); i >= 0 {
		s := e.lineage[i]
		if s.skipped != nil && !s.isCompared && !e.explainsFailure(s.to, s.diff()) {
			return false // one comparison clears all of the step's revisions
		}
	}
	if !e.explainsFailure(n, e.lineage.changesOf(e.state, e.fleet, n)) {
		return false
	}
	r, _ := e.state.Rollout(e.fleet.Tenant, e.fleet.Name, n)
	return WithRevert(e.state, r).GetRevertedBy() == 0 && !e.isOwnRevert(n) // together, those have changed nothing
}

// explainsFailure reports whether changes in revision n may have broken one of the broken rules.
func (e *evaluation) explainsFailure(n uint64, changes *diff) bool {
	return slices.ContainsFunc(e.rules, func(r *rule) bool {
		return r.result == fsmpb.SiteCheck_BROKEN && n > r.lastGood && changes.mayBreak(r)
	})
}

// isOwnRevert reports whether the site check has made a revision.
func (e *evaluation) isOwnRevert(n uint64) bool {
	for r := range e.state.Rollouts(e.fleet.Tenant, e.fleet.Name) {
		if WithRevert(e.state, r).RevertedBy == n {
			return true
		}
	}
	return false
}

// checkUndone refuses to undo an operator's response to a failure, which has no check that can roll back.
func (e *evaluation) checkUndone(revisions []uint64) error {
	for _, n := range slices.Backward(revisions) {
		r, _ := e.state.Rollout(e.fleet.Tenant, e.fleet.Name, n)
		if r.GetSites().GetMode() != fsmpb.SiteCheck_ROLLBACK && e.lineage.changesRules(n) {
			return fmt.Errorf("that would revert revision %d, which may be a rollback, a retry or an urgent change", n)
		}
	}
	return nil
}

// without returns the fleet's newest revision as it would be without the faulty ones.
func (e *evaluation) without(ctx context.Context, faulty []uint64) (*fsm.Revision, error) {
	f, st := e.fleet, e.state
	if len(faulty) == 0 {
		return nil, errors.New("no single revision explains the failures")
	}
	if r, _ := st.Rollout(f.Tenant, f.Name, f.Revision); isPausedCanary(r) {
		return nil, fmt.Errorf("that would end the pause of revision %d", f.Revision)
	}
	for _, n := range slices.Backward(faulty) {
		next, err := e.simulateRevert(ctx, st, n)
		if err != nil {
			return nil, err
		}
		st = next
	}
	return e.newestIn(st), nil
}

// isPausedCanary reports whether a rollout, which may be nil, has paused before it reached all proxies.
func isPausedCanary(r *fsmpb.Rollout) bool {
	return rolloutstate.IsPaused(r) && !rolloutstate.HasSpread(r)
}

// simulateRevert returns the state after a revert of revision n.
func (e *evaluation) simulateRevert(ctx context.Context, st *fsm.State, n uint64) (*fsm.State, error) {
	change, err := e.checker.PlanRevert(ctx, st, e.fleet.Tenant, e.fleet.Name, n)
	if err != nil {
		return nil, err
	}
	change.Force = true // the guards are for people
	command := &fsmpb.Command{Op: &fsmpb.Command_ChangeFleet{ChangeFleet: change}}
	next, results, _ := st.Apply(st.Index()+1, &fsmpb.Entry{Stamp: st.Stamp(), Commands: []*fsmpb.Command{command}})
	return next, fsm.ResultError(results[0])
}

func (e *evaluation) newestIn(st *fsm.State) *fsm.Revision {
	rev, _ := st.Revision(e.fleet.Tenant, e.fleet.Name, 0)
	return rev
}

// checkHarmless refuses to give the fleet the content of target if that could remove a protection, or
// send a rule back to a backend that is down.
func (e *evaluation) checkHarmless(ctx context.Context, target *fsm.Revision) error {
	newest := e.revision(e.fleet.Revision)
	undone := newDiff(target, newest)
	brokenKeys, brokenSites, brokenDetails := map[ruleKey]bool{}, map[string]bool{}, map[string]bool{}
	for _, r := range e.rules {
		if r.oldBackendFails() && undone.mayBreak(r) {
			return fmt.Errorf("it also moves %s, whose previous backend fails", r.key)
		}
		if r.result == fsmpb.SiteCheck_BROKEN {
			brokenKeys[r.key] = true
			brokenSites[r.key.site] = true
			brokenDetails[r.change.Detail] = true
		}
	}
	var alsoMoved []ruleKey
	for _, c := range undone.Changes {
		// TLS towards a backend is a protection, unless it is part of the error.
		partOfError := brokenSites[c.Site] || brokenDetails[c.Detail]
		if c.Aspects&impact.Protocol != 0 && !partOfError {
			return errors.New("it also changes the backend protocol of " + c.Site)
		}
		if key := (ruleKey{c.Site, c.Rule}); c.Aspects&breakingAspects != 0 && !brokenKeys[key] {
			alsoMoved = append(alsoMoved, key)
		}
	}
	if undone.Unsafe != "" {
		return errors.New(undone.Unsafe)
	}
	results := e.compare(ctx, newest, target, alsoMoved)
	for _, key := range alsoMoved {
		if result := results[key.forProbe()]; result.Verdict == probe.Worse {
			return fmt.Errorf("it also moves %s, whose previous backend fails: %s", key, result.Detail)
		}
	}
	return nil
}

// changeBetween returns the change that gives a fleet's newest revision the content of target.
func changeBetween(newest, target *fsm.Revision) *fsmpb.ChangeFleet {
	change := &fsmpb.ChangeFleet{
		Tenant: newest.Info.Tenant, Fleet: newest.Info.Fleet, Translated: true, TranslatedFrom: new(newest.Info.Index),
	}
	for _, c := range fsm.Diff(newest, target) {
		if res, ok := target.Resource(c.TypeUrl, c.Name); ok {
			change.Upsert = append(change.Upsert, res)
		} else {
			change.Delete = append(change.Delete, &fsmpb.ResourceKey{TypeUrl: c.TypeUrl, Name: c.Name})
		}
	}
	return change
}
