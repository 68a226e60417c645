package gateway

import (
	"cmp"
	"net"
	"slices"
	"strconv"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	proxyprotocolv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/listener/proxy_protocol/v3"
	tlsinspectorv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/listener/tls_inspector/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/wrapperspb"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/gateway/generated"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
)

// Limits for untrusted clients, from Envoy's guide for edge proxies.
const (
	connectionBufferBytes = 32 << 10
	// handshakeTimeout applies to each of the PROXY header, the TLS handshake and the request headers.
	handshakeTimeout = 10 * time.Second
)

// addListener generates the Envoy listener for a port, and everything that it refers to.
func (g *generator) addListener(p *port) {
	if len(p.serving) == 0 {
		return
	}
	if g.role.isPart() && p.first.Protocol == gatewayv1.HTTPProtocolType { // the root has the only filter chain
		g.addHTTPRoutes(p)
		return
	}
	socket := socketAddress(kinds.Address{Host: p.gateway.Bind.String(), Port: p.boundPort()})
	socket.GetSocketAddress().Ipv4Compat = p.gateway.Bind.Is6() && p.gateway.Bind.IsUnspecified()
	out, uses := &listenerv3.Listener{Name: p.resourceName(), Address: socket}, newUsage(p.gateway.id)
	quic := quicGroups{}
	if p.transport == "udp" {
		filter := g.udpProxy(p.first, uses)
		if filter == nil {
			return
		}
		socket.GetSocketAddress().Protocol = corev3.SocketAddress_UDP
		out.ListenerFilters = []*listenerv3.ListenerFilter{filter}
		out.UdpListenerConfig = &listenerv3.UdpListenerConfig{DownstreamSocketConfig: udpSocket()}
	} else {
		out.PerConnectionBufferLimitBytes = wrapperspb.UInt32(connectionBufferBytes)
		out.ListenerFiltersTimeout = durationpb.New(handshakeTimeout)
		out.ListenerFilters, out.FilterChains = g.listenerFilters(p), g.filterChains(p, uses, quic)
		setClientSocket(out, p.serving[0].clients) // all listeners agree
	}
	bind := net.JoinHostPort(p.gateway.Bind.String(), strconv.FormatUint(uint64(p.boundPort()), 10))
	g.add(fsm.TypeListener, out.Name, g.marshal(out), uses).Binds = []string{p.transport + "/" + bind}
	g.addQUICListener(quic, p, out, bind)
}

// listenerFilters does not depend on the hostnames, because changing these filters drains all
// connections of the port.
func (g *generator) listenerFilters(p *port) (filters []*listenerv3.ListenerFilter) {
	if settings := proxyProtocol(p.gateway, p.serving[0].clients); settings != nil {
		config := &proxyprotocolv3.ProxyProtocol{AllowRequestsWithoutProxyProtocol: settings.Optional}
		filters = append(filters, g.listenerFilter("envoy.filters.listener.proxy_protocol", config))
	}
	if p.first.usesTLS() {
		filters = append(filters, g.listenerFilter("envoy.filters.listener.tls_inspector", &tlsinspectorv3.TlsInspector{}))
	}
	return filters
}

func (g *generator) listenerFilter(name string, config proto.Message) *listenerv3.ListenerFilter {
	return &listenerv3.ListenerFilter{Name: name, ConfigType: &listenerv3.ListenerFilter_TypedConfig{TypedConfig: g.pack(config)}}
}

func (g *generator) filterChains(p *port, uses *usage, quic quicGroups) (chains []*listenerv3.FilterChain) {
	if p.first.Protocol == gatewayv1.HTTPProtocolType {
		return []*listenerv3.FilterChain{g.httpChain(p.serving[0], g.addHTTPRoutes(p), uses)}
	}
	for hostname, l := range p.closed { // without filters, Envoy closes the connection
		match := &listenerv3.FilterChainMatch{ServerNames: []string{hostname}}
		chains = append(chains, &listenerv3.FilterChain{Name: hostname, FilterChainMatch: match})
		uses.documents = append(uses.documents, l.parent.id)
		g.chargeMessage(chains[len(chains)-1])
	}
	nested := p.nestedHostnames()
	plain := &plainFilters{}
	for _, l := range p.serving {
		switch {
		case g.err != nil:
		case l.Protocol == gatewayv1.HTTPSProtocolType:
			routes := g.addHTTPSRoutes(l.httpsRoutesName(), nested, l.withGuests()...)
			chains = append(chains, g.httpsChain(routes, plain, uses))
			g.groupForQUIC(quic, routes)
		case l.Protocol == gatewayv1.TLSProtocolType:
			chains = append(chains, g.tlsChains(l, uses)...)
		default:
			chains = append(chains, g.tcpChain(l, uses))
		}
	}
	slices.SortFunc(chains, func(x, y *listenerv3.FilterChain) int { return cmp.Compare(x.Name, y.Name) })
	if plain.witness != nil { // first, so that an invalid manager fails before Envoy has built the others
		chains = slices.Insert(chains, 0, plain.witness)
	}
	return chains
}

// httpsRoutesName returns the name of an HTTPS listener's route table for TCP.
func (l *listener) httpsRoutesName() string {
	return generated.HTTPSRoutesName(l.port.resourceName(), l.hostname+l.tableSuffix())
}

// withGuests returns an HTTPS listener, followed by those whose hostnames it serves too, because a load
// balancer may omit SNI. That gives a client no more access: all other checks are in the routes.
func (l *listener) withGuests() []*listener {
	all := []*listener{l}
	open := func(x *listener) bool {
		return x.Protocol == gatewayv1.HTTPSProtocolType && x.clientCA == nil && x.validator == nil && x.client == l.client
	}
	if l.hostname != anyHost || !open(l) {
		return all
	}
	for _, x := range l.port.serving {
		if x != l && open(x) && (x.parent.expanded != nil || l.clientSettings.ServeListenerSets && x.parent.kind == "ListenerSet") {
			all = append(all, x)
		}
	}
	return all
}

// filterChain returns a chain without filters that handles a listener's connections for one server
// name.
func (g *generator) filterChain(l *listener, serverName string, uses *usage) *listenerv3.FilterChain {
	uses.documents = append(uses.documents, l.parent.id)
	if l.client != nil {
		uses.documents = append(uses.documents, l.client.id)
	}
	if l.validator != nil {
		uses.documents = append(uses.documents, l.validator.id)
	}
	chain := &listenerv3.FilterChain{Name: serverName}
	if serverName != anyHost {
		chain.FilterChainMatch = &listenerv3.FilterChainMatch{ServerNames: []string{serverName}}
	}
	if l.terminatesTLS() {
		chain.TransportSocket, chain.TransportSocketConnectTimeout = g.downstreamTLS(l, uses), durationpb.New(handshakeTimeout)
	}
	return chain
}

func socketAddress(a kinds.Address) *corev3.Address {
	return &corev3.Address{Address: &corev3.Address_SocketAddress{SocketAddress: &corev3.SocketAddress{
		Address: a.Host, PortSpecifier: &corev3.SocketAddress_PortValue{PortValue: a.Port},
	}}}
}
