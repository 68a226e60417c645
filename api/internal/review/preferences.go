package review

import (
	"context"
	"fmt"
	"slices"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/nearest"
)

// ineffectivePreferences finds the clusters whose preference for the nearest endpoints does not work, among
// those that the write changes and those whose endpoints it writes.
func (r *Review) ineffectivePreferences(context.Context) ([]wire.FieldError, error) {
	var details []string
	advisor := nearest.NewAdvisor(r.after, r.change.Tenant, r.change.Fleet)
	for _, change := range r.changed {
		if change.TypeUrl != fsm.TypeCluster {
			continue
		}
		cluster, _ := r.to.Resource(fsm.TypeCluster, change.Name)
		details = append(details, describeIneffective(advisor, r.change.Fleet, cluster)...)
		for _, pitfall := range nearest.Pitfalls(r.to, cluster) {
			details = append(details, fmt.Sprintf("cluster %s prefers the nearest endpoints, but %s", change.Name, pitfall))
		}
	}
	for _, fleet := range r.users(fsmpb.Reference_ENDPOINTS, r.change.Services...) {
		revision, exists := r.after.Revision(r.change.Tenant, fleet, 0)
		if !exists {
			continue
		}
		advisor := nearest.NewAdvisor(r.after, r.change.Tenant, fleet)
		for cluster := range revision.Resources(fsm.TypeCluster) {
			if slices.Contains(r.change.Services, nearest.ServiceOf(cluster)) {
				details = append(details, describeIneffective(advisor, fleet, cluster)...)
			}
		}
	}
	slices.Sort(details)
	return list(wire.CodePreferenceIneffective, slices.Compact(details), "further preferences do not work"), nil
}

// describeIneffective returns at most one description.
func describeIneffective(advisor *nearest.Advisor, fleet string, cluster *fsmpb.Resource) []string {
	reason := advisor.WhyIneffective(cluster)
	if reason == "" {
		return nil
	}
	return []string{fmt.Sprintf("the preference for the nearest endpoints has no effect for cluster %s of fleet %s: %s",
		cluster.Name, fleet, reason)}
}
