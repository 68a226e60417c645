package sitelist

import (
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/requestlog"
	"github.com/org/envoy-control-plane/internal/revision/explain"
	"github.com/org/envoy-control-plane/internal/traffic"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

func TestHealth(t *testing.T) {
	type logged = requestlog.Counts
	cause := requestlog.Outcome{Reason: "the cause"}
	for _, test := range []struct {
		name                string
		ok, refused, failed float32
		unanswered          float32
		log                 logged
		change              func(*Live, *explain.Site)
		health, text        string // text is in the reason, or says why the figures are partial
		requests            int64
	}{
		{name: "no requests", health: "idle"},
		{name: "few errors", ok: 100, failed: 1, health: "healthy", requests: 101},
		{name: "1% errors", ok: 99, failed: 1, health: "degraded", text: "5xx", requests: 100},
		{name: "half", ok: 1, failed: 1, log: logged{TopError: cause}, health: "failing", text: "the cause", requests: 2},
		{name: "nine 4xx", refused: 9, health: "healthy", requests: 9},
		{name: "ten 4xx", refused: 4, log: logged{Requests: 6, ClientErrors: 6, TopClientError: cause}, health: "degraded", text: "the cause", requests: 10},
		{name: "not only 4xx", ok: 1, refused: 999, health: "healthy", requests: 1000},
		{name: "gRPC errors", ok: 4, log: logged{Errors: 2, TopError: cause}, health: "failing", text: "the cause", requests: 4},
		{name: "slow", ok: 4, log: logged{Slow: 2}, health: "slow", text: "a second", requests: 4},
		{name: "slow, with errors", ok: 3, failed: 1, log: logged{Slow: 4}, health: "degraded", text: "5xx", requests: 4},
		{name: "no response yet", log: logged{Slow: 2}, health: "slow", text: "a second", requests: 2},
		{name: "hanging backend", unanswered: 3, health: "slow", text: "no response", requests: 3},
		{name: "began to hang", ok: 2, unanswered: 4, health: "slow", text: "no response", requests: 6},
		{name: "some in flight", ok: 1, unanswered: 1, health: "healthy", requests: 1},
		{name: "lost statistics", log: logged{Logged: 14, Top: cause}, health: "no_data", text: "the cause; the route statistics"},
		{name: "no metrics", ok: 4, log: logged{Logged: 1, Top: cause}, change: func(l *Live, _ *explain.Site) {
			l.Routes.Reporting, l.NoMetrics = 0, "remedy"
		}, health: "no_data", text: "the cause; remedy"},
		{name: "dropped", change: func(l *Live, _ *explain.Site) { l.Routes.Truncated = true }, health: "no_data", text: "memory"},
		{name: "old fleet", change: func(_ *Live, s *explain.Site) { s.Statistics = nil }, health: "no_data", text: "--fleet edge --enable requests"},
		{name: "no log", ok: 1, change: func(_ *Live, s *explain.Site) { s.Logged = false }, health: "healthy", text: "--enable requests", requests: 1},
		{name: "silent proxy", ok: 1, change: func(l *Live, _ *explain.Site) { l.Connected = 2 }, health: "healthy", text: "1 of 2 proxies send", requests: 1},
		{name: "rollout", change: func(l *Live, _ *explain.Site) { l.RollingOut = true }, health: "idle", text: "rollout"},
		{name: "rejected", change: func(l *Live, _ *explain.Site) { l.Rejecting = 1 }, health: "idle", text: "the only proxy rejected its configuration"},
		{name: "restart", change: func(l *Live, _ *explain.Site) { l.Restart = "restarted" }, health: "idle", text: "restarted"},
		{name: "sampled", ok: 1, change: func(l *Live, _ *explain.Site) { l.Log.Connected = 3 }, health: "healthy", text: "covers 1 of 3", requests: 1},
	} {
		site := &explain.Site{Host: "h", Generated: true, Logged: true, Rules: []*wire.SiteRule{{}}, Statistics: []string{"r"}}
		share := &trafficpb.Fleet{Reporting: 1, Seconds: 30, Rows: []*trafficpb.Row{{Name: "r", Counters: []float32{0, test.ok, 0, test.refused, test.failed}}}}
		share.Rows[0].Counters = append(share.Rows[0].Counters, test.ok+test.refused+test.failed+test.unanswered) // the attempts
		l := &Live{
			Fleet: "edge", Connected: 1, Routes: traffic.MergeRoutes([]*trafficpb.Answer{{Fleets: []*trafficpb.Fleet{share}}})[""],
			Log: requestlog.Summary{Sites: map[string]*logged{"h": &test.log}, Reporting: 1, Connected: 1},
		}
		if test.change != nil {
			test.change(l, site)
		}
		got := l.Site(site)
		text := got.Reason + got.Partial
		if got.Health != test.health || got.Requests != test.requests || !strings.Contains(text, test.text) || (text == "") != (test.text == "") ||
			(got.ErrorPercent == nil) != (got.Health == wire.TrafficNoData) || got.Estimated != (test.name == "sampled") {
			t.Errorf("%s: %+v", test.name, got)
		}
	}
}

func TestBrokenRuleOfBusySite(t *testing.T) {
	site := &explain.Site{Rules: []*wire.SiteRule{{}, {}}, Statistics: []string{"api", "main"}}
	for api, want := range map[[5]float32]string{{4: 5}: "degraded 5xx responses", {4: 4}: "healthy ", {1: 1, 4: 5}: "healthy "} {
		rows := []*trafficpb.Row{{Name: "api", Counters: api[:]}, {Name: "main", Counters: []float32{1: 9000}}}
		l := &Live{Routes: traffic.MergeRoutes([]*trafficpb.Answer{{Fleets: []*trafficpb.Fleet{{Reporting: 1, Seconds: 30, Rows: rows}}}})[""]}
		if got := l.Site(site); got.Health+" "+got.Reason != want {
			t.Errorf("%v gives %+v, want %s", api, got, want)
		}
	}
}

func TestFaultNamesBackend(t *testing.T) {
	l := &Live{Revision: fsm.NewRevision(&fsmpb.Revision{}, nil), StatName: func(string, []byte) string { return "c" }}
	l.Routes.Unhealthy = map[string]*trafficpb.Hosts{"c": {Healthy: 1, Total: 2}}
	for cluster, want := range map[string]string{
		"gateway/default/a.test/80/http/policy/default/a.test": "a.test",
		"gateway/backend/shop/web/http":                        "shop/web",
		"gateway/backend/web/80/http":                          "backend/web",
		"my/own/raw/cluster/name":                              "my/own/raw/cluster/name",
	} {
		if got := l.backendFault([]string{cluster}).reason; got != "1 of 2 endpoints of "+want+" are unhealthy" {
			t.Errorf("%s: %s", cluster, got)
		}
	}
}

func TestCache(t *testing.T) {
	c := NewCache()
	c.limit = 2 * entry{list: &List{SiteList: &explain.SiteList{}}}.size()
	get := func(fleet string, rev *fsm.Revision) *List {
		list, err := c.Get(t.Context(), "t", fleet, explain.Fleet{Revision: rev})
		if err != nil {
			t.Fatal(err)
		}
		return list
	}
	rev, restored := fsm.NewRevision(&fsmpb.Revision{Revision: 1}, nil), fsm.NewRevision(&fsmpb.Revision{Revision: 1}, nil)
	if first := get("a", rev); get("a", rev) != first || get("a", restored) == first {
		t.Error("the list must be derived once for each revision")
	}
	oldest, order, now := get("a", rev), &Order{}, time.Now()
	if oldest.KeepOrder(order, time.Minute, now); oldest.RecentOrder(time.Minute, now) != order ||
		oldest.RecentOrder(time.Hour, now) != nil || oldest.RecentOrder(time.Minute, now.Add(orderLifetime)) != nil {
		t.Error("an order must be reused only briefly, and for the same window")
	}
	get("b", rev)
	get("c", rev)
	if get("a", rev) == oldest || c.size != c.limit {
		t.Errorf("the cache has %d bytes", c.size)
	}
}

func TestRejectedCertificate(t *testing.T) {
	l := &Live{}
	l.AddRejections([]*fsmpb.Rejection{
		{TypeUrl: fsm.TypeSecret, Resources: []string{"shop"}, Detail: "cannot load it (secret shop)"},
		{TypeUrl: fsm.TypeCluster, Resources: []string{"blog"}},
		{TypeUrl: fsm.TypeSecret, Resources: []string{"blog", "shop"}}, // a whole response
	})
	l.State = fsm.New()
	if got := l.fault(&explain.Site{Secrets: []string{"shop"}}); got.health != wire.TrafficFailing ||
		!strings.Contains(got.reason, "rejects secret shop") {
		t.Errorf("the site with the rejected secret: %+v", got)
	}
	if got := l.fault(&explain.Site{Secrets: []string{"blog"}}); strings.Contains(got.reason, "rejects") {
		t.Errorf("another site: %+v", got)
	}
}
