package sitehealth

import (
	"cmp"
	"encoding/json"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/api/internal/certificates"
	"github.com/org/envoy-control-plane/api/internal/fleetstate"
	"github.com/org/envoy-control-plane/api/internal/livetraffic"
	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/internal/sitelist"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/fsm/rolloutstate"
	"github.com/org/envoy-control-plane/internal/requestlog"
	"github.com/org/envoy-control-plane/internal/revision"
	"github.com/org/envoy-control-plane/internal/revision/explain"
	"github.com/org/envoy-control-plane/internal/traffic"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

const (
	// maxSiteRules is the number of rules, and of backends, that the API shows for one site. The worst
	// rules come first, and the rest are only counted; the route map has them all.
	maxSiteRules = 200
	// maxListedBackends is the number of backends of each site in a list of sites. The rest are only counted.
	maxListedBackends = 10
)

// siteFleet is a fleet during a request for sites.
type siteFleet struct {
	*fsmpb.Fleet

	revision *fsm.Revision // nil without a configuration
	all      *sitelist.List
	sites    []*explain.Site // those that the request selects
	live     sitelist.Live
	order    *sitelist.Order
	// rolledBack is set if the request selects a host whose site a rollback has removed.
	rolledBack *wire.SiteReadiness
	// countsBackends is set if live has the figures of the clusters of the only selected site.
	countsBackends bool
	// backend describes a cluster. It is nil until it is needed.
	backend func(cluster string) wire.SiteBackend
}

// rankedSite is a site with its place in the list.
type rankedSite struct {
	// place is the sort key, and the cursor after the site.
	place string
	fleet *siteFleet
	*explain.Site
}

func (r rankedSite) key() string { return r.place }

func (s *Service) listSites(c *rest.Call, st *fsm.State) (any, error) {
	t, err := rest.TenantOf(c, st)
	if err != nil {
		return nil, err
	}
	order, p, err := sitePage(c)
	if err != nil {
		return nil, err
	}
	var fleets []*siteFleet
	var truncated []string
	removed := map[string]wire.SiteReadiness{}
	for f := range st.Fleets(t.GetName(), "") {
		if !c.HasRole(f.GetName()) || cmp.Or(c.Query.Get("fleet"), f.GetName()) != f.GetName() {
			continue
		}
		found, err := s.findSites(c, st, f, c.Query.Get("host"), c.Query.Get("search"))
		if err != nil {
			return nil, err
		}
		found.filterByBackend(c, st, c.Query.Get("backend"))
		if found.all.Truncated {
			truncated = append(truncated, f.GetName())
		}
		if found.rolledBack != nil {
			removed[f.GetName()] = *found.rolledBack
		}
		if len(found.sites) > 0 {
			fleets = append(fleets, found)
		}
	}
	// For a short list, one query to the nodes gives both the order and the figures.
	long := countRoutes(fleets) > wire.DefaultLimit
	all, absent, err := s.sortSites(c, st, fleets, order, long)
	if err != nil {
		return nil, err
	}
	start, found := slices.BinarySearchFunc(all, p.After, func(r rankedSite, key string) int { return cmp.Compare(r.key(), key) })
	if found {
		start++
	}
	rows, next := rest.TakePage(p, slices.Values(all[start:]), rankedSite.key, nil)
	if long {
		more, err := s.gatherSites(c, st, narrowToPage(rows), false)
		if err != nil {
			return nil, err
		}
		absent = append(absent, slices.DeleteFunc(more, func(n wire.MissingNode) bool { return slices.Contains(absent, n) })...)
	}
	page, err := rest.EncodePage(p, rows, next, rankedSite.key, func(r rankedSite) (*wire.Site, error) {
		return s.siteJSON(c, st, r.fleet, r.Site, c.Query.Get("host") != ""), nil
	})
	if err != nil {
		return nil, err
	}
	// The fields of wire.Sites that a wire.List lacks.
	more, err := json.Marshal(struct {
		Total      int                           `json:"total"`
		Truncated  []string                      `json:"truncated,omitempty"`
		Missing    []wire.MissingNode            `json:"missing"`
		RolledBack map[string]wire.SiteReadiness `json:"rolled_back,omitempty"`
	}{len(all), truncated, append([]wire.MissingNode{}, absent...), removed})
	return append(append(append(page[:len(page)-len("}\n")], ','), more[1:]...), '\n'), err
}

// rankSites orders sites by health, then by fleet and host. For a long list, the fleets' live traffic is
// incomplete afterwards.
func (s *Service) rankSites(c *rest.Call, st *fsm.State, fleets []*siteFleet, long bool) ([]rankedSite, []wire.MissingNode, error) {
	window, err := siteWindow(c)
	if err != nil {
		return nil, nil, err
	}
	reusable := func(f *siteFleet) bool { return long && len(f.sites) == len(f.all.Sites) }
	var unordered []*siteFleet
	total := 0
	for _, f := range fleets {
		if reusable(f) {
			f.order = f.all.RecentOrder(window, time.Now())
		}
		if total += len(f.sites); f.order == nil {
			unordered = append(unordered, f)
		}
	}
	absent, err := s.gatherSites(c, st, unordered, long)
	if err != nil {
		return nil, nil, err
	}
	for _, f := range unordered {
		if f.order = f.live.Order(f.sites); reusable(f) {
			f.all.KeepOrder(f.order, window, time.Now())
		}
	}
	all := make([]rankedSite, 0, total)
	for rank := range len(sitelist.Order{}) {
		for _, f := range fleets {
			for _, site := range f.order[rank] {
				all = append(all, rankedSite{strconv.Itoa(rank) + " " + f.GetName() + " " + site.Host, f, site})
			}
		}
	}
	return all, absent, nil
}

// narrowToPage returns the fleets of a page, and leaves each with only its sites on the page.
func narrowToPage(rows []rankedSite) (fleets []*siteFleet) {
	for _, r := range rows {
		r.fleet.sites = nil
	}
	for _, r := range rows {
		if r.fleet.sites = append(r.fleet.sites, r.Site); len(r.fleet.sites) == 1 {
			fleets = append(fleets, r.fleet)
		}
	}
	return fleets
}

func countRoutes(fleets []*siteFleet) (n int) {
	for _, f := range fleets {
		for _, site := range f.sites {
			n += len(site.Statistics)
		}
	}
	return n
}

func (s *Service) getSite(c *rest.Call, st *fsm.State) (any, error) {
	fleet, err := rest.FleetOf(c, st)
	if err != nil {
		return nil, err
	}
	f, err := s.findSites(c, st, fleet, c.Param("host"), "")
	if err != nil {
		return nil, err
	}
	if len(f.sites) == 0 {
		notFound := problem.New(wire.CodeSiteNotFound, "fleet %q has no site %q", f.GetName(), c.Param("host"))
		notFound.Readiness = f.rolledBack
		return nil, notFound
	}
	absent, err := s.gatherSites(c, st, []*siteFleet{f}, false)
	if err != nil {
		return nil, err
	}
	out := s.siteJSON(c, st, f, f.sites[0], true)
	out.Missing = absent
	return out, nil
}

// findSites returns a fleet's sites that have the host and contain the search text. Both may be empty.
func (s *Service) findSites(c *rest.Call, st *fsm.State, f *fsmpb.Fleet, host, search string) (*siteFleet, error) {
	rev, _ := st.Revision(f.GetTenant(), f.GetName(), f.GetRevision())
	list, err := s.deps.SiteLists.Get(c.Ctx, f.GetTenant(), f.GetName(), fleetstate.ExplainableFor(c, st, f.GetName(), rev))
	if err != nil {
		return nil, err
	}
	out := &siteFleet{Fleet: f, revision: rev, all: list, sites: list.Sites}
	if host != "" {
		host = siteName(list.SiteList, host)
		if out.sites = list.Find(host); len(out.sites) == 0 {
			out.rolledBack = rolledBack(st, f, host)
		}
	}
	if search = searchText(search); search != "" {
		out.sites = slices.DeleteFunc(slices.Clone(out.sites), func(x *explain.Site) bool { return !strings.Contains(x.Host, search) })
	}
	return out, nil
}

func siteWindow(c *rest.Call) (time.Duration, error) {
	window, _, err := livetraffic.WindowAndLimit(c)
	return cmp.Or(window, traffic.MaxWindow), err
}

func siteQuery(tenant string, window time.Duration, brief bool, now time.Time) *trafficpb.Query {
	return &trafficpb.Query{
		Tenant: tenant, Rows: &trafficpb.Selection{WindowMs: window.Milliseconds(), Routes: true, Brief: brief},
		Requests: &trafficpb.RequestQuery{WindowMs: window.Milliseconds()}, TimelineSlot: traffic.TimelineSlot(now),
	}
}

// liveSites merges the answers to a siteQuery, and returns a function that selects a fleet's share.
func liveSites(st *fsm.State, answers []*trafficpb.Answer, now time.Time) func(*fsmpb.Fleet) sitelist.Live {
	statistics, logs := traffic.MergeRoutes(answers), requestlog.Summarize(answers)
	return func(f *fsmpb.Fleet) sitelist.Live {
		rev, _ := st.Revision(f.GetTenant(), f.GetName(), f.GetRevision())
		return sitelist.Live{
			Tenant: f.GetTenant(), Fleet: f.GetName(), State: st, Revision: rev, Now: now, StatName: revision.ClusterStatName,
			Routes: statistics[f.GetName()], Log: logs[f.GetName()],
			RollingOut: fleetstate.IsRollingOut(f),
		}
	}
}

// gatherSites sets the fleets' live traffic with one query to each node, and names the nodes that failed.
// A brief query omits the latencies, which are most of the nodes' work.
func (s *Service) gatherSites(c *rest.Call, st *fsm.State, fleets []*siteFleet, brief bool) ([]wire.MissingNode, error) {
	window, err := siteWindow(c)
	if err != nil || len(fleets) == 0 {
		return nil, err
	}
	now := time.Now()
	q := siteQuery(c.Param("tenant"), window, brief, now)
	routes := countRoutes(fleets)
	for _, f := range fleets {
		q.Fleets = append(q.Fleets, f.GetName())
		if _, current := s.deps.Judgements.Get(f.Fleet, now); !current && fleetstate.HasProxies(st, f.Fleet) {
			q.WantsJudgements = true
		}
		for i := 0; !brief && routes <= livetraffic.MaxNamedRoutes && i < len(f.sites); i++ {
			q.Rows.Clusters = append(q.Rows.Clusters, f.sites[i].Statistics...)
		}
		namesRoutes := len(q.Rows.Clusters) > 0 // otherwise the query is for all, and must stay so
		f.countsBackends = namesRoutes && len(f.sites) == 1
		if f.countsBackends {
			clusters := f.sites[0].Clusters
			rows := sitelist.ClusterRows(f.revision, clusters[:min(len(clusters), maxSiteRules)], revision.ClusterStatName)
			q.Rows.Clusters = append(q.Rows.Clusters, rows...)
		}
	}
	q.Rows.Clusters = rest.SortedSet(q.Rows.Clusters)
	if err := c.Reserve(livetraffic.RowCost * routes); err != nil {
		return nil, err
	}
	answers, absent := s.deps.Traffic.Gather(c.Ctx, q)
	s.keepJudgements(q.Tenant, answers, now)
	judgements := s.currentJudgements(c.Ctx, st, s.troubledFleets(st, fleets))
	live := liveSites(st, answers, now)
	for _, f := range fleets {
		f.live = live(f.Fleet)
		f.live.Missing = len(absent)
		summary := livetraffic.Summarize(st, f.Fleet, &f.live.Routes.Fleet, absent)
		f.live.NoMetrics, f.live.Connected = summary.Reason, summary.ConnectedProxies
		f.live.Restart = livetraffic.DescribeRestart(st, f.Fleet, answers, time.Now().Add(-window))
		f.live.Judgement = judgements[f.Fleet]
		f.live.ProxiesGone = describeGoneProxies(st, f.Fleet)
		rollout, _ := st.Rollout(f.GetTenant(), f.GetName(), f.GetRevision())
		f.live.Paused = rolloutstate.IsPaused(rollout)
		for p := range st.ProxiesOf(f.GetTenant(), f.GetName()) {
			if len(p.GetStreams()) > 0 {
				f.live.AddRejections(p.GetRejections())
			}
		}
		if f.live.Rejecting > 0 {
			f.live.Listeners = sitelist.RejectedListenersOf(st, f.Fleet)
		}
	}
	return absent, nil
}

// troubledFleets returns the fleets whose last judgement would show in their rows. Only those are worth
// another query if it is outdated.
func (s *Service) troubledFleets(st *fsm.State, fleets []*siteFleet) (troubled []*fsmpb.Fleet) {
	for _, f := range fleets {
		j, _ := s.deps.Judgements.Get(f.Fleet, time.Now())
		if len(j.GetOutages())+len(j.GetSuspects()) > 0 && fleetstate.HasProxies(st, f.Fleet) {
			troubled = append(troubled, f.Fleet)
		}
	}
	return troubled
}

// siteJSON adds the parts of a site that do not depend on the revision alone.
func (s *Service) siteJSON(c *rest.Call, st *fsm.State, f *siteFleet, site *explain.Site, detailed bool) *wire.Site {
	out := &wire.Site{
		Host: site.Host, Fleet: f.GetName(), Source: wire.SiteFromRaw, URLs: site.URLs, Protection: site.Protection,
		PartialProtection: site.PartialProtection, Policies: site.Policies,
		Certificate: siteCertificate(st, f.Fleet, site.Secrets), Traffic: f.live.Site(site),
	}
	if site.Generated {
		out.Source = wire.SiteFromDocuments
		s.describeSite(st, f, out)
	}
	if out.Spec != nil {
		out.Source = wire.SiteFromExpose
	}
	if out.Certificate != nil {
		out.Certificate.RenewCommand = certificates.RenewCommand(st, f.GetTenant(), out)
		sitelist.AddReason(&out.Traffic, failingRenewal(st, f.Fleet, site.Secrets))
		sitelist.AddReason(&out.Traffic, failingRenewal(st, f.Fleet, f.aliasSecrets(out)))
	}
	expiredCA, _ := site.ClientCAProblem(st, f.GetTenant(), f.GetName(), time.Now())
	sitelist.AddReason(&out.Traffic, expiredCA)
	if !detailed && out.Spec != nil && out.Spec.Maintenance != "" {
		out.Spec = new(*out.Spec) // the original is cached
		out.Spec.Maintenance = ""
	}
	clusters := site.Clusters[:min(len(site.Clusters), maxListedBackends)]
	if detailed {
		clusters = site.Clusters[:min(len(site.Clusters), maxSiteRules)]
		rules := f.live.Rules(site)
		out.Rules = rules[:min(len(rules), maxSiteRules)]
		out.MoreRules = len(rules) - len(out.Rules)
		f.live.AddChanges(c.Ctx, out, f.all, site, func(q *trafficpb.Query) []*trafficpb.Answer {
			answers, _ := s.deps.Traffic.Gather(c.Ctx, q) // like the figures, it omits the proxies of missing nodes
			return answers
		})
		out.Timeline = f.live.Timeline(site)
		out.Readiness = s.readiness(c.Ctx, st, f, site)
	}
	if f.backend == nil {
		f.backend = f.all.Backends(c.Ctx, fleetstate.ExplainableFor(c, st, f.GetName(), f.revision))
	}
	out.Backends, out.MoreBackends = make([]wire.SiteBackend, len(clusters)), len(site.Clusters)-len(clusters)
	for i, name := range clusters {
		out.Backends[i] = f.backend(name)
	}
	if detailed && f.countsBackends {
		f.live.AddBackendTraffic(out, f.all, site)
	}
	return out
}

// siteCertificate describes the first secret that is missing or only a placeholder, or else the one that
// expires first.
func siteCertificate(st *fsm.State, f *fsmpb.Fleet, secrets []string) (out *wire.SiteCertificate) {
	for _, name := range secrets {
		secret, ok := st.Secret(f.GetTenant(), name)
		cert := fsm.FirstToExpire(secret)
		placeholder := strings.HasPrefix(cert.GetSubject(), "CN="+explain.PlaceholderPrefix)
		if !ok || cert == nil || placeholder || !fsm.Serves(secret, f.GetName()) {
			return &wire.SiteCertificate{Secret: name}
		}
		if expires := rest.Time(cert.GetNotAfter()); out == nil || expires.Before(out.Expires) {
			days := int(math.Floor(time.Until(expires).Hours() / 24))
			out = &wire.SiteCertificate{Secret: name, Expires: expires, DaysLeft: &days}
		}
	}
	return out
}

// aliasSecrets returns the certificates of a site's aliases.
func (f *siteFleet) aliasSecrets(site *wire.Site) (secrets []string) {
	if site.Spec == nil || site.AliasOf != "" {
		return nil
	}
	for _, host := range site.Spec.Alias {
		for _, alias := range f.all.Find(host) {
			secrets = append(secrets, alias.Secrets...)
		}
	}
	return secrets
}

// failingRenewal describes the first of some certificates whose orders fail, or returns "".
func failingRenewal(st *fsm.State, f *fsmpb.Fleet, secrets []string) string {
	for _, name := range secrets {
		managed, found := managedCertificate(st, f, name)
		if !found {
			continue
		}
		if cause := certificates.OrderProblem(st, managed, time.Now()); cause != "" {
			return cause
		}
	}
	return ""
}

// managedCertificate returns a managed certificate that a fleet may use. The fleet's viewers must not
// learn about the certificates of others.
func managedCertificate(st *fsm.State, f *fsmpb.Fleet, name string) (*fsmpb.ManagedCertificate, bool) {
	managed, found := st.Certificate(f.GetTenant(), name)
	return managed, found && fsm.Serves(&fsmpb.Secret{Fleets: st.CertificateFleets(f.GetTenant(), name)}, f.GetName())
}
