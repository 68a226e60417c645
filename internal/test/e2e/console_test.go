//go:build full

package e2e

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/page"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"

	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/short"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// browser is a Chromium with the console of a node.
type browser struct {
	t   *testing.T
	ctx context.Context
	// stays makes the user decline to leave a page with unsaved input.
	stays atomic.Bool
	// questions counts how often the user has answered whether to leave.
	questions atomic.Int64
}

func openConsole(t *testing.T, node string) *browser {
	t.Helper()
	chromium, err := local.FindDebian(t.Context(), "chromium", "chromium")
	if err != nil {
		t.Fatal(err)
	}
	b := &browser{t: t}
	ctx, cancel := chromedp.NewContext(context.Background(),
		chromedp.WithAllocatorOptions(chromedp.ExecPath(chromium), chromedp.NoSandbox, chromedp.StartTimeout(testkit.Patience)),
		chromedp.WithListener(func(event any) {
			switch e := event.(type) {
			case *runtime.EventExceptionThrown:
				t.Errorf("the page failed: %+v", e.ExceptionDetails)
			case *page.EventJavascriptDialogOpening:
				go b.answer() // a listener must not wait for the browser
			}
		}))
	t.Cleanup(cancel)
	b.ctx = ctx
	if err := chromedp.Do(ctx, chromedp.EmulateViewport(1440, 900), chromedp.Navigate(node)); err != nil {
		t.Fatal(err)
	}
	return b
}

// answer closes the browser's question whether to leave the page.
func (b *browser) answer() {
	// An error means that the browser has closed, or else shows as a page that does not respond.
	_, _ = chromedp.Call(b.ctx, page.HandleJavaScriptDialog, page.HandleJavaScriptDialogParams{Accept: !b.stays.Load()})
	b.questions.Add(1)
}

// eval runs a script, and returns the text that it gives.
func (b *browser) eval(script string) (string, error) {
	return chromedp.Run(b.ctx, chromedp.Evaluate[string](script))
}

// sees waits until the page shows all texts.
func (b *browser) sees(texts ...string) {
	b.t.Helper()
	for _, want := range texts {
		testkit.Eventually(b.t, fmt.Sprintf("the page shows %q", want), func() error {
			text, err := b.eval("document.body.innerText")
			if err == nil && !strings.Contains(text, want) {
				err = errors.New(text)
			}
			return err
		})
	}
}

// press waits for a button or a link with a text, and clicks it.
func (b *browser) press(text string) {
	b.t.Helper()
	b.does("press "+text, fmt.Sprintf(`(() => {
		const found = [...document.querySelectorAll("button:enabled, a")].find((e) => e.innerText.trim() === %q);
		found?.click();
		return found ? "" : "not in " + document.body.innerText;
	})()`, text))
}

// paste replaces the text of a field.
func (b *browser) paste(field, text string) {
	b.t.Helper()
	b.does("paste into "+field, fmt.Sprintf(`(() => {
		const found = document.querySelector(%q);
		found?.select();
		return found && document.execCommand("insertText", false, %s) ? "" : "not in " + document.body.innerText;
	})()`, field, strconv.Quote(text)))
}

// choose takes an option by its value.
func (b *browser) choose(value string) {
	b.t.Helper()
	b.does("choose "+value, fmt.Sprintf(`(() => {
		const found = [...document.querySelectorAll("option")].find((e) => e.value === %q)?.parentElement;
		if (!found) return "not in " + document.body.innerText;
		found.value = %[1]q;
		for (const type of ["input", "change"]) found.dispatchEvent(new Event(type, {bubbles: true}));
		return "";
	})()`, value))
}

// does repeats a script until it returns nothing.
func (b *browser) does(what, script string) {
	b.t.Helper()
	testkit.Eventually(b.t, what, func() error {
		problem, err := b.eval(script)
		if err == nil && problem != "" {
			err = errors.New(problem)
		}
		return err
	})
}

// accessible fails the test for what axe finds on the page.
func (b *browser) accessible() {
	b.t.Helper()
	b.does("finish loading", `document.querySelector("h1") ? "" : "the page has no heading"`)
	axe, err := os.ReadFile("../../../api/console/node_modules/axe-core/axe.min.js")
	if err != nil {
		b.t.Fatalf("make console fetches it: %v", err)
	}
	found, err := chromedp.Run(b.ctx, chromedp.Evaluate[string](string(axe)+`;
		axe.run({resultTypes: ["violations"]}).then(({violations}) => violations.map((v) => v.help + ": " + v.nodes[0].html).join("\n"))`,
		chromedp.EvalAwaitPromise))
	if err != nil || found != "" {
		b.t.Errorf("not everybody can use the page: %v\n%s", err, found)
	}
}

func (b *browser) resize(width int64) {
	b.t.Helper()
	if err := chromedp.Do(b.ctx, chromedp.EmulateViewport(width, 600)); err != nil {
		b.t.Fatal(err)
	}
}

// picture writes screenshots of the page into the directory ECP_PICTURES, if it is set: at desktop and
// phone width, in light and dark.
func (b *browser) picture(name string) {
	b.t.Helper()
	dir := os.Getenv("ECP_PICTURES")
	if dir == "" {
		return
	}
	for _, view := range []struct {
		suffix, scheme string
		width          int64
	}{{"-phone-dark", "dark", 390}, {"-dark", "dark", 1440}, {"-phone", "light", 390}, {"", "light", 1440}} {
		b.does("choose the colours", fmt.Sprintf(`document.documentElement.style.colorScheme = %q, ""`, view.scheme))
		b.fitPage(view.width)
		image, err := chromedp.Run(b.ctx, chromedp.FullScreenshot(100))
		if err == nil {
			err = os.WriteFile(filepath.Join(dir, name+view.suffix+".png"), image, 0o644)
		}
		if err != nil {
			b.t.Fatal(err)
		}
	}
	b.resize(1440)
}

// fitPage makes the window as high as the page, because the sidebar and the dialogs end with the window.
func (b *browser) fitPage(width int64) {
	b.t.Helper()
	const sidebarHeight, maxHeight = 760, 4000
	b.resize(width)
	height, err := chromedp.Run(b.ctx, chromedp.Evaluate[int64]("document.documentElement.scrollHeight"))
	if err == nil {
		err = chromedp.Do(b.ctx, chromedp.EmulateViewport(width, min(max(height, sidebarHeight), maxHeight)))
	}
	if err != nil {
		b.t.Fatal(err)
	}
}

// TestConsole changes a fleet in the browser: with a mistake, without it, and with something that Envoy rejects.
// It goes on when the leader is killed, and when the page's own node is.
func TestConsole(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3, local.TestDatabase(t), "--proxy-metrics-interval", "10s")
	port := freePorts(t, 1)[0]
	put(t, c.urls[0]+"/api/v1/tenants/default/fleets/edge",
		`{"settings": {"strategy": {"steps": [{"proxies": 1}, {"percent": 100}], "bake": "1s"}}}`)
	c.ecpctl(0, fleetYAML(t, port, startUpstream(t, "demo")), "apply", "-f", "-", "--fleet", "edge", "-m", "the first routes")
	for _, proxy := range []string{"edge-0", "edge-1", "edge-2"} {
		c.startEnvoy(bootstrap.Options{Proxy: proxy, Fleet: "edge", MetricsInterval: time.Second})
	}

	leader := c.leader()
	node := c.nodes[(leader+1)%3]
	b := openConsole(t, node.URL()+"/#/default/fleets")
	b.press("edge")
	b.sees("3 synced", "Healthy", "edge-2")
	b.press("Edit configuration")
	canary, err := os.ReadFile("../../../deploy/examples/canary.yaml")
	if err != nil {
		t.Fatal(err)
	}
	b.paste("textarea", strings.Replace(string(canary), "direct_response:", "direct_respons:", 1))
	b.sees("Line 17", "has no such field")
	b.accessible()
	b.picture("console-mistake")
	b.paste("textarea", string(canary))
	b.sees("This change will reach 3 connected proxies in 2 steps")
	b.press("Show YAML")
	b.sees("hello from v2")
	b.paste("[placeholder=reason]", "try v2")
	c.nodes[leader].Kill()
	b.press("Apply")
	b.sees("revision 2", "3 synced", "Healthy", c.nodes[leader].ID+" is not included: it did not respond")
	b.press("Sites")
	b.sees("* (any host)", c.nodes[leader].ID+" is not included")
	b.press("Cluster")
	b.shows("tbody", "unhealthy.*? unknown ") // its lag
	b.press("Fleets")
	b.press("edge")
	c.start()
	testkit.Eventually(t, "Envoy uses the new route", func() error { return routed(port, "/v2", "hello from v2") })

	b.press("Edit configuration")
	b.paste("textarea", fmt.Sprintf(rejectedListener, port))
	b.sees("Connections on listener edge will be drained")
	b.press("Apply")
	b.sees("Degraded", "terminal filter", "revision 4", "3 synced")
	b.accessible()
	b.picture("console-fleet")
	if err := routed(port, "/v2", "hello from v2"); err != nil {
		t.Errorf("after a rejected change: %v", err)
	}
	b.press("Retry")
	b.shows("dialog", "^Retry revision 3.*terminal filter.* updated listener edge")
	b.accessible()
	b.picture("console-retry")
	b.press("Roll out again")
	b.sees("revision 6", "3 synced")
	b.shows("body", "was rolled back Revision 5 ")
	b.press("Traffic")
	b.sees("Requests per second", "p99")
	b.accessible()

	node.Kill()
	b.sees("This node is not responding")
	c.start()
	b.press("History")
	b.sees("try v2")
	b.lacks("is not responding")
	b.lacks("does not answer")

	c.nodes[leader].Kill()
	c.nodes[(leader+2)%3].Kill()
	b.sees("This node has no leader")
}

// shopRoute is an HTTPRoute for the Gateway of the editor's example.
const shopRoute = `apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: shop, annotations: {note: "<img src=x>"}}
spec:
  hostnames: [shop.example.com]
  parentRefs: [{name: example}]
  rules: [{backendRefs: [{name: shop, port: 80}]}]
`

// TestConsoleDocuments takes a fleet from its first Gateway API document to thousands.
func TestConsoleDocuments(t *testing.T) {
	// Not parallel: its large writes need enough CPU to finish within the API's timeouts.
	c := startCluster(t, 1, "")
	fleet := c.urls[0] + "/api/v1/tenants/default/fleets/edge"
	put(t, fleet, "{}")
	b := openConsole(t, c.nodes[0].URL()+"/#/default/fleets")
	b.press("edge")
	b.sees("ecpctl expose shop.example.com")
	b.picture("console-empty")
	b.press("Documents")
	b.press("Add document")
	b.sees("added document Gateway/default/example", "generated Envoy resources", "Warning, line 23")
	b.picture("console-add")
	b.press("Apply")
	b.sees("revision 1")
	b.press("Documents")
	b.choose("Gateway")
	b.sees("1 of 2 documents")
	b.press("example")
	b.sees("listener http")
	b.press("Remove")
	b.sees("Error HTTPRoute/default/example", "NoMatchingParent")
	b.picture("console-remove")
	b.press("edge")

	b.pasteDocuments()
	b.editDocuments()
	b.browseManyDocuments(fleet)
	b.browseManyRoutes()
	b.browseManySites()

	b.does("report the fleet as an upgraded node would", `(() => {
		const real = fetch;
		window.fetch = async (url, init) => {
			const response = await real(url, init);
			if (init.body === "retranslate: true\n" && response.ok) document.title = "retranslated";
			if (!/fleets\/edge(\?|$)/.test(url)) return response;
			return Response.json({...await response.json(), needs_retranslation: true});
		};
		return "";
	})()`)
	b.press("Fleets")
	b.press("edge")
	b.sees("generates different Envoy resources")
	b.picture("console-retranslate")
	b.press("Preview retranslation")
	b.sees("No differences", "Note HTTPRoute/default/site-4999")
	if title, err := b.eval("document.title"); title != "retranslated" {
		t.Errorf("the preview did not ask for a retranslation: %s, %v", title, err)
	}
}

// pasteDocuments adds shopRoute and a raw cluster as revision 2, after several errors.
func (b *browser) pasteDocuments() {
	const cluster = "# raw\n\"@type\": type.googleapis.com/envoy.config.cluster.v3.Cluster\nname: raw\n" +
		"metadata: {filter_metadata: {app: {kind: 1.10}}}\n---\n"
	list := "apiVersion: v1\nitems:\n- " + strings.ReplaceAll(strings.TrimSpace(shopRoute), "\n", "\n  ") + "\nkind: List\n"
	b.press("Edit configuration")
	for _, paste := range []struct{ text, line, detail string }{
		{"apiVersion: v1\nkind: Secret\ntype: kubernetes.io/tls\nmetadata: {name: tls}", "Line 2", "ecpctl secrets put"},
		{cluster + `{"spec": {"@type": "x"},` + "\n" + `"apiVersion": "apps/v1", "kind": "Deployment"}`, "Line 7", "Deployment"},
		{cluster + strings.Replace(shopRoute, `"<img src=x>"`, "1.10", 1), "Line 8", "metadata.annotations"},
		{cluster + shopRoute + "kind: Gateway", "Line 13", "first defined on line 7"},
		{shopRoute + "---\n" + strings.Replace(cluster, "name:", "nome:", 1), "Line 11", "has no such field"},
		{cluster + strings.Replace(list, "name: example", "name: missing", 1), "Line 13", "spec.parentRefs[0]"},
	} {
		b.paste("textarea", paste.text)
		b.sees(paste.detail, paste.line)
	}
	b.picture("console-document-error")
	b.paste("textarea", cluster+list)
	b.sees("added document HTTPRoute/default/shop", "added cluster raw", "Warning, line 14")
	b.accessible()
	b.press("Apply")
	b.sees("revision 2")
}

// editDocuments edits shopRoute, removes it and restores it, ending at revision 5.
func (b *browser) editDocuments() {
	b.press("Configuration")
	b.sees("gateway/tcp-8080", "generated, read-only")
	b.lacks("Remove")
	b.picture("console-generated")
	b.press("See documents")
	b.sees("3 documents", "shop.example.com", "Accepted")
	b.press("shop")
	b.sees("ResolvedRefs is true", "<img src=x>")
	b.accessible()
	b.picture("console-document")
	b.press("Edit")
	b.sees("No differences")
	b.paste("textarea", strings.Replace(shopRoute, "<img src=x>", "reviewed", 1))
	b.sees("affects no proxies")
	b.press("Apply")
	b.sees("revision 3")

	b.press("Documents")
	b.press("shop")
	b.press("Remove")
	b.sees("removed document HTTPRoute/default/shop")
	b.press("Apply")
	b.sees("revision 4")
	b.press("History")
	b.sees("removed HTTPRoute/default/shop", "added HTTPRoute/default/shop, added cluster raw")
	b.press("Roll back to 3")
	b.sees("added document HTTPRoute/default/shop")
	b.picture("console-document-history")
	b.press("Cancel")
	b.press("3")
	b.press("Documents at revision 3")
	b.sees("read-only", "shop.example.com")
	b.lacks("Add document")
	b.press("History")
	b.press("Roll back to 3")
	b.press("Roll back to revision 3")
	b.sees("revision 5")
}

// browseManyDocuments adds 5,000 routes, of which the last is not accepted, and searches them.
func (b *browser) browseManyDocuments(fleet string) {
	routes := make([]string, 5000)
	for i := range routes {
		routes[i] = fmt.Sprintf(`{"apiVersion": "gateway.networking.k8s.io/v1", "kind": "HTTPRoute", "metadata": {"name": "site-%04d"},
			"spec": {"parentRefs": [{"name": "example"}], "hostnames": ["www%04[1]d.example.com"]}}`, i)
	}
	routes[4999] = strings.Replace(routes[4999], `"example"`, `"example", "sectionName": "https"`, 1)
	for batch := range slices.Chunk(routes, 1000) {
		testkit.Eventually(b.t, "the routes are stored", func() error { // a busy machine can exceed the node's timeout
			status, answer, err := send(http.MethodPost, fleet+"/changes?force=true",
				`{"semantics": "kubernetes", "documents": [`+strings.Join(batch, ",")+`]}`)
			if err == nil && status/100 != 2 {
				err = errors.New(answer)
			}
			return err
		})
	}
	b.press("Documents")
	b.sees("5,003 documents", "site-4999", "Accepted is false: NoMatchingParent")
	b.accessible()
	b.picture("console-documents")
	b.paste("[type=search]", "www2777.")
	b.sees("site-2777", "1 of 5,003 documents")
	b.logSlowest()
}

// logSlowest logs how long the page has waited for answers.
func (b *browser) logSlowest() {
	b.t.Helper()
	slowest, err := b.eval(`performance.getEntriesByType("resource").sort((a, b) => b.duration - a.duration).slice(0, 5).map((e) => Math.round(e.duration) + " ms " + e.name).join("\n")`)
	b.t.Logf("the slowest answers: %v\n%s", err, slowest)
}

// lacks waits until the page does not show a text.
func (b *browser) lacks(text string) {
	b.t.Helper()
	testkit.Eventually(b.t, fmt.Sprintf("the page does not show %q", text), func() error {
		shown, err := b.eval("document.body.innerText")
		if err == nil && strings.Contains(shown, text) {
			err = errors.New(shown)
		}
		return err
	})
}

// TestConsoleOfManyFleets: one fleet is found among thousands, and those that nobody uses yet do not call for attention.
func TestConsoleOfManyFleets(t *testing.T) {
	short.Soak(t)
	t.Parallel()
	const fleets = 3000
	c := startCluster(t, 1, "")
	const web = `{"upsert": [{"@type": "type.googleapis.com/envoy.config.cluster.v3.Cluster", "name": "web"}]}`
	numbers := make(chan int)
	var writers sync.WaitGroup
	for range 16 {
		writers.Go(func() {
			for n := range numbers {
				fleet := fmt.Sprintf("%s/api/v1/tenants/default/fleets/shop-%04d", c.urls[0], n)
				_, _, err := send(http.MethodPut, fleet, "{}")
				status, answer, err2 := send(http.MethodPost, fleet+"/changes", web)
				if err != nil || err2 != nil || status != http.StatusCreated {
					t.Error(status, answer, err, err2)
				}
			}
		})
	}
	for n := range fleets {
		numbers <- n
	}
	close(numbers)
	writers.Wait()
	c.ecpctl(0, "", "rollout", "pause", "--fleet", "shop-2500")
	var live atomic.Int64
	var streams sync.WaitGroup
	t.Cleanup(streams.Wait)
	for range 2 { // two Envoys with one id
		h := &hopper{node: &corev3.Node{Id: "twin", Cluster: "shop-2999"}, nodes: []string{c.nodes[0].XDS()}, has: map[string]string{}}
		streams.Go(func() { h.run(t.Context(), &live) })
	}

	b := openConsole(t, c.nodes[0].URL())
	b.press("Fleets")
	b.sees("paused by anonymous", "waits for its first proxy", "shop-0000", "Page 1")
	b.does("what needs somebody comes first", `(() => {
		const first = [...document.querySelectorAll("tbody td:first-child")].slice(0, 3).map((e) => e.innerText).join(" ");
		return first === "shop-2500 shop-0000 shop-0001" ? "" : first;
	})()`)
	b.accessible()
	b.does("report failing traffic on a later page", `(() => {
		const real = fetch, items = [{fleet: "shop-1234", health: "failing", reason: "cluster web: 100% 5xx"}];
		window.fetch = (url, init) => url.includes("unhealthy=") ? Promise.resolve(Response.json({items})) : real(url, init);
		return "";
	})()`)
	b.sees("Traffic problems on other pages", "shop-1234: cluster web")
	b.press("Next")
	b.sees("Page 2", "shop-0098")
	b.paste("[type=search]", "2777")
	b.sees("shop-2777")
	b.lacks("shop-2778")
	b.paste("[type=search]", "shop-2999")
	b.lacks("shop-2777")
	b.press("shop-2999")
	b.sees("twin", "duplicate ID")
	b.logSlowest()

	b.press("Secrets")
	b.sees("has no encryption key")
}

// TestConsoleOfServicesAndSecrets: who has written wrong endpoints or a wrong certificate sees what was there, and
// takes it back.
func TestConsoleOfServicesAndSecrets(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, "", "--secrets-key-file", secretsKey(t))
	const serving = `{"@type": type.googleapis.com/envoy.config.cluster.v3.Cluster, name: shop, type: EDS,
  eds_cluster_config: {service_name: web, eds_config: {ads: {}, resource_api_version: V3}}}`
	c.ecpctl(0, serving, "apply", "-f", "-", "--fleet", "edge")
	c.ecpctl(0, fmt.Sprintf(tlsListener, freePorts(t, 1)[0]), "apply", "-f", "-", "--fleet", "edge")
	c.ecpctl(0, "", "endpoints", "put", "other", "10.0.0.9:80")
	for _, address := range []string{"10.0.0.1:80", "10.0.0.2:80"} {
		c.ecpctl(0, "", "endpoints", "put", "web", address)
	}
	for _, name := range []string{"first", "second"} {
		cert, private := certificate(t, name)
		c.ecpctl(0, "", "secrets", "put", "edge-tls", "--cert", cert, "--key", private)
	}
	addresses := func() string { return c.ecpctl(0, "", "endpoints", "get", "web") }

	b := openConsole(t, c.nodes[0].URL())
	b.press("Services")
	b.sees("other", "web", "edge")
	b.accessible()
	b.paste("[type=search]", "we")
	b.lacks("other")
	b.press("web")
	b.sees("10.0.0.2:80", "edge: cluster shop", "Previous versions")
	b.lacks("10.0.0.1")
	b.press("compare with next")
	b.sees(`address: "10.0.0.1"`, `address: "10.0.0.2"`)
	b.accessible()
	b.press("roll back to 1")
	b.sees("Roll back to version 1?")
	b.accessible()
	b.press("Cancel")
	b.lacks("Roll back to version 1?")
	if out := addresses(); !strings.Contains(out, "10.0.0.2") {
		t.Errorf("after a question that was not answered:\n%s", out)
	}
	b.press("roll back to 1")
	b.press("Roll back to version 1")
	b.sees("10.0.0.1:80")
	if out := addresses(); !strings.Contains(out, "10.0.0.1") {
		t.Errorf("after the way back:\n%s", out)
	}

	c.ecpctl(0, "", "endpoints", "delete", "web", "--force")
	b.sees("no endpoints") // a service that is in use keeps an empty list
	b.press("roll back to 3")
	b.press("Roll back to version 3")
	b.sees("10.0.0.1:80")

	b.press("Services")
	b.press("other")
	b.sees("10.0.0.9:80")
	c.ecpctl(0, "", "endpoints", "delete", "other")
	b.sees("deleted")
	b.press("Services")
	b.lacks("other")
	c.ecpctl(0, strings.NewReplacer("shop", "blog", "web", "other").Replace(serving), "apply", "-f", "-", "--fleet", "edge")
	b.choose("deleted")
	b.press("other")
	b.sees("deleted", "edge: cluster blog")
	b.press("roll back to 1")
	b.press("Roll back to version 1")
	b.sees("10.0.0.9:80")

	b.press("Certificates")
	b.sees("edge-tls", "secret")
	b.accessible()
	b.press("Secrets")
	b.sees("edge-tls")
	b.accessible()
	b.press("edge-tls")
	b.sees("CN=second", "edge: listener", "Previous versions")
	b.lacks("CN=first")
	b.accessible()
	b.press("roll back to 1")
	b.sees("Roll back to version 1?", "CN=first", "This restores version 1")
	third, thirdKey := certificate(t, "third")
	c.ecpctl(0, "", "secrets", "put", "edge-tls", "--cert", third, "--key", thirdKey)
	b.press("Roll back to version 1")
	b.sees("Nothing was changed, because the preview was out of date")
	b.press("Roll back to version 1")
	b.lacks("Roll back to version 1?")
	if out := c.ecpctl(0, "", "secrets", "get", "edge-tls"); !strings.Contains(out, "CN=first") {
		t.Errorf("after the way back:\n%s", out)
	}
}

// TestConsoleShowsText: the page asks for a token, and a script in a name or a message is shown, not run.
func TestConsoleShowsText(t *testing.T) {
	t.Parallel()
	key := secretsKey(t)
	c := startCluster(t, 1, "", "--jwt-secret-file", key, "--secrets-key-file", secretsKey(t), "--grafana-url", "https://grafana.example.org/")
	token := strings.TrimSpace(c.ecpctl(0, "", "token", "create", "--secret-file", key, "--subject", "ann", "--role", "admin"))
	const script = `<img src=x onerror="document.title='ran'">`
	c.ecpctl(0, `{"@type": type.googleapis.com/envoy.config.cluster.v3.Cluster, name: `+strconv.Quote(script)+`}`,
		"--token", token, "apply", "-f", "-", "--fleet", "edge", "-m", script)
	c.ecpctl(0, strings.Replace(fleetYAML(t, freePorts(t, 1)[0], 80), `domains: ["*"]`, "domains: ["+strconv.Quote(script)+"]", 1),
		"--token", token, "apply", "-f", "-", "--fleet", "edge", "-m", script)
	c.ecpctl(0, "", "--token", token, "endpoints", "put", script, "10.0.0.1:80")
	c.ecpctl(0, `{"@type": type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.Secret, name: `+strconv.Quote(script)+`,
  generic_secret: {secret: {inline_string: hunter2}}}`, "--token", token, "secrets", "put", "-f", "-")
	c.ecpctl(0, fmt.Sprintf("{name: %q, http: {url: %q}, services: {%[1]q: {}}}", script, newTargetList(t).URL), "--token", token, "sources", "apply", "-f", "-")
	c.startEnvoy(bootstrap.Options{Proxy: script, Fleet: "edge"})

	b := openConsole(t, c.nodes[0].URL())
	b.accessible()
	b.paste("input", "wrong")
	b.press("Sign in")
	b.sees("token")
	b.paste("input", token)
	b.press("Sign in")
	b.sees("Sign out ann", "Grafana")
	for _, page := range []string{"Sites", "Fleets", "edge", "Routes", "Configuration", "cluster 2", "History", "1", "Services", script, "Sources", script, "Secrets", script, "Events", "Cluster"} {
		b.press(page)
		if page != "Cluster" {
			b.sees(script)
		}
		b.accessible()
	}
	if made, err := b.eval(`document.title + document.querySelectorAll("main img, main script").length`); err != nil || made != "Cluster · envoy-control-plane0" {
		t.Errorf("a text became a part of the page: %s, %v", made, err)
	}
}

// TestConsoleOfLargeFleet: the page reads ten thousand proxies piece by piece.
func TestConsoleOfLargeFleet(t *testing.T) {
	short.Soak(t)
	t.Parallel()
	const proxies, maxHeap = 10_000, 20 << 20
	c := startCluster(t, 1, "")
	c.ecpctl(0, `{"@type": type.googleapis.com/envoy.config.cluster.v3.Cluster, name: web}`, "apply", "-f", "-", "--fleet", "edge")
	var live atomic.Int64
	var streams sync.WaitGroup
	t.Cleanup(streams.Wait)
	// Each batch has its own deadline, because a busy machine needs minutes for all of them.
	const batch = 1000
	for i := range int64(proxies) {
		if i%batch == 0 {
			testkit.Until(t, fmt.Sprint(i, " proxies are connected"), func() bool { return live.Load() == i })
		}
		h := &hopper{node: &corev3.Node{Id: fmt.Sprintf("edge-%05d", i), Cluster: "edge"}, nodes: []string{c.nodes[0].XDS()}, has: map[string]string{}}
		streams.Go(func() { h.run(t.Context(), &live) })
	}
	testkit.Eventually(t, "all proxies are connected", func() error {
		if n := live.Load(); n != proxies {
			return fmt.Errorf("%d are", n)
		}
		return nil
	})

	b := openConsole(t, c.nodes[0].URL()+"/#/default/fleets")
	b.press("edge")
	b.sees("10,000 synced", "edge-00049")
	b.paste("[type=search]", "edge-07777")
	b.sees("edge-07777")
	for _, page := range []string{"Configuration", "History", "Events", "Cluster", "Fleets", "edge"} {
		b.press(page)
	}
	b.sees("10,000 synced")
	heap, err := chromedp.Call(b.ctx, runtime.GetHeapUsage, cdp.Empty{})
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("%d KB of JavaScript's heap", int(heap.UsedSize)>>10)
	b.logSlowest()
	if heap.UsedSize > maxHeap {
		t.Errorf("the page uses %.0f bytes of JavaScript's heap, want at most %d", heap.UsedSize, maxHeap)
	}
}
