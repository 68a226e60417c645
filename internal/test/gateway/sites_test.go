//go:build full

package gateway

import (
	"crypto/rand"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"sigs.k8s.io/yaml"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// rawSites has a route with dots in the names of its statistics, and one without statistics.
const rawSites = `
--- raw
"@type": type.googleapis.com/envoy.config.listener.v3.Listener
name: raw
address: {socket_address: {address: %s, port_value: %d}}
filter_chains:
- filters:
  - name: http
    typed_config:
      "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
      stat_prefix: raw
      http_filters: [{name: router, typed_config: {"@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router}}]
      route_config:
        virtual_hosts:
        - {name: raw.test, domains: ["raw.test:81"], routes: [{match: {prefix: /}, stat_prefix: a.b, route: {cluster: gateway/default/a/80/http}}]}
        - {name: other, domains: ["uncounted.test:81"], routes: [{match: {prefix: /}, route: {cluster: gateway/default/a/80/http}}]}`

// smallerReports returns the bootstrap settings that the manual recommends for large fleets.
func smallerReports(t *testing.T) (own object) {
	t.Helper()
	_, section, _ := strings.Cut(string(must(os.ReadFile("../../../docs/reference/bootstrap.md"))), "## Smaller metrics reports")
	_, section, _ = strings.Cut(section, "```yaml")
	section, _, _ = strings.Cut(section, "```")
	if err := yaml.Unmarshal([]byte(section), &own); err != nil || own["stats_config"] == nil {
		t.Fatalf("docs/reference/bootstrap.md has no stats_config: %v", err)
	}
	return own
}

func TestHealthOfSites(t *testing.T) {
	f := newFleet(t, "sites-"+strings.ToLower(rand.Text()), nil)
	documents := httpGateway + fmt.Sprintf(rawSites, f.ip, 81+portOffset) + fmt.Sprintf(`
--- Service dead
metadata: {annotations: {ecp.internal/addresses: %q}}
--- GRPCRoute grpc
hostnames: [grpc.test]
rules: [{to: a}, {matches: [{method: {service: broken}}], to: b}]`, f.address(82))
	for name, rules := range map[string]string{
		"healthy": "{to: a}", "idle": "{to: a}", "slow": "{to: a}", "failing": "{to: dead}", "unrouted": "{matches: [{path: {value: /a}}], to: a}",
		"degraded": "{to: a}, {matches: [{path: {value: /cart}}, {path: {value: /pay}}], to: b}",
	} {
		documents += fmt.Sprintf("\n--- HTTPRoute %s\nhostnames: [%[1]s.test]\nrules: [%s]", name, rules)
	}
	f.change(t, f.update(documents))
	expect := func(what string, want ...string) {
		t.Helper()
		testkit.Eventually(t, what, func() error {
			var got []string
			for _, s := range must(api.Sites(t.Context(), client.SitesQuery{Fleet: f.name})).Items {
				got = append(got, strings.TrimSpace(fmt.Sprint(s.Host, " ", s.Traffic.Health, " ", s.Traffic.Requests, " ", s.Traffic.Reason)))
			}
			if len(got) < len(want) || !slices.EqualFunc(got[:len(want)], want, strings.HasPrefix) {
				return fmt.Errorf("the sites are:\n%s", strings.Join(got, "\n"))
			}
			return nil
		})
	}
	expect("nothing is healthy without a proxy", "degraded.test no_data 0 no proxy is connected")

	options := bootstrap.Options{Proxy: f.name, Fleet: f.name, XDS: cluster.XDS(), MetricsInterval: 200 * time.Millisecond, Own: smallerReports(t)}
	f.envoy = must(startProxy(t.Context(), f.name, launch.EnvoyOptions{Bootstrap: must(bootstrap.Envoy(options)), Dir: t.TempDir()}))
	t.Cleanup(f.envoy.Kill)
	testkit.Eventually(t, "Envoy has its listeners", func() error { return f.warm(t) })
	expect("the proxy reports", "uncounted.test no_data 0 Envoy counts only", "degraded.test idle 0")

	f.check(t, slices.Concat(
		slices.Repeat([]call{{url: "http://healthy.test/", want: "a"}, {url: "http://degraded.test/", want: "a"}}, 3),
		slices.Repeat([]call{{url: "http://unrouted.test/b", want: "404"}}, 10),
		[]call{
			{url: "http://healthy.test/", header: headers{"Test-Fail: 404 1"}, want: "404"},
			{url: "http://degraded.test/pay", header: headers{"Test-Fail: 500 9"}, want: "500"},
			{url: "http://failing.test/", want: "503"},
			{url: "http://slow.test/", header: headers{"Test-Delay: 1100ms"}, want: "a"},
			{url: "http://uncounted.test:81/", want: "a"},
		},
		slices.Repeat([]call{
			{url: "grpc://grpc.test/s/M", want: "a"},
			{url: "grpc://grpc.test/broken/Fail", want: "Internal"},
			{url: "http://raw.test:81/", want: "a"},
		}, 3))...)
	// On a busy machine, any request may be slow, but half of a site's hardly are.
	expect("each site has its health and cause",
		"failing.test failing 1 the backend refused the connection",
		"grpc.test failing 6 the backend responded with gRPC status INTERNAL",
		"degraded.test degraded 4 the backend responded with 500",
		"unrouted.test degraded 10 no route matches",
		"slow.test slow 1 the response",
		"uncounted.test no_data 0",
		"healthy.test healthy 4",
		"raw.test healthy 3",
		"idle.test idle 0")

	for host, want := range map[string][]string{
		"degraded.test": {"failing 1", "failing 1", "healthy 3"}, "grpc.test": {"failing 3", "healthy 3"}, "slow.test": {"slow 1"},
	} {
		var got []string
		for _, r := range must(api.Site(t.Context(), f.name, host, 0)).Rules {
			got = append(got, fmt.Sprint(r.Traffic.Health, " ", r.Traffic.Requests))
		}
		if !slices.Equal(got, want) {
			t.Errorf("the rules of %s are %q, want %q", host, got, want)
		}
	}
	s := must(api.Site(t.Context(), f.name, "healthy.test", 0))
	if x := s.Traffic; *x.ClientErrorPercent != 25 || *x.ErrorPercent != 0 || x.Partial != "" || x.Estimated || x.Reason != "" ||
		s.Source != wire.SiteFromDocuments || !slices.Equal(s.Backends[0].Endpoints, []string{backends["a"].address}) {
		t.Errorf("%+v", s)
	}
	if stats := f.admin(t, "/stats?filter=cluster.gateway.*(external.upstream_rq|_cx_connect_ms)"); stats != "" {
		t.Errorf("the stats_matcher of the manual keeps:\n%s", stats)
	}
	f.checkRecreatedCounters(t)
	f.checkIntendedResponses(t)
}

// awaitSite waits until a site's health, number of requests and reason start with want.
func (f *fleet) awaitSite(t *testing.T, host, want string) {
	t.Helper()
	testkit.Eventually(t, host+" is "+want, func() error {
		x := must(api.Site(t.Context(), f.name, host, 0)).Traffic
		if !strings.HasPrefix(fmt.Sprint(x.Health, " ", x.Requests, " ", x.Reason), want) {
			return fmt.Errorf("%+v", x)
		}
		return nil
	})
}

func (f *fleet) checkRecreatedCounters(t *testing.T) {
	calls := slices.Concat(slices.Repeat([]call{{url: "http://raw.test:81/", header: headers{"Test-Fail: 500 99"}, want: "500"}}, 6),
		slices.Repeat([]call{{url: "http://raw.test:81/", want: "a"}}, 10))
	f.check(t, calls...)
	f.awaitSite(t, "raw.test", "degraded 19 ")
	f.change(t, f.update(strings.Replace(fmt.Sprintf(rawSites, f.ip, 81+portOffset), "stat_prefix: raw", "stat_prefix: changed", 1)))
	testkit.Until(t, "Envoy drops the counter", func() bool { return f.admin(t, "/stats?filter=vhost.raw.*5xx") == "" })
	f.check(t, calls...)
	f.awaitSite(t, "raw.test", "degraded 35 ")
}

func (f *fleet) checkIntendedResponses(t *testing.T) {
	f.change(t, f.update(routeWith("SecurityPolicy", "private", "authorization: {defaultAction: Deny}")+`
--- HTTPRouteFilter down
directResponse: {statusCode: 503}
--- HTTPRoute idle
hostnames: [idle.test]
rules: [{to: a}, {matches: [{path: {value: /down}}], filters: [`+routeFilterRef("down")+`]}]
--- HTTPRoute invalid
hostnames: [invalid.test]
rules: [{}]
--- HTTPRoute checked
hostnames: [checked.test]
rules: [{to: dead}]
--- BackendTrafficPolicy checked
targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: checked}]
healthCheck: {active: {type: HTTP, http: {path: /}}}`))
	f.awaitSite(t, "checked.test", "failing 0 no healthy backend")
	testkit.Eventually(t, "Envoy has its listeners", func() error { return f.warm(t) })
	f.check(t, slices.Repeat([]call{
		{url: "http://private.test/", want: "403"}, {url: "http://idle.test/down", want: "503"}, {url: "http://invalid.test/", want: "500"},
	}, 12)...)
	f.awaitSite(t, "private.test", "healthy 12 an access rule")
	f.awaitSite(t, "idle.test", "healthy 12 ")
	f.awaitSite(t, "invalid.test", "failing 12 the route has a fixed response")
}
