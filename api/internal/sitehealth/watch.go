package sitehealth

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/api/internal/fleetstate"
	"github.com/org/envoy-control-plane/api/internal/livetraffic"
	"github.com/org/envoy-control-plane/api/internal/sitelist"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/peerwait"
	"github.com/org/envoy-control-plane/internal/probe/preflight"
	"github.com/org/envoy-control-plane/internal/revision/explain"
	"github.com/org/envoy-control-plane/internal/traffic"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

const (
	// maxFailingSites is the number of sites that the metric ecp_site_failing names. The rest are
	// counted in its series without labels.
	maxFailingSites = 100

	siteWatchInterval = 5 * time.Second
	// The leader asks about fleetsPerQuery fleets at a time, in up to parallelQueries queries.
	fleetsPerQuery, parallelQueries = 100, 8
	// parallelProbes is the number of fleets whose sites are probed at a time.
	parallelProbes = 64
)

// watchedFleet is a fleet whose sites are judged.
type watchedFleet struct {
	*fsmpb.Fleet

	judge *sitelist.Judge // nil before the first judgement
	// listeners was read at the log index listenersIndex.
	listeners      sitelist.RejectedListeners
	listenersIndex uint64

	// The remaining fields are the leader's. results receives those of the running probe.
	results     chan []preflight.TargetResult
	published   *trafficpb.Judgement
	publishedAt time.Time
}

// siteWatch is the work of one leader.
type siteWatch struct {
	service *Service
	fleets  []*watchedFleet
	// Probes and publications run in the background, so that a slow backend or node delays no judgement.
	probes     errgroup.Group
	publishing sync.WaitGroup
}

// WatchSites judges the sites until ctx ends. It probes those with failed requests, and gives the results
// to all nodes and to the metrics. Only the leader should run it.
func (s *Service) WatchSites(ctx context.Context) {
	defer s.failingSites.fleets.Store(nil)
	w := &siteWatch{service: s}
	w.probes.SetLimit(parallelProbes)
	for {
		began := time.Now()
		round := peerwait.WithRenewable(ctx, livetraffic.PeerSilence)
		w.judgeAll(round)
		busy := time.Since(began) - peerwait.From(round).Spent() // waiting for a hung node is no work
		s.failingSites.set(w.fleets)
		select {
		case <-ctx.Done():
			_ = w.probes.Wait() // no probe returns an error
			w.publishing.Wait()
			return
		// A large installation is judged less often, instead of keeping the leader busy.
		case <-time.After(min(max(siteWatchInterval, 10*busy), time.Minute)):
		}
	}
}

// keepJudgements keeps the newest of the copies that the nodes have returned.
func (s *Service) keepJudgements(tenant string, answers []*trafficpb.Answer, asked time.Time) {
	for _, a := range answers {
		for _, c := range a.GetJudgements() {
			s.deps.Judgements.Put(tenant, c.Judgement, asked.Add(-time.Duration(c.AgeMs)*time.Millisecond))
		}
	}
}

// judgeAll judges the fleets that have proxies. The others serve nobody, and cost one lookup each.
func (w *siteWatch) judgeAll(ctx context.Context) {
	st, known := w.service.node.State(), map[[2]string]*watchedFleet{}
	for _, f := range w.fleets {
		known[[2]string{f.GetTenant(), f.GetName()}] = f
	}
	w.fleets = nil
	var group errgroup.Group
	group.SetLimit(parallelQueries)
	for t := range st.Tenants("") {
		first := len(w.fleets)
		for f := range st.Fleets(t.GetName(), "") {
			if !fleetstate.HasProxies(st, f) {
				continue
			}
			watched := known[[2]string{t.GetName(), f.GetName()}]
			if watched == nil || watched.GetCreatedIndex() != f.GetCreatedIndex() {
				watched = &watchedFleet{results: make(chan []preflight.TargetResult, 1)}
			}
			watched.Fleet = f
			w.fleets = append(w.fleets, watched)
		}
		for batch := range slices.Chunk(w.fleets[first:], fleetsPerQuery) {
			group.Go(func() error { w.advance(ctx, st, batch); return nil })
		}
	}
	_ = group.Wait() // no batch fails
}

// advance judges some fleets of one tenant, starts the probes that are due, and publishes the judgements.
func (w *siteWatch) advance(ctx context.Context, st *fsm.State, fleets []*watchedFleet) {
	for _, f := range fleets {
		select {
		case results := <-f.results:
			f.judge.Record(results)
		default:
		}
	}
	q := &trafficpb.Query{Tenant: fleets[0].GetTenant()}
	background := peerwait.Without(ctx)
	for f, live := range w.service.judgeFleets(ctx, st, fleets) {
		w.startProbe(background, f, live)
		j := f.judge.Judgement()
		w.service.deps.Judgements.Put(q.Tenant, j, time.Now())
		if live.Now.Sub(f.publishedAt) >= sitelist.RepublishInterval || !proto.Equal(j, f.published) {
			f.published, f.publishedAt = j, live.Now
			q.Judgements = append(q.Judgements, j)
		}
	}
	if len(q.Judgements) > 0 {
		w.publishing.Go(func() { w.service.deps.Traffic.Gather(background, q) })
	}
}

func (w *siteWatch) startProbe(ctx context.Context, f *watchedFleet, live *sitelist.Live) {
	sender := w.service.deps.Probes
	if sender == nil {
		return
	}
	targets := f.judge.NextBatch(live)
	if len(targets) == 0 {
		return
	}
	fleet := preflight.Latest(live.State, live.Tenant, live.Fleet)
	started := w.probes.TryGo(func() error {
		f.results <- preflight.ProbeTargets(ctx, sender, fleet, targets)
		return nil
	})
	if !started {
		f.judge.Record(nil)
	}
}

// judgeFleets updates the judges of some fleets of one tenant with one query to each node, and returns
// the fleets' traffic. It returns nil if ctx has ended.
func (s *Service) judgeFleets(ctx context.Context, st *fsm.State, fleets []*watchedFleet) map[*watchedFleet]*sitelist.Live {
	now := time.Now()
	q := siteQuery(fleets[0].GetTenant(), traffic.MaxWindow, true, now)
	q.Watches = map[string]*trafficpb.Watch{}
	lists := map[*watchedFleet]*sitelist.List{}
	for _, f := range fleets {
		list, err := s.SitesOf(ctx, st, f.Fleet)
		if err != nil {
			return nil
		}
		lists[f] = list
		if len(list.Sites) > 0 {
			q.Fleets = append(q.Fleets, f.GetName())
			last, _ := s.deps.Judgements.Get(f.Fleet, now)
			q.Watches[f.GetName()] = &trafficpb.Watch{Clusters: last.GetWatch().GetClusters()}
			q.WantsJudgements = q.WantsJudgements || f.judge == nil
		}
	}
	var answers []*trafficpb.Answer
	var absent []wire.MissingNode
	if len(q.Fleets) > 0 {
		answers, absent = s.deps.Traffic.Gather(ctx, q)
	}
	if ctx.Err() != nil {
		return nil
	}
	s.keepJudgements(q.Tenant, answers, now)
	liveOf := liveSites(st, answers, now)
	out := map[*watchedFleet]*sitelist.Live{}
	for f, list := range lists {
		if f.judge == nil {
			inherited, _ := s.deps.Judgements.Get(f.Fleet, now)
			f.judge = sitelist.NewJudge(inherited)
		}
		if len(list.Sites) > 0 && f.listenersIndex != st.Index() {
			f.listeners, f.listenersIndex = sitelist.RejectedListenersOf(st, f.Fleet), st.Index()
		}
		live := liveOf(f.Fleet)
		live.Missing = len(absent)
		live.Listeners = f.listeners
		f.judge.RecordBackends(s.deps.Judgements.TakeProbed(&live))
		f.judge.Update(&live, f.Fleet, list.SiteList)
		out[f] = &live
	}
	return out
}

// SitesOf returns the sites of a fleet's latest revision. An error means that ctx has ended.
func (s *Service) SitesOf(ctx context.Context, st *fsm.State, f *fsmpb.Fleet) (*sitelist.List, error) {
	rev, _ := st.Revision(f.GetTenant(), f.GetName(), f.GetRevision())
	return s.deps.SiteLists.Get(ctx, f.GetTenant(), f.GetName(), explain.Fleet{
		Revision: rev, Endpoints: func(string) []byte { return nil }, HasSecret: func(string) bool { return true }, // no list depends on them
	})
}

// failingSites exports the leader's latest judgement.
type failingSites struct {
	site, count *prometheus.Desc
	fleets      atomic.Pointer[[]failingFleet]
}

type failingFleet struct {
	*fsmpb.Fleet

	down []*trafficpb.Outage
}

func newFailingSites() *failingSites {
	return &failingSites{
		site: prometheus.NewDesc("ecp_site_failing", "1 for each of at most 100 sites that are down. The series without labels "+
			"counts the rest. Only the leader reports it.", []string{"tenant", "fleet", "site"}, nil),
		count: prometheus.NewDesc("ecp_fleet_failing_sites", "Sites that are down, for each fleet that has any. Only the leader reports it.",
			[]string{"tenant", "fleet"}, nil),
	}
}

func (m *failingSites) set(fleets []*watchedFleet) {
	var failing []failingFleet
	for _, f := range fleets {
		if down := f.published.GetOutages(); len(down) > 0 {
			failing = append(failing, failingFleet{f.Fleet, down})
		}
	}
	m.fleets.Store(&failing)
}

func (m *failingSites) Describe(out chan<- *prometheus.Desc) {
	out <- m.site
	out <- m.count
}

func (m *failingSites) Collect(out chan<- prometheus.Metric) {
	all := m.fleets.Load()
	if all == nil {
		return
	}
	gauge := func(d *prometheus.Desc, n int, labels ...string) {
		out <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, float64(n), labels...)
	}
	fleets := slices.Clone(*all)
	// One large outage must not crowd out the names of the others.
	slices.SortStableFunc(fleets, func(a, b failingFleet) int { return len(a.down) - len(b.down) })
	total := 0
	for _, f := range fleets {
		gauge(m.count, len(f.down), f.GetTenant(), f.GetName())
		for _, outage := range f.down {
			if total++; total <= maxFailingSites {
				gauge(m.site, 1, f.GetTenant(), f.GetName(), outage.Site)
			}
		}
	}
	gauge(m.site, max(0, total-maxFailingSites), "", "", "")
}
