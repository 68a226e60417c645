package explain

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/envoy/names"
	"github.com/org/envoy-control-plane/internal/gateway/generated"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
	"github.com/org/envoy-control-plane/internal/revision"
)

// Approximate memory, without strings, of a site with its settings, of a rule, and of a rule's backend.
const siteBytes, ruleBytes, clusterBytes = 1024, 192, 192

// SiteList has the sites of one revision. It does not depend on endpoints or secrets, so it can be
// cached for as long as the revision exists. Callers must not modify it.
type SiteList struct {
	// Sites are sorted by host.
	Sites []*Site
	// Streams are the TCP, TLS and UDP routes, in the order of their listeners.
	Streams []*Stream
	// Truncated means that the revision is too large to find all sites.
	Truncated bool
	// Bytes is an upper estimate of the list's memory.
	Bytes int
}

// Site is a domain of a revision's virtual hosts, merged over listeners.
type Site struct {
	Host string
	// Generated is set if documents generated one of the virtual hosts.
	Generated                                     bool
	URLs, Protection, Policies, Clusters, Secrets []string
	// PartialProtection has the items of Protection that one of the routes that forward lacks.
	PartialProtection []string
	// Credentials are the secrets with the site's passwords and API keys.
	Credentials []string
	// RouteSources are the documents and raw resources with the site's routes, named as in
	// [wire.MissingSecret].
	RouteSources []string
	// Listeners and RouteConfigs are the resources that serve URLs.
	Listeners, RouteConfigs []string
	// ListenerStatistics has the statistics names of the connection managers that forward.
	ListenerStatistics []string
	// OtherListeners serve the hostname without forwarding, usually with a redirect to HTTPS.
	OtherListeners []string
	// Rules are the routes that forward. They have no Traffic.
	Rules []*wire.SiteRule
	// Statistics has the distinct [names.RouteStat] of each rule that has one. Uncounted is the number
	// of rules without.
	Statistics []string
	Uncounted  int
	// Shared is set if another site's requests count in the same statistics.
	Shared bool
	// Logged is set if each listener that forwards the site's requests sends a request log.
	Logged bool
	// RedirectLoop is a URL that a route redirects to itself, or "". AllPathsLoop is set if that route
	// is the one for the prefix "/".
	RedirectLoop string
	AllPathsLoop bool
	// Maintenance is set if the site responds to every path with its maintenance page.
	Maintenance bool

	// bytes is the site's share of [SiteList.Bytes].
	bytes int
	// share is the site's part of the route map.
	share mapShare
	// coverage is the protection of the site's routes, until finish has derived the exported fields.
	coverage coverage
	// otherURLs do not forward requests. They are usually redirects to one of URLs.
	otherURLs, otherRouteConfigs []string
	// clientCAs has an item for each of Listeners, and otherClientCAs for each of OtherListeners. The item
	// is nil unless the listener verifies its clients.
	clientCAs, otherClientCAs []*clientCA
}

// Find returns the one site with a host, or none.
func (l *SiteList) Find(host string) []*Site {
	i, ok := l.position(host)
	if !ok {
		return nil
	}
	return l.Sites[i : i+1]
}

func (l *SiteList) position(host string) (int, bool) {
	return slices.BinarySearchFunc(l.Sites, host, func(s *Site, host string) int { return strings.Compare(s.Host, host) })
}

// Sites lists the sites of a fleet. It visits the same virtual hosts as [Map].
func Sites(ctx context.Context, fleet Fleet) (*SiteList, error) {
	if fleet.Revision == nil {
		return &SiteList{}, nil
	}
	list, err := sitesIn(ctx, fleet, nil)
	if err != nil {
		return nil, err
	}
	list.markShared()
	return list, nil
}

// SitesAfter is like [Sites], but takes the sites that cannot have changed from the list of an earlier
// revision of the fleet.
func SitesAfter(ctx context.Context, fleet Fleet, earlier *fsm.Revision, known *SiteList) (*SiteList, error) {
	focus := revision.FocusOnRouting(earlier, fleet.Revision) // sites only name their clusters, and no stream is omitted
	if focus == nil || known.Truncated {
		return Sites(ctx, fleet)
	}
	list, err := sitesIn(ctx, fleet, focus)
	if err != nil {
		return nil, err
	}
	changed := list.Sites
	list.Sites = make([]*Site, 0, len(known.Sites)+len(changed))
	for _, site := range known.Sites {
		if !focus.Omits(site.Host) {
			continue
		}
		for len(changed) > 0 && changed[0].Host < site.Host {
			list.Sites = append(list.Sites, changed[0])
			changed = changed[1:]
		}
		list.Sites = append(list.Sites, site)
		list.Bytes += site.bytes
	}
	list.Sites = append(list.Sites, changed...)
	// The sites' own shares omit their chains and tables, which the earlier average includes.
	list.Bytes = max(list.Bytes, known.Bytes*len(list.Sites)/max(1, len(known.Sites)))
	if list.Truncated || list.Bytes > maxDecodedBytes {
		return Sites(ctx, fleet)
	}
	list.markShared()
	return list, nil
}

// sitesIn lists the sites in a focus, which may be nil. It does not set [Site.Shared].
func sitesIn(ctx context.Context, fleet Fleet, focus *revision.Focus) (*SiteList, error) {
	m := newMapper(ctx, fleet, MapQuery{})
	m.reader.WithFocus(focus)
	m.sites = map[string]*Site{}
	m.tally = newTally()
	if err := m.addListeners(); err != nil {
		return nil, err
	}
	list := &SiteList{Streams: m.streams, Truncated: m.out.Truncated, Bytes: m.bytes}
	for _, host := range slices.Sorted(maps.Keys(m.sites)) {
		m.sites[host].finish()
		m.sites[host].share = m.tally.shareOf(m.sites[host])
		list.Sites = append(list.Sites, m.sites[host])
	}
	return list, nil
}

// markShared sets [Site.Shared]. It replaces the sites that change, because other lists may have them too.
func (l *SiteList) markShared() {
	users := make(map[string]int, len(l.Sites))
	for _, site := range l.Sites {
		for _, name := range site.Statistics {
			users[name]++
		}
	}
	for i, site := range l.Sites {
		isShared := slices.ContainsFunc(site.Statistics, func(name string) bool { return users[name] > 1 })
		if isShared != site.Shared {
			l.Sites[i] = new(*site)
			l.Sites[i].Shared = isShared
		}
	}
}

// addSites adds a virtual host to the site of each of its domains.
func (m *mapper) addSites(in *entrance, config routeConfig, v virtualHost, source revision.Host) {
	protection := map[*gate]*coverage{}
	for _, domain := range v.GetDomains() {
		if g := in.gateOf(names.Site(domain)); g != nil {
			protection[g] = &coverage{some: slices.Clip(g.protection)}
		}
	}
	x := &exchange{evaluation: m.evaluation(), config: config, host: v}
	var rules []*wire.SiteRule
	policies, credentials := map[string]bool{}, map[string]bool{}
	sources := map[string]bool{}
	var previous *routev3.Route
	var outlines []*routev3.Route
	maintenance := false
	cost := siteBytes + 64*len(in.listener.GetAdditionalAddresses())
	for i, route := range m.routes(v) {
		x.route = route
		described := generated.PoliciesOf(route.GetMetadata())
		for g, found := range protection {
			if m.charge(1+len(g.filters)) != nil {
				return
			}
			own := addPolicyProtection(x.addProtection(slices.Clip(g.protection), g.filters), described)
			found.add(coverage{some: own, all: own, forwards: route.GetRoute() != nil})
		}
		for _, id := range described.Policies {
			policies[id], cost = true, cost+len(id)
		}
		for _, name := range described.Secrets {
			credentials[name], cost = true, cost+len(name)
		}
		if id := routeSource(config, source, route); id != "" && !sources[id] {
			sources[id] = true
			cost += len(id)
		}
		m.tally.addRoute(route, described)
		if route.GetRoute() != nil {
			rule := siteRule(m.describeRoute(previous, route, i, described), routeMetrics(v, route))
			rules, cost = append(rules, rule), cost+ruleBytes+clusterBytes*len(rule.Clusters)
		}
		// The routes for a single name precede the page of a wildcard site.
		if source.Generated && rules == nil && generated.StartsMaintenance(route) {
			maintenance = true
		}
		previous = route
		outlines = append(outlines, outline(route))
	}
	forwards := (rules != nil || v.GetMatcher() != nil) &&
		(in.protocol == "https" || v.GetRequireTls() != routev3.VirtualHost_ALL)
	for _, domain := range v.GetDomains() {
		host := source.Site(domain)
		if m.charge(cost) != nil {
			return
		}
		site := m.sites[host]
		if site == nil {
			site = &Site{Host: host, Logged: true}
			m.sites[host] = site
		}
		site.bytes += cost + len(source.Body)
		site.Generated = site.Generated || source.Generated
		site.Maintenance = site.Maintenance || maintenance
		site.Rules, site.Policies = append(site.Rules, rules...), slices.AppendSeq(site.Policies, maps.Keys(policies))
		site.Credentials = slices.AppendSeq(site.Credentials, maps.Keys(credentials))
		site.RouteSources = slices.AppendSeq(site.RouteSources, maps.Keys(sources))
		if g := in.gateOf(names.Site(domain)); g != nil {
			site.addGate(in, config.GetName(), g, *protection[g], forwards)
			m.findRedirectLoop(site, in, outlines)
		}
	}
}

// routeSource returns an item of [Site.RouteSources], or "" for a route that the translator adds.
func routeSource(config routeConfig, host revision.Host, route *routev3.Route) string {
	switch {
	case host.Resource != "":
		return fsm.TypeVirtualHost + "/" + host.Resource
	case !host.Generated:
		return fsm.TypeRoute + "/" + config.GetName()
	}
	if parts := strings.SplitN(route.GetName(), "/", 4); len(parts) == 4 {
		return strings.Join(parts[:3], "/")
	}
	return ""
}

func (s *Site) addGate(in *entrance, routeConfig string, g *gate, protection coverage, forwards bool) {
	protection.forwards = protection.forwards && forwards
	s.coverage.add(protection)
	s.Secrets = append(s.Secrets, g.secrets...)
	urls := &s.otherURLs
	if forwards {
		urls, s.Logged = &s.URLs, s.Logged && g.logged
		s.Listeners = append(s.Listeners, in.listener.GetName())
		s.RouteConfigs = append(s.RouteConfigs, routeConfig)
		s.ListenerStatistics = append(s.ListenerStatistics, g.statistics)
		s.clientCAs = append(s.clientCAs, g.clientCA)
	} else {
		s.otherClientCAs = append(s.otherClientCAs, g.clientCA)
		s.OtherListeners = append(s.OtherListeners, in.listener.GetName())
		s.otherRouteConfigs = append(s.otherRouteConfigs, routeConfig)
	}
	for _, socket := range socketsOf(in.listener) {
		port := fmt.Sprint(":", socket.address.GetPortValue())
		if port == ":80" && in.protocol == "http" || port == ":443" && in.protocol == "https" {
			port = ""
		}
		*urls = append(*urls, in.protocol+"://"+s.domain()+port+"/")
	}
}

// domain returns the hostname or wildcard that the site serves.
func (s *Site) domain() string {
	if strings.HasPrefix(s.Host, ":") {
		return "*"
	}
	return s.Host
}

// routeMetrics returns the names under which Envoy counts a route's requests, or nil if it does not.
func routeMetrics(v virtualHost, route *routev3.Route) *wire.RouteMetrics {
	if route.GetStatPrefix() == "" || route.GetRoute() == nil {
		return nil
	}
	return &wire.RouteMetrics{VirtualHost: strings.Trim(v.GetName(), "."), Route: strings.Trim(route.GetStatPrefix(), ".")}
}

func siteRule(route wire.MappedRoute, metrics *wire.RouteMetrics) *wire.SiteRule {
	rule := &wire.SiteRule{
		Name: route.Name, Match: route.Match, Conditions: route.Conditions, Clusters: []string{}, Policies: route.Policies, Metrics: metrics,
	}
	for _, b := range route.Backends {
		if b.Weight > 0 {
			rule.Clusters = append(rule.Clusters, b.Cluster)
		}
	}
	return rule
}

// finish removes what several listeners have in common, and derives the fields that depend on the rules.
func (s *Site) finish() {
	seen := map[string]*wire.SiteRule{}
	s.Rules = slices.DeleteFunc(s.Rules, func(r *wire.SiteRule) bool {
		key := fmt.Sprint(r.Name, r.Metrics)
		if !s.Generated || r.Metrics == nil { // a generated match may need several routes, which have one name
			key += fmt.Sprint(r.Match, r.Conditions, r.Clusters)
		}
		first := seen[key]
		if first == nil {
			seen[key] = r
		} else if s.Generated && kinds.IsIngressID(r.Name) { // the routes for a canary are part of their path, which is last
			first.Match, first.Conditions = r.Match, r.Conditions
			first.Clusters = slices.Compact(slices.Sorted(slices.Values(slices.Concat(first.Clusters, r.Clusters))))
		} else if slices.Equal(r.Clusters, first.Clusters) && len(r.Match) <= len(first.Match) && len(r.Conditions) <= len(first.Conditions) {
			first.Match, first.Conditions = r.Match, r.Conditions // the simplest one is the document's
		}
		return first != nil
	})
	for _, r := range s.Rules {
		s.Clusters = append(s.Clusters, r.Clusters...)
		if r.Metrics == nil {
			s.Uncounted++
		} else {
			s.Statistics = append(s.Statistics, names.RouteStat(r.Metrics.VirtualHost, r.Metrics.Route))
		}
	}
	if s.URLs == nil {
		s.URLs = s.otherURLs
		s.Listeners = s.OtherListeners
		s.clientCAs = s.otherClientCAs
		s.RouteConfigs = s.otherRouteConfigs
	}
	s.Protection = s.coverage.some
	s.PartialProtection = s.coverage.partial()
	s.coverage = coverage{}
	for _, list := range []*[]string{&s.URLs, &s.Protection, &s.Policies, &s.Credentials, &s.Clusters, &s.Secrets, &s.Statistics} {
		slices.Sort(*list)
		*list = append([]string{}, slices.Compact(*list)...)
	}
	slices.Sort(s.RouteSources)
	s.RouteSources = slices.Compact(s.RouteSources)
	slices.SortStableFunc(s.URLs, func(a, b string) int { return cmp.Compare(b[:len("https")], a[:len("https")]) })
}

// Backends returns a function that describes a cluster with its current endpoints.
func Backends(ctx context.Context, fleet Fleet) func(cluster string) wire.SiteBackend {
	m := newMapper(ctx, fleet, MapQuery{})
	return func(name string) wire.SiteBackend {
		c := m.cluster(name)
		return wire.SiteBackend{
			Cluster: name, Service: c.Service, Endpoints: c.Endpoints, MoreEndpoints: c.MoreEndpoints, Problem: c.Problem,
		}
	}
}
