package probe

import (
	"bytes"
	"time"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"
	httpv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/upstreams/http/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protopath"
	"google.golang.org/protobuf/reflect/protorange"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/probe/probename"
)

// copyCluster returns a cluster that connects as the original does, but always to its first address.
func copyCluster(name string, original *clusterv3.Cluster) *clusterv3.Cluster {
	c := proto.CloneOf(original)
	c.Name = name
	c.AltStatName = probename.Prefix
	if c.GetType() == clusterv3.Cluster_EDS {
		c.ClusterDiscoveryType = &clusterv3.Cluster_Type{Type: clusterv3.Cluster_STATIC}
	}
	c.EdsClusterConfig = nil
	endpoint := firstEndpoint(c)
	endpoint.HealthStatus = corev3.HealthStatus_UNKNOWN
	c.LoadAssignment = assignment(name, endpoint)
	c.ConnectTimeout = durationpb.New(atMost(c.GetConnectTimeout(), patience))
	// While a cluster waits for a silent name server, Envoy applies no other clusters.
	c.WaitForWarmOnInit = wrapperspb.Bool(false)

	// These could keep the request from the address, or open further connections.
	c.HealthChecks = nil
	c.OutlierDetection = nil
	c.CircuitBreakers = nil
	c.PreconnectPolicy = nil
	c.LbPolicy = clusterv3.Cluster_ROUND_ROBIN
	c.LbConfig = nil
	c.LbSubsetConfig = nil
	c.CommonLbConfig = nil
	c.LoadBalancingPolicy = nil
	c.LrsServer = nil
	simplifyHTTPOptions(c)
	return c
}

// simplifyHTTPOptions removes two settings that would distort the result. A cluster's own HTTP filters
// expect the work of the listener's, which a probe does not pass. And Envoy 1.36 applies the idle timeout
// to a connection that is still opening, which would hide that its packets are dropped.
func simplifyHTTPOptions(c *clusterv3.Cluster) {
	c.CommonHttpProtocolOptions = nil //nolint:staticcheck // Envoy still accepts the field
	for _, config := range c.GetTypedExtensionProtocolOptions() {
		var options httpv3.HttpProtocolOptions
		if config.UnmarshalTo(&options) != nil {
			continue
		}
		options.HttpFilters = nil
		if common := options.GetCommonHttpProtocolOptions(); common != nil {
			common.IdleTimeout = nil
		}
		_ = config.MarshalFrom(&options) // it has just been decoded
	}
}

// atMost returns a timeout, or the limit if the timeout is longer, unset or disabled.
func atMost(timeout *durationpb.Duration, limit time.Duration) time.Duration {
	if d := timeout.AsDuration(); d > 0 {
		return min(d, limit)
	}
	return limit
}

func assignment(cluster string, endpoint *endpointv3.LbEndpoint) *endpointv3.ClusterLoadAssignment {
	return &endpointv3.ClusterLoadAssignment{
		ClusterName: cluster,
		Endpoints:   []*endpointv3.LocalityLbEndpoints{{LbEndpoints: []*endpointv3.LbEndpoint{endpoint}}},
	}
}

func firstEndpoint(c *clusterv3.Cluster) *endpointv3.LbEndpoint {
	for _, locality := range c.GetLoadAssignment().GetEndpoints() {
		if endpoints := locality.GetLbEndpoints(); len(endpoints) > 0 {
			return endpoints[0]
		}
	}
	return nil
}

// hasInlineAddress reports whether a cluster connects to an address in its load assignment.
func hasInlineAddress(c *clusterv3.Cluster) bool {
	if firstEndpoint(c).GetEndpoint().GetAddress() == nil {
		return false
	}
	if custom := c.GetClusterType(); custom != nil {
		return custom.GetTypedConfig().MessageName() == "envoy.extensions.clusters.dns.v3.DnsCluster"
	}
	return c.GetType() != clusterv3.Cluster_ORIGINAL_DST
}

// hasDependencies reports whether the proxy already has everything that a cluster subscribes to.
// Otherwise the copy would wait for it, and hold up the proxy's real clusters meanwhile.
func hasDependencies(c *clusterv3.Cluster, proxy Proxy) bool {
	has := true
	eachMessage(c, func(m proto.Message) {
		switch m := m.(type) {
		case *corev3.ExtensionConfigSource:
			has = false
		case *tlsv3.SdsSecretConfig:
			fromNodes := m.GetSdsConfig().GetAds() != nil
			received := !fromNodes || proxy.HasSecret(m.GetName())
			has = has && received && usesSecret(proxy.Revision, m)
		}
	})
	return has
}

// usesSecret reports whether a revision refers to a secret in the same way. Envoy shares a
// subscription only if the whole config source is equal.
func usesSecret(r *fsm.Revision, secret *tlsv3.SdsSecretConfig) bool {
	encoded, err := proto.MarshalOptions{Deterministic: true}.Marshal(secret)
	if err != nil {
		return false
	}
	for _, url := range []string{fsm.TypeCluster, fsm.TypeListener} {
		for resource := range r.Resources(url) {
			if bytes.Contains(resource.GetBody(), encoded) {
				return true
			}
		}
	}
	return false
}

// backend is how a cluster talks to its address. It decides which causes of a failure are likely.
type backend struct{ tls, http2 bool }

func describe(c *clusterv3.Cluster) backend {
	b := backend{http2: c.GetHttp2ProtocolOptions() != nil} //nolint:staticcheck // Envoy still accepts the field
	eachMessage(c, func(m proto.Message) {
		switch m := m.(type) {
		case *tlsv3.UpstreamTlsContext:
			b.tls = true
		case *httpv3.HttpProtocolOptions:
			b.http2 = m.GetExplicitHttpConfig().GetHttp2ProtocolOptions() != nil
		}
	})
	return b
}

// eachMessage visits the messages in m, including those that are packed in an Any of a known type.
func eachMessage(m proto.Message, visit func(proto.Message)) {
	_ = protorange.Range(m.ProtoReflect(), func(v protopath.Values) error { // only the callback can fail
		if inner, ok := v.Index(-1).Value.Interface().(protoreflect.Message); ok {
			visit(inner.Interface())
		}
		return nil
	})
}
