//go:build full

package e2e

import (
	"crypto/x509"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// storeRoute has one rule whose backend fails.
const storeRoute = `apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: store}
spec:
  parentRefs: [{name: expose}]
  hostnames: [store.example.com]
  rules:
    - matches: [{path: {value: /checkout}}]
      backendRefs: [{name: payments, port: 80}]
    - backendRefs: [{name: web, port: 80}]
`

const storePolicy = `---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: BackendTrafficPolicy
metadata: {name: slow}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: store}]
  timeout: {http: {requestTimeout: 1m}}
`

// sitesPage is the console of a fleet with one Envoy, which serves HTTP on port.
type sitesPage struct {
	*browser

	cluster *cluster
	port    int
}

// TestConsoleSites adds a site in the browser, finds the cause of each of a fleet's incidents, and
// changes and deletes the site.
func TestConsoleSites(t *testing.T) {
	t.Parallel()
	c, ports := startCluster(t, 1, "", "--secrets-key-file", secretsKey(t)), freePorts(t, 3)
	put(t, c.urls[0]+"/api/v1/tenants/default/fleets/edge", `{"settings": {"strategy": {"steps": [{"percent": 100}], "bake": "1s"}}}`)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path == "/report":
			time.Sleep(1100 * time.Millisecond)
		case r.URL.Path == "/checkout":
			w.WriteHeader(http.StatusInternalServerError)
		case strings.HasPrefix(r.URL.Path, "/admin"):
			w.WriteHeader(http.StatusForbidden)
		}
	}))
	t.Cleanup(server.Close)
	backend := server.Listener.Addr().String()
	p := &sitesPage{browser: openConsole(t, c.nodes[0].URL()+"/#/default/sites"), cluster: c, port: ports[0]}
	p.add(backend)

	cert, key := certificate(t, "blog", func(x *x509.Certificate) {
		x.DNSNames, x.NotAfter = []string{"blog.example.com"}, time.Now().Add(36*24*time.Hour+time.Hour)
	})
	c.ecpctl(0, "", "secrets", "put", "blog-tls", "--cert", cert, "--key", key)
	c.ecpctl(0, "", "expose", "blog.example.com", backend, "--secret", "blog-tls", "--https-port", strconv.Itoa(ports[1]))
	c.ecpctl(0, "", "expose", "api.example.com", launch.Loopback(ports[2]), "--no-tls")
	c.ecpctl(0, "", "expose", "reports.example.com", backend, "--no-tls")
	for _, service := range []string{"web", "payments"} {
		c.ecpctl(0, "", "endpoints", "put", service, backend)
	}
	c.ecpctl(0, storeRoute+storePolicy, "apply", "-f", "-", "--fleet", "edge")
	streamPorts := p.addStreams(backend)
	p.press("Sites")
	p.sees("5 no data", "36 days left", "no proxy is connected", "vault.example.com")
	p.lacks("healthy")

	c.startEnvoy(bootstrap.Options{Proxy: "edge-1", Fleet: "edge", MetricsInterval: time.Second})
	testkit.Eventually(t, "Envoy serves", func() error { _, err := p.visit("shop.example.com", "/"); return err })
	p.load("shop.example.com", "/")
	p.load("api.example.com", "/orders")
	p.load("reports.example.com", "/report")
	p.load("store.example.com", "/", "/", "/", "/", "/checkout")
	p.loadStreams(streamPorts)
	p.findIncidents()
	p.repair(ports[1])
	p.findStreams()
	p.revert(backend, launch.Loopback(ports[2]))
	p.describeRoutes(backend)
	p.findRequest()
	p.edit(backend)
}

// visit requests a path exactly as it is written, and returns the request's ID.
func (p *sitesPage) visit(host, path string) (string, error) {
	req, _ := http.NewRequestWithContext(p.t.Context(), http.MethodGet, "http://"+launch.Loopback(p.port), http.NoBody)
	req.Host, req.URL.Opaque = host, path
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return "", err
	}
	return resp.Header.Get("X-Request-Id"), resp.Body.Close()
}

// load sends requests until the test ends.
func (p *sitesPage) load(host string, paths ...string) {
	var client sync.WaitGroup
	p.t.Cleanup(client.Wait)
	client.Go(func() {
		for i := 0; p.t.Context().Err() == nil; i++ {
			_, _ = p.visit(host, paths[i%len(paths)]) // the console shows the failures
			time.Sleep(50 * time.Millisecond)
		}
	})
}

// fitsPhone checks that the page needs no sideways scrolling at the width of a phone.
func (b *browser) fitsPhone() {
	b.t.Helper()
	b.resize(390)
	b.does("fit a phone", `document.documentElement.scrollWidth <= innerWidth ? "" : document.documentElement.scrollWidth + " pixels"`)
	b.does("show the whole menu", `[...document.querySelectorAll("body > header nav a")]
		.filter((a) => a.getBoundingClientRect().right > innerWidth).map((a) => a.textContent).join()`)
	b.resize(1440)
}

// shows waits until the text of an element, with single spaces between its words, matches a pattern.
func (b *browser) shows(selector, pattern string) {
	b.t.Helper()
	b.does("show "+pattern, fmt.Sprintf(`(() => {
		const text = document.querySelector(%q)?.innerText.replace(/\s+/g, " ").trim() ?? "";
		return new RegExp(%q).test(text) ? "" : "got " + text;
	})()`, selector, pattern))
}

func (p *sitesPage) add(backend string) {
	p.sees("No sites yet")
	p.picture("console-no-sites")
	p.press("Add site")
	p.paste("[name=host]", "shop.example.com")
	p.paste("[name=targets]", backend)
	p.invalid("accept_terms", "")
	p.picture("console-site-terms")
	p.cluster.ecpctl(0, "", "issuers", "put", "home", "--local", "home.arpa")
	p.choose("none")
	p.choose("auto") // reads the issuers again
	p.sees("Issuer", "Accept the CA's terms")
	p.paste("[name=host]", "nas.home.arpa")
	p.lacks("Accept the CA's terms")
	p.paste("[name=host]", "shop.example.com")
	p.choose("none")
	p.unfold("Listener")
	p.paste("[name=http_port]", strconv.Itoa(p.port))
	p.paste("[name=bind]", "127.0.0.1")
	p.paste("[name=targets]", "no port!")
	p.invalid("targets", "")
	p.accessible()
	p.paste("[name=targets]", backend)
	p.sees("added document HTTPRoute/default/shop.example.com")
	p.fitsPhone()
	p.picture("console-site-form")
	p.press("Apply")
	p.sees("Edit site", "no data", backend)
}

func (p *sitesPage) findIncidents() {
	p.does("list the worst first, with reasons", `(() => {
		const rows = [...document.querySelectorAll(".sites:not(.streams) tbody tr")].map((row) => row.innerText.replace(/\s+/g, " ")).join("\n");
		return /^api.*failing.*connect.*\nstore.*degraded.*500.*\nreports.*slow.*\nshop.*healthy.*\nblog.*idle/.test(rows) ? "" : rows || "no rows";
	})()`)
	p.does("show each hostname on one line",
		`[...document.querySelectorAll(".sites td:first-child b")].filter((e) => e.getClientRects().length > 1).map((e) => e.innerText).join()`)
	p.accessible()
	p.fitsPhone()
	p.picture("console-sites")
	p.does("stand in for the archive", `(() => {
		const real = fetch, ago = (minutes) => new Date(Date.now() - minutes * 60000).toISOString();
		const items = [{from: ago(30), to: ago(29), labels: {"envoy.response_code_class": "2"}, value: 60}];
		window.fetch = async (url, init) => (url.includes("reports/metrics") ? Response.json({items}) : real(url, init));
		return "";
	})()`)
	p.openRow("store.example.com")
	p.sees("GET /checkout", "payments:80", "Show the last hour")
	p.shows("figcaption", "last 5 minutes$")
	p.does("open the last hour", `([...document.querySelectorAll("summary")].find((e) => e.innerText.includes("hour")).click(), "")`)
	p.sees("errors per second, last hour")
	p.does("show each rule's figures, and only those of this site", fmt.Sprintf(`(() => {
		const rules = [...document.querySelectorAll("[role=treeitem].route")].map(%s).join("\n");
		return /^.*checkout.*failing.*100%% errors.*\n.*healthy.* 0%% errors.*$/.test(rules) ? "" : rules || "no rules";
	})()`, cardText))
	p.shows(".properties", `payments\W+failing`)
	p.shows(".settings", "^Policy slow timeout$")
	p.lacks("Edit site")
	p.accessible()
	p.fitsPhone()
	p.picture("console-site")

	p.choose("30s")
	p.sees("GET /checkout")
	p.does("apply the time range to the failed requests", `(() => {
		const urls = performance.getEntriesByType("resource").map((e) => e.name).join("\n");
		performance.clearResourceTimings();
		return /requests.*since=30s/.test(urls) ? "" : "got " + urls;
	})()`)
	p.choose("1m")
	p.shows("figcaption", "last minute$")
	p.choose("")
}

// findRequest starts with only what a customer can quote.
func (p *sitesPage) findRequest() {
	const path = "/admin/&lt;b&gt;" // as HTML, it would read "<b>"; Envoy encodes real angle brackets
	id, err := p.visit("shop.example.com", path+"?password=hunter2")
	if id == "" {
		p.t.Fatalf("the response has no request ID: %v", err)
	}
	p.press("Sites")
	p.paste("[type=search]", id)
	p.press("Find the request with this ID")
	p.sees("403", "shop.example.com"+path)
	p.lacks("/orders")
	p.press("Details")
	p.sees("backend_status", "edge-1 in fleet edge")
	p.lacks("hunter2")
	p.accessible()
	p.picture("console-request")
	p.press("Close")

	p.press("Sites")
	p.paste("[type=search]", "127.0.0.1")
	p.press("Find requests from this address")
	p.sees("api.example.com/orders", "store.example.com/checkout")
	p.fitsPhone()
	p.picture("console-requests")
	p.paste("[name=status]", "4xx")
	p.lacks("/orders")
	p.sees(path)
	p.paste("[name=client]", "192.0.2.0/24")
	p.sees("No matching requests")
}

// openRow opens a site from the list. A note above it may have a link with the same text to another page.
func (p *sitesPage) openRow(host string) {
	p.t.Helper()
	p.does("open "+host, fmt.Sprintf(`(() => {
		const found = [...document.querySelectorAll(".sites tbody a")].find((e) => e.innerText.trim() === %q);
		found?.click();
		return found ? "" : "not in " + document.body.innerText;
	})()`, host))
}

func (p *sitesPage) edit(backend string) {
	p.press("Sites")
	p.press("Add site")
	p.paste("[name=host]", "store.example.com")
	p.paste("[name=targets]", backend)
	p.choose("none")
	p.sees("Take the hostname from the other route")
	p.picture("console-site-taken")

	// A second backend makes the site's targets ambiguous.
	edited := strings.NewReplacer("{name: store}", "{name: shop.example.com, labels: {ecp.internal/expose: shop.example.com}}",
		"{name: expose}", "{kind: ListenerSet, name: shop.example.com, sectionName: http}", "store.", "shop.",
		"{name: web, port: 80}", "{name: shop.example.com, port: 80}, {name: web, port: 80}").Replace(storeRoute)
	p.cluster.ecpctl(0, edited, "apply", "-f", "-", "--fleet", "edge")
	p.does("record what the form sends", `(() => {
		const real = fetch;
		window.fetch = (url, init) => (init.method === "PATCH" && (window.sent = init.body), real(url, init));
		return "";
	})()`)
	p.press("Sites")
	p.openRow("shop.example.com")
	p.press("Edit site")
	other := launch.Loopback(startUpstream(p.t, "other"))
	p.paste("[name=targets]", other)
	p.sees("Overwrite the edit")
	if sent, err := p.eval("sent"); sent != fmt.Sprintf(`{"targets":[%q]}`, other) {
		p.t.Errorf("the form sent %s: %v", sent, err)
	}
	p.picture("console-site-edited")
	p.does("override", `document.querySelector("[name=force]").click(), ""`)
	p.press("Apply")
	p.sees("Edit site", other)

	p.press("Edit site")
	p.press("Delete site")
	p.sees("removed document HTTPRoute/default/shop.example.com", "no longer served")
	p.press("Delete")
	p.shows(".filters", "4 sites") // the card of problems also counts the sites
	p.lacks("shop.example.com")
}

// browseManySites pages through the sites of browseManyDocuments.
func (b *browser) browseManySites() {
	b.press("Sites")
	b.sees("www0000.example.com", "Page 1")
	b.pressByKey("Next")
	b.sees("www0060.example.com", "Page 2")
	b.focusIsOn("^Next$")
	b.press("www0060.example.com")
	b.lacks("Page 2")
	b.does("go back", `history.back(), ""`)
	b.sees("www0060.example.com", "Page 2")
	b.pressByKey("Previous")
	b.sees("www0000.example.com", "Page 1")
	b.focusMatches("main, main *")
	b.press("Next")
	b.sees("Page 2")
	b.paste("[type=search]", "WWW2777.")
	b.sees("www2777.example.com", "1 site")
}
