package grpctarget

import (
	"slices"

	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// serverPrefix begins the name that our bootstrap gives the listener of an xDS-enabled server. Only the
// name distinguishes such a listener from one for Envoy.
const serverPrefix = "grpc/server?"

// server returns the paths through the filter chains of an xDS-enabled server (gRFC A36).
func (w *walker) server(resource *fsmpb.Resource) *paths {
	listener := &listenerv3.Listener{}
	if proto.Unmarshal(resource.GetBody(), listener) != nil {
		return &paths{open: true}
	}
	all := &paths{}
	for _, chain := range append(listener.GetFilterChains(), listener.GetDefaultFilterChain()) {
		for _, filter := range chain.GetFilters() {
			all.add(w.manager(resource.GetName(), filter.GetTypedConfig().GetValue(), serverPaths))
		}
	}
	return all
}

// serverPaths considers all virtual hosts, because the caller chooses the authority.
func serverPaths(t *table) *paths {
	if t.fault != nil {
		return &paths{fault: t.fault}
	}
	serves := func(route *routev3.Route) bool { return route.GetNonForwardingAction() != nil }
	for _, host := range t.config.GetVirtualHosts() {
		if slices.ContainsFunc(reachableRoutes(host), serves) {
			return &paths{open: true}
		}
	}
	const predicate = `has no reachable route with "non_forwarding_action", the only action that gRPC servers support`
	return &paths{fault: faultOf(t.typeURL, t.name, predicate)}
}
