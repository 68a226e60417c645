package gateway

import (
	"cmp"
	"fmt"
	"slices"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	quicv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/quic/v3"
	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/org/envoy-control-plane/fsm"
)

// servesHTTP3 is false for a listener that validates client certificates, which Envoy's QUIC would skip.
func (l *listener) servesHTTP3() bool { return l.servesHTTP3With(l.clients) && !l.udpTaken }

func (l *listener) servesHTTP3With(spec *clientSpec) bool {
	return spec != nil && spec.HTTP3 != nil && l.Protocol == gatewayv1.HTTPSProtocolType && l.clientCA == nil
}

// altSvc returns the response header that advertises HTTP/3, or "".
func (l *listener) altSvc() string {
	if !l.servesHTTP3() {
		return ""
	}
	return fmt.Sprintf(`h3=":%d"; ma=86400`, cmp.Or(l.clients.HTTP3.AdvertisedPort, l.port.number))
}

// quicListener collects the chains for the UDP twin of a TCP listener.
type quicListener struct {
	chains []*listenerv3.FilterChain
	uses   *usage
}

func (g *generator) addQUICListener(q *quicListener, p *port, tcp *listenerv3.Listener, bind string) {
	if q.chains == nil {
		return
	}
	slices.SortFunc(q.chains, func(x, y *listenerv3.FilterChain) int { return cmp.Compare(x.Name, y.Name) })
	out := &listenerv3.Listener{
		Name: portKey{"udp", p.number}.resourceName(), Address: proto.CloneOf(tcp.Address), FilterChains: q.chains,
		PerConnectionBufferLimitBytes: tcp.PerConnectionBufferLimitBytes,
		UdpListenerConfig:             &listenerv3.UdpListenerConfig{QuicOptions: &listenerv3.QuicProtocolOptions{}},
	}
	out.Address.GetSocketAddress().Protocol = corev3.SocketAddress_UDP
	g.add(fsm.TypeListener, out.Name, g.marshal(out), q.uses).Binds = []string{"udp/" + bind}
}

// addQUICChain converts the TCP chain of an HTTPS listener, so that both have the same routes and filters.
func (g *generator) addQUICChain(q *quicListener, l *listener, routes *routeTable) {
	if !l.servesHTTP3() {
		if l.udpTaken {
			g.advise(Warning, l.at, "this listener does not serve HTTP/3, because another listener uses UDP port %d", l.Port)
		} else if l.clients != nil && l.clients.HTTP3 != nil {
			g.advise(Warning, specOf(firstValid(g.clientPolicies(l)).id).field("http3"),
				"listener %s of %s does not serve HTTP/3, because it validates client certificates", l.Name, l.parent.id)
		}
		return
	}
	if q.uses == nil {
		q.uses = newUsage(l.port.gateway.id)
	}
	chain := g.httpChain(l, routes, q.uses)
	last, manager := chain.Filters[len(chain.Filters)-1], &hcmv3.HttpConnectionManager{}
	g.err = cmp.Or(g.err, last.GetTypedConfig().UnmarshalTo(manager))
	manager.CodecType, manager.HttpProtocolOptions, manager.Http2ProtocolOptions = hcmv3.HttpConnectionManager_HTTP3, nil, nil
	last.ConfigType = &listenerv3.Filter_TypedConfig{TypedConfig: g.pack(manager)}

	transport := &quicv3.QuicDownstreamTransport{
		DownstreamTlsContext: &tlsv3.DownstreamTlsContext{CommonTlsContext: commonTLS(q.uses, l.secrets...)},
		EnableEarlyData:      wrapperspb.Bool(false), // it can be replayed
	}
	chain.TransportSocket, chain.TransportSocketConnectTimeout = g.tlsSocket(transport), nil
	chain.TransportSocket.Name = "envoy.transport_sockets.quic"
	q.chains = append(q.chains, chain)
}
