package sitehealth

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/api/internal/fleetstate"
	"github.com/org/envoy-control-plane/api/internal/livetraffic"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/internal/sitelist"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/revision/explain"
	"github.com/org/envoy-control-plane/internal/traffic"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

// maxStreamHostnames is the number of server names that the API shows for a TLS route. The rest are only counted.
const maxStreamHostnames = 20

// rankedStream is a stream route with its place in the list.
type rankedStream struct {
	key string
	// origin is that of a failure. pending is set if the route only waits for its first certificate.
	origin  sitelist.Origin
	pending bool
	// hadFailures and notableFailures are the results of [sitelist.Streams.Failures].
	hadFailures     bool
	notableFailures string
	wire.StreamRoute
}

// listStreamRoutes is the counterpart of listSites for the routes that do not speak HTTP.
func (s *Service) listStreamRoutes(c *rest.Call, st *fsm.State) (any, error) {
	t, err := rest.TenantOf(c, st)
	if err != nil {
		return nil, err
	}
	p, err := c.Page("stream-routes")
	if err != nil {
		return nil, err
	}
	window, err := siteWindow(c)
	if err != nil {
		return nil, err
	}
	q := &trafficpb.Query{Tenant: t.GetName(), Rows: &trafficpb.Selection{WindowMs: window.Milliseconds(), Brief: true}}
	var fleets []*siteFleet
	for f := range st.Fleets(t.GetName(), "") {
		if !c.HasRole(f.GetName()) || cmp.Or(c.Query.Get("fleet"), f.GetName()) != f.GetName() {
			continue
		}
		found, err := s.findSites(c, st, f, "", "")
		if err != nil {
			return nil, err
		}
		if len(found.all.Streams) > 0 {
			fleets = append(fleets, found)
			q.Fleets = append(q.Fleets, f.GetName())
		}
	}
	out := wire.StreamRoutes{Items: []wire.StreamRoute{}}
	if len(fleets) == 0 {
		return out, nil
	}
	answers, absent, err := s.deps.Traffic.GatherRows(c, q)
	if err != nil {
		return nil, err
	}
	live := traffic.Merge(q, answers)
	var all []rankedStream
	for _, f := range fleets {
		f.backend = f.all.Backends(c.Ctx, fleetstate.ExplainableFor(c, st, f.GetName(), f.revision))
		all = append(all, rankStreams(st, f, live[f.GetName()], absent, c.Query.Get("search"))...)
	}
	slices.SortFunc(all, func(a, b rankedStream) int { return cmp.Compare(a.key, b.key) })
	key := func(r rankedStream) string { return r.key }
	rows, next := rest.TakePage(p, slices.Values(all), key, func(r rankedStream) bool { return r.key > p.After })
	for _, r := range rows {
		out.Items = append(out.Items, r.StreamRoute)
	}
	out.Next = next
	out.Total = len(all)
	out.Missing = absent
	return out, nil
}

// rankStreams describes the stream routes of a fleet that match the search.
func rankStreams(st *fsm.State, f *siteFleet, live traffic.Fleet, absent []wire.MissingNode, search string) (out []rankedStream) {
	worstFirst := []string{wire.TrafficFailing, wire.TrafficDegraded, wire.TrafficNoData, wire.TrafficHealthy, wire.TrafficIdle}
	livetraffic.NameClusters(st, f.Fleet, &live)
	summary := livetraffic.Summarize(st, f.Fleet, &live, absent)
	summary.Reason = cmp.Or(describeGoneProxies(st, f.Fleet), summary.Reason)
	judge := sitelist.NewStreams(f.all.Streams, &live, summary, len(absent) > 0)
	listeners := sitelist.RejectedListenersOf(st, f.Fleet)
	rejections := sitelist.RejectionsOf(st, f.GetTenant(), f.GetName())
	search = strings.ToLower(search)
	for _, stream := range f.all.Streams {
		if !streamMatches(stream, search) {
			continue
		}
		r := rankedStream{StreamRoute: stream.Route}
		r.Fleet = f.GetName()
		r.Backends = []wire.SiteBackend{}
		for _, cluster := range stream.Clusters {
			r.Backends = append(r.Backends, f.backend(cluster))
		}
		r.Traffic = judge.Traffic(stream, r.Backends)
		r.hadFailures, r.notableFailures = judge.Failures(stream)
		served := explain.Site{Host: r.Hostnames[0], Secrets: stream.Secrets}
		if problem, pending := served.CertificateProblem(st, f.GetTenant(), f.GetName(), time.Now()); problem != "" {
			r.Traffic.Health = wire.TrafficFailing
			r.Traffic.Reason = problem
			r.origin, r.pending = sitelist.FromCertificate, pending
		}
		for _, name := range stream.Secrets {
			if reason, certain := rejections.Describe(fsm.TypeSecret, name); certain {
				r.Traffic.Health = wire.TrafficFailing
				r.Traffic.Reason = reason
				r.origin = sitelist.FromRejection
			}
		}
		if reason := listeners.Unbound(r.Listener); reason != "" {
			if r.Traffic.Health == wire.TrafficHealthy || r.Traffic.Health == wire.TrafficIdle {
				r.Traffic.Health = wire.TrafficFailing
			}
			r.Traffic.Reason = reason
			r.origin = sitelist.FromRejection
		}
		r.Backends, r.MoreBackends = firstOf(r.Backends, maxListedBackends)
		r.Hostnames, r.MoreHostnames = firstOf(r.Hostnames, maxStreamHostnames)
		r.key = fmt.Sprint(slices.Index(worstFirst, r.Traffic.Health), " ", r.Fleet, " ", r.Listener, " ", r.ID)
		out = append(out, r)
	}
	return out
}

func streamMatches(stream *explain.Stream, search string) bool {
	r := stream.Route
	texts := append([]string{r.Name, r.Address, r.Protocol}, r.Hostnames...)
	return slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(strings.ToLower(text), search) })
}

// firstOf returns up to limit items, and counts the rest.
func firstOf[T any](all []T, limit int) (first []T, more int) {
	return rest.FirstMatches(all, limit, func(T) bool { return true })
}
