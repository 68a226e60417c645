package lint

import (
	"cmp"
	"iter"
	"net"
	"strconv"
	"strings"

	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"
)

// Origin is where the requests of a virtual host arrive. Host may be a wildcard.
type Origin struct {
	Scheme, Host string
	Port         uint32
}

// URL returns the URL of a path.
func (o Origin) URL(path string) string {
	if o.Port == defaultPort(o.Scheme) {
		return o.Scheme + "://" + o.Host + path
	}
	return o.Scheme + "://" + o.Host + ":" + strconv.Itoa(int(o.Port)) + path
}

func defaultPort(scheme string) uint32 {
	if scheme == "https" {
		return 443
	}
	return 80
}

// RedirectLoops yields the index of each of a virtual host's routes that redirects a URL to itself, with
// the path of that URL, or with its beginning. It skips routes with conditions, such as a cookie or a
// method, because the next request may differ in those.
func RedirectLoops(at Origin, routes []*routev3.Route) iter.Seq2[int, string] {
	return func(yield func(int, string) bool) {
		earlier, indexed := newRouteIndex(), 0
		for i := range routes {
			target := ownTarget(at, routes, i)
			if target == nil {
				continue
			}
			for ; indexed < i; indexed++ {
				earlier.add(newRouteMatch(indexed, routes[indexed].GetMatch()))
			}
			if earlier.firstCovering(target) == nil && !yield(i, cmp.Or(target.literal, "/")) {
				return
			}
		}
	}
}

// ownTarget returns the requests that follow a route's redirect, if the route matches them and would
// redirect them to the same URL again. Otherwise it returns nil.
func ownTarget(at Origin, routes []*routev3.Route, i int) *routeMatch {
	redirect := routes[i].GetRedirect()
	if redirect == nil || !at.isKeptBy(redirect, twinPort(routes, i)) {
		return nil
	}
	own := newRouteMatch(i, routes[i].GetMatch())
	if len(own.conditions) > 0 {
		return nil
	}
	target := *own
	switch rewrite := redirect.GetPathRewriteSpecifier().(type) {
	case nil:
	case *routev3.RedirectAction_PathRedirect:
		path, _, _ := strings.Cut(rewrite.PathRedirect, "?")
		target = routeMatch{literal: path, extent: noSuffix}
	case *routev3.RedirectAction_PrefixRewrite:
		if rewrite.PrefixRewrite != own.literal || own.pattern != "" {
			return nil
		}
	default:
		return nil
	}
	get := &routev3.HeaderMatcher{Name: ":method", HeaderMatchSpecifier: &routev3.HeaderMatcher_StringMatch{
		StringMatch: &matcherv3.StringMatcher{MatchPattern: &matcherv3.StringMatcher_Exact{Exact: "GET"}},
	}}
	target.conditions = conditions(&routev3.RouteMatch{Headers: []*routev3.HeaderMatcher{get}})
	if !own.covers(&target) {
		return nil
	}
	return &target
}

// twinPort returns the port of a preceding redirect with the same name, or 0. The translator adds such
// a route to replace the port in a request's Host header.
func twinPort(routes []*routev3.Route, i int) uint32 {
	if i == 0 || routes[i].GetName() == "" || routes[i-1].GetName() != routes[i].GetName() {
		return 0
	}
	return routes[i-1].GetRedirect().GetPortRedirect()
}

// isKeptBy reports whether a redirect changes neither the scheme, the host nor the port. port is the
// one that it sets if it has none of its own, or 0.
func (o Origin) isKeptBy(redirect *routev3.RedirectAction, port uint32) bool {
	scheme := cmp.Or(redirect.GetSchemeRedirect(), o.Scheme)
	if redirect.GetHttpsRedirect() {
		scheme = "https"
	}
	port = cmp.Or(redirect.GetPortRedirect(), port)
	if scheme != o.Scheme || cmp.Or(port, o.Port) != o.Port {
		return false
	}
	switch strings.ToLower(redirect.GetHostRedirect()) {
	case "", net.JoinHostPort(o.Host, strconv.Itoa(int(o.Port))): // without a host, Envoy keeps the request's port too
		return true
	case o.Host:
		return cmp.Or(port, defaultPort(scheme)) == o.Port
	}
	return false
}
