//go:build full

package e2e

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// putFocusOn focuses an element, and remembers it for keepsFocus.
func (b *browser) putFocusOn(selector string) {
	b.t.Helper()
	b.does("focus "+selector, fmt.Sprintf(`(() => {
		window.focused = document.querySelector(%q);
		window.focusedText = focused?.closest("li, tr")?.querySelector("a, code")?.textContent;
		focused?.focus();
		return focused ? "" : "not in " + document.body.innerText;
	})()`, selector))
}

// keepsFocus checks that the element of putFocusOn has the focus, and still belongs to the same item.
func (b *browser) keepsFocus() {
	b.t.Helper()
	b.does("keep the focus", `document.activeElement === focused &&
		focused.closest("li, tr")?.querySelector("a, code")?.textContent === focusedText ? "" : document.activeElement.outerHTML`)
}

// TestConsoleLeadsWithApprovals checks the order of the Overview, and its bars with forced colours.
func TestConsoleLeadsWithApprovals(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, "")
	fleet := c.urls[0] + "/api/v1/tenants/default/fleets/edge"
	put(t, fleet, `{"settings": {"strategy": {"steps": [{"percent": 100}], "bake": "1s"}}}`)
	c.ecpctl(0, fmt.Sprintf(namedCluster, "web"), "apply", "-f", "-", "--fleet", "edge")
	s := &simulator{cluster: c}
	s.connect(t, proxyBatch{fleet: "edge", zone: "eu-1a", build: "1.39.3", count: 2})
	testkit.Until(t, "the fleet is stable", func() bool { return strings.Contains(c.ecpctl(0, "", "fleets", "get", "edge"), "Healthy") })
	put(t, fleet, `{"settings": {"strategy": {"steps": [{"proxies": 1, "approval": true}, {"percent": 100}], "bake": "1s"}}}`)
	c.ecpctl(0, fmt.Sprintf(namedCluster, "new"), "apply", "-f", "-", "--fleet", "edge", "-m", "<b>add the new cluster")

	b := openConsole(t, c.nodes[0].URL())
	b.shows("main > section", "^1 rollout awaits approval <b>add the new cluster Revision 2 of fleet edge, by anonymous")
	b.shows("main > section + * + section", "Checked 1 node")
	b.lacks("Requests and errors per second")
	b.accessible()
	b.picture("console-overview-approval")

	forced := emulation.SetEmulatedMediaParams{Features: []*emulation.MediaFeature{{Name: "forced-colors", Value: "active"}}}
	err := chromedp.Do(b.ctx, chromedp.Func(func(ctx context.Context, target *chromedp.Target) error {
		_, err := cdp.Call(ctx, target, emulation.SetEmulatedMedia, forced)
		return err
	}))
	if err != nil {
		t.Fatal(err)
	}
	b.does("keep the bars", `(() => {
		if (!matchMedia("(forced-colors: active)").matches) return "the colours are not forced";
		const parts = [".card", ".shares .synced", ".shares .synced i"];
		const colours = parts.map((part) => getComputedStyle(document.querySelector(part)).backgroundColor);
		return new Set(colours).size === parts.length ? "" : colours.join();
	})()`)

	b.press("Review")
	b.press("Approve")
	b.press("Overview")
	b.shows(".totals", "^Total 2 ")
	b.lacks("awaits approval")
}

// TestConsoleAnnouncesProblems reports problems in place of the node, to control their order.
func TestConsoleAnnouncesProblems(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, "")
	b := openConsole(t, c.nodes[0].URL()+"/#/default/cluster")
	b.shows("h1", "^Cluster$")
	b.does("report one failing site, and a proxy that keeps restarting", `(() => {
		const real = {fetch, setTimeout};
		window.failing = ["shop.test"];
		window.alarms = ["the archive is behind"];
		const problem = (subject) => ({code: "SiteFailing", severity: "critical", tenant: "default", fleet: "edge", subject,
			cause: "connection refused", next: "ecpctl sites " + subject});
		const proxy = (id, status, restarting) => ({id, fleet: "edge", status, sync: "synced", streams: [], restarting});
		const responses = {
			"/v1/status?": () => ({problems: failing.map(problem), notes: [], checked: {nodes: 1, proxies: 2, sites: 6}}),
			"/cluster/archive": () => ({alarms}),
			"/proxies?": () => ({items: [proxy("a", "connected", true), proxy("b", "disconnected", true), proxy("c", "connected")]}),
		};
		window.fetch = (url, init) => {
			const part = Object.keys(responses).find((part) => url.includes(part));
			return part ? Promise.resolve(Response.json(responses[part]())) : real.fetch.call(window, url, init);
		};
		window.setTimeout = (f, ms) => real.setTimeout.call(window, f, ms === 10000 || ms === 5000 ? 200 : ms);
		return "";
	})()`)
	b.press("Overview")
	b.shows(".checkup li", "^critical A site is failing: shop.test connection refused SiteFailing ecpctl sites shop.test")
	const announced = "main [aria-live=assertive]"
	b.shows(announced, "^$")
	b.keys(kb.Tab) // a page gets no focus events before its first real input
	b.putFocusOn(".checkup li a")

	b.does("fail another site", `failing.unshift("blog.test"), ""`)
	b.shows(announced, "^New critical problem. A site is failing: blog.test$")
	b.keepsFocus()
	b.does("push the site out of the first four", `failing.unshift("a.test", "b.test", "c.test", "d.test"), ""`)
	b.sees("6 problems", "Show 1 more problem")
	b.keepsFocus()
	b.accessible()

	b.does("repair all sites", `failing = [], ""`)
	b.sees("No problems")
	b.shows(announced, "^$")
	b.does("keep the focus in the card", `document.activeElement.closest(".checkup") ? "" : document.activeElement.tagName`)

	b.does("list the proxies", `location.hash = "#/default/proxies", ""`)
	b.shows("tbody tr:nth-child(1)", "synced keeps restarting")
	b.shows("tbody tr:nth-child(2)", "disconnected keeps restarting")
	b.shows("tbody tr:nth-child(3)", "synced –")

	t.Log("The archive's alarm ends without an event.")
	b.press("Cluster")
	b.sees("the archive is behind")
	b.does("let the archive recover", `alarms = [], ""`)
	b.lacks("the archive is behind")
}

// TestConsoleLiveLists sorts sites, pauses the failed requests, and finds both in the Overview's chart.
func TestConsoleLiveLists(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, "")
	port := freePorts(t, 1)[0]
	backend := "127.0.0.1:" + strconv.Itoa(startUpstream(t, "demo"))
	c.ecpctl(0, "", "expose", "a-idle.test", backend, "--no-tls", "--fleet", "edge", "--http-port", strconv.Itoa(port))
	c.ecpctl(0, "", "expose", "b-broken.test", "127.0.0.1:1", "--no-tls")
	c.ecpctl(0, "", "expose", "c-busy.test", backend, "--no-tls")
	c.startEnvoy(bootstrap.Options{Proxy: "edge-1", Fleet: "edge", MetricsInterval: time.Second})
	p := &sitesPage{browser: openConsole(t, c.nodes[0].URL()+"/#/default/sites"), cluster: c, port: port}
	p.load("b-broken.test", "/")
	for range 4 {
		p.load("c-busy.test", "/")
	}

	p.sortSites()
	p.press("Requests")
	p.pauseRequests()
	p.does("open the site", `location.hash = "#/default/sites/edge/b-broken.test", ""`)
	p.shows("h1", "b-broken.test")
	p.pauseRequests()

	p.press("Overview")
	p.shows("[aria-label=Traffic]", `^Traffic [\d.]+ req/s, [1-9][\d.]*% 5xx Requests and errors per second`)
	p.accessible()
	p.picture("console-overview-traffic")
	p.does("read the chart at most once in 15 seconds", `(() => {
		const starts = performance.getEntriesByType("resource").filter((e) => e.name.includes("/traffic/timeline")).map((e) => e.startTime);
		return starts.every((at, i) => i === 0 || at - starts[i - 1] >= 14900) ? "" : starts.join();
	})()`)
}

func (p *sitesPage) sortSites() {
	p.shows(".sites tbody", "^b-broken.* c-busy.* a-idle")
	for _, c := range []struct{ heading, rows string }{
		{"Site", "^a-idle.* b-broken.* c-busy"},
		{"Req/s", "^c-busy.* b-broken.* a-idle"},
		{"Errors", "^b-broken.* c-busy.* a-idle"},
	} {
		p.putFocusOn(fmt.Sprintf(`[aria-label="Sort by %s"]`, c.heading))
		p.press(c.heading)
		p.shows(".sites tbody", c.rows)
		p.shows("th[aria-sort]", "^"+c.heading+"$")
		p.keepsFocus()
	}
	p.accessible()
}

// pauseRequests checks that the list stands still on request, and while the keyboard is in it.
func (p *sitesPage) pauseRequests() {
	const newest = `document.querySelector(".requests time")?.dateTime`
	standsStill := func() {
		p.does("count the refreshes", `(() => {
			const real = fetch;
			let count = 0;
			window.fetch = (url, init) => (count += url.includes("/requests?"), real(url, init));
			window.refreshes = () => count;
			window.newest = `+newest+`;
			return "";
		})()`)
		p.does("refresh twice", `refreshes() >= 3 ? "" : "not yet"`)
		p.does("keep the rows", newest+` === newest ? "" : "they changed"`)
	}
	moves := func() {
		p.shows(".actions:has(.pause)", "^Live")
		p.does("show newer rows", newest+` > newest ? "" : "they are the same"`)
	}
	p.sees("Details")
	p.press("Pause")
	p.sees("Resume")
	standsStill()
	p.press("Resume")
	moves()

	p.putFocusOn(".requests tbody tr:first-child button")
	p.keys(kb.Tab)
	p.putFocusOn(".requests :focus")
	p.sees("Paused while you are in the list")
	p.press("Details")
	p.sees("HTTP status")
	standsStill()
	p.press("Close")
	p.keepsFocus()
	p.putFocusOn("button.pause")
	moves()
}
