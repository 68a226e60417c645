package review

import (
	"context"
	"fmt"
	"slices"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// sharedServices finds the services that a fleet starts to use, although they concern another team.
// Services have no owner: a fleet's operator may write one while no other fleet refers to it.
func (r *Review) sharedServices(context.Context) ([]wire.FieldError, error) {
	services := r.addedServices()
	users := r.earlierUsers(services)
	var details []string
	for _, service := range services {
		switch others := users[service]; {
		case slices.Contains(others, r.change.Fleet):
		case len(others) == 0 && r.writtenForOtherFleet(service):
			details = append(details, fmt.Sprintf("the operator of another fleet wrote the endpoints of service %s last, and fleet %s "+
				"will send requests to them; to check them, run: ecpctl endpoints get %s --tenant %s",
				service, r.change.Fleet, wire.ShellWord(service), r.change.Tenant))
		case len(others) > 0 && !r.intent.HasFleet(""): // an operator of the whole tenant decides who shares what
			details = append(details, fmt.Sprintf("%s already uses service %s; while fleet %s uses it too, the operator of only "+
				"one fleet cannot change its endpoints; unless you mean the same backend, choose another service name",
				r.describeUser(others), service, r.change.Fleet))
		}
	}
	return list(wire.CodeSharedService, details, "the change refers to further services of other fleets"), nil
}

// earlierUsers returns the fleets that use some services without the change, by service.
func (r *Review) earlierUsers(services []string) map[string][]string {
	users := r.change.Before.FleetsUsing(r.change.Tenant, fsmpb.Reference_ENDPOINTS, services)
	if !r.isStored || len(services) == 0 {
		return users
	}
	wasUsed := map[string]bool{}
	for cluster := range r.from.Resources(fsm.TypeCluster) {
		for _, ref := range cluster.GetReferences() {
			if ref.GetKind() == fsmpb.Reference_ENDPOINTS {
				wasUsed[ref.GetName()] = true
			}
		}
	}
	for service, fleets := range users {
		if !wasUsed[service] {
			users[service] = slices.DeleteFunc(fleets, func(name string) bool { return name == r.change.Fleet })
		}
	}
	return users
}

// addedServices returns the sorted services that a changed resource refers to, and did not before.
func (r *Review) addedServices() (services []string) {
	for _, change := range r.changed {
		old, _ := r.from.Resource(change.GetTypeUrl(), change.GetName())
		now, _ := r.to.Resource(change.GetTypeUrl(), change.GetName())
		for _, ref := range now.GetReferences() {
			if ref.GetKind() == fsmpb.Reference_ENDPOINTS && (old == nil || !fsm.Refers(old, ref.GetKind(), ref.GetName())) {
				services = append(services, ref.GetName())
			}
		}
	}
	slices.Sort(services)
	return slices.Compact(services)
}

// writtenForOtherFleet reports whether a service's endpoints are from somebody who did not operate this fleet.
func (r *Review) writtenForOtherFleet(service string) bool {
	row, _ := r.after.Endpoints(r.change.Tenant, service)
	operated := fsm.WrittenByHand(row).GetWithin()
	return len(operated) > 0 && !slices.Contains(operated, r.change.Fleet)
}

// describeUser names one of some fleets, if it is the caller's.
func (r *Review) describeUser(fleets []string) string {
	if i := slices.IndexFunc(fleets, r.intent.HasFleet); i >= 0 {
		return "fleet " + fleets[i]
	}
	return "another fleet"
}
