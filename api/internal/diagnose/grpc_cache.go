package diagnose

import (
	"maps"
	"slices"
	"sync"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/proxyless"
	"github.com/org/envoy-control-plane/internal/revision/grpctarget"
)

// grpcTargetCache keeps the decoded targets of the fleets with gRPC clients between checkups. The zero
// value is empty, and it is safe for concurrent use.
type grpcTargetCache struct {
	mu sync.Mutex
	// tenants has the entries by tenant and fleet. No tenant's map is empty.
	tenants map[string]map[string]*fleetTargets
}

// fleetTargets has the targets of the revisions that a fleet's clients had in the last checkup.
type fleetTargets struct {
	mu      sync.Mutex
	targets []*grpctarget.Targets
}

func (c *grpcTargetCache) of(tenant, fleet string) *fleetTargets {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.tenants == nil {
		c.tenants = map[string]map[string]*fleetTargets{}
	}
	if c.tenants[tenant] == nil {
		c.tenants[tenant] = map[string]*fleetTargets{}
	}
	if c.tenants[tenant][fleet] == nil {
		c.tenants[tenant][fleet] = &fleetTargets{}
	}
	return c.tenants[tenant][fleet]
}

// retain drops a tenant's other fleets.
func (c *grpcTargetCache) retain(tenant string, keep func(fleet string) bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.tenants[tenant], func(fleet string, _ *fleetTargets) bool { return !keep(fleet) })
	if len(c.tenants[tenant]) == 0 {
		delete(c.tenants, tenant)
	}
}

// dropDeletedTenants is needed because no checkup calls retain for them.
func (c *grpcTargetCache) dropDeletedTenants(st *fsm.State) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for tenant := range c.tenants {
		if _, exists := st.Tenant(tenant); !exists {
			delete(c.tenants, tenant)
		}
	}
}

// failures returns the failing targets of each revision in turn.
func (f *fleetTargets) failures(
	revisions []*fsm.Revision, library proxyless.Library, endpointsOf func(string) *fsmpb.Endpoints,
) (all []grpctarget.Failure) {
	f.mu.Lock()
	defer f.mu.Unlock()
	previous := f.targets
	f.targets = nil
	for _, revision := range revisions {
		var targets *grpctarget.Targets
		if i := slices.IndexFunc(previous, func(t *grpctarget.Targets) bool { return t.Describes(revision, library) }); i >= 0 {
			targets = previous[i]
		} else {
			targets = grpctarget.Of(revision, library)
		}
		f.targets = append(f.targets, targets)
		all = append(all, targets.Failures(endpointsOf)...)
	}
	return all
}
