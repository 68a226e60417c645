package sitelist

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/probe/preflight"
	"github.com/org/envoy-control-plane/internal/revision/explain"
	"github.com/org/envoy-control-plane/internal/traffic"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

// watched is a site in simulated time. Its proxy reports every ten seconds, and the leader judges every five.
type watched struct {
	t          *testing.T
	fleet      *fsmpb.Fleet
	site       *explain.Site
	judge      *Judge
	store      *traffic.Store
	stream     *traffic.Stream
	live       *Live
	second     int
	rollingOut bool
	unhealthy  float64
	totals     map[string]requests
	backend    preflight.Condition
	// batches has the second of each batch of probes.
	batches []int
}

type requests struct{ ok, notFound, failed, hung float64 }

func newWatched(t *testing.T) *watched {
	w := &watched{
		t: t, fleet: &fsmpb.Fleet{}, site: &explain.Site{Host: "h", Clusters: []string{"c"}}, totals: map[string]requests{},
		backend: preflight.Unresponsive, second: -20, judge: NewJudge(nil),
	}
	for _, path := range []string{"/api", "/"} {
		metrics := &wire.RouteMetrics{VirtualHost: "h", Route: path}
		w.site.Rules = append(w.site.Rules, &wire.SiteRule{Name: path, Match: path, Metrics: metrics})
		w.site.Statistics = append(w.site.Statistics, traffic.RouteName(metrics))
	}
	w.loseMetrics()
	w.expect(0, false)
	return w
}

func (w *watched) loseMetrics() {
	w.store = traffic.NewStore(prometheus.NewRegistry())
	w.stream = w.store.Open("", "f", "p")
}

func (w *watched) elect() { w.judge = NewJudge(w.judge.Judgement()) }

func (w *watched) visit(path string, r requests) {
	sum := w.totals[path]
	w.totals[path] = requests{sum.ok + r.ok, sum.notFound + r.notFound, sum.failed + r.failed, sum.hung + r.hung}
}

func (w *watched) report(now time.Time) {
	samples := []traffic.Sample{
		{Name: []byte("c"), Metric: traffic.TotalHosts, Value: 1},
		{Name: []byte("c"), Metric: traffic.HealthyHosts, Value: 1 - w.unhealthy},
	}
	for path, r := range w.totals {
		for metric, n := range map[traffic.Metric]float64{
			traffic.Responses2xx: r.ok, traffic.Responses4xx: r.notFound, traffic.Responses5xx: r.failed,
			traffic.Attempts: r.ok + r.notFound + r.failed + r.hung,
		} {
			samples = append(samples, traffic.Sample{Kind: traffic.Route, Name: []byte("h.route." + path), Metric: metric, Value: n})
		}
	}
	w.stream.Add(samples, 0, now)
}

// expect runs up to a second, and checks every judgement on the way.
func (w *watched) expect(until int, down bool) {
	w.t.Helper()
	for w.second < until {
		w.second += 5
		now := time.Unix(1_800_000_007+int64(w.second), 0)
		if w.second%10 == 0 {
			w.report(now)
		}
		w.live = liveAt(w.store, now, phase{})
		w.live.RollingOut = w.rollingOut
		w.judge.Update(w.live, w.fleet, &explain.SiteList{Sites: []*explain.Site{w.site}})
		targets := w.judge.NextBatch(w.live)
		w.live.Judgement = w.judge.Judgement()
		if len(targets) > 0 {
			w.batches = append(w.batches, w.second)
			w.judge.Record(slices.Repeat([]preflight.TargetResult{{Condition: w.backend, Detail: "the cause"}}, len(targets)))
		}
		row := w.live.Site(w.site)
		looksFine := rank(row.Health) >= rank(wire.TrafficNoData)
		if row.Health == wire.TrafficNoData { // it keeps that health, and gives the cause
			looksFine = row.Reason != outageOf(w.live.Judgement, w.site.Host).GetCause()
		}
		if (len(w.live.Judgement.Outages) > 0) != down || down && looksFine {
			w.t.Fatalf("second %d: want down %t, got %v with the row %+v", w.second, down, w.live.Judgement, row)
		}
		if len(w.live.Order([]*explain.Site{w.site})[rank(row.Health)]) != 1 {
			w.t.Fatalf("second %d: the order differs from the row", w.second)
		}
	}
}

// fail lets one request fail, and runs until the second probe has confirmed that.
func (w *watched) fail(r requests) {
	w.t.Helper()
	w.visit("/api", r)
	w.expect(25, false)
	w.expect(30, true)
}

// raiseAlarm lets a busy rule fail, which needs no probe.
func (w *watched) raiseAlarm() {
	w.t.Helper()
	w.visit("/api", requests{ok: 100})
	w.expect(10, false)
	w.visit("/api", requests{failed: 100})
	w.expect(25, false)
	w.visit("/api", requests{failed: 100})
	w.expect(30, true)
}

func TestProbesOverTime(t *testing.T) {
	failed := requests{failed: 1}
	for name, test := range map[string]struct {
		batches string // "" for any
		run     func(w *watched)
	}{
		"a probe's success ends it": {"[10 25 55 85]", func(w *watched) {
			w.fail(failed)
			w.expect(60, true)
			w.backend = preflight.Responding
			w.expect(85, true)
			w.expect(900, false)
		}},
		"a visitor's success ends it": {"[10 25]", func(w *watched) {
			w.fail(requests{hung: 1})
			w.visit("/api", requests{ok: 1})
			w.expect(35, true)
			w.expect(900, false)
		}},
		"removing the rule ends it": {"[10 25]", func(w *watched) {
			w.fail(failed)
			w.site.Rules = w.site.Rules[1:]
			w.expect(900, false)
		}},
		"maintenance ends it": {"[10 25]", func(w *watched) {
			w.fail(failed)
			w.site.Maintenance = true
			w.expect(900, false)
		}},
		"nothing else ends it": {"", func(w *watched) {
			w.fail(failed)
			w.visit("/", requests{ok: 100})
			w.expect(900, true)
			w.backend = preflight.Inconclusive
			w.expect(1800, true)
		}},
		"a new leader continues": {"[10 25 55 85]", func(w *watched) {
			w.fail(failed)
			w.loseMetrics()
			w.elect()
			w.expect(100, true)
		}},
		"unhealthy endpoints outlast a leader": {"[]", func(w *watched) {
			w.expect(5, false)
			w.unhealthy = 1
			w.expect(30, true)
			w.loseMetrics()
			w.elect()
			w.expect(200, true)
		}},
		"an alarm outlasts leaders, and probes that always passed": {"", func(w *watched) {
			w.backend = preflight.Responding
			w.raiseAlarm()
			w.elect()
			w.expect(60, true)
			w.loseMetrics()
			w.elect()
			w.expect(900, true)
			w.site.Rules = w.site.Rules[1:]
			w.expect(1000, false)
		}},
		"an alarm lasts until its last rule is removed": {"[]", func(w *watched) {
			w.fleet.Settings = &fsmpb.FleetSettings{Probe: fsmpb.FleetSettings_PROBE_OFF}
			w.raiseAlarm()
			w.visit("/", failed)
			w.expect(100, true)
			w.loseMetrics()
			w.elect()
			w.site.Rules = w.site.Rules[1:]
			w.expect(900, true)
			w.site.Rules[0].Match = "/other"
			w.expect(1000, false)
		}},
		"an alarm lasts until its last rule is repaired": {"", func(w *watched) {
			w.backend = preflight.Inconclusive
			w.raiseAlarm()
			w.visit("/", failed)
			w.expect(100, true)
			w.judge.alarms.noteProbe("h", "/api", true)
			w.expect(150, true)
			w.elect()
			w.expect(200, true)
			w.judge.alarms.noteProbe("h", "/", true)
			w.expect(900, false)
		}},
		"a repair ends an alarm without visitors": {"[20 35 65]", func(w *watched) {
			w.raiseAlarm()
			w.expect(60, true)
			w.backend = preflight.Responding
			w.expect(65, true)
			w.expect(900, false)
		}},
		"a success and a failure in one report": {"[20 35]", func(w *watched) {
			w.visit("/", requests{ok: 1, failed: 1})
			w.expect(35, false)
			w.expect(40, true)
		}},
		"5xx for visitors and probes": {"[10 25]", func(w *watched) {
			w.backend = preflight.Erring
			w.fail(failed)
		}},
		"5xx only for probes": {"[10]", func(w *watched) {
			w.backend = preflight.Erring
			w.visit("/", requests{hung: 1})
			w.expect(900, false)
		}},
		"one failed probe": {"[10 25]", func(w *watched) {
			w.visit("/", failed)
			w.expect(10, false)
			w.backend = preflight.Responding
			w.expect(900, false)
		}},
		"no result": {"", func(w *watched) {
			w.backend = preflight.Inconclusive
			w.visit("/", failed)
			w.expect(60, false)
			var r Report
			r.Add(w.live.Judgement, w.live.Now)
			if len(r.Problems) != 1 || r.Problems[0].Kind != Unchecked {
				w.t.Errorf("the report is %+v", r)
			}
		}},
		"404s, and errors among successes": {"[]", func(w *watched) {
			for range 30 {
				w.visit("/api", requests{notFound: 100})
				w.visit("/", requests{ok: 10, failed: 1})
				w.expect(w.second+10, false)
			}
		}},
		"probes are off": {"[]", func(w *watched) {
			w.fleet.Settings = &fsmpb.FleetSettings{Probe: fsmpb.FleetSettings_PROBE_OFF}
			w.visit("/", failed)
			w.expect(900, false)
		}},
		"rules share batches": {"[10 25]", func(w *watched) {
			w.backend = preflight.Responding
			w.visit("/", failed)
			w.expect(10, false)
			w.visit("/api", failed)
			w.expect(900, false)
		}},
		"a write goes first": {"[20 35]", func(w *watched) {
			w.rollingOut = true
			w.visit("/", failed)
			w.expect(35, false)
			w.expect(40, true)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWatched(t)
			test.run(w)
			if got := fmt.Sprint(w.batches); test.batches != "" && got != test.batches {
				t.Errorf("probed at %s, want %s", got, test.batches)
			}
		})
	}
}

func TestBoard(t *testing.T) {
	var b Board
	now, f := time.Now(), &fsmpb.Fleet{Name: "f", CreatedIndex: 1}
	newer := &trafficpb.Judgement{Fleet: "f", CreatedIndex: 1}
	b.Answer(&trafficpb.Query{Judgements: []*trafficpb.Judgement{newer}}, now)
	b.Put("", &trafficpb.Judgement{Fleet: "f", CreatedIndex: 1}, now.Add(-time.Second))
	if j, current := b.Get(f, now); j != newer || !current {
		t.Error("an older copy has replaced the leader's")
	}
	if j, current := b.Get(f, now.Add(time.Hour)); j != newer || current {
		t.Error("without a leader, the judgement must stay, but not pass for current")
	}
	f.CreatedIndex++
	if j, _ := b.Get(f, now); j != nil {
		t.Error("a new fleet has the judgement of a deleted one")
	}
}

// BenchmarkIdleSites compares a whole judgement of 5,000 idle sites with its alarms alone.
func BenchmarkIdleSites(b *testing.B) {
	list := &explain.SiteList{}
	for i := range 5000 {
		host := fmt.Sprintf("site-%04d.test", i)
		list.Sites = append(list.Sites, &explain.Site{Host: host, Rules: []*wire.SiteRule{{}}, Statistics: []string{host}, Clusters: []string{host}})
	}
	l, j := liveAt(traffic.NewStore(prometheus.NewRegistry()), time.Now(), phase{}), NewJudge(nil)
	b.Run("alarms", func(b *testing.B) {
		for b.Loop() {
			j.alarms.Update(l, list.Sites)
		}
	})
	b.Run("judgement", func(b *testing.B) {
		for b.Loop() {
			j.Update(l, &fsmpb.Fleet{}, list)
		}
	})
}
