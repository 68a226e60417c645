package explain

import (
	"context"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/revision"
)

// CanSkipSites reports whether [SiteList.Map] is faster than [Map] for the query. Any route may match a
// search or a pin, and a query for a host skips the other sites without a list.
func (q MapQuery) CanSkipSites() bool {
	selectsRows := strings.TrimSpace(q.Search) != "" || q.Host != "" || q.Pin != ""
	return !selectsRows && q.Offset <= maxKeptOffset
}

// Map is like the function [Map], for the list's revision. It describes only the sites up to the end of the
// page, and those that may move forward because of a problem. The list has the counts of the others.
//
// hasBackendProblem reports whether [Backends] finds a problem with a cluster of the site at a position.
func (l *SiteList) Map(
	ctx context.Context, fleet Fleet, query MapQuery, hasBackendProblem func(position int) bool,
) (wire.RouteMap, error) {
	if l.Truncated || fleet.Revision == nil || !query.CanSkipSites() {
		return Map(ctx, fleet, query)
	}
	m := newMapper(ctx, fleet, query)
	m.out.Revision = fleet.Revision.Info.GetRevision()
	m.ordinary = &ordinarySites{list: l, isOrdinary: make([]bool, len(l.Sites))}
	for i, site := range l.Sites {
		if m.isOrdinary(site) && !hasBackendProblem(i) {
			m.ordinary.isOrdinary[i] = true
			m.out.Hosts += int(site.share.hosts)
			m.out.Routes += int(site.share.routes)
		}
	}
	// The chain of an ordinary site leads to at least one row, so a listener's first ones fill the page.
	chains := map[string]int{}
	m.reader.SkipChains(func(listener, serverName string) bool {
		if !m.ordinary.has(serverName) {
			return false
		}
		chains[listener]++
		return chains[listener] > max(1, query.Offset+query.Limit)
	})
	out, err := m.page(query.Offset)
	if err == nil && (out.Truncated || out.Routes >= maxMappedRoutes) {
		return Map(ctx, fleet, query) // the counts must end where the map does
	}
	return out, err
}

// ordinarySites are the sites that the map can skip, and whose rows all have the last rank. Nil has none.
type ordinarySites struct {
	list *SiteList
	// isOrdinary has an item for each site of the list.
	isOrdinary []bool
	// next is the position after the latest result. Chains and virtual hosts are mostly in the list's order.
	next int
}

func (o *ordinarySites) has(site string) bool {
	i := o.next
	if i >= len(o.list.Sites) || o.list.Sites[i].Host != site {
		var found bool
		if i, found = o.list.position(site); !found {
			return false
		}
	}
	o.next = i + 1
	return o.isOrdinary[i]
}

// hasHost reports whether the share of an ordinary site covers a virtual host.
func (o *ordinarySites) hasHost(host revision.Host) bool {
	return o != nil && o.has(host.OnlySite())
}

// isOrdinary reports whether a site is ordinary, unless one of its backends has a problem.
func (m *mapper) isOrdinary(site *Site) bool {
	isFirst := func(cluster string) bool {
		_, first := m.firstRank[cluster]
		return first
	}
	hasProblem := func(secret string) bool {
		isRejected := m.fleet.Discrepancy != nil && m.fleet.Discrepancy(fsm.TypeSecret, secret) != ""
		return isRejected || !m.fleet.HasSecret(secret)
	}
	if site.share.hosts == 0 {
		return false
	}
	return !slices.ContainsFunc(site.Clusters, isFirst) && !slices.ContainsFunc(site.share.secrets, hasProblem)
}

// isPageFull reports whether no further row of the last rank can be on the page.
func (m *mapper) isPageFull() bool { return len(m.ranked[len(m.ranked)-1].rows) >= m.keep }

// skipsEntrance reports whether an entrance leads only to ordinary rows after the page.
func (m *mapper) skipsEntrance(e *revision.Entrance) bool {
	if m.ordinary == nil || !e.Listener.Generated || !m.isPageFull() {
		return false
	}
	serverNames := e.Chains[0].ServerNames
	return len(serverNames) == 1 && m.ordinary.has(strings.ToLower(serverNames[0]))
}

// addOrdinaryHost adds a virtual host that has been counted already.
func (m *mapper) addOrdinaryHost(in *entrance, config routeConfig, host revision.Host) {
	if m.isPageFull() || host.IsRepetition() {
		return
	}
	counted := m.out
	m.addVirtualHost(in, config, host)
	m.out.Hosts = counted.Hosts
	m.out.Routes = counted.Routes
}
