package review

import (
	"context"
	"fmt"
	"slices"

	"github.com/org/envoy-control-plane/api/wire"
)

// unrecordedProxies finds a rollout that may not know all of its proxies.
func (r *Review) unrecordedProxies(context.Context) ([]wire.FieldError, error) {
	if r.from == r.to || r.after.CanRecordProxy(r.change.Tenant) {
		return nil, nil
	}
	detail := fmt.Sprintf("the quota for proxy records of tenant %q is exhausted, and the rollout cannot protect proxies "+
		"without a record: they are never canaries, and their rejections cause no rollback; "+
		"raise the nodes' --state-budget", r.change.Tenant)
	return []wire.FieldError{{Code: wire.CodeProxiesUnrecorded, Detail: detail}}, nil
}

// skippedSteps finds the steps that a rollout omits, because their selectors match no proxy.
func (r *Review) skippedSteps(context.Context) ([]wire.FieldError, error) {
	if !slices.ContainsFunc(r.changed, isServed) {
		return nil, nil
	}
	rollout, _ := r.after.Rollout(r.change.Tenant, r.change.Fleet, r.to.Info.GetRevision())
	var details []string
	for _, i := range r.after.EmptySteps(rollout) {
		step := rollout.GetStrategy().GetSteps()[i]
		skipped := fmt.Sprintf("step %d of its strategy", i+1)
		if step.GetApproval() {
			skipped += " and that step's approval"
		}
		details = append(details, fmt.Sprintf("the rollout skips %s, because no proxy that matches %q is available; "+
			"to list the proxies, run: ecpctl proxies list --fleet %s --tenant %s",
			skipped, step.GetSelector(), r.change.Fleet, r.change.Tenant))
	}
	return list(wire.CodeStepSkipped, details, "the rollout skips further steps"), nil
}
