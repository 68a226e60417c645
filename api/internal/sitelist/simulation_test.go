package sitelist

import (
	"slices"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/probe/preflight"
	"github.com/org/envoy-control-plane/internal/requestlog"
	"github.com/org/envoy-control-plane/internal/revision/explain"
	"github.com/org/envoy-control-plane/internal/traffic"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

// simulation is a site whose only rule forwards to the clusters a and b. Each node has one proxy, which
// reports every ten seconds. The leader judges every five.
type simulation struct {
	t      *testing.T
	second int
	site   *explain.Site
	// stored has the clusters of the revision, and running those of the proxies.
	stored, running []string
	// visitors runs every second. Its requests go to the first proxy.
	visitors func(*simulation)
	proxies  []*simulatedProxy
	// noKeysAt is the time of the last request that lacked JWT keys.
	noKeysAt int64
	probe    preflight.TargetResult
	probes   int
	judge    *Judge
	last     *trafficpb.Judgement
}

type simulatedProxy struct {
	store    *traffic.Store
	stream   *traffic.Stream
	counters map[counter]float64
}

type counter struct {
	kind   traffic.Kind
	name   string
	metric traffic.Metric
}

// newSimulation returns a site that has been idle for a minute and some seconds.
func newSimulation(t *testing.T, seconds int) *simulation {
	clusters := []string{"a", "b"}
	metrics := &wire.RouteMetrics{VirtualHost: "h", Route: "r"}
	s := &simulation{
		t: t, stored: clusters, running: clusters, visitors: nobody, judge: NewJudge(nil),
		probe:   preflight.TargetResult{Condition: preflight.Responding},
		proxies: []*simulatedProxy{{counters: map[counter]float64{}}, {counters: map[counter]float64{}}},
		site: &explain.Site{
			Host: "h", Clusters: clusters, Statistics: []string{traffic.RouteName(metrics)}, ListenerStatistics: []string{"in"},
			Rules: []*wire.SiteRule{{Name: "r", Match: "/", Clusters: clusters, Metrics: metrics}},
		},
	}
	for _, p := range s.proxies {
		p.reconnect()
	}
	s.stays(60+seconds, false)
	return s
}

func nobody(*simulation) {}

func (p *simulatedProxy) reconnect() {
	p.store = traffic.NewStore(prometheus.NewRegistry())
	p.stream = p.store.Open("", "f", "p")
}

// count adds events to a cluster and to the route.
func (p *simulatedProxy) count(cluster string, n float64, metrics ...traffic.Metric) {
	for _, m := range metrics {
		p.counters[counter{traffic.Cluster, cluster, m}] += n
		if m <= traffic.Attempts {
			p.counters[counter{traffic.Route, "h.route.r", m}] += n
		}
	}
}

func (s *simulation) succeed(cluster string, n float64) {
	s.proxies[0].count(cluster, n, traffic.Attempts, traffic.Responses2xx)
}

func (s *simulation) fail(n float64) {
	s.proxies[0].count("a", n, traffic.Attempts, traffic.Responses5xx)
}

func (s *simulation) refuse(cluster string) {
	s.proxies[0].count(cluster, 1, traffic.ConnectFailures, traffic.Responses5xx)
}

func (s *simulation) missCluster() {
	s.proxies[0].counters[counter{traffic.HTTPListener, "in", traffic.NoCluster}]++
}

func (s *simulation) removeStatPrefix() {
	s.site.Statistics = nil
	s.site.Rules[0].Metrics = nil
}

// killLeader also loses the visitors' metrics.
func (s *simulation) killLeader() {
	s.judge = NewJudge(s.last)
	s.proxies[0].reconnect()
	s.noKeysAt = 0
}

func (s *simulation) now() time.Time { return time.Unix(1_800_000_000+int64(s.second), 0) }

func (s *simulation) step() {
	s.second++
	s.visitors(s)
	for i, p := range s.proxies {
		if s.second%10 == 3+4*i {
			s.report(p)
		}
	}
	if s.second%5 == 1 {
		s.update()
	}
}

func (s *simulation) report(p *simulatedProxy) {
	var samples []traffic.Sample
	for _, name := range s.running {
		for _, m := range []traffic.Metric{traffic.TotalHosts, traffic.HealthyHosts, traffic.MultiplexedConnections} {
			samples = append(samples, traffic.Sample{Name: []byte(name), Metric: m, Value: 1})
		}
	}
	for c, n := range p.counters {
		samples = append(samples, traffic.Sample{Kind: c.kind, Name: []byte(c.name), Metric: c.metric, Value: n})
	}
	p.stream.Add(samples, 0, s.now())
}

func (s *simulation) live() *Live {
	q := &trafficpb.Query{
		Fleets: []string{"f"}, TimelineSlot: traffic.TimelineSlot(s.now()), Watches: map[string]*trafficpb.Watch{"f": s.last.GetWatch()},
		Rows: &trafficpb.Selection{Routes: true, Brief: true, WindowMs: traffic.MaxWindow.Milliseconds()},
	}
	var answers []*trafficpb.Answer
	for _, p := range s.proxies {
		answers = append(answers, &trafficpb.Answer{Fleets: p.store.Answer(q, s.now())})
	}
	if s.noKeysAt != 0 {
		counts := []*trafficpb.RequestCount{{Site: "h", Route: "r", Reason: requestlog.ReasonNoKeys, Effect: 1, Count: 1, LastAt: s.noKeysAt}}
		answers[0].Requests = &trafficpb.RequestAnswer{Fleets: []*trafficpb.FleetRequests{{Name: "f", Counts: counts}}}
	}
	var resources []*fsmpb.Resource
	for _, name := range s.stored {
		resources = append(resources, &fsmpb.Resource{TypeUrl: fsm.TypeCluster, Name: name})
	}
	return &Live{
		Now: s.now(), Routes: traffic.MergeRoutes(answers)["f"], Log: requestlog.Summarize(answers)["f"],
		Revision: fsm.NewRevision(&fsmpb.Revision{}, resources), StatName: func(name string, _ []byte) string { return name },
	}
}

// update also checks that the judgement agrees with the site's row.
func (s *simulation) update() {
	l := s.live()
	s.judge.Update(l, &fsmpb.Fleet{}, &explain.SiteList{Sites: []*explain.Site{s.site}})
	targets := s.judge.NextBatch(l)
	s.last = s.judge.Judgement()
	s.probes += len(targets)
	s.judge.Record(slices.Repeat([]preflight.TargetResult{s.probe}, len(targets)))
	l.Judgement = s.last
	row := l.Site(s.site)
	unwell := row.Health == wire.TrafficFailing || row.Health == wire.TrafficDegraded
	unlisted := unwell && len(s.last.Outages)+len(s.last.Notes) == 0
	if unlisted || s.isDown() && rank(row.Health) >= rank(wire.TrafficNoData) {
		s.t.Fatalf("second %d: the row %+v contradicts %v", s.second, row, s.last)
	}
}

func (s *simulation) isDown() bool { return len(s.last.GetOutages()) > 0 }

func (s *simulation) stays(seconds int, down bool) {
	s.t.Helper()
	for i := range seconds {
		s.step()
		if s.isDown() != down {
			s.t.Fatalf("second %d, after %d s: want down %t, got %v", s.second, i, down, s.last)
		}
	}
}

func (s *simulation) becomes(within int, down bool) {
	s.t.Helper()
	for range within {
		s.step()
		if s.isDown() == down {
			return
		}
	}
	s.t.Fatalf("second %d: want down %t within %d s, got %v", s.second, down, within, s.last)
}

func (s *simulation) hasNotes(want ...ProblemKind) {
	s.t.Helper()
	var got []ProblemKind
	for _, n := range s.last.Notes {
		got = append(got, ProblemKind(n.Kind))
	}
	if !slices.Equal(got, want) {
		s.t.Fatalf("second %d: want the notes %v, got %v", s.second, want, s.last)
	}
}
