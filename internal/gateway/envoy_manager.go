package gateway

import (
	"bytes"
	"slices"

	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// isPlain reports whether the network filters of an HTTPS listener depend only on its Gateway, its port
// and the name of its route table. It must cover everything else that [generator.httpChain] reads.
func (t *routeTable) isPlain() bool {
	l := t.listener
	needsFilters := t.policyFilters || t.checksVersion || t.hasChallenges || t.changesQueries || len(t.rawFilters) > 0
	hasClientPolicy := l.client != nil || l.clients != nil // only then can it have clientSettings
	validatesClients := l.clientCA != nil || l.validator != nil
	return !needsFilters && !hasClientPolicy && !validatesClients
}

// plainFilters are the network filters that the plain HTTPS listeners of one port share. They are encoded
// only once, because that would otherwise be most of the work for thousands of sites.
type plainFilters struct {
	// leading are the filters before the connection manager.
	leading []*listenerv3.Filter
	// manager is the filter of the first listener, or nil until there is one.
	manager *listenerv3.Filter
	// head and tail are the encoded fields of the manager before and after the one for its routes.
	head, tail []byte
	// clusters are those that the manager uses.
	clusters []string
	// witness is nil, and digest empty, until a listener's manager is discovered.
	witness *listenerv3.FilterChain
	digest  string
}

// httpsChain returns the same chain as [generator.httpChain], except that its manager may be discovered.
func (g *generator) httpsChain(routes *routeTable, plain *plainFilters, uses *usage) *listenerv3.FilterChain {
	l := routes.listener
	if !routes.isPlain() {
		return g.httpChain(l, routes, uses)
	}
	if plain.manager == nil {
		g.encodePlainFilters(plain, routes, uses)
	}
	var manager *listenerv3.Filter
	if g.inlineSites.discovers(routes.name) {
		manager = g.discoveredManager(routes, plain, uses)
	} else {
		uses.refer(fsmpb.Reference_ROUTE, routes.name)
		manager = plain.inlineManager(g.rdsField(routes.name))
	}
	chain := g.filterChain(l, l.hostname, uses)
	chain.Filters = append(slices.Clip(plain.leading), manager)
	g.chargeMessage(chain)
	return chain
}

// encodePlainFilters takes the filters from the chain of a port's first plain listener.
func (g *generator) encodePlainFilters(plain *plainFilters, routes *routeTable, uses *usage) {
	shared := newUsage()
	chain := g.httpChain(routes.listener, routes, shared)
	filters, size := chain.GetFilters(), proto.Size(chain)
	g.size -= size // the caller charges the chain that it keeps
	g.largestPending = max(g.largestPending, size)
	for ref := range shared.references {
		if ref.kind == fsmpb.Reference_CLUSTER {
			plain.clusters = append(plain.clusters, ref.name)
		}
		if ref.kind != fsmpb.Reference_ROUTE {
			uses.references[ref] = true
		}
	}

	last := len(filters) - 1
	plain.leading, plain.manager = filters[:last], filters[last]
	plain.head, plain.tail, _ = bytes.Cut(plain.manager.GetTypedConfig().GetValue(), g.rdsField(routes.name))
}

// rdsField returns the encoded field of a connection manager that names its route table.
func (g *generator) rdsField(table string) []byte {
	rds := &hcmv3.Rds{ConfigSource: ads(), RouteConfigName: table}
	return g.marshal(&hcmv3.HttpConnectionManager{RouteSpecifier: &hcmv3.HttpConnectionManager_Rds{Rds: rds}})
}

// config returns the manager with an encoded field for its routes.
func (p *plainFilters) config(routes []byte) *anypb.Any {
	return &anypb.Any{TypeUrl: p.manager.GetTypedConfig().GetTypeUrl(), Value: slices.Concat(p.head, routes, p.tail)}
}

// inlineManager returns a filter with the result of config.
func (p *plainFilters) inlineManager(routes []byte) *listenerv3.Filter {
	return &listenerv3.Filter{Name: p.manager.GetName(), ConfigType: &listenerv3.Filter_TypedConfig{TypedConfig: p.config(routes)}}
}
