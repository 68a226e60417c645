package encoded

import (
	"bytes"
	"slices"
	"testing"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	tcpproxyv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/tcp_proxy/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

func TestFieldNumbers(t *testing.T) {
	type numbers map[protoreflect.Name]protoreflect.FieldNumber
	for _, c := range []struct {
		message proto.Message
		fields  numbers
	}{
		{&anypb.Any{}, numbers{"type_url": AnyType, "value": AnyValue}},
		{&wrapperspb.BoolValue{}, numbers{"value": WrappedValue}},
		{&corev3.TypedExtensionConfig{}, numbers{"typed_config": ExtensionConfig}},
		{&listenerv3.Listener{}, numbers{
			"filter_chains": ListenerChains, "api_listener": ListenerAPI, "default_filter_chain": ListenerDefaultChain,
		}},
		{&listenerv3.ApiListener{}, numbers{"api_listener": APIConfig}},
		{&listenerv3.FilterChain{}, numbers{
			"filter_chain_match": ChainMatch, "filters": ChainFilters, "transport_socket": ChainSocket,
			"name": ChainName,
		}},
		{&listenerv3.FilterChainMatch{}, numbers{"server_names": MatchServerNames}},
		{&corev3.TransportSocket{}, numbers{"typed_config": SocketConfig}},
		{&listenerv3.Filter{}, numbers{
			"name": FilterName, "typed_config": FilterConfig, "config_discovery": FilterDiscovery,
		}},
		{&corev3.ExtensionConfigSource{}, numbers{"config_source": DiscoverySource}},
		{&tcpproxyv3.TcpProxy{}, numbers{"stat_prefix": TCPProxyStats, "cluster": TCPProxyCluster}},
		{&hcmv3.HttpConnectionManager{}, numbers{
			"stat_prefix": ManagerStats, "rds": ManagerRDS, "route_config": ManagerTable,
			"http_filters": ManagerFilters, "scoped_routes": ManagerScopes,
		}},
		{&hcmv3.Rds{}, numbers{"config_source": RDSSource, "route_config_name": RDSName}},
		{&hcmv3.ScopedRoutes{}, numbers{
			"name": ScopesName, "rds_config_source": ScopesRDSSource, "scoped_route_configurations_list": ScopesList,
			"scoped_rds": ScopesSRDS,
		}},
		{&hcmv3.ScopedRouteConfigurationsList{}, numbers{"scoped_route_configurations": ListScopes}},
		{&hcmv3.ScopedRds{}, numbers{"scoped_rds_config_source": SRDSSource}},
		{&routev3.ScopedRouteConfiguration{}, numbers{
			"name": ScopeName, "route_configuration_name": ScopeTableName, "key": ScopeKey,
			"route_configuration": ScopeTable,
		}},
		{&routev3.ScopedRouteConfiguration_Key{}, numbers{"fragments": KeyFragments}},
		{&routev3.ScopedRouteConfiguration_Key_Fragment{}, numbers{"string_key": FragmentText}},
		{&routev3.RouteConfiguration{}, numbers{
			"name": TableName, "virtual_hosts": TableHosts, "vhds": TableVHDS,
			"max_direct_response_body_size_bytes": TableBodyLimit, "validate_clusters": TableValidateClusters,
		}},
		{&routev3.Vhds{}, numbers{"config_source": VHDSSource}},
		{&routev3.VirtualHost{}, numbers{
			"name": HostName, "domains": HostDomains, "routes": HostRoutes,
			"matcher": HostMatcher,
		}},
		{&routev3.Route{}, numbers{
			"match": RouteMatch, "route": RouteAction, "metadata": RouteMetadata,
			"direct_response": RouteResponse, "typed_per_filter_config": RouteFilters, "name": RouteName,
			"stat_prefix": RouteStats,
		}},
		{&routev3.DirectResponseAction{}, numbers{"status": ResponseStatus, "body": ResponseBody}},
		{&routev3.RouteAction{}, numbers{
			"cluster": ActionCluster, "weighted_clusters": ActionWeighted, "host_rewrite_literal": ActionHost,
		}},
		{&routev3.WeightedCluster{}, numbers{"clusters": WeightedItems}},
		{&routev3.WeightedCluster_ClusterWeight{}, numbers{"name": ItemName}},
		{&clusterv3.Cluster{}, numbers{
			"name": ClusterName, "eds_cluster_config": ClusterEDS, "alt_stat_name": ClusterStats,
			"load_assignment": ClusterAssignment, "common_lb_config": ClusterBalancing,
		}},
		{&clusterv3.Cluster_CommonLbConfig{}, numbers{"locality_weighted_lb_config": BalancingByLocality}},
		{&clusterv3.Cluster_EdsClusterConfig{}, numbers{"service_name": EDSService}},
		{&endpointv3.ClusterLoadAssignment{}, numbers{"endpoints": AssignmentLocalities}},
		{&endpointv3.LocalityLbEndpoints{}, numbers{"lb_endpoints": LocalityItems, "load_balancing_weight": LocalityWeight}},
		{&endpointv3.LbEndpoint{}, numbers{"endpoint": ItemEndpoint, "load_balancing_weight": ItemWeight}},
		{&endpointv3.Endpoint{}, numbers{"address": EndpointAddress}},
		{&hcmv3.HttpFilter{}, numbers{"name": FilterName}},
	} {
		message := c.message.ProtoReflect().Descriptor()
		for name, number := range c.fields {
			if want := message.Fields().ByName(name).Number(); number != want {
				t.Errorf("%s.%s has the number %d, not %d", message.Name(), name, want, number)
			}
		}
	}
}

// FuzzFields checks that no input makes the functions panic or disagree.
func FuzzFields(f *testing.F) {
	host := Marshal(&routev3.VirtualHost{Name: "a", RequireTls: 2, Routes: []*routev3.Route{{Name: "one"}, {}, {Name: "two"}}})
	f.Add(host)
	f.Add(host[:len(host)/2])
	f.Fuzz(func(t *testing.T, body []byte) {
		Uint(body, HostRoutes)
		if !bytes.Equal(Without(body), body) {
			t.Error("the fields do not add up to the message")
		}
		if Last(Without(body, HostRoutes), HostRoutes) != nil {
			t.Error("a route remains")
		}
		names := All(body, HostRoutes, RouteName)
		renamed := Replace(body, func([]byte) []byte { return []byte("x") }, HostRoutes, RouteName)
		want := slices.Repeat([][]byte{[]byte("x")}, len(names))
		if got := All(renamed, HostRoutes, RouteName); !slices.EqualFunc(got, want, bytes.Equal) {
			t.Errorf("%q became %q", names, got)
		}
	})
}
