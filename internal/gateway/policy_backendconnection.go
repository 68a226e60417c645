package gateway

import (
	"fmt"
	"math"
	"time"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"
	upstreamhttpv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/upstreams/http/v3"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// maxKeepalive is the longest time that Linux accepts for a keepalive option.
const maxKeepalive = math.MaxInt16 * time.Second

func (b *builder) backendKeepalive(p *policy, spec *policyapi.BackendTrafficPolicySpec) *setting {
	seconds := func(field string, d policyapi.Duration) *wrapperspb.UInt32Value {
		if d == "" {
			return nil
		}
		if d.Value() < time.Second || d.Value() > maxKeepalive {
			b.rejectField(p, specOf(p.id).field("tcpKeepalive."+field), "%s must be between 1s and %v", field, maxKeepalive)
		}
		return wrapperspb.UInt32(uint32(d.Value() / time.Second))
	}
	keepalive := &corev3.TcpKeepalive{
		KeepaliveTime: seconds("idleTime", spec.TCPKeepalive.IdleTime), KeepaliveInterval: seconds("interval", spec.TCPKeepalive.Interval),
	}
	if probes := spec.TCPKeepalive.Probes; probes != nil {
		keepalive.KeepaliveProbes = wrapperspb.UInt32(*probes)
	}
	return &setting{
		name: "tcp_keepalive", summary: "keepalive probes to backends",
		cluster: func(_ *generator, c *clusterv3.Cluster, _ *backend) {
			c.UpstreamConnectionOptions = &clusterv3.UpstreamConnectionOptions{TcpKeepalive: keepalive}
		},
	}
}

func (b *builder) backendConnection(p *policy, spec *policyapi.BackendTrafficPolicySpec) *setting {
	if spec.Connection.BufferLimit == "" {
		return nil
	}
	limit := b.bufferSize(p, specOf(p.id).field("connection.bufferLimit"), spec.Connection.BufferLimit)
	return &setting{
		name: "connection", summary: fmt.Sprintf("a buffer of %d bytes for each connection to a backend", limit.Value),
		cluster: func(_ *generator, c *clusterv3.Cluster, _ *backend) { c.PerConnectionBufferLimitBytes = limit },
	}
}

func (*builder) useClientProtocol(_ *policy, spec *policyapi.BackendTrafficPolicySpec) *setting {
	if !*spec.UseClientProtocol {
		return nil
	}
	s := &setting{name: "use_client_protocol", summary: "the client's HTTP version towards backends"}
	s.cluster = func(g *generator, c *clusterv3.Cluster, _ *backend) {
		g.editHTTPOptions(c, func(options *upstreamhttpv3.HttpProtocolOptions) {
			options.UpstreamProtocolOptions = &upstreamhttpv3.HttpProtocolOptions_UseDownstreamProtocolConfig{
				UseDownstreamProtocolConfig: &upstreamhttpv3.HttpProtocolOptions_UseDownstreamHttpConfig{
					HttpProtocolOptions: &corev3.Http1ProtocolOptions{}, Http2ProtocolOptions: http2Options(backendStreamWindow, backendConnectionWindow),
				},
			}
		})
		// Without a list, Envoy offers the protocol that it is about to speak.
		if tls := new(tlsv3.UpstreamTlsContext); c.GetTransportSocket().GetTypedConfig().UnmarshalTo(tls) == nil && tls.CommonTlsContext != nil {
			tls.CommonTlsContext.AlpnProtocols = nil
			c.TransportSocket = &corev3.TransportSocket{Name: c.TransportSocket.Name, ConfigType: &corev3.TransportSocket_TypedConfig{TypedConfig: g.pack(tls)}}
		}
	}
	return s
}
