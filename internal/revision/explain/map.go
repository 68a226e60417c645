package explain

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/envoy/names"
	"github.com/org/envoy-control-plane/internal/revision"
)

// maxMappedRoutes is the number of routes that a route map considers. The map of a fleet with more
// is marked as truncated.
const maxMappedRoutes = 500_000

// maxKeptOffset is the offset up to which the rows before a page are kept until all ranks are known.
// For later pages, a first pass counts them.
const maxKeptOffset = 2000

// MapQuery selects a page of the route map.
//
// The caller names the failing clusters, instead of the node looking them up. The order then depends
// only on the query and the state, so pages fit together and a client decides when rows move.
type MapQuery struct {
	// Search has words that must all occur in a route or in its listener, host or clusters.
	Search string
	// Host, if set, leaves out the hosts that do not serve this site.
	Host string
	// Pin is the ID of a host or route that comes first, even if it does not match the search.
	Pin string
	// First has the clusters whose routes come next, in this order.
	First         []string
	Offset, Limit int
	// Describe adds a description to the routes that no document declares.
	Describe bool
}

// mappedHost is a host with all its hostnames, and without its routes.
type mappedHost struct {
	wire.MappedHost
	listener, address string
	// portSite is the site :PORT that the host belongs to, or "".
	portSite string
	// words are the search words, except for those in server names that differ from the hostnames.
	words []string
}

type mappedRow struct {
	host  *mappedHost
	route wire.MappedRoute
}

// mapper is the state of one call of Map.
type mapper struct {
	*decoder
	reader     *revision.Reader
	fleet      Fleet
	query      MapQuery
	words      []string
	pinnedHost string
	// firstRank has the rank of each cluster in query.First.
	firstRank map[string]int
	canceled  func() error

	clusters map[string]*wire.MappedCluster
	ranked   []rankedRows
	// keep is the number of rows to keep of each rank.
	keep, seen int
	out        wire.RouteMap

	// sites is nil, except in a call of Sites. Virtual hosts are then added to it instead of to the map.
	sites map[string]*Site
	// streams and tally are filled only in a call of Sites.
	streams []*Stream
	tally   *tally
	// ordinary is nil unless the map skips sites; see [SiteList.Map].
	ordinary *ordinarySites
}

// rankedRows has the rows of one rank that may be on the page, in the order of the configuration.
type rankedRows struct {
	// count is the number of all rows so far, of which the first skip are not kept.
	count, skip int
	rows        []mappedRow
}

// The ranks of rows. Each cluster of MapQuery.First has its own, from rankFirst on. Three more follow:
// for misconfigured routes, for the other routes of failing hosts, and for the rest.
const (
	rankPinned = iota
	rankPinnedHost
	rankFirst
)

// Map returns a page of the fleet's routes. After the pinned route and those to query.First come routes
// that are misconfigured, then the other routes of all those hosts, and then the rest.
//
// A page ends early if it would exceed [wire.MaxPageBytes].
func Map(ctx context.Context, fleet Fleet, query MapQuery) (wire.RouteMap, error) {
	m := newMapper(ctx, fleet, query)
	if fleet.Revision == nil {
		return m.out, nil
	}
	m.out.Revision = fleet.Revision.Info.GetRevision()
	offset := query.Offset
	if offset > maxKeptOffset {
		counter := newMapper(ctx, fleet, query)
		if err := counter.addListeners(); err != nil {
			return m.out, err
		}
		for i, rank := range counter.ranked {
			m.ranked[i].skip = min(offset, rank.count)
			offset -= m.ranked[i].skip
		}
		offset = 0
	}
	return m.page(offset)
}

// page returns the page that starts at an offset within the rows that no rank skips.
func (m *mapper) page(offset int) (wire.RouteMap, error) {
	m.keep = offset + m.query.Limit
	if err := m.addListeners(); err != nil {
		return m.out, err
	}
	var rows []mappedRow
	for _, rank := range m.ranked {
		rows = append(rows, rank.rows[:min(len(rank.rows), m.keep-len(rows))]...)
	}
	m.setPage(rows[min(offset, len(rows)):])
	return m.out, nil
}

func newMapper(ctx context.Context, fleet Fleet, query MapQuery) *mapper {
	m := &mapper{
		decoder: &decoder{reserve: fleet.Reserve},
		fleet:   fleet, query: query, words: strings.Fields(strings.ToLower(query.Search)), canceled: ctx.Err,
		firstRank: map[string]int{}, clusters: map[string]*wire.MappedCluster{},
		ranked: make([]rankedRows, rankFirst+len(query.First)+3),
		out:    wire.RouteMap{Listeners: []wire.MappedListener{}, Clusters: []wire.MappedCluster{}},
	}
	m.reader = revision.NewReader(fleet.Revision, m.charge)
	// A listener whose chains are all omitted has a row for "*".
	if query.Host != "" && query.Host != "*" {
		m.reader.WithFocus(revision.FocusOnSites(query.Host))
	}
	m.pinnedHost, _, _ = strings.Cut(query.Pin, ".")
	for i, name := range slices.Backward(query.First) {
		m.firstRank[name] = rankFirst + i
	}
	return m
}

func (m *mapper) addListeners() error {
	for l := range m.reader.Listeners() {
		if m.stopped() {
			break
		}
		if !l.IsRepetition() {
			m.addListener(l)
		}
	}
	m.err = cmp.Or(m.err, m.reader.Err())
	if errors.Is(m.err, errTooLarge) {
		m.out.Truncated = true
		return nil
	}
	return m.err
}

// evaluation returns an evaluation without a request, for the steps that need none.
func (m *mapper) evaluation() *evaluation { return &evaluation{decoder: m.decoder, fleet: m.fleet} }

// stopped reports whether further hosts are left out.
func (m *mapper) stopped() bool {
	m.err = cmp.Or(m.err, m.reader.Err(), m.canceled())
	m.out.Truncated = m.seen >= maxMappedRoutes
	return m.err != nil || m.out.Truncated
}

// add ranks the routes of a host that match the search.
func (m *mapper) add(h *mappedHost, routes []wire.MappedRoute) {
	shared := len(h.listener) + len(h.address)
	for _, note := range h.Notes {
		shared += len(note)
	}
	if m.charge(shared) != nil { // the routes may be incomplete
		return
	}
	isQueried := func(name string) bool { return cmp.Or(h.portSite, names.Site(name)) == m.query.Host }
	if m.query.Host != "" && !slices.ContainsFunc(h.Hostnames, isQueried) {
		return
	}
	misconfigured, sibling, rest := len(m.ranked)-3, len(m.ranked)-2, len(m.ranked)-1
	m.seen, h.RouteCount = m.seen+len(routes), len(routes)
	ranks, ordinary := make([]int, len(routes)), rest
	for i, route := range routes {
		ranks[i] = rest
		if h.Problem != "" || route.Problem != "" {
			ranks[i] = misconfigured
		}
		for _, b := range route.Backends {
			if rank, first := m.firstRank[b.Cluster]; first && b.Weight > 0 {
				ranks[i] = min(ranks[i], rank)
			} else if b.Weight > 0 && m.cluster(b.Cluster).Problem != "" {
				ranks[i] = min(ranks[i], misconfigured)
			}
		}
		if ranks[i] != rest {
			ordinary = sibling
		}
	}
	missing := without(h.words, slices.Concat([]string{h.listener, h.address, h.Protocol}, h.Hostnames, h.Notes)...)
	before := m.out.Routes
	for i, route := range routes {
		route.ID, route.Position = routeID(h.ID, i), i+1
		rank := min(ranks[i], ordinary)
		switch {
		case route.ID == m.query.Pin:
			rank = rankPinned
		case h.ID == m.pinnedHost:
			rank = rankPinnedHost
		case !m.matches(route, missing):
			continue
		}
		m.out.Routes++
		to := &m.ranked[rank]
		if to.count++; to.count > to.skip && len(to.rows) < m.keep {
			to.rows = append(to.rows, mappedRow{h, route})
		}
	}
	if m.out.Routes > before {
		m.out.Hosts++
	}
}

// matches reports whether each word occurs in a route or its clusters.
func (m *mapper) matches(route wire.MappedRoute, words []string) bool {
	words = without(without(words, route.Name, route.Match, route.Description, route.Detail), route.Conditions...)
	for _, b := range route.Backends {
		if len(words) > 0 {
			c := m.cluster(b.Cluster)
			words = without(without(words, c.Name, c.Service), c.Endpoints...)
		}
	}
	return len(words) == 0
}

// without returns the lowercase words that occur in none of the texts.
func without(words []string, texts ...string) []string {
	for i := 0; i < len(texts) && len(words) > 0; i++ {
		text := strings.ToLower(texts[i])
		if found := func(word string) bool { return strings.Contains(text, word) }; slices.ContainsFunc(words, found) {
			words = slices.DeleteFunc(slices.Clone(words), found)
		}
	}
	return words
}

// setPage groups rows by listener and host, in the order of their first rows.
func (m *mapper) setPage(rows []mappedRow) {
	var hosts []*mappedHost
	clusters := slices.Clone(m.query.First)
	size := 0
	for _, row := range rows {
		size += jsonSize(row.route)
		if row.host.Routes == nil {
			m.shortenHostnames(&row.host.MappedHost)
			size += jsonSize(row.host.MappedHost)
		}
		if size > wire.MaxPageBytes && hosts != nil {
			break
		}
		if row.host.Routes == nil {
			hosts = append(hosts, row.host)
		}
		row.host.Routes = append(row.host.Routes, row.route)
		for _, b := range row.route.Backends {
			clusters = append(clusters, b.Cluster)
		}
	}
	slices.Sort(clusters)
	for _, name := range slices.Compact(clusters) {
		m.out.Clusters = append(m.out.Clusters, *m.cluster(name))
	}
	for _, h := range hosts {
		slices.SortFunc(h.Routes, func(a, b wire.MappedRoute) int { return a.Position - b.Position })
		i := slices.IndexFunc(m.out.Listeners, func(l wire.MappedListener) bool { return l.Name == h.listener })
		if i < 0 {
			i, m.out.Listeners = len(m.out.Listeners), append(m.out.Listeners, wire.MappedListener{Name: h.listener, Address: h.address})
		}
		m.out.Listeners[i].Hosts = append(m.out.Listeners[i].Hosts, h.MappedHost)
	}
}

func jsonSize(value any) int {
	text, _ := json.Marshal(value) // the types of the map always encode
	return len(text)
}

// shortenHostnames keeps the first hostnames, preferring those that the search has found.
func (m *mapper) shortenHostnames(h *wire.MappedHost) {
	names := slices.Clone(h.Hostnames)
	slices.SortStableFunc(names, func(a, b string) int { return len(without(m.words, a)) - len(without(m.words, b)) })
	h.Hostnames, h.MoreHostnames = names[:min(len(names), maxListed)], max(0, len(names)-maxListed)
}
