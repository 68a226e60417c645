package sitelist

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/revision/explain"
	"github.com/org/envoy-control-plane/internal/traffic"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

// period is what a proxy sees between two reports, of a site with one route and one endpoint.
type period struct {
	ok, redirects, notModified, errors float64
	unhealthy                          bool
}

// healthAfter returns the health and the reason of such a site. The proxy reports every ten seconds.
func healthAfter(periods ...period) string {
	store := traffic.NewStore(prometheus.NewRegistry())
	stream := store.Open("t", "f", "p")
	now := time.Unix(1_800_000_000, 0)
	stream.Add([]traffic.Sample{{Metric: traffic.Internal}}, now.UnixMilli(), now)
	var total period
	for _, p := range periods {
		total.ok += p.ok
		total.redirects += p.redirects
		total.notModified += p.notModified
		total.errors += p.errors
		values := map[traffic.Metric]float64{
			traffic.Responses2xx: total.ok, traffic.Responses3xx: total.redirects + total.notModified,
			traffic.NotModified: total.notModified, traffic.Responses5xx: total.errors,
		}
		samples := []traffic.Sample{
			{Metric: traffic.HealthyHosts, Name: []byte("web"), Value: 1},
			{Metric: traffic.TotalHosts, Name: []byte("web"), Value: 1},
		}
		if p.unhealthy {
			samples[0].Value = 0
		}
		for m, n := range values {
			for _, kind := range []traffic.Kind{traffic.Cluster, traffic.Route} {
				samples = append(samples, traffic.Sample{Kind: kind, Metric: m, Name: []byte("web"), Value: n})
			}
		}
		now = now.Add(10 * time.Second)
		stream.Add(samples, now.UnixMilli(), now)
	}
	q := &trafficpb.Query{
		Tenant: "t", Fleets: []string{"f"}, TimelineSlot: traffic.TimelineSlot(now),
		Rows: &trafficpb.Selection{Routes: true, WindowMs: traffic.MaxWindow.Milliseconds()},
	}
	l := &Live{
		Revision: fsm.NewRevision(&fsmpb.Revision{}, nil), StatName: func(name string, _ []byte) string { return name },
		Routes: traffic.MergeRoutes([]*trafficpb.Answer{{Fleets: store.Answer(q, now)}})["f"],
	}
	got := l.Site(&explain.Site{Rules: []*wire.SiteRule{{}}, Statistics: []string{"web"}, Clusters: []string{"web"}})
	return got.Health + ": " + got.Reason
}

func TestHealthIsNotMisleading(t *testing.T) {
	const (
		wrongPath = "degraded: the health check of web fails although requests succeed"
		down      = "failing: no healthy backend"
		loop      = "degraded: the backend responds only with redirects"
	)
	quiet := period{unhealthy: true}
	served := period{ok: 3, unhealthy: true}
	for name, c := range map[string]struct {
		periods []period
		want    string
	}{
		"wrong health path":          {[]period{{ok: 3}, quiet, served}, wrongPath},
		"wrong path from the start":  {[]period{served, quiet, quiet}, wrongPath},
		"no requests":                {[]period{quiet, quiet}, down},
		"successes before a crash":   {[]period{{ok: 3}, served, quiet}, down},
		"an idle cluster, and crash": {[]period{{}, served, quiet}, down},
		"wrong path, then a crash":   {[]period{served, served, {errors: 1, unhealthy: true}, quiet}, down},
		"successes long ago":         {append([]period{served}, slices.Repeat([]period{quiet}, 31)...), down},

		"loop":                  {[]period{{redirects: 20}, {}, {}, {}}, loop},
		"loop after a change":   {[]period{{ok: 50}, {redirects: 20}}, loop},
		"loop is fixed":         {[]period{{redirects: 20}, {ok: 1}}, "healthy"},
		"redirects among pages": {[]period{{redirects: 20, ok: 1}}, "healthy"},
		"a returning visitor":   {[]period{{notModified: 30}}, "healthy"},
		"a monitor":             {slices.Repeat([]period{{redirects: 2}}, 30), "healthy"},
	} {
		if got := healthAfter(c.periods...); !strings.HasPrefix(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
