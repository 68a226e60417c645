package review

import (
	"context"
	"slices"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/fsm/rolloutstate"
)

// unusableLiveData finds the written secrets and endpoints that cannot work for a fleet that uses them.
// They reach the proxies without a rollout, so nothing would roll them back.
func (r *Review) unusableLiveData(context.Context) ([]wire.FieldError, error) {
	var services []string
	for _, service := range r.change.RejectedServices {
		old, _ := r.change.Before.Endpoints(r.change.Tenant, service)
		now, _ := r.after.Endpoints(r.change.Tenant, service)
		if old != now && slices.ContainsFunc(r.users(fsmpb.Reference_ENDPOINTS, service), r.isGuarded) {
			services = append(services, service)
		}
	}
	rejected, err := r.rejectedEndpoints(services)
	return slices.Concat(r.secretsOfWrongKind(r.isGuarded), r.secretsWithoutKey(r.isGuarded), rejected), err
}

// isGuarded reports whether unusable data is refused for a fleet. The Kubernetes controller must be able
// to copy any state, such as a Secret from which the last API key was revoked.
func (r *Review) isGuarded(fleet string) bool {
	f, exists := r.after.Fleet(r.change.Tenant, fleet)
	return exists && r.intent.HasFleet(fleet) && !rolloutstate.IsManaged(f)
}
