package review

import (
	"context"
	"fmt"
	"slices"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/fsm/rolloutstate"
	"github.com/org/envoy-control-plane/internal/revision/impact"
)

// This file finds the other changes that a write takes along, because a revision is a whole fleet.

// removedSites finds the sites that are newer than the target of a rollback.
func (r *Review) removedSites(context.Context) ([]wire.FieldError, error) {
	if r.intent.Kind != Rollback || r.from == r.to {
		return nil, nil
	}
	if err := r.awaitTurn(); err != nil {
		return nil, err
	}
	var details []string
	for _, name := range impact.RemovedSites(r.from, r.to) {
		details = append(details, fmt.Sprintf("the change removes the site %s, which the restored revision does not have", name))
	}
	return list(wire.CodeSiteRemoved, details, "the change removes further sites"), nil
}

// oldTranslation finds a rollback that undoes a retranslation.
func (r *Review) oldTranslation(ctx context.Context) ([]wire.FieldError, error) {
	restores := r.intent.Kind == Rollback || r.intent.Kind == Revert
	if !restores || r.from == r.to {
		return nil, nil
	}
	isOutdated := func(rev *fsm.Revision) bool { return r.deps.Translations.IsOutdated(ctx, r.change.Before, rev) }
	if !isOutdated(r.to) || isOutdated(r.from) {
		return nil, nil
	}
	detail := fmt.Sprintf("the change restores a translation from before an upgrade, which lacks this version's fixes, "+
		"including any to access control; to apply them again, run: ecpctl retranslate --fleet %s --tenant %s",
		r.change.Fleet, r.change.Tenant)
	return []wire.FieldError{{Code: wire.CodeOldTranslation, Detail: detail}}, nil
}

// queued finds a revision that has to wait until another rollout has baked.
func (r *Review) queued(context.Context) ([]wire.FieldError, error) {
	if r.from == nil || r.from == r.to {
		return nil, nil
	}
	tenant, fleet := r.change.Tenant, r.change.Fleet
	next, _ := r.after.Rollout(tenant, fleet, r.to.Info.GetRevision())
	bakes := func(step *fsmpb.StrategyStep) bool { return step.GetBakeMs() > 0 }
	if !rolloutstate.IsQueued(next) || !slices.ContainsFunc(next.GetStrategy().GetSteps(), bakes) {
		return nil, nil
	}
	detail := fmt.Sprintf("the change waits for the overdue rollout of revision %d, unless it restricts access; "+
		"to start it immediately, run: ecpctl rollout resume --fleet %s --tenant %s", next.GetBehind(), fleet, tenant)
	return []wire.FieldError{{Code: wire.CodeChangeQueued, Detail: detail}}, nil
}
