// Package assignment inspects the endpoints (ClusterLoadAssignments) of services. It finds the
// services that have lost all their endpoints, and the clusters that are affected.
package assignment

import (
	"net"
	"slices"
	"strconv"

	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// Last returns the most recent previous version of a service that has endpoints.
func Last(st *fsm.State, tenant, service string) (*fsmpb.Past, bool) {
	for p := range st.PastEndpoints(tenant, service) {
		if fsm.HasEndpoints(p.Endpoints.Body) {
			return p, true
		}
	}
	return nil, false
}

// Clusters returns the names of the clusters currently served to a fleet that get their endpoints
// from one of the services.
func Clusters(st *fsm.State, tenant, fleet string, services map[string]bool) []string {
	if len(services) == 0 {
		return nil
	}
	var names []string
	for _, res := range st.InService(tenant, fleet, fsm.TypeCluster) {
		if slices.ContainsFunc(res.References, func(r *fsmpb.Reference) bool {
			return r.Kind == fsmpb.Reference_ENDPOINTS && services[r.Name]
		}) {
			names = append(names, res.Name)
		}
	}
	slices.Sort(names) // a cluster may differ between revisions in service
	return slices.Compact(names)
}

// Emptied returns the services of a tenant that had endpoints and have none.
func Emptied(st *fsm.State, tenant string) map[string]bool {
	emptied := map[string]bool{}
	add := func(service string) {
		if _, ok := Last(st, tenant, service); ok {
			emptied[service] = true
		}
	}
	for e := range st.EndpointsOf(tenant, "") {
		if !fsm.HasEndpoints(e.Body) {
			add(e.Service)
		}
	}
	for p := range st.DeletedEndpoints(tenant, "") {
		add(p.Endpoints.Service)
	}
	return emptied
}

// Addresses returns the addresses of a ClusterLoadAssignment with their ports, in order.
func Addresses(body []byte) []string {
	var m endpointv3.ClusterLoadAssignment
	out := []string{}
	if proto.Unmarshal(body, &m) != nil {
		return out
	}
	for _, l := range m.Endpoints {
		for _, e := range l.LbEndpoints {
			switch a := e.GetEndpoint().GetAddress(); {
			case a.GetSocketAddress() != nil:
				out = append(out, net.JoinHostPort(a.GetSocketAddress().GetAddress(), strconv.Itoa(int(a.GetSocketAddress().GetPortValue()))))
			case a.GetPipe() != nil:
				out = append(out, a.GetPipe().GetPath())
			default:
				out = append(out, e.GetEndpointName())
			}
		}
	}
	return out
}
