package gateway

import (
	"cmp"
	"net/http"
	"slices"

	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm"
)

// maxListedListeners is the number of listeners on a TLS port up to which each HTTPS listener knows
// the hostnames of all others, and so can answer 404 for unknown hostnames. With more, those get 421
// too, because the lists would grow quadratically.
const maxListedListeners = 32

// routeTable is a route configuration while it is generated.
type routeTable struct {
	name          string
	hosts         []*routev3.VirtualHost
	uses          *usage
	rawFilters    map[string]bool
	hasChallenges bool
	// compiled has the matches of each route. They are the same for all listeners of a table.
	compiled map[*route][]compiledMatch
}

func newRouteTable(name string) *routeTable {
	return &routeTable{name: name, uses: newUsage(), rawFilters: map[string]bool{}, compiled: map[*route][]compiledMatch{}}
}

// addHTTPRoutes generates the route configuration that all listeners of a plain HTTP port share.
func (g *generator) addHTTPRoutes(p *port) *routeTable {
	t := newRouteTable(p.resourceName())
	challenges := g.challengeNames()
	hostnames := sortedKeys(challenges)
	for _, l := range p.serving {
		hostnames = append(hostnames, l.hostnames()...)
	}
	slices.Sort(hostnames)
	challenge := g.challengeRoute()
	for _, hostname := range slices.Compact(hostnames) {
		host := g.addVirtualHost(t, p.listenerFor(hostname), hostname)
		if challenges[hostname] && g.chargeMessage(challenge) {
			host.Routes, t.hasChallenges = slices.Insert(host.Routes, 0, challenge), true
		}
	}
	return g.addRouteTable(t)
}

// addHTTPSRoutes generates the route configuration of an HTTPS listener. nested are the hostnames of
// the more specific listeners that its hostname covers.
//
// Browsers reuse an HTTP/2 connection for every name in its certificate. A request for another
// listener gets 421, which makes the client open a new connection.
func (g *generator) addHTTPSRoutes(l *listener, nested []string) *routeTable {
	t := newRouteTable(l.port.resourceName() + "/" + l.hostname)
	for _, hostname := range l.hostnames() {
		g.addVirtualHost(t, l, hostname)
	}
	others := slices.Clone(nested)
	if len(l.port.serving) <= maxListedListeners {
		for _, other := range l.port.serving {
			if !covers(l.hostname, other.hostname) {
				others = append(others, other.hostname)
			}
		}
	} else if l.hostname != anyHost {
		others = append(others, anyHost)
	}
	if slices.Sort(others); len(others) > 0 {
		misdirected := &routev3.VirtualHost{Name: fsm.GeneratedPrefix + "misdirected", Domains: others, Routes: []*routev3.Route{{
			Name: "misdirected", Match: prefixMatch("/"), Action: respond(http.StatusMisdirectedRequest),
		}}}
		t.hosts = append(t.hosts, misdirected)
		g.chargeMessage(misdirected)
	}
	return g.addRouteTable(t)
}

// nestedHostnames maps the wildcard of each serving listener to the other hostnames that it covers.
func (p *port) nestedHostnames() map[string][]string {
	nested := map[string][]string{}
	for _, l := range p.serving {
		for pattern := range covering(l.hostname) {
			if pattern != l.hostname && p.claims[pattern] != nil {
				nested[pattern] = append(nested[pattern], l.hostname)
			}
		}
	}
	return nested
}

// addVirtualHost adds the virtual host for a hostname of a listener, which may be nil. Envoy tries
// only one virtual host, so the routes of all wildcards that cover the hostname follow its own.
func (g *generator) addVirtualHost(t *routeTable, l *listener, hostname string) *routev3.VirtualHost {
	host := &routev3.VirtualHost{Name: hostname, Domains: []string{hostname}}
	if l == nil || g.err != nil {
		t.hosts = append(t.hosts, host)
		return host
	}
	seen := map[*route]bool{}
	for pattern := range covering(hostname) {
		var matches []compiledMatch
		for _, r := range l.routes[pattern] {
			if !seen[r] {
				seen[r], matches = true, append(matches, g.compileRoute(t, l, r)...)
				g.charge(1) // bounds the work for routes without valid matches
			}
		}
		slices.SortStableFunc(matches, func(x, y compiledMatch) int { return slices.Compare(y.rank[:], x.rank[:]) })
		for _, m := range matches {
			host.Routes, host.RequestBodyBufferLimit = append(host.Routes, m.routes...), g.retryBuffer
			g.charge(m.size)
			if m.needsDefaultRetry {
				host.RetryPolicy = g.defaultRetry
			}
		}
	}
	g.charge(2*len(hostname) + proto.Size(host.RetryPolicy))
	t.hosts, g.err = append(t.hosts, host), cmp.Or(g.err, g.ctx.Err())
	return host
}

func (g *generator) addRouteTable(t *routeTable) *routeTable {
	config := &routev3.RouteConfiguration{Name: t.name, VirtualHosts: t.hosts, IgnorePortInHostMatching: true}
	g.add(fsm.TypeRoute, t.name, config, t.uses)
	return t
}

func respond(status uint32) *routev3.Route_DirectResponse {
	return &routev3.Route_DirectResponse{DirectResponse: &routev3.DirectResponseAction{Status: status}}
}
