package gateway

import (
	"slices"
	"strconv"
	"strings"
	"time"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	upstreamhttpv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/upstreams/http/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/gateway/generated"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
)

const (
	connectTimeout = 5 * time.Second
	// backendIdleTimeout makes Envoy close an unused HTTP/1.1 connection before the backend does, which
	// Node.js, Apache and Uvicorn do after 5 s. A request that is sent just then would get 503.
	backendIdleTimeout = 4 * time.Second
	// circuitBreakerLimit replaces Envoy's defaults, which would allow a backend only 1,024
	// WebSockets, and only three concurrent retries when one of its hosts is down.
	circuitBreakerLimit = 100_000
)

// share is a cluster with its weight.
type share struct {
	cluster string
	weight  uint32
}

// addShare merges references to the same cluster.
func addShare(shares []share, cluster string, weight uint32) []share {
	if i := slices.IndexFunc(shares, func(s share) bool { return s.cluster == cluster }); i >= 0 {
		shares[i].weight += weight
		return shares
	}
	return append(shares, share{cluster, weight})
}

// cluster returns the name of the cluster through which a listener reaches a backend, and generates
// it if necessary. It returns "" if the backend is nil or its TLS configuration is invalid. rp may be nil.
func (g *generator) cluster(be *backend, l *listener, uses *usage, rp *routePolicies) string {
	if be == nil || g.err != nil {
		return ""
	}
	if be.rawCluster != "" {
		uses.refer(fsmpb.Reference_CLUSTER, be.rawCluster)
		return be.rawCluster
	}
	be = rp.withProtocol(be)
	gw, policy, protocol, suffix := l.port.gateway, be.policy, be.protocol, ""
	if l.usesTLS() && !l.terminatesTLS() { // the client's TLS session extends to the backend
		policy = nil
	}
	if policy != nil {
		if policy.invalid || gw.invalidClientCertificate {
			return ""
		}
		if protocol == protocolTCP {
			protocol = protocolTLS
		}
		if gw.clientCertificate != "" {
			suffix = gw.id[len(gw.kind):] // "/NAMESPACE/NAME"
		}
	}
	if rp != nil {
		suffix += rp.clusterSuffix
	}
	if c := &be.cluster; c.protocol != protocol || c.suffix != suffix { // each listener of a route asks again
		c.protocol, c.suffix = protocol, suffix
		c.name = be.clusterName(protocol) + suffix
	}
	name := be.cluster.name
	uses.refer(fsmpb.Reference_CLUSTER, name)
	if !g.has(fsm.TypeCluster, name) {
		g.addCluster(name, be, policy, gw, rp)
	}
	return name
}

func (be *backend) clusterName(protocol string) string {
	if be.service.isBackend() {
		return generated.BackendCluster(be.service.namespace, be.service.name, protocol)
	}
	return generated.ServiceCluster(be.service.namespace, be.service.name, int(be.port), protocol)
}

func (g *generator) addCluster(name string, be *backend, policy *tlsPolicy, gw *gateway, rp *routePolicies) {
	if policy != nil || rp.editsClusters() {
		c, uses := g.newCluster(name, be, policy, gw, rp)
		g.charge(len(g.add(fsm.TypeCluster, name, g.marshal(c), uses).Body))
		return
	}
	g.addCached(be.clusterKey(name), be.documents(), func() *fsmpb.Resource {
		c, uses := g.newCluster(name, be, nil, nil, nil)
		return newResource(fsm.TypeCluster, name, g.marshal(c), uses)
	})
}

// clusterKey encodes everything that [generator.newCluster] reads for a cluster without policies.
func (be *backend) clusterKey(name string) string {
	parts := []string{"cluster", name, be.protocol, be.endpoints}
	for _, a := range be.addresses {
		parts = append(parts, a.Host, strconv.FormatUint(uint64(a.Port), 10))
	}
	return strings.Join(parts, "\x00")
}

// documents returns the ID of the backend's Service, if that has a document.
func (be *backend) documents() []string {
	if be.service.spec == nil {
		return nil
	}
	return []string{be.service.id()}
}

func (g *generator) newCluster(name string, be *backend, policy *tlsPolicy, gw *gateway, rp *routePolicies) (*clusterv3.Cluster, *usage) {
	limit, uses := wrapperspb.UInt32(circuitBreakerLimit), newUsage(be.documents()...)
	c := &clusterv3.Cluster{
		Name: name, AltStatName: altStatName(name),
		ConnectTimeout: durationpb.New(connectTimeout), PerConnectionBufferLimitBytes: wrapperspb.UInt32(connectionBufferBytes),
		CircuitBreakers: &clusterv3.CircuitBreakers{Thresholds: []*clusterv3.CircuitBreakers_Thresholds{{
			MaxConnections: limit, MaxPendingRequests: limit, MaxRequests: limit, MaxRetries: limit,
		}}},
	}
	if be.endpoints != "" {
		uses.refer(fsmpb.Reference_ENDPOINTS, be.endpoints)
		c.ClusterDiscoveryType = &clusterv3.Cluster_Type{Type: clusterv3.Cluster_EDS}
		c.EdsClusterConfig = &clusterv3.Cluster_EdsClusterConfig{EdsConfig: ads(), ServiceName: be.endpoints}
	} else {
		setAddresses(c, be.addresses)
	}
	if be.protocol != protocolUDP {
		c.OutlierDetection = ejectUnreachableHosts()
	}
	if options := httpOptions(be.protocol); options != nil {
		c.TypedExtensionProtocolOptions = map[string]*anypb.Any{string(proto.MessageName(options)): g.pack(options)}
	}
	if policy != nil {
		uses.documents = append(uses.documents, policy.id)
		c.TransportSocket = g.upstreamTLS(policy, be.protocol, gw, uses)
	}
	rp.editCluster(g, c, be, uses)
	return c, uses
}

// statName replaces the dots in a name, because Envoy splits the names of statistics at dots to extract
// labels. Hostnames and the names of documents have no underscores, so they stay distinct.
func statName(name string) string { return strings.ReplaceAll(name, ".", "_") }

// altStatName returns "" for a cluster whose name needs no replacement.
func altStatName(name string) string {
	if !strings.Contains(name, ".") {
		return ""
	}
	return statName(name)
}

// httpOptions returns a cluster's HTTP options, or nil if its protocol is not HTTP.
func httpOptions(protocol string) *upstreamhttpv3.HttpProtocolOptions {
	explicit := &upstreamhttpv3.HttpProtocolOptions_ExplicitHttpConfig{}
	options := &upstreamhttpv3.HttpProtocolOptions{
		UpstreamProtocolOptions:   &upstreamhttpv3.HttpProtocolOptions_ExplicitHttpConfig_{ExplicitHttpConfig: explicit},
		CommonHttpProtocolOptions: &corev3.HttpProtocolOptions{MaxHeadersCount: wrapperspb.UInt32(maxHeaderCount)},
	}
	switch protocol {
	case protocolHTTP:
		explicit.ProtocolConfig = &upstreamhttpv3.HttpProtocolOptions_ExplicitHttpConfig_HttpProtocolOptions{
			HttpProtocolOptions: &corev3.Http1ProtocolOptions{},
		}
		options.CommonHttpProtocolOptions.IdleTimeout = durationpb.New(backendIdleTimeout)
	case protocolHTTP2:
		explicit.ProtocolConfig = &upstreamhttpv3.HttpProtocolOptions_ExplicitHttpConfig_Http2ProtocolOptions{
			Http2ProtocolOptions: http2Options(backendStreamWindow, backendConnectionWindow),
		}
	default:
		return nil
	}
	return options
}

// setAddresses makes c a static cluster, or a DNS cluster if any address is a name.
func setAddresses(c *clusterv3.Cluster, addresses []kinds.Address) {
	discovery, group := clusterv3.Cluster_STATIC, &endpointv3.LocalityLbEndpoints{}
	for _, a := range addresses {
		if !a.IsIP() {
			discovery, c.DnsLookupFamily = clusterv3.Cluster_STRICT_DNS, clusterv3.Cluster_V4_PREFERRED
		}
		group.LbEndpoints = append(group.LbEndpoints, &endpointv3.LbEndpoint{
			HostIdentifier: &endpointv3.LbEndpoint_Endpoint{Endpoint: &endpointv3.Endpoint{Address: socketAddress(a)}},
		})
	}
	// A server on localhost may have bound only ::1, as Node.js does. A logical host tries both.
	if len(addresses) == 1 && addresses[0].Host == "localhost" {
		discovery, c.DnsLookupFamily = clusterv3.Cluster_LOGICAL_DNS, clusterv3.Cluster_ALL
	}
	c.ClusterDiscoveryType = &clusterv3.Cluster_Type{Type: discovery}
	c.LoadAssignment = &endpointv3.ClusterLoadAssignment{ClusterName: c.Name, Endpoints: []*endpointv3.LocalityLbEndpoints{group}}
}

// ejectUnreachableHosts ejects hosts after connection failures, but never because of their
// responses: a URL that returns errors must not take a healthy host out of service. Envoy counts
// timeouts and resets as connection failures, and has no setting to tell them apart.
func ejectUnreachableHosts() *clusterv3.OutlierDetection {
	off := wrapperspb.UInt32(0)
	return &clusterv3.OutlierDetection{
		SplitExternalLocalOriginErrors: true, ConsecutiveLocalOriginFailure: wrapperspb.UInt32(3),
		EnforcingConsecutive_5Xx: off, EnforcingSuccessRate: off, EnforcingLocalOriginSuccessRate: off,
		Interval: durationpb.New(2 * time.Second), BaseEjectionTime: durationpb.New(5 * time.Second),
		MaxEjectionTime: durationpb.New(30 * time.Second), MaxEjectionPercent: wrapperspb.UInt32(50),
	}
}

const unavailableClusterName = fsm.GeneratedPrefix + "unavailable"

// unavailableCluster returns the name of a cluster that has no endpoints.
func (g *generator) unavailableCluster(uses *usage) string {
	const name = unavailableClusterName
	uses.refer(fsmpb.Reference_CLUSTER, name)
	if !g.has(fsm.TypeCluster, name) {
		c := &clusterv3.Cluster{Name: name}
		setAddresses(c, nil)
		g.add(fsm.TypeCluster, name, g.marshal(c), newUsage())
	}
	return name
}
