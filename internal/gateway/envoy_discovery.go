package gateway

import (
	"crypto/sha256"
	"fmt"
	"slices"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	"google.golang.org/protobuf/types/known/durationpb"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/xdscluster"
)

// For each new site, Envoy hashes and compares all filter chains of the port again, and most of their
// bytes are connection managers. With [wire.FeatureDiscoveredManagers], the managers of plain listeners
// are therefore resources of their own (ECDS). [xdscluster.IsManager] has the rules for serving them.

// maxInlineSites is the number of HTTPS sites whose managers are never discovered. A smaller fleet would
// gain nothing.
const maxInlineSites = 32

// inlineSites are the sorted names of the route tables of a fleet's first HTTPS sites.
//
// Changing the form of a site drains it, so the choice is recorded with each revision. Once the list is
// full it never changes, even if its sites are removed: a discovered site would take the free place.
type inlineSites []string

// discovers reports whether the manager for a route table is discovered, if the table is plain.
func (s inlineSites) discovers(table string) bool {
	_, inline := slices.BinarySearch(s, table)
	return len(s) >= maxInlineSites && !inline
}

// chooseInlineSites keeps the recorded sites inline, and adds new ones while there is room.
func (g *generator) chooseInlineSites(in Input) {
	if !slices.Contains(in.Features, wire.FeatureDiscoveredManagers) {
		return
	}
	if !choosesInlineSites(in) {
		g.inlineSites = in.InlineSites
		return
	}
	var kept, added []string
	for _, p := range g.ports {
		for _, l := range p.serving {
			switch name := l.httpsRoutesName(); {
			case l.Protocol != gatewayv1.HTTPSProtocolType:
			case slices.Contains(in.InlineSites, name):
				kept = append(kept, name)
			default:
				added = append(added, name)
			}
		}
	}
	slices.Sort(added)
	room := maxInlineSites - len(kept)
	g.inlineSites = append(kept, added[:min(len(added), room)]...)
	slices.Sort(g.inlineSites)
}

// discoveredManager generates the manager of a plain listener, and returns the filter that refers to it.
func (g *generator) discoveredManager(routes *routeTable, plain *plainFilters, uses *usage) *listenerv3.Filter {
	if plain.witness == nil {
		plain.witness = g.witness(plain)
		plain.digest = fmt.Sprintf("%.8x", sha256.Sum256(plain.config(g.rdsField("")).Value))
	}
	name := xdscluster.ManagerName(routes.name, plain.digest)
	uses.refer(fsmpb.Reference_EXTENSION, name)

	documents := []string{routes.listener.port.gateway.id, routes.listener.parent.id}
	g.addCached(name, documents, func() *fsmpb.Resource { // the name determines the content
		own := newUsage()
		own.refer(fsmpb.Reference_ROUTE, routes.name)
		for _, cluster := range plain.clusters {
			own.refer(fsmpb.Reference_CLUSTER, cluster)
		}
		config := &corev3.TypedExtensionConfig{Name: name, TypedConfig: plain.config(g.rdsField(routes.name))}
		return newResource(fsm.TypeExtension, name, g.marshal(config), own)
	})

	// After a timeout, Envoy would replace the working chain with one that closes all connections. A
	// default configuration would hide a missing manager in the same way.
	source := ads()
	source.InitialFetchTimeout = durationpb.New(0)
	managerType := plain.manager.GetTypedConfig().GetTypeUrl()
	discovery := &corev3.ExtensionConfigSource{ConfigSource: source, TypeUrls: []string{managerType}}
	return &listenerv3.Filter{Name: name, ConfigType: &listenerv3.Filter_ConfigDiscovery{ConfigDiscovery: discovery}}
}

// witness returns the chain that makes Envoy reject a listener whose discovered managers are invalid. It
// would otherwise accept the listener, reject the managers, and close the sites' connections.
func (g *generator) witness(plain *plainFilters) *listenerv3.FilterChain {
	noRoutes := &hcmv3.HttpConnectionManager_RouteConfig{RouteConfig: &routev3.RouteConfiguration{}}
	chain := &listenerv3.FilterChain{
		Name:             xdscluster.Witness,
		FilterChainMatch: &listenerv3.FilterChainMatch{TransportProtocol: "none"}, // Envoy detects only "tls" and "raw_buffer"
		Filters:          []*listenerv3.Filter{plain.inlineManager(g.marshal(&hcmv3.HttpConnectionManager{RouteSpecifier: noRoutes}))},
	}
	g.chargeMessage(chain)
	return chain
}
