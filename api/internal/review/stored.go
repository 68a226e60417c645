package review

import (
	"context"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
)

// OfStored returns the review of the difference between two stored revisions, as if it were a dry run.
// from may be nil. Only [Review.Impact] and [Review.StoredFindings] apply to it.
func OfStored(deps Deps, st *fsm.State, from, to *fsm.Revision) *Review {
	r := New(deps, Intent{DryRun: true})
	scope := Scope{Tenant: to.Info.GetTenant(), Fleet: to.Info.GetFleet()}
	r.attempt = attempt{change: Change{Scope: scope, Before: st}, after: st, from: from, to: to}
	return r
}

// StoredFindings repeats the checks that need neither the request nor a probe. It lists every removed
// protection, because a revision does not record which ones its author has named.
func (r *Review) StoredFindings(ctx context.Context) ([]wire.FieldError, error) {
	c, err := r.compare(ctx)
	if err != nil {
		return nil, err
	}
	all := r.removedProtections(c)
	for _, find := range []func(context.Context) ([]wire.FieldError, error){r.bypasses, r.exposedCredentials} {
		found, err := find(ctx)
		if err != nil {
			return nil, err
		}
		all = append(all, found...)
	}
	return all, nil
}
