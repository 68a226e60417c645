package gateway

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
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
	"github.com/org/envoy-control-plane/internal/gateway/generated"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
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

// quicGroups holds the TCP route tables of a port's listeners with HTTP/3. The listeners of a group
// serve each other's hostnames over QUIC.
//
// Browsers reuse a QUIC connection for every name in its certificate, and after a 421, Chromium repeats
// the request over TCP instead of opening another one. Sharing gives a client no more access if the
// listeners have the same certificates and client settings, because all other checks are in the routes.
type quicGroups map[string][]*routeTable

// groupForQUIC adds the table of an HTTPS listener to its group, if the listener serves HTTP/3.
func (g *generator) groupForQUIC(groups quicGroups, t *routeTable) {
	switch l := t.listener; {
	// A second table would double the rate limits, and put each raw filter into every chain of the group.
	case l.servesHTTP3() && (t.limitsRates() || len(t.rawFilters) > 0):
		groups[t.name] = []*routeTable{t}
	case l.servesHTTP3():
		settings := *l.clients
		settings.Targets = policyapi.Targets{}
		encoded, err := json.Marshal([]any{l.secrets, settings})
		key := fmt.Sprintf("%.12x", sha256.Sum256(encoded))
		groups[key], g.err = append(groups[key], t), cmp.Or(g.err, err)
	case l.udpTaken:
		g.advise(Warning, l.at, "this listener does not serve HTTP/3, because another listener uses UDP port %d", l.Port)
	case l.clients != nil && l.clients.HTTP3 != nil:
		g.advise(Warning, specOf(firstValid(g.clientPolicies(l)).id).field("http3"),
			"listener %s of %s does not serve HTTP/3, because it validates client certificates", l.Name, l.parent.id)
	}
}

func (t *routeTable) limitsRates() bool {
	for _, rp := range t.policies {
		if rp.filters[generated.RateLimitFilter] != nil || rp.filters[generated.ClientLimitFilter] != nil {
			return true
		}
	}
	return false
}

// addQUICListener generates the UDP twin of a TCP listener.
func (g *generator) addQUICListener(groups quicGroups, p *port, tcp *listenerv3.Listener, bind string) {
	if len(groups) == 0 {
		return
	}
	name, uses, nested := portKey{"udp", p.number}.resourceName(), newUsage(p.gateway.id), p.nestedHostnames()
	var chains []*listenerv3.FilterChain
	for _, key := range sortedKeys(groups) {
		var listeners []*listener
		for _, t := range groups[key] {
			listeners = append(listeners, t.listener)
		}
		slices.SortFunc(listeners, func(x, y *listener) int { return cmp.Compare(x.hostname, y.hostname) })
		routes := groups[key][0]
		if len(listeners) > 1 {
			routes = g.addHTTPSRoutes(generated.HTTPSRoutesName(name, key), nested, listeners...)
		}
		for _, l := range listeners {
			if g.err != nil {
				return
			}
			chains = append(chains, g.quicChain(l, routes, uses))
		}
	}
	slices.SortFunc(chains, func(x, y *listenerv3.FilterChain) int { return cmp.Compare(x.Name, y.Name) })
	out := &listenerv3.Listener{
		Name: name, Address: proto.CloneOf(tcp.Address), FilterChains: chains,
		PerConnectionBufferLimitBytes: tcp.PerConnectionBufferLimitBytes,
		UdpListenerConfig:             &listenerv3.UdpListenerConfig{QuicOptions: &listenerv3.QuicProtocolOptions{}},
	}
	out.Address.GetSocketAddress().Protocol = corev3.SocketAddress_UDP
	g.add(fsm.TypeListener, out.Name, g.marshal(out), uses).Binds = []string{"udp/" + bind}
}

// quicChain converts the TCP chain of an HTTPS listener, so that both have the same settings.
func (g *generator) quicChain(l *listener, routes *routeTable, uses *usage) *listenerv3.FilterChain {
	chain := g.httpChain(l, routes, uses)
	last, manager := chain.Filters[len(chain.Filters)-1], &hcmv3.HttpConnectionManager{}
	g.err = cmp.Or(g.err, last.GetTypedConfig().UnmarshalTo(manager))
	manager.CodecType, manager.HttpProtocolOptions, manager.Http2ProtocolOptions = hcmv3.HttpConnectionManager_HTTP3, nil, nil
	last.ConfigType = &listenerv3.Filter_TypedConfig{TypedConfig: g.pack(manager)}

	transport := &quicv3.QuicDownstreamTransport{
		DownstreamTlsContext: &tlsv3.DownstreamTlsContext{CommonTlsContext: commonTLS(uses, l.secrets...)},
		EnableEarlyData:      wrapperspb.Bool(false), // it can be replayed
	}
	chain.TransportSocket, chain.TransportSocketConnectTimeout = g.tlsSocket(transport), nil
	chain.TransportSocket.Name = "envoy.transport_sockets.quic"
	return chain
}
