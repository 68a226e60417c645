package gateway

import (
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	tcpproxyv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/tcp_proxy/v3"
	"google.golang.org/protobuf/types/known/wrapperspb"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"
)

func (b *builder) addTCPRoute(id string, object *gatewayv1.TCPRoute) {
	r := b.newRoute(id, object)
	for _, rule := range object.Spec.Rules {
		b.addBackends(r, rule.BackendRefs)
	}
	b.attach(r, object.Spec.ParentRefs, nil)
}

// soleRoute returns the route that receives the connections or datagrams for a hostname, or nil.
// Other routes for the same hostname are accepted, as the specification requires, but get a warning.
func (g *generator) soleRoute(l *listener, hostname string) *route {
	for pattern := range covering(hostname) {
		routes := l.routes[pattern]
		if len(routes) == 0 {
			continue
		}
		for _, r := range routes[1:] {
			if !g.shadowed[r] {
				g.shadowed[r] = true
				g.advise(Warning, specOf(r.id).field("parentRefs"),
					"%s takes precedence on listener %s of %s for hostname %s", routes[0].id, l.Name, l.parent.id, hostname)
			}
		}
		return routes[0]
	}
	return nil
}

// tcpChain returns the filter chain of a listener with protocol TCP. Without filters, Envoy closes
// each connection.
func (g *generator) tcpChain(l *listener, uses *usage) *listenerv3.FilterChain {
	chain := g.filterChain(l, anyHost, uses)
	if r := g.soleRoute(l, anyHost); r != nil {
		chain.Filters = g.tcpProxy(l, r, uses)
	}
	g.chargeMessage(chain)
	return chain
}

// tcpProxy returns the network filters for a TCPRoute or TLSRoute.
func (g *generator) tcpProxy(l *listener, r *route, uses *usage) []*listenerv3.Filter {
	rp := policiesOf(l, r, 0).combine()
	if rp != nil && rp.invalid != "" {
		return nil
	}
	proxy := &tcpproxyv3.TcpProxy{
		StatPrefix: r.id + "/0", MaxConnectAttempts: wrapperspb.UInt32(1 + defaultRetries), AccessLog: g.accessLog(l.port.gateway, uses),
		HashPolicy: rp.streamHashPolicy(),
	}
	switch shares := g.streamShares(l, r, uses, rp); len(shares) {
	case 0:
		return nil
	case 1:
		proxy.ClusterSpecifier = &tcpproxyv3.TcpProxy_Cluster{Cluster: shares[0].cluster}
	default:
		weighted := &tcpproxyv3.TcpProxy_WeightedCluster{}
		for _, s := range shares {
			weighted.Clusters = append(weighted.Clusters, &tcpproxyv3.TcpProxy_WeightedCluster_ClusterWeight{Name: s.cluster, Weight: s.weight})
		}
		proxy.ClusterSpecifier = &tcpproxyv3.TcpProxy_WeightedClusters{WeightedClusters: weighted}
	}
	return append(g.streamAuthorization(rp, proxy.StatPrefix),
		&listenerv3.Filter{Name: "envoy.filters.network.tcp_proxy", ConfigType: &listenerv3.Filter_TypedConfig{TypedConfig: g.pack(proxy)}})
}

// streamShares returns the clusters of a TLSRoute, TCPRoute or UDPRoute. The share of invalid backends
// goes to a cluster without endpoints.
func (g *generator) streamShares(l *listener, r *route, uses *usage, rp *routePolicies) (shares []share) {
	uses.documents = append(uses.documents, r.id)
	for _, w := range r.backends {
		name := g.cluster(w.backend, l, uses, rp)
		if name == "" {
			name = g.unavailableCluster(uses)
		}
		shares = addShare(shares, name, w.weight)
	}
	return shares
}
