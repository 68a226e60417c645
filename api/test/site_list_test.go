package api_test

import (
	"context"
	"crypto/x509"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/org/envoy-control-plane/api"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/traffic"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

const siteListPath = "/api/v1/tenants/default/sites"

// siteTraffic answers for a proxy of fleet edge. responses has the 2xx and 5xx of each route.
func siteTraffic(responses map[string][2]float64, failed map[string]error) func(context.Context, *trafficpb.Query) ([]*trafficpb.Answer, map[string]error) {
	store, now := traffic.NewStore(prometheus.NewRegistry()), time.Now()
	s := store.Open("default", "edge", "edge-1")
	for i := range 31 {
		var samples []traffic.Sample
		for name, n := range responses {
			timed := traffic.Sample{Kind: traffic.Route, Name: []byte(name), Metric: traffic.Latency}
			timed.Latency.Add(5, 1)
			samples = append(samples, timed,
				traffic.Sample{Kind: traffic.Route, Name: timed.Name, Metric: traffic.Responses2xx, Value: n[0] * float64(i)},
				traffic.Sample{Kind: traffic.Route, Name: timed.Name, Metric: traffic.Responses5xx, Value: n[1] * float64(i)})
		}
		s.Add(samples, 0, now.Add(time.Duration(i-30)*10*time.Second))
	}
	return func(_ context.Context, q *trafficpb.Query) ([]*trafficpb.Answer, map[string]error) {
		return []*trafficpb.Answer{{Fleets: store.Answer(q, now)}}, failed
	}
}

// rawSites returns a listener with a virtual host for each name. Only "plain" has no stat_prefix.
func rawSites(names ...string) string {
	var hosts []string
	for _, name := range names {
		routes := `{"match":{"prefix":"/cart"},"stat_prefix":"cart","route":{"cluster":"web"}},` +
			`{"match":{"prefix":"/"},"stat_prefix":"rest","route":{"cluster":"web"}}`
		if name == "plain" {
			routes = `{"match":{"prefix":"/"},"route":{"cluster":"web"}}`
		}
		hosts = append(hosts, fmt.Sprintf(`{"name":%q,"domains":["%[1]s.test","%[1]s.test:10000"],"routes":[%s]}`, name, routes))
	}
	return strings.Replace(strings.Replace(hcm, "CLUSTER", "web", 1), `"virtual_hosts":[`, `"virtual_hosts":[`+strings.Join(hosts, ",")+",", 1)
}

func TestSiteList(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnvoy, func(_ *rig, _ *api.Config, d *api.Deps) {
		d.Traffic = siteTraffic(map[string][2]float64{
			"blog.route.rest": {1, 0}, "shop.route.rest": {9, 0}, "shop.route.cart": {0, 1}, "wiki.route.rest": {1, 1},
		}, map[string]error{"hung": context.DeadlineExceeded})
	}).withFleet()
	if empty := decoded[wire.Sites](r.get(siteListPath), 200); empty.Total != 0 {
		t.Errorf("without a revision: %+v", empty)
	}
	r.putWebEndpoint()
	r.change(web, rawSites("blog", "idle", "plain", "shop", "wiki"))
	list := func(query string) (sites []string) {
		for cursor := ""; ; {
			page := decoded[wire.Sites](r.get(siteListPath+"?limit=2&cursor="+cursor+query), 200)
			for _, s := range page.Items {
				sites = append(sites, s.Host+" "+s.Traffic.Health)
			}
			if cursor = page.Next; cursor == "" {
				return sites
			}
		}
	}
	for query, want := range map[string][]string{
		"":                 {"wiki.test failing", "shop.test degraded", "* no_data", "plain.test no_data", "blog.test healthy", "idle.test idle"},
		"&search=L":        {"plain.test no_data", "blog.test healthy", "idle.test idle"},
		"&host=Shop.test":  {"shop.test degraded"},
		"&host=shop":       nil,
		"&fleet=elsewhere": nil,
	} {
		if got := list(query); !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", query, got, want)
		}
	}

	r.delete(webEndpointsPath + "?force=true").is(200) // leaves an empty list
	shop := decoded[wire.Site](r.get(fleetPath+"/sites/shop.test?window=1m"), 200)
	if x := shop.Traffic; x.Requests != 60 || x.RequestsPerSecond != 1 || *x.ErrorPercent != 10 || *x.P99Ms > 5 ||
		!strings.Contains(x.Partial, "missing nodes") || len(shop.Missing) != 1 {
		t.Errorf("traffic: %+v", shop)
	}
	if shop.Source != wire.SiteFromRaw || !slices.Equal(shop.URLs, []string{"http://shop.test:10000/"}) || len(shop.Rules) != 2 ||
		shop.Rules[0].Traffic.Health != wire.TrafficFailing || shop.Rules[1].Traffic.Requests != 54 {
		t.Errorf("configuration: %+v", shop)
	}
	routes := decoded[wire.RouteMap](r.get(fleetPath+"/routes?window=1m&search=shop"), 200).Listeners[0].Hosts[0].Routes
	if routes[0].Traffic.Health != wire.TrafficFailing || routes[1].Traffic.Requests != 54 {
		t.Errorf("route map: %+v", routes)
	}

	// Endpoints change without a revision.
	r.put(webEndpointsPath, webEndpoint).is(200)
	after := decoded[wire.Site](r.get(fleetPath+"/sites/shop.test"), 200)
	if shop.Backends[0].Problem == "" || !slices.Equal(after.Backends[0].Endpoints, []string{"10.0.0.5:80"}) {
		t.Errorf("backends: %+v, then %+v", shop.Backends, after.Backends)
	}
	r.change(rawSites("blog"))
	r.get(fleetPath + "/sites/shop.test").refused(wire.CodeSiteNotFound)
	r.get(siteListPath+"?window=1h").refused(wire.CodeInvalidParameter, "query.window")
}

const webEndpoint = `{"endpoints": [{"lb_endpoints": [{"endpoint": {"address":
	{"socket_address": {"address": "10.0.0.5", "port_value": 80}}}}]}]}`

func (r *rig) putWebEndpoint() {
	r.put(webEndpointsPath, webEndpoint).is(201)
}

// A long list is ranked without latencies, and a second query gets those of the page.
func TestLongSiteList(t *testing.T) {
	t.Parallel()
	names, responses := []string{}, map[string][2]float64{"s59.route.cart": {0, 9}}
	for i := range 60 {
		names, responses[fmt.Sprint("s", i, ".route.rest")] = append(names, fmt.Sprint("s", i)), [2]float64{1, 0}
	}
	r := newRig(t, withEnvoy, func(_ *rig, _ *api.Config, d *api.Deps) {
		d.Traffic = siteTraffic(responses, map[string]error{"hung": context.DeadlineExceeded})
	}).withFleet()
	r.putWebEndpoint()
	r.change(web, rawSites(names...))
	for range 2 { // the second request reuses the order
		page := decoded[wire.Sites](r.get(siteListPath+"?limit=3"), 200)
		if first, last := page.Items[0], page.Items[2]; page.Total != 61 || len(page.Missing) != 1 || first.Host != "s59.test" ||
			*first.Traffic.ErrorPercent != 90 || last.Traffic.Health != wire.TrafficHealthy || last.Traffic.P50Ms == nil {
			t.Errorf("%+v", page)
		}
	}
}

func TestCertificateOfExposedSite(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnvoy, withSealer, withDirectory)
	r.patchSite("?create=true", secureSite).is(200)
	all := decoded[wire.Sites](r.get(siteListPath), 200)
	if s := all.Items[0]; all.Total != 1 || s.Source != wire.SiteFromExpose || !slices.Equal(s.URLs, []string{"https://app.example.com/"}) ||
		*s.Certificate != (wire.SiteCertificate{Secret: "app.example.com"}) {
		t.Errorf("before the certificate is issued: %+v", all)
	}

	certificates := []*fsmpb.Certificate{{NotAfter: time.Now().Add(60 * time.Hour).UnixNano()}}
	if result := r.ledger.apply(&fsmpb.Command{Op: &fsmpb.Command_PutSecret{PutSecret: &fsmpb.PutSecret{
		Tenant: "default", Name: "own", KeyId: "k1", Sealed: []byte("x"), Hash: []byte("x"),
		Info: &fsmpb.SecretInfo{Kind: "tls_certificate", Certificates: certificates},
	}}}); result.GetCode() != "" {
		t.Fatal(result)
	}
	r.patchSite("", `{"tls":{"secret":"own"}}`).is(200)
	if c := decoded[wire.Site](r.get(exposedPath), 200).Certificate; c.Secret != "own" || c.DaysLeft == nil || *c.DaysLeft != 2 {
		t.Errorf("with a secret: %+v", c)
	}
}

func TestSitesOfOtherFleets(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnvoy, withSecret)
	root, ann := mint(t, "root", "", "admin"), mint(t, "ann", "default", "viewer", func(c *api.Claims) { c.Fleet = "mesh" })
	for _, fleet := range []string{"edge", "mesh"} {
		path := "/api/v1/tenants/default/fleets/" + fleet
		r.put(path, "{}", "Authorization", root).is(201)
		r.post(path+"/changes", `{"upsert": [`+web+","+rawSites("shop")+`]}`, "Authorization", root).is(201)
	}
	for token, want := range map[string]int{root: 2, ann: 1} {
		got := decoded[wire.Sites](r.get(siteListPath+"?host=shop.test", "Authorization", token), 200)
		if got.Total != want || got.Items[want-1].Fleet != "mesh" || !strings.Contains(got.Items[0].Traffic.Reason, "no proxy is connected") {
			t.Errorf("want %d sites: %+v", want, got)
		}
	}
	r.get(fleetPath+"/sites/shop.test", "Authorization", ann).refused(wire.CodeFleetNotFound)
}

// No request counter shows these failures, so a site must not look merely idle.
func TestSiteListNamesWhatItCannotCount(t *testing.T) {
	t.Parallel()
	var started atomic.Int64
	r := newRig(t, withEnvoy, func(_ *rig, _ *api.Config, d *api.Deps) {
		statistics := siteTraffic(map[string][2]float64{"other.route.rest": {1, 0}}, nil)
		d.Traffic = func(ctx context.Context, q *trafficpb.Query) ([]*trafficpb.Answer, map[string]error) {
			answers, _ := statistics(ctx, q)
			fleets := []*trafficpb.FleetRequests{{Name: "edge", Reporting: 1, Connected: 1, Active: true, Entries: []*trafficpb.Request{{}}}}
			answers[0].Requests = &trafficpb.RequestAnswer{Node: "n1", Started: started.Load(), Fleets: fleets}
			return answers, nil
		}
	}).withFleet()
	expect := func(text string, want bool) {
		t.Helper()
		if x := decoded[wire.Site](r.get(fleetPath+"/sites/shop.test"), 200).Traffic; strings.Contains(x.Partial, text) != want {
			t.Errorf("%q: want %t, got %+v", text, want, x)
		}
	}
	hint := func(query string) string {
		return decoded[wire.RequestLog](r.get(fleetPath+"/requests"+query), 200).Hint
	}
	started.Store(time.Now().UnixNano())
	r.change(web, rawSites("shop"))
	if got := hint(""); !strings.Contains(got, "turned off") { // as after a rollback
		t.Errorf("with only earlier entries, the hint is %q", got)
	}
	r.change(`{"@type": "type.googleapis.com/envoy.config.core.v3.TypedExtensionConfig", "name": "ecp.internal/request-log",
		"typed_config": {"@type": "type.googleapis.com/envoy.extensions.filters.network.set_filter_state.v3.Config"}}`)
	expect("node n1 started", false) // before the fleet's first proxy
	connect(t, r.ledger, "default", "edge", "p", "10.0.0.1:1", 1)
	started.Store(time.Now().UnixNano())
	expect("node n1 started", true)
	if got := hint(""); !strings.Contains(got, "node n1 started") {
		t.Errorf("after a restart, the hint is %q", got)
	}
	started.Store(1)
	if expect("node n1 started", false); hint("") != "" {
		t.Errorf("long after a restart, the hint is %q", hint(""))
	}

	r.change(rawSites("shop", "wiki"))
	r.verdict(fsmpb.RolloutVerdict_ADVANCE)
	r.change(rawSites("shop", "blog"))
	expect("rollout", true)
	r.verdict(fsmpb.RolloutVerdict_ADVANCE)
	expect("rollout", false)
}

func TestSiteWithExpiredCertificate(t *testing.T) {
	t.Parallel()
	r := newShop(t, `{"name":"https","port":443,"protocol":"HTTPS","tls":{"certificateRefs":[{"name":"site"}]}}`)
	expired := x509.Certificate{DNSNames: []string{"shop.example.com"}, NotAfter: time.Now().Add(-time.Hour)}
	r.put(secretsPath+"/site?force=true", tlsSecret(selfSigned(t, expired))).is(200)
	got := decoded[wire.Sites](r.get(siteListPath), 200).Items[0]
	if !strings.HasPrefix(got.Traffic.Reason, "the certificate has expired") {
		t.Errorf("%+v", got)
	}
}

func TestSiteOfAPausedRollout(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnvoy, func(_ *rig, _ *api.Config, d *api.Deps) {
		d.Traffic = siteTraffic(map[string][2]float64{"shop.route.rest": {1, 0}}, nil)
	}).withFleet()
	connect(t, r.ledger, "default", "edge", "edge-1", "10.0.0.1:1", 1)
	r.change(web, rawSites("blog"))
	r.verdict(fsmpb.RolloutVerdict_ADVANCE)
	r.change(rawSites("blog", "shop"))
	r.put(snapshotPath, string(r.get(snapshotPath).raw), "Content-Type", wire.MediaSnapshot).is(200)
	if x := decoded[wire.Site](r.get(fleetPath+"/sites/shop.test"), 200).Traffic; !strings.Contains(x.Partial, "rollout is paused") {
		t.Errorf("no proxy has the site after the restore, but its traffic is %+v", x)
	}
}
