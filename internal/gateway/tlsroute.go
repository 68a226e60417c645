package gateway

import (
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"
)

func (b *builder) addTLSRoute(id string, object *gatewayv1.TLSRoute) {
	r := b.newRoute(id, object)
	for _, rule := range object.Spec.Rules {
		b.addBackends(r, rule.BackendRefs)
	}
	b.attach(r, object.Spec.ParentRefs, object.Spec.Hostnames)
}

// tlsChains returns a filter chain for each hostname of a listener with protocol TLS.
func (g *generator) tlsChains(l *listener, uses *usage) (chains []*listenerv3.FilterChain) {
	for _, hostname := range l.hostnames() {
		chain := g.filterChain(l, hostname, uses)
		if r := g.soleRoute(l, hostname); r != nil {
			chain.Filters = g.tcpProxy(l, r, uses)
		}
		if chains = append(chains, chain); !g.chargeMessage(chain) {
			break
		}
	}
	return chains
}
