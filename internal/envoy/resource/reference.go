package resource

import (
	"cmp"
	"net"
	"net/netip"
	"slices"
	"strconv"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	keyed "github.com/org/envoy-control-plane/internal/envoy/credentials"
	"github.com/org/envoy-control-plane/internal/envoy/xdscluster"
)

// references returns the names of other resources in a message, ordered by path.
func (d *Decoder) references(m protoreflect.Message) []*fsmpb.Reference {
	var out []*fsmpb.Reference
	at := &path{}
	add := func(kind fsmpb.Reference_Kind, name, field string, ours bool) {
		if name != "" {
			out = append(out, &fsmpb.Reference{Kind: kind, Name: name, Path: at.stored(field), Ours: ours})
		}
	}
	d.types.visit(at, m, func(m protoreflect.Message) {
		if service, ok := m.Interface().(*corev3.GrpcService_EnvoyGrpc); ok && service.GetClusterName() == xdscluster.Name {
			return // every generated bootstrap has this cluster
		}
		// The cluster of a configuration source is in the proxy's bootstrap.
		if name, ok := clusterFields[m.Descriptor().FullName()]; ok && !slices.Contains(at.steps, step{"api_config_source", aField}) {
			clusters(m, m.Descriptor().Fields().ByName(name), func(name, field string) { add(fsmpb.Reference_CLUSTER, name, field, false) })
		}
		if scope, ok := m.Interface().(*routev3.ScopedRouteConfiguration); ok {
			add(fsmpb.Reference_ROUTE, scope.GetRouteConfigurationName(), "route_configuration_name", true)
		}
		if filter, ok := m.Interface().(*corev3.TypedExtensionConfig); ok {
			for _, name := range keyed.FilterSecrets(filter.GetName()) {
				out = append(out, &fsmpb.Reference{Kind: fsmpb.Reference_SECRET, Name: name, Path: at.stored("name"), Inserted: true})
			}
		}
		discoveriesOf(m, func(x discovered) {
			if kind, ok := discoveredKinds[x.typeURL]; ok && fileOf(x.source) == "" {
				add(kind, x.name, x.field, isOurs(x.source))
			}
		})
	})
	slices.SortStableFunc(out, func(a, b *fsmpb.Reference) int { return cmp.Compare(a.GetPath(), b.GetPath()) })
	return out
}

// discoveredKinds are the kinds of references to what proxies ask a server for.
var discoveredKinds = map[string]fsmpb.Reference_Kind{
	fsm.TypeEndpoints: fsmpb.Reference_ENDPOINTS,
	fsm.TypeExtension: fsmpb.Reference_EXTENSION,
	fsm.TypeRoute:     fsmpb.Reference_ROUTE,
	fsm.TypeSecret:    fsmpb.Reference_SECRET,
}

// clusterFields are the fields that name a cluster. Clusters that a request header or a plugin chooses
// are not known.
var clusterFields = map[protoreflect.FullName]protoreflect.Name{
	"envoy.config.core.v3.GrpcService.EnvoyGrpc":                                                        "cluster_name",
	"envoy.config.core.v3.HttpUri":                                                                      "cluster",
	"envoy.config.route.v3.RouteAction":                                                                 "cluster",
	"envoy.config.route.v3.RouteAction.RequestMirrorPolicy":                                             "cluster",
	"envoy.config.route.v3.WeightedCluster.ClusterWeight":                                               "name",
	"envoy.config.trace.v3.DatadogConfig":                                                               "collector_cluster",
	"envoy.config.trace.v3.LightstepConfig":                                                             "collector_cluster",
	"envoy.config.trace.v3.ZipkinConfig":                                                                "collector_cluster",
	"envoy.extensions.access_loggers.fluentd.v3.FluentdAccessLogConfig":                                 "cluster",
	"envoy.extensions.clusters.aggregate.v3.ClusterConfig":                                              "clusters",
	"envoy.extensions.filters.network.dubbo_proxy.v3.RouteAction":                                       "cluster",
	"envoy.extensions.filters.network.generic_proxy.action.v3.RouteAction":                              "cluster",
	"envoy.extensions.filters.network.redis_proxy.v3.RedisProxy.PrefixRoutes.Route":                     "cluster",
	"envoy.extensions.filters.network.redis_proxy.v3.RedisProxy.PrefixRoutes.Route.ReadCommandPolicy":   "cluster",
	"envoy.extensions.filters.network.redis_proxy.v3.RedisProxy.PrefixRoutes.Route.RequestMirrorPolicy": "cluster",
	"envoy.extensions.filters.network.tcp_proxy.v3.TcpProxy":                                            "cluster",
	"envoy.extensions.filters.network.tcp_proxy.v3.TcpProxy.WeightedCluster.ClusterWeight":              "name",
	"envoy.extensions.filters.network.thrift_proxy.v3.RouteAction":                                      "cluster",
	"envoy.extensions.filters.network.thrift_proxy.v3.RouteAction.RequestMirrorPolicy":                  "cluster",
	"envoy.extensions.filters.network.thrift_proxy.v3.WeightedCluster.ClusterWeight":                    "name",
	"envoy.extensions.filters.udp.udp_proxy.v3.Route":                                                   "cluster",
	"envoy.extensions.filters.udp.udp_proxy.v3.UdpProxyConfig":                                          "cluster",
}

// isOurs reports whether a source is this control plane, not an agent beside the proxy or another server.
func isOurs(s *corev3.ConfigSource) bool {
	return s.GetAds() != nil || s.GetSelf() != nil ||
		slices.ContainsFunc(s.GetApiConfigSource().GetGrpcServices(), func(g *corev3.GrpcService) bool {
			return g.GetEnvoyGrpc().GetClusterName() == xdscluster.Name
		})
}

func clusters(m protoreflect.Message, f protoreflect.FieldDescriptor, add func(name, field string)) {
	if !f.IsList() {
		add(m.Get(f).String(), f.TextName())
		return
	}
	for i := range m.Get(f).List().Len() {
		add(m.Get(f).List().Get(i).String(), indexed(f.TextName(), i))
	}
}

// binds returns the addresses that a listener binds, "tcp/0.0.0.0:80".
func binds(m protoreflect.Message) []string {
	l, ok := m.Interface().(*listenerv3.Listener)
	old := l.GetDeprecatedV1().GetBindToPort() //nolint:staticcheck // Envoy still obeys it
	if !ok || off(l.GetBindToPort()) || off(old) {
		return nil
	}
	addresses := []*corev3.Address{l.GetAddress()}
	for _, a := range l.GetAdditionalAddresses() {
		addresses = append(addresses, a.GetAddress())
	}
	var out []string
	for _, a := range addresses {
		if bind := bindOf(a); bind != "" {
			out = append(out, bind)
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

func off(b *wrapperspb.BoolValue) bool { return b != nil && !b.GetValue() }

func bindOf(a *corev3.Address) string {
	if pipe := a.GetPipe().GetPath(); pipe != "" {
		return "unix/" + pipe
	}
	socket := a.GetSocketAddress()
	if socket.GetPortValue() == 0 { // none, or a free one
		return ""
	}
	transport := "tcp/"
	if socket.GetProtocol() == corev3.SocketAddress_UDP {
		transport = "udp/"
	}
	host := socket.GetAddress()
	if ip, err := netip.ParseAddr(host); err == nil {
		host = ip.Unmap().String()
	}
	bind := transport + net.JoinHostPort(host, strconv.FormatUint(uint64(socket.GetPortValue()), 10))
	if namespace := socket.GetNetworkNamespaceFilepath(); namespace != "" {
		bind += "@" + namespace
	}
	return bind
}
