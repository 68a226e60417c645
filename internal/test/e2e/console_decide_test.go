//go:build full

package e2e

import (
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// user activates the button or link whose text starts with a label, as a person with one input device does.
type user struct {
	name     string
	prepare  func(b *browser)
	activate func(b *browser, label string)
}

func keyboardAndPhone() []user {
	return []user{
		{"keyboard", func(*browser) {}, (*browser).activateByKeyboard},
		{"phone", (*browser).becomeSmallPhone, (*browser).activateByTouch},
	}
}

// enabledControl is a script for a function that finds a control by its label. A dialog hides the rest of the page.
const enabledControl = `(label) => [...(document.querySelector("dialog[open]") ?? document.querySelector("main"))
	.querySelectorAll("button:enabled, a")].find((e) => e.innerText.trim().startsWith(label))`

// activateByKeyboard reaches a control with Tab, and fails if something covers it then.
func (b *browser) activateByKeyboard(label string) {
	b.t.Helper()
	control := fmt.Sprintf("(%s)(%q)", enabledControl, label)
	b.does("offer "+label, control+` ? "" : document.body.innerText`)
	const maxTabStops = 200
	for range maxTabStops {
		tag, err := b.eval(control + ` === document.activeElement ? document.activeElement.tagName : ""`)
		if err != nil {
			b.t.Fatal(err)
		}
		if tag == "" {
			b.keys(kb.Tab)
			continue
		}
		b.centreOf(control)
		b.keys(map[string]string{"A": kb.Enter, "BUTTON": " "}[tag])
		return
	}
	b.t.Fatalf("Tab does not reach %q", label)
}

func (b *browser) becomeSmallPhone() {
	b.t.Helper()
	if err := chromedp.Do(b.ctx, chromedp.EmulateViewport(320, 568, chromedp.EmulateMobile, chromedp.EmulateTouch)); err != nil {
		b.t.Fatal(err)
	}
}

// activateByTouch taps a control. It scrolls only on a page: in a dialog, the control must be in view.
// Like a person, it tries again if a live update moves the control away from under the finger, or if a
// busy browser takes the tap for a long press.
func (b *browser) activateByTouch(label string) {
	b.t.Helper()
	control := fmt.Sprintf("(%s)(%q)", enabledControl, label)
	const maxTaps = 3
	for range maxTaps {
		b.does("offer "+label, `(() => {
			const found = `+control+`;
			if (!found) return document.body.innerText;
			if (!found.closest("dialog")) found.scrollIntoView({block: "center"});
			return "";
		})()`)
		b.losesNothingSideways()
		if b.tap(control) {
			return
		}
	}
	b.t.Fatalf("%d taps have missed %q", maxTaps, label)
}

// tap reports whether a touch has clicked an element. A touch that misses has no effect.
func (b *browser) tap(element string) bool {
	b.t.Helper()
	x, y := b.centreOf(element)
	b.does("watch for the click", `(() => {
		window.tapping = new AbortController();
		window.tapped = new Promise((resolve) => addEventListener("click", (e) => {
			const isHit = `+element+`?.contains(e.target) ?? false;
			if (!isHit) {
				e.preventDefault();
				e.stopPropagation();
			}
			resolve(isHit);
		}, {capture: true, once: true, signal: tapping.signal}));
		return "";
	})()`)
	if err := chromedp.Do(b.ctx, chromedp.TapXY(x, y)); err != nil {
		b.t.Fatal(err)
	}
	const outcome = `Promise.race([tapped, new Promise((resolve) => setTimeout(resolve, 10000, false))])
		.finally(() => tapping.abort())`
	isHit, err := chromedp.Run(b.ctx, chromedp.Evaluate[bool](outcome, chromedp.EvalAwaitPromise))
	if err != nil {
		b.t.Fatal(err)
	}
	return isHit
}

// centreOf waits until an element is in view, uncovered and still, and returns its position.
func (b *browser) centreOf(element string) (x, y float64) {
	b.t.Helper()
	previous := ""
	testkit.Eventually(b.t, "the control is in view", func() error {
		at, err := b.eval(`(() => {
			const found = ` + element + `, box = found.getBoundingClientRect();
			const x = box.left + box.width / 2, y = box.top + box.height / 2;
			return found.contains(document.elementFromPoint(x, y)) ? x + " " + y : "hidden at " + x + ", " + y;
		})()`)
		if err != nil {
			return err
		}
		moved := at != previous
		previous = at
		if _, err := fmt.Sscan(at, &x, &y); err != nil || moved {
			return fmt.Errorf("it is moving or hidden: %s", at)
		}
		return nil
	})
	return x, y
}

// losesNothingSideways checks that neither the page, nor a dialog or a diff, is wider than its room.
func (b *browser) losesNothingSideways() {
	b.t.Helper()
	b.does("fit the screen", `[...document.querySelectorAll("html, dialog[open], .diff")]
		.filter((e) => e.scrollWidth > e.clientWidth + 1).map((e) => e.tagName + " has " + e.scrollWidth + " pixels").join()`)
}

func (b *browser) focusIsOn(pattern string) {
	b.t.Helper()
	b.shows(":focus:not(body)", pattern)
}

// screenshot takes pictures once, and not on the phone, whose screen they would resize.
func (u user) screenshot(b *browser, name string) {
	if u.name == "keyboard" {
		b.picture(name)
	}
}

// exposeOverHTTP changes a site of the fleet edge, whose listener is on a loopback port.
func exposeOverHTTP(c *cluster, port int, host, backend string, flags ...string) {
	c.t.Helper()
	args := []string{"expose", host, backend, "--no-tls", "--fleet", "edge", "--bind", "127.0.0.1", "--http-port", strconv.Itoa(port)}
	c.ecpctl(0, "", append(args, flags...)...)
}

func TestConsoleApproval(t *testing.T) {
	t.Parallel()
	c, port := startCluster(t, 1, ""), freePorts(t, 1)[0]
	fleet := c.urls[0] + "/api/v1/tenants/default/fleets/edge"
	put(t, fleet, `{"settings": {"site_check": "off", "strategy": {"bake": "1ms",
		"steps": [{"selector": "region=eu", "approval": true}, {"selector": "region=us", "approval": true}, {"percent": 100}]}}}`)
	exposeOverHTTP(c, port, "shop.example.com", launch.Loopback(startUpstream(t, "first")), "--strategy", "now")
	exposeOverHTTP(c, port, "blog.example.com", launch.Loopback(startUpstream(t, "blog")), "--strategy", "now")
	for _, region := range []string{"eu", "us", "ap"} {
		c.startEnvoy(bootstrap.Options{Proxy: "edge-" + region, Fleet: "edge", Region: region, MetricsInterval: time.Second})
	}
	testkit.Until(t, "all proxies have both sites", func() bool {
		var status struct{ Proxies struct{ Synced int } }
		return get(fleet+"/status", &status) == nil && status.Proxies.Synced == 3
	})

	var b *browser
	for _, u := range keyboardAndPhone() {
		backend := launch.Loopback(startUpstream(t, u.name))
		exposeOverHTTP(c, port, "shop.example.com", backend, "-m", "move the shop "+markup)
		b = openConsole(t, c.nodes[0].URL()+"/#/default/fleets/edge")
		u.prepare(b)
		b.shows(".approval", `goes to region us next.* by anonymous, .* move the shop <img src=x> .*shop.example.com .*`+backend)
		b.does("fold the YAML", `document.querySelector(".diff")?.innerText ?? ""`)
		if advice := c.ecpctl(0, "", "fleets"); !strings.Contains(advice, "rollout promote --fleet edge") {
			t.Errorf("ecpctl fleets at an approval:\n%s", advice)
		}
		u.screenshot(b, "console-approval-region")
		u.activate(b, "Show YAML")
		b.shows(".diff", strings.Split(backend, ":")[1])
		b.accessible()

		u.activate(b, "Approve")
		b.focusIsOn(`^Revision \d`)
		b.shows(".steps", `^(?!.*inconclusive).*region eu.* approved .*region us.* waiting for approval`)
		b.shows(".approval", "Step 2 .* goes to all 3 proxies next")
		u.activate(b, "Approve")
		b.sees("Healthy")
	}

	b.press("History")
	b.press("Revert 4")
	b.shows("dialog", "It will stop for an approval after steps 1, 2")
	b.press("Cancel")
	(&sitesPage{browser: b, cluster: c, port: port}).reviewRemoval(fleet)
}

// reviewRemoval removes a busy site in revision 5, which waits for approval together with three later ones.
func (p *sitesPage) reviewRemoval(fleet string) {
	p.load("blog.example.com", "/")
	testkit.Until(p.t, "the blog has requests in revision 4", func() bool {
		var diff wire.Diff
		_ = get(fleet+"/revisions/1/diff?from=4&impact=true", &diff) // the next attempt repeats it
		return slices.ContainsFunc(diff.Impact, func(row wire.Impact) bool {
			return row.Site == "blog.example.com" && row.RequestsPerSecond != nil && *row.RequestsPerSecond > 0
		})
	})
	p.cluster.ecpctl(0, "", "expose", "blog.example.com", "--delete", "--fleet", "edge", "-m", "close the blog", "--wait=false")
	for _, flags := range [][]string{
		{"--allow", "10.0.0.0/8"}, {"--allow", "127.0.0.0/8"}, {"--request-header", "Authorization: Bearer 0123456789abcdef"},
	} {
		p.cluster.ecpctl(0, "", append([]string{"expose", "shop.example.com", "--fleet", "edge", "--wait=false"}, flags...)...)
	}
	p.does("open the overview", `location.hash = "#/default", ""`)
	p.shows(".approvals", "Revision 8 of fleet edge, .* with 3 earlier revisions")
	p.press("Review")
	p.shows(".approval", `It removes rules of blog.example.com.* Revision 8 .* Revision 5 .* close the blog `+
		`.*no longer served <?[\d.]+ req/s .*allow list added \(127.0.0.0/8\).* Warning .*seems to contain a credential`)
	p.accessible()
	p.picture("console-approval-removal")
}

func TestConsoleOutage(t *testing.T) {
	t.Parallel()
	c, ports := startCluster(t, 1, ""), freePorts(t, 1)
	put(t, c.urls[0]+"/api/v1/tenants/default/fleets/edge", `{"settings": {"site_check": "off", "strategy": "now"}}`)
	backend := launch.Loopback(startUpstream(t, "shop"))
	for _, u := range keyboardAndPhone() {
		exposeOverHTTP(c, ports[0], u.name+".example.com", backend)
	}
	c.startEnvoy(bootstrap.Options{Proxy: "edge-1", Fleet: "edge", MetricsInterval: time.Second})

	for _, u := range keyboardAndPhone() {
		host := u.name + ".example.com"
		responds := func(want int) {
			testkit.Until(t, fmt.Sprint(host, " responds with ", want), func() bool { return statusOfSite(t, ports[0], host) == want })
		}
		responds(http.StatusOK)
		exposeOverHTTP(c, ports[0], host, "127.0.0.1:1", "-m", "use the new backend", "--no-probe")
		responds(http.StatusServiceUnavailable)
		p := &sitesPage{browser: openConsole(t, c.nodes[0].URL()+"/#/default/sites/edge/"+host), cluster: c, port: ports[0]}
		p.load(host, "/")
		u.prepare(p.browser)
		p.shows(".incident", `Last change before the failure: revision \d by anonymous, .*use the new backend`)
		u.screenshot(p.browser, "console-outage")

		u.activate(p.browser, "Revert revision")
		p.shows("dialog", `by anonymous, .* use the new backend .*`+host+` .*`+backend)
		p.accessible()
		u.screenshot(p.browser, "console-outage-revert")
		u.activate(p.browser, "Revert revision")
		p.focusIsOn(`^Revision \d reverts revision \d`)
		responds(http.StatusOK)
	}
}

// statusOfSite returns 0 if there is no response.
func statusOfSite(t *testing.T, port int, host string) int {
	req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+launch.Loopback(port), http.NoBody)
	req.Host = host
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return 0
	}
	defer resp.Body.Close()
	return resp.StatusCode
}

// TestConsoleHistory reverts one revision on a phone, and then rolls back across many.
func TestConsoleHistory(t *testing.T) {
	t.Parallel()
	c, ports := startCluster(t, 1, ""), freePorts(t, 2)
	put(t, c.urls[0]+"/api/v1/tenants/default/fleets/edge",
		`{"settings": {"site_check": "off", "strategy": {"steps": [{"percent": 100}], "bake": "1ms"}}}`)
	backend := launch.Loopback(startUpstream(t, "shop"))
	exposeOverHTTP(c, ports[0], "shop.example.com", backend, "-m", "open the shop")
	c.startEnvoy(bootstrap.Options{Proxy: "edge-1", Fleet: "edge", MetricsInterval: time.Second})
	b := openConsole(t, c.nodes[0].URL()+"/#/default/fleets/edge/history")
	b.shows("tbody", "open the shop.* Stable")
	c.ecpctl(0, fmt.Sprintf(rejectedListener, ports[1]), "apply", "-f", "-", "--fleet", "edge", "--wait=false", "-m", "try a filter")
	b.shows("tbody", "try a filter.* Rejected undone by revision 3")
	for i := 4; i <= 11; i++ {
		exposeOverHTTP(c, ports[0], fmt.Sprintf("site-%d.example.com", i), backend, "-m", fmt.Sprint("add site ", i))
	}
	b.shows("tbody", `^(?!.*(Roll back to 2|Revert [23]) ).*Revert 11 .*Revert 4 Roll back to 4 .*Roll back to 3 .*Roll back to 1$`)
	b.accessible()
	b.picture("console-history")

	b.becomeSmallPhone()
	b.activateByTouch("Revert 4")
	b.shows("dialog", "undoes only revision 4.* add site 4 .*site-4.example.com .*no longer served")
	b.activateByTouch("Revert revision 4")
	b.focusIsOn("^Revision 12 reverts revision 4")
	b.shows("tbody", "add site 4 .*anonymous.* Reverted undone by revision 12")

	b.activateByTouch("Roll back to 3")
	b.shows("dialog", "reverts revisions 4 to 12.* removes rules of site-.* add site 11 .*and 6 earlier revisions Effect on 7 sites .*no longer served")
	b.accessible()
	b.picture("console-history-rollback")
	b.becomeSmallPhone()
	b.activateByTouch("Roll back to revision 3")
	b.focusIsOn("^Revision 13 restores revision 3")
	b.lacks("with findings") // the preview has shown them all

	b.activateByTouch("Configuration")
	b.sees("cluster", "shop.example.com")
	b.picture("console-configuration")
	b.press("YAML")
	b.sees("cluster_name: envoy_control_plane")
	b.does("not look for that cluster", `/cluster envoy_control_plane|does not exist/.exec(document.body.innerText)?.[0] ?? ""`)
	b.press("History")
	b.shows("tbody", "^(?!.*Roll back to 2 ).*try a filter.* Rejected")
	b.press("5")
	b.shows(".change-summary", "add site 5 .*added document HTTPRoute/default/site-5")
	b.picture("console-history-revision")
}
