package explain

import (
	"slices"

	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"

	"github.com/org/envoy-control-plane/internal/envoy/lint"
)

// matchBytes is the work of comparing a route with the others, in decoded bytes.
const matchBytes = 64

// outline returns the part of a route that the search for redirect loops needs.
func outline(route *routev3.Route) *routev3.Route {
	if route.GetRedirect() != nil {
		return route
	}
	return &routev3.Route{Match: route.GetMatch()}
}

// findRedirectLoop records a route of one of the site's virtual hosts that redirects a URL to itself.
// It knows only the ports that Envoy binds, which may not be those that clients use.
func (m *mapper) findRedirectLoop(site *Site, in *entrance, routes []*routev3.Route) {
	isRedirect := func(route *routev3.Route) bool { return route.GetRedirect() != nil }
	if !slices.ContainsFunc(routes, isRedirect) || m.charge(matchBytes*len(routes)) != nil {
		return
	}
	origin := lint.Origin{Scheme: in.protocol, Host: site.domain(), Port: in.listener.GetAddress().GetSocketAddress().GetPortValue()}
	for i, path := range lint.RedirectLoops(origin, routes) {
		allPaths := routes[i].GetMatch().GetPrefix() == "/"
		if site.RedirectLoop == "" || allPaths && !site.AllPathsLoop {
			site.RedirectLoop = origin.URL(path)
			site.AllPathsLoop = allPaths
		}
	}
}
