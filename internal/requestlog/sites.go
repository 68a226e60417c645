package requestlog

import (
	"slices"
	"strings"
	"sync"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/names"
	"github.com/org/envoy-control-plane/internal/revision"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

// sites has the domains of a fleet's virtual hosts. It is immutable.
type sites struct {
	revisions []*fsmpb.Revision // that the domains are from
	// domains has the name of each site.
	domains names.Domains[string]
	// portRoutes has the site of each route of a site :PORT, which a request's host does not reveal.
	portRoutes map[string]string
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

// readSites skips the routes, which are most of a fleet's configuration.
func readSites(st *fsm.State, key fleetKey) *sites {
	s := &sites{revisions: servedRevisions(st, key), portRoutes: map[string]string{}}
	var hosts []revision.Host
	for _, typeURL := range revision.HostTypes() {
		for _, res := range st.InService(key.tenant, key.fleet, typeURL) {
			hosts = append(hosts, revision.StoredHosts(res)...)
		}
	}
	// A Gateway generates both of these only to reject the hosts that it does not serve.
	hosts = slices.DeleteFunc(hosts, func(h revision.Host) bool { return h.IsRepetition() || h.IsPlaceholder() })
	for _, host := range hosts {
		s.addPortRoutes(host)
		for domain := range host.Domains() {
			site := host.Site(string(domain))
			s.domains.Add(site, site)
		}
	}
	s.policies = sync.OnceValue(func() map[routeKey]routePolicies { return readPolicies(hosts) })
	s.fixed = sync.OnceValue(func() map[string][]map[fixedResponse]bool { return readFixed(hosts) })
	return s
}

func (s *sites) addPortRoutes(host revision.Host) {
	site := host.PortSite()
	if site == "" {
		return
	}
	for route := range host.Summaries() {
		if strings.Contains(route.Name, "Route/") { // other sites have the translator's own routes too
			s.portRoutes[route.Name] = site
		}
	}
}

// of returns the site that has served a request, or "".
func (s *sites) of(e *trafficpb.Request) string {
	if site := s.portRoutes[e.Route]; site != "" {
		return site
	}
	return s.match(e.Host)
}

// match returns the site that Envoy would choose for a host, or "".
func (s *sites) match(host string) string {
	site, _ := s.domains.Find(names.Site(host))
	return site
}
