package sitelist

import (
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/requestlog"
	"github.com/org/envoy-control-plane/internal/revision/explain"
	"github.com/org/envoy-control-plane/internal/traffic"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

// phase is a number of equal reports, ten seconds apart, and the state after the last of them.
type phase struct {
	reports               int
	ok, failed, unhealthy float64 // the cluster has two hosts
	hung                  float64
	notFound, tooLarge    uint32
	unreachable, elected  bool
	maintenance           bool
	health                string
	alarm                 bool
}

func TestHealthAndAlarmsOverTime(t *testing.T) {
	working := phase{reports: 30, ok: 100, health: "healthy"}
	for name, phases := range map[string][]phase{
		"long outage": {
			working,
			{reports: 1, failed: 20, health: "failing"},
			{reports: 1, failed: 20, health: "failing", alarm: true},
			{reports: 100, failed: 20, health: "failing", alarm: true},
			{reports: 2, failed: 20, elected: true, health: "failing", alarm: true},
			{reports: 100, health: "idle", alarm: true},
			{reports: 1, ok: 1, health: "healthy"},
		},
		"maintenance": {
			working,
			{reports: 2, failed: 20, health: "failing", alarm: true},
			{reports: 40, unhealthy: 2, maintenance: true, health: "maintenance"},
			{reports: 1, health: "idle"},
		},
		"repair":                   {working, {reports: 30, failed: 100, health: "failing", alarm: true}, {reports: 1, ok: 9, health: "degraded"}},
		"rare requests":            {working, {reports: 9, failed: 1, health: "failing"}, {reports: 1, failed: 1, health: "failing", alarm: true}},
		"hanging backend":          {working, {reports: 1, hung: 20, health: "slow"}, {reports: 1, ok: 20, health: "healthy"}},
		"oversized uploads":        {{reports: 2, ok: 1, health: "healthy"}, {reports: 1, hung: 20, tooLarge: 20, health: "healthy"}},
		"upload during a hang":     {working, {reports: 1, hung: 20, tooLarge: 1, health: "slow"}},
		"mistyped path":            {working, {reports: 6, notFound: 50, health: "degraded"}},
		"scanner":                  {working, {reports: 6, ok: 5, notFound: 500, health: "healthy"}},
		"one burst":                {working, {reports: 1, failed: 500, health: "failing"}, {reports: 9, health: "failing"}},
		"flood":                    {working, {reports: 60, ok: 1, failed: 9000, health: "failing"}},
		"never worked":             {{reports: 60, failed: 50, unreachable: true, health: "failing"}},
		"stranger on a quiet site": {{reports: 3, ok: 1, health: "healthy"}, {reports: 90, failed: 50, health: "failing"}},
		"stranger at night":        {working, {reports: 60, health: "idle"}, {reports: 60, failed: 50, health: "failing"}},
		"backend dies at night":    {working, {reports: 60, health: "idle"}, {reports: 2, failed: 5, unreachable: true, health: "failing", alarm: true}},
		"health checks": {
			{reports: 2, unhealthy: 1, health: "degraded"},
			{reports: 1, unhealthy: 2, health: "failing", alarm: true},
			{reports: 1, unhealthy: 2, ok: 5, health: "failing"},
			{reports: 1, health: "healthy"},
		},
	} {
		store, now, alarms := traffic.NewStore(prometheus.NewRegistry()), time.Unix(1_800_000_007, 0), Alarms{}
		stream, ok, failed, hung := store.Open("", "f", "p"), 0., 0., 0.
		site := &explain.Site{Host: "h", Rules: []*wire.SiteRule{{}}, Statistics: []string{"r"}, Clusters: []string{"c"}}
		for i, p := range phases {
			site.Maintenance = p.maintenance
			if p.elected {
				alarms = Alarms{}
			}
			var health string
			var alarm bool
			for range p.reports {
				now, ok, failed, hung = now.Add(10*time.Second), ok+p.ok, failed+p.failed, hung+p.hung
				stream.Add([]traffic.Sample{
					{Kind: traffic.Route, Name: []byte("r"), Metric: traffic.Responses2xx, Value: ok},
					{Kind: traffic.Route, Name: []byte("r"), Metric: traffic.Responses5xx, Value: failed},
					{Kind: traffic.Route, Name: []byte("r"), Metric: traffic.Attempts, Value: ok + failed + hung},
					{Name: []byte("c"), Metric: traffic.TotalHosts, Value: 2},
					{Name: []byte("c"), Metric: traffic.HealthyHosts, Value: 2 - p.unhealthy},
				}, 0, now)
				l := liveAt(store, now, p)
				alarms.Update(l, []*explain.Site{site}) // the leader sees each report twice
				health, alarm = l.Site(site).Health, len(alarms.Update(l, []*explain.Site{site})) > 0
				if alarm && !p.alarm || len(l.Order([]*explain.Site{site})[rank(health)]) != 1 {
					t.Fatalf("%s, phase %d: a false alarm, or the wrong order", name, i)
				}
			}
			if health != p.health || alarm != p.alarm {
				t.Errorf("%s, phase %d: %s, alarm %t", name, i, health, alarm)
			}
		}
	}
}

func liveAt(store *traffic.Store, now time.Time, p phase) *Live {
	answers := []*trafficpb.Answer{{Fleets: store.Answer(&trafficpb.Query{
		Fleets: []string{"f"}, TimelineSlot: traffic.TimelineSlot(now),
		Rows: &trafficpb.Selection{Routes: true, WindowMs: traffic.MaxWindow.Milliseconds()},
	}, now)}}
	if p.unreachable || p.notFound+p.tooLarge > 0 {
		counts := []*trafficpb.RequestCount{{Site: "h", Cause: wire.CauseConnectFailed, Effect: 1, Count: 1, Timeline: []uint32{1}}}
		if p.notFound > 0 {
			counts[0] = &trafficpb.RequestCount{Site: "h", Effect: 2, Count: float64(p.notFound), Timeline: []uint32{p.notFound, 0}}
		} else if p.tooLarge > 0 {
			const interruptedByPolicy = 0b1111010
			counts[0] = &trafficpb.RequestCount{Site: "h", Effect: interruptedByPolicy, Count: float64(p.tooLarge), Timeline: []uint32{p.tooLarge, 0}}
		}
		answers[0].Requests = &trafficpb.RequestAnswer{Fleets: []*trafficpb.FleetRequests{{Name: "f", Counts: counts}}}
	}
	return &Live{
		Now: now, Routes: traffic.MergeRoutes(answers)["f"], Log: requestlog.Summarize(answers)["f"],
		Revision: fsm.NewRevision(&fsmpb.Revision{}, nil), StatName: func(name string, _ []byte) string { return name },
	}
}
