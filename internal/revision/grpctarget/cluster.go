package grpctarget

import (
	"cmp"
	"fmt"
	"slices"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	aggregatev3 "github.com/envoyproxy/go-control-plane/envoy/extensions/clusters/aggregate/v3"
	typev3 "github.com/envoyproxy/go-control-plane/envoy/type/v3"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/proxyless"
)

// cluster returns the paths through a cluster. fromType and from identify the resource that refers to it.
func (w *walker) cluster(fromType, from, name string) *paths {
	if known := w.clusters[name]; known != nil {
		return known
	}
	resource, exists := w.revision.Resource(fsm.TypeCluster, name)
	if !exists {
		return refersToMissing(fromType, from, fsm.TypeCluster, name)
	}
	w.clusters[name] = &paths{open: true} // A cycle of aggregates is not judged.
	w.clusters[name] = w.decodeCluster(resource)
	return w.clusters[name]
}

func (w *walker) decodeCluster(resource *fsmpb.Resource) *paths {
	name := resource.GetName()
	cluster := &clusterv3.Cluster{}
	if proto.Unmarshal(resource.GetBody(), cluster) != nil {
		return &paths{open: true}
	}
	aggregate := &aggregatev3.ClusterConfig{}
	if cluster.GetClusterType().GetTypedConfig().UnmarshalTo(aggregate) == nil {
		return w.aggregate(name, aggregate.GetClusters())
	}
	switch {
	case allowsNoRequest(cluster.GetCircuitBreakers()):
		return &paths{fault: faultOf(fsm.TypeCluster, name, "has a circuit breaker with max_requests 0")}
	case cluster.GetType() == clusterv3.Cluster_EDS:
		return &paths{services: []string{cmp.Or(cluster.GetEdsClusterConfig().GetServiceName(), name)}}
	}
	return &paths{open: true}
}

func (w *walker) aggregate(name string, members []string) *paths {
	all := &paths{}
	for _, member := range members {
		one := w.cluster(fsm.TypeCluster, name, member)
		// grpc-go uses no member while one is missing, whereas C-core skips it.
		if one.missing && w.library == proxyless.Go {
			return one
		}
		all.add(one)
	}
	return all.compact()
}

// allowsNoRequest reads only the first thresholds of the default priority, as gRPC does.
func allowsNoRequest(breakers *clusterv3.CircuitBreakers) bool {
	for _, thresholds := range breakers.GetThresholds() {
		if thresholds.GetPriority() == corev3.RoutingPriority_DEFAULT {
			return thresholds.GetMaxRequests() != nil && thresholds.GetMaxRequests().GetValue() == 0
		}
	}
	return false
}

// judgeEndpoints returns nil if gRPC sends calls to one of a service's endpoints.
func judgeEndpoints(service string, endpoints *fsmpb.Endpoints) *Fault {
	fault := func(predicate string) *Fault {
		return &Fault{TypeURL: fsm.TypeEndpoints, Name: service, Reason: fmt.Sprintf("service %q %s", service, predicate)}
	}
	body, _ := fsm.ServedEndpoints(endpoints)
	if !fsm.HasEndpoints(body) {
		return fault("has no endpoints")
	}
	assignment := &endpointv3.ClusterLoadAssignment{}
	if proto.Unmarshal(body, assignment) != nil {
		return nil
	}
	if slices.ContainsFunc(assignment.GetPolicy().GetDropOverloads(), dropsEverything) {
		return fault("has a drop_overloads policy of 100%")
	}
	reason := "has no healthy endpoint in lb_endpoints"
	for _, locality := range assignment.GetEndpoints() {
		if !slices.ContainsFunc(locality.GetLbEndpoints(), isHealthy) {
			continue
		}
		if locality.GetLoadBalancingWeight().GetValue() > 0 {
			return nil
		}
		reason = "has healthy endpoints only in localities without a load_balancing_weight, which gRPC ignores"
	}
	return fault(reason)
}

// isHealthy is stricter than Envoy, which also uses degraded endpoints, and all of them if none is healthy.
func isHealthy(endpoint *endpointv3.LbEndpoint) bool {
	status := endpoint.GetHealthStatus()
	return status == corev3.HealthStatus_UNKNOWN || status == corev3.HealthStatus_HEALTHY
}

func dropsEverything(drop *endpointv3.ClusterLoadAssignment_Policy_DropOverload) bool {
	share := drop.GetDropPercentage()
	switch share.GetDenominator() {
	case typev3.FractionalPercent_HUNDRED:
		return share.GetNumerator() >= 100
	case typev3.FractionalPercent_TEN_THOUSAND:
		return share.GetNumerator() >= 10_000
	default:
		return share.GetNumerator() >= 1_000_000
	}
}
