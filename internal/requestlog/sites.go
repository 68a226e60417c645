package requestlog

import (
	"strings"
	"sync"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/names"
	"github.com/org/envoy-control-plane/internal/gateway/routepolicy"
)

// sites has the domains of a fleet's virtual hosts. It is immutable.
type sites struct {
	revisions []*fsmpb.Revision // that the domains are from
	// domains has the name of each site.
	domains names.Domains[string]
	// policies reads the routes when a request is first refused.
	policies func() map[routeKey]routePolicies
	// fixed reads them when a request first gets a direct response.
	fixed func() map[string][]map[fixedResponse]bool
}

// servedRevisions identifies the revisions that a fleet's proxies may have.
func servedRevisions(st *fsm.State, key fleetKey) (out []*fsmpb.Revision) {
	for _, n := range st.Delivery(key.tenant, key.fleet).Revisions() {
		if rev, ok := st.Revision(key.tenant, key.fleet, n); ok {
			out = append(out, rev.Info)
		}
	}
	return out
}

// Field numbers of Envoy's messages.
const (
	listenerChains, listenerDefaultChain, chainFilters, filterConfig protowire.Number = 3, 25, 3, 4
	extensionConfig, anyType, anyValue                               protowire.Number = 2, 1, 2
	managerRoutes, managerScopes, scopesList, listScopes             protowire.Number = 4, 31, 4, 1
	scopeRoutes, routesHosts                                         protowire.Number = 5, 2
	hostName, hostDomains, hostRoutes, hostMatcher                   protowire.Number = 1, 2, 3, 21
	routeName, routeMetadata, routeResponse, responseStatus          protowire.Number = 14, 4, 7, 1
	routesName, responseBody                                         protowire.Number = 1, 2
)

// readSites skips the routes, which are most of a fleet's configuration.
func readSites(st *fsm.State, key fleetKey) *sites {
	s := &sites{revisions: servedRevisions(st, key)}
	var r reader // stored resources are valid
	var hosts []virtualHost
	generated := false
	host := func(b []byte) {
		// A Gateway generates both of these only to reject the hosts that it does not serve.
		misdirected := string(r.last(b, hostName).bytes) == routepolicy.MisdirectedHost
		placeholder := string(r.last(b, hostDomains).bytes) == "*" && r.last(b, hostRoutes).bytes == nil && r.last(b, hostMatcher).bytes == nil
		if !misdirected && !placeholder {
			r.each(b, s.add, hostDomains)
			hosts = append(hosts, virtualHost{b, generated})
		}
	}
	filter := func(b []byte) {
		if strings.HasSuffix(string(r.last(b, anyType).bytes), ".HttpConnectionManager") {
			r.each(b, host, anyValue, managerRoutes, routesHosts)
			r.each(b, host, anyValue, managerScopes, scopesList, listScopes, scopeRoutes, routesHosts)
		}
	}
	read := func(typeURL string, visit func([]byte), path ...protowire.Number) {
		for _, res := range st.InService(key.tenant, key.fleet, typeURL) {
			r.each(res.GetBody(), visit, path...)
		}
	}
	var configs [][]byte
	read(fsm.TypeRoute, func(b []byte) { configs = append(configs, b) })
	s.policies = sync.OnceValue(func() map[routeKey]routePolicies { return readPolicies(configs) })
	read(fsm.TypeVirtualHost, host)
	read(fsm.TypeScopedRoute, host, scopeRoutes, routesHosts)
	read(fsm.TypeListener, filter, listenerChains, chainFilters, filterConfig)
	read(fsm.TypeListener, filter, listenerDefaultChain, chainFilters, filterConfig)
	read(fsm.TypeExtension, filter, extensionConfig)
	for _, config := range configs {
		generated = strings.HasPrefix(string(r.last(config, routesName).bytes), fsm.GeneratedPrefix)
		r.each(config, host, routesHosts)
	}
	s.fixed = sync.OnceValue(func() map[string][]map[fixedResponse]bool { return readFixed(hosts) })
	return s
}

func (s *sites) add(domain []byte) {
	site := names.Site(string(domain))
	s.domains.Add(site, site)
}

// match returns the site that Envoy would choose for a host, or "".
func (s *sites) match(host string) string {
	site, _ := s.domains.Find(names.Site(host))
	return site
}
