//go:build full

package e2e

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/org/envoy-control-plane/internal/launch"
)

// shopSite has a Gateway with a port offset, and a raw cluster with health checks.
const shopSite = `apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: edge, annotations: {ecp.internal/bind: 127.0.0.1, ecp.internal/port-offset: "%d"}}
spec:
  gatewayClassName: any
  listeners: [{name: http, protocol: HTTP, port: 80, hostname: "*.example.com"}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: shop}
spec:
  parentRefs: [{name: edge}]
  hostnames: [shop.example.com]
  rules:
    - matches: [{path: {value: /checkout}}]
      backendRefs: [{group: ecp.internal, kind: Cluster, name: payments}]
    - matches: [{path: {value: /api}}]
      backendRefs: [{name: api, port: 80, weight: 9}, {name: api-v2, port: 80, weight: 1}]
    - backendRefs: [{name: web, port: 80}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: www}
spec:
  parentRefs: [{name: edge}]
  hostnames: [www.example.com]
  rules: [{filters: [{type: RequestRedirect, requestRedirect: {hostname: shop.example.com, statusCode: 301}}]}]
---
"@type": type.googleapis.com/envoy.config.cluster.v3.Cluster
name: payments
type: EDS
eds_cluster_config: {eds_config: {ads: {}, resource_api_version: V3}}
health_checks: [{interval: 0.5s, no_traffic_interval: 0.5s, timeout: 60s, unhealthy_threshold: 1, healthy_threshold: 1, tcp_health_check: {}}]
`

// TestConsoleTraffic follows an operator from the fleet list to a killed backend, and sees it recover.
func TestConsoleTraffic(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1, "")
	cas := c.certify()
	c.options[0].Env = append(c.options[0].Env, "PKI_DIR="+cas)
	c.start()
	ports := freePorts(t, 2)
	payments := launch.Loopback(ports[1])
	startPayments := func() (stop func()) {
		u, err := launch.StartUpstream(payments, launch.UpstreamHandler("payments"))
		if err != nil {
			t.Fatal(err)
		}
		stop = sync.OnceFunc(func() { _ = u.Stop(t.Context()) })
		t.Cleanup(stop)
		return stop
	}
	stopPayments := startPayments()
	c.ecpctl(0, "", "endpoints", "put", "payments", payments)
	c.ecpctl(0, "", "endpoints", "put", "api", launch.Loopback(startUpstream(t, "api")), launch.Loopback(startUpstream(t, "api")))
	for _, service := range []string{"api-v2", "web"} {
		c.ecpctl(0, "", "endpoints", "put", service, launch.Loopback(startUpstream(t, service)))
	}
	put(t, c.urls[0]+"/api/v1/tenants/default/fleets/edge", `{"settings": {"strategy": {"steps": [{"percent": 100}], "bake": "1s"}}}`)
	c.ecpctl(0, fmt.Sprintf(shopSite, ports[0]-80), "apply", "-f", "-", "--fleet", "edge")

	b := openConsole(t, c.nodes[0].URL())
	var cluster struct{ ID string }
	if err := get(c.urls[0]+"/api/v1/cluster", &cluster); err != nil {
		t.Fatal(err)
	}
	b.press("Fleets")
	b.sees("cluster "+cluster.ID, "Rollout", "no data")
	b.press("edge")
	b.sees("No traffic data", "--metrics-interval")
	b.lacks("healthy")

	m := newJoinedMachine(t, "edge-1")
	m.expect(0, "", append(m.join(c.newJoinToken("edge")), "--metrics-interval", "1s", "--no-start")...)
	agent := m.run()
	shop(t, ports[0], "/", "/", "/", "/api", "/api", "/checkout")
	b.press("Fleets")
	b.shows("tbody .badge.good", "^healthy$")
	b.sees("req/s")

	stopPayments()
	b.shows("tbody .badge.bad", "^failing$")
	b.sees("payments", "Healthy")
	b.accessible()
	b.picture("console-fleets")
	_ = agent.Process.Kill() // A new agent reports immediately, instead of within 30 s.
	_ = agent.Wait()
	m.run()
	b.press("edge")
	b.sees("Failing traffic", "cluster payments", payments+" unhealthy on edge-1")
	b.accessible()
	b.picture("console-failing")
	b.press("payments")
	b.sees("in fleet edge, cluster payments: unhealthy on edge-1")
	b.press("edge-1")
	b.sees("online", "with token edge", "MiB of memory", "0 of 1", payments+" failed_active_health_check")
	b.accessible()
	b.picture("console-agent")
	b.press("edge")
	b.press("Traffic")
	b.sees("Connection failures/s", "web:80", "0 of 1")
	b.accessible()

	b.press("Routes")
	b.traceRequests()
	b.useMapByKeyboard(payments)
	startPayments()
	b.lacks("unhealthy")
	b.isAt("payments healthy")
}

// shop sends requests for shop.example.com until the test ends.
func shop(t *testing.T, port int, paths ...string) {
	var client sync.WaitGroup
	t.Cleanup(client.Wait)
	client.Go(func() {
		for i := 0; t.Context().Err() == nil; i++ {
			req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+launch.Loopback(port)+paths[i%len(paths)], http.NoBody)
			req.Host = "shop.example.com"
			_, _, _ = do(req) // the console shows the failures
			time.Sleep(10 * time.Millisecond)
		}
	})
}

// keys presses and releases keys on the focused element. Unlike chromedp.KeyEvent, it sends no
// separate character event: for Enter, that could reach a button in the dialog that the key opened.
func (b *browser) keys(keys ...string) {
	b.t.Helper()
	for _, key := range strings.Join(keys, "") {
		for _, event := range kb.Encode(key) {
			if event.Type == kb.KeyChar {
				continue
			}
			err := chromedp.Do(b.ctx, chromedp.Func(func(ctx context.Context, t *chromedp.Target) error {
				_, err := cdp.Call(ctx, t, input.DispatchKeyEvent, *event)
				return err
			}))
			if err != nil {
				b.t.Fatal(err)
			}
		}
	}
}

// cardText is a script for a function that returns the text of an item's card on one line.
const cardText = `(item) => item.querySelector(".node > div").innerText.replace(/\s+/g, " ")`

// isAt waits until the route map has the focus, and its current item has a text.
func (b *browser) isAt(text string) {
	b.t.Helper()
	b.does("be at "+text, fmt.Sprintf(`(() => {
		const item = document.getElementById(document.activeElement.getAttribute("aria-activedescendant"));
		const shown = item ? (%s)(item) : "the focus is on " + document.activeElement.outerHTML;
		return item && shown.includes(%q) ? "" : shown;
	})()`, cardText, text))
}

// trace enters a URL, and waits until exactly one card for each text is highlighted.
func (b *browser) trace(url string, cards ...string) {
	b.t.Helper()
	b.paste("[name=url]", url)
	b.press("Trace")
	b.does("highlight the path of "+url, fmt.Sprintf(`(() => {
		const shown = [...document.querySelectorAll("[role=treeitem][aria-current]")].map(%s), want = %q.split("|");
		return shown.length === want.length && want.every((text, i) => shown[i].includes(text)) ? "" : "highlighted: " + shown.join("|");
	})()`, cardText, strings.Join(cards, "|")))
}

func (b *browser) traceRequests() {
	b.sees("failing route", "100% errors", "on edge-1", "301 to {scheme}://shop.example.com")
	b.trace("nobody.test", "Port 80")
	b.sees("No route (404)")
	b.trace("www.example.com/a", "Port 80", "www.example.com", "/ prefix", "Redirect")
	b.trace("http://shop.example.com/api/orders", "Port 80", "shop.example.com", "/api", "90%", "127.0.0.1", "10%", "127.0.0.1")
	b.sees("Forwarded to api:80 90%")
	b.accessible()
	b.picture("console-routes")
	b.press("Clear")
	b.lacks("Forwarded to")
}

// useMapByKeyboard ends on the cluster payments.
func (b *browser) useMapByKeyboard(payments string) {
	b.does("focus the last field", `document.querySelector("[name=header]").focus(), ""`)
	b.keys(kb.Tab, kb.Tab)
	b.isAt("listener")
	b.keys(kb.ArrowRight)
	b.isAt("shop.example.com")
	b.keys(kb.ArrowLeft)
	b.lacks("/checkout")
	b.keys(kb.ArrowRight)
	b.sees("/checkout")
	for _, step := range [][2]string{
		{kb.End, "Redirect"},
		{kb.Home, "listener"},
		{kb.ArrowDown, "failing route"},
		{kb.ArrowDown, "/checkout"},
		{kb.PageDown, "/api"},
		{kb.ArrowUp, payments},
		{kb.ArrowLeft, "payments failing"},
	} {
		b.keys(step[0])
		b.isAt(step[1])
	}
	b.keys(kb.Enter)
	b.sees("Cluster payments", "These figures cover all routes to this cluster", "unhealthy on edge-1")
	b.accessible()
	b.picture("console-cluster")
	b.keys(kb.Escape)
	b.isAt("payments failing")
}

// browseManyRoutes uses the route map of the fleet of browseManyDocuments, which has no proxies.
func (b *browser) browseManyRoutes() {
	b.does("report failing traffic on request", `(() => {
		const real = fetch;
		window.reads = {routes: 0, traffic: 0};
		window.fetch = async (url, init) => {
			const response = await real(url, init), kind = /edge\/(routes|traffic)/.exec(url)?.[1];
			if (kind) reads[kind]++;
			if (kind !== "traffic" || !window.failing) return response;
			return Response.json({...await response.json(), health: "failing", clusters: [{name: failing, health: "failing"}]});
		};
		return "";
	})()`)
	b.press("Routes")
	b.sees("routes on 5,00", "www0000.example.com", "Page 1")
	b.does("draw only a page", `document.querySelectorAll("[role=treeitem]").length < 300 ? "" : "too many items"`)
	b.accessible()
	b.trace("http://www4321.example.com:8080", "Port 8080", "www4321.example.com", "/ prefix", "Direct response")
	b.press("Clear")
	b.lacks("www4321")
	b.does("focus the map", `document.querySelector("[role=tree]").focus(), reads.routes = reads.traffic = 0, ""`)
	b.keys(kb.Home)
	b.isAt("Port 8080")
	b.keys(kb.ArrowDown)
	b.isAt("example.com")
	b.does("fail a cluster", `window.failing = "raw", ""`)
	b.sees("they move up when you leave the map")
	b.does("refresh only the traffic", `reads.traffic && !reads.routes ? "" : JSON.stringify(reads)`)
	b.isAt("example.com")
	b.paste("[type=search]", "www2777.")
	b.sees("www2777.example.com", "1 route on 1 host")
	b.does("stop failing", `window.failing = ""`)
}
