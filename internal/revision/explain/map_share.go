package explain

import (
	"slices"
	"strings"

	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"

	"github.com/org/envoy-control-plane/internal/gateway/generated"
	"github.com/org/envoy-control-plane/internal/revision"
)

// mapShare is what the route map must know about a site in order to skip it. It covers the generated
// virtual hosts that have no other name, and is zero for a site that cannot be skipped.
//
// A site can be skipped if leaving out those hosts and its own filter chains changes no other row, and if
// only [Site.Clusters] and the share's secrets can give its rows a problem.
type mapShare struct {
	hosts, routes int32
	// secrets are those of the filter chains in front of the hosts.
	secrets []string
}

// tally collects the [mapShare] of each site during a call of [Sites]. It is nil otherwise.
type tally struct {
	sites map[string]*talliedSite
	// current is the site of the latest virtual host, or nil if that belongs to no share.
	current *talliedSite
	// owners has the site of each host of the current entrance so far, or nil for a host without one.
	owners []*talliedSite
	// hasRoute is set once the latest virtual host has a route.
	hasRoute bool
}

type talliedSite struct {
	mapShare

	clusters []string
	// isRequired is set if the map must always describe the site.
	isRequired bool
}

func newTally() *tally { return &tally{sites: map[string]*talliedSite{}} }

func (t *tally) site(host string) *talliedSite {
	if t.sites[host] == nil {
		t.sites[host] = &talliedSite{}
	}
	return t.sites[host]
}

// addHost counts a virtual host, whose routes follow.
func (t *tally) addHost(in *entrance, host revision.Host) {
	if t == nil {
		return
	}
	t.current = nil
	if host.IsRepetition() {
		return
	}
	if name := host.OnlySite(); name != "" {
		t.current = t.site(name)
	}
	t.owners = append(t.owners, t.current)
	if t.current == nil {
		return
	}
	t.hasRoute = false
	t.current.hosts++
	t.current.routes++ // a host without routes also has a row
	t.current.secrets = appendNew(t.current.secrets, in.secrets...)
	if len(in.source.Chains) > 1 || !host.IsSite() || host.HasMatcher() {
		t.current.isRequired = true
	}
}

// addRoute counts a route of the latest virtual host.
func (t *tally) addRoute(route *routev3.Route, policies generated.RoutePolicies) {
	site := t.current
	if site == nil {
		return
	}
	if t.hasRoute {
		site.routes++
	}
	t.hasRoute = true
	if response := route.GetDirectResponse(); policies.Invalid != "" || response != nil && isRuleFailure(response) {
		site.isRequired = true
	}
	backends, _ := mappedBackends(route.GetRoute()) // the map shows the same part of them
	for _, b := range backends {
		if b.Weight > 0 {
			site.clusters = append(site.clusters, b.Cluster)
		}
	}
}

// addEnd counts the row of an entrance without virtual hosts.
func (t *tally) addEnd() { t.owners = append(t.owners, nil) }

// endEntrance requires the sites whose chains lead to no row, or to rows that are not theirs alone.
func (t *tally) endEntrance(e *revision.Entrance) {
	if t == nil {
		return
	}
	for _, chain := range e.Chains {
		if !e.Listener.Generated || len(chain.ServerNames) != 1 {
			continue
		}
		site := t.site(strings.ToLower(chain.ServerNames[0]))
		isOther := func(owner *talliedSite) bool { return owner != site }
		if len(e.Chains) > 1 || len(t.owners) == 0 || slices.ContainsFunc(t.owners, isOther) {
			site.isRequired = true
		}
	}
	t.owners = t.owners[:0]
}

// shareOf returns the share of a finished site.
func (t *tally) shareOf(site *Site) mapShare {
	tallied := t.site(site.Host)
	isUnlisted := func(cluster string) bool {
		_, listed := slices.BinarySearch(site.Clusters, cluster)
		return !listed
	}
	isWildcard := strings.Contains(site.Host, "*") // the clients of other sites may reach its chain
	if tallied.isRequired || isWildcard || slices.ContainsFunc(tallied.clusters, isUnlisted) {
		return mapShare{}
	}
	if slices.Equal(tallied.secrets, site.Secrets) {
		tallied.secrets = site.Secrets // saves the memory of a copy
	}
	return tallied.mapShare
}
