//go:build full

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/launch"
)

// siteForm is the console of a fleet whose site shop.example.com forwards to backend.
type siteForm struct {
	sitesPage

	backend string
}

// TestConsoleSiteForm checks what the form sends for each option, and starts and ends a maintenance.
func TestConsoleSiteForm(t *testing.T) {
	t.Parallel()
	c, ports := startCluster(t, 1, "", "--secrets-key-file", secretsKey(t)), freePorts(t, 2)
	put(t, c.urls[0]+"/api/v1/tenants/default/fleets/edge", `{"settings": {"strategy": {"steps": [{"percent": 100}], "bake": "1s"}}}`)
	f := &siteForm{
		sitesPage: sitesPage{browser: openConsole(t, c.nodes[0].URL()), cluster: c, port: ports[0]},
		backend:   launch.Loopback(startUpstream(t, "shop")),
	}
	f.does("record what the form sends", `(() => {
		const real = fetch;
		window.fetch = (url, init) => (init.method === "PATCH" && (window.sent = init.body), real(url, init));
		return "";
	})()`)
	f.addSite()
	f.changeOptions()
	f.chooseLogin()
	c.startEnvoy(bootstrap.Options{Proxy: "edge-1", Fleet: "edge", MetricsInterval: time.Second})
	f.load("shop.example.com", "/")
	f.shows(".properties", `(\d requests?, 0% 5xx, 0% 4xx.*){2}`)
	f.picture("console-split")
	f.maintain()
	f.addPort(ports[1])
}

// hasOpen waits until exactly these sections are open.
func (f *siteForm) hasOpen(titles ...string) {
	f.t.Helper()
	f.does("open the right sections", fmt.Sprintf(`(() => {
		const open = [...document.querySelectorAll(".fold[open] > summary b")].map((e) => e.innerText).join();
		return document.querySelector(".fold") && open === %q ? "" : "got " + open;
	})()`, strings.Join(titles, ",")))
}

// sends waits until the form previews exactly this patch, in any order of its fields.
func (f *siteForm) sends(patch string) {
	f.t.Helper()
	f.does("send "+patch, fmt.Sprintf(`(() => {
		const sorted = (text) => JSON.stringify(Object.entries(JSON.parse(text)).sort());
		return sorted(window.sent ?? "{}") === sorted(%q) ? "" : "got " + window.sent;
	})()`, patch))
}

func (f *siteForm) addSite() {
	canary := launch.Loopback(startUpstream(f.t, "canary"))
	f.press("Add site")
	f.hasOpen()
	f.picture("console-form-empty")
	f.choose("none")
	f.paste("[name=host]", "shop..example.com")
	f.paste("[name=targets]", f.backend)
	f.invalid("host", "")
	f.paste("[name=host]", "shop.example.com")
	f.unfold("Paths", "Headers", "Traffic", "Listener")
	for name, text := range map[string]string{
		"http_port": strconv.Itoa(f.port), "bind": "127.0.0.1", "alias": "www.example.com", "trusted_proxies": "10.0.0.0/8",
		"path": "/api=" + f.backend, "strip": "/api", "split": "50%=" + canary, "idle_timeout": "1h", "upgrade": "spdy/3.1",
		"header": "Cache-Control: no-cache, max-age=0\nServer:", "request_header": "X-Note: 100%, %REQ(cookie)%",
	} {
		f.paste("[name="+name+"]", text)
	}
	f.press("Add response")
	f.paste("[name=respond]", "/robots.txt")
	f.paste("[name=respond_status]", "2000")
	f.invalid("respond", "")
	f.paste("[name=respond_status]", "200")
	f.paste("[name=respond_text]", "User-agent: *\nDisallow: /a,b=%20")
	f.sees("added document HTTPRoute/default/shop.example.com")
	f.accessible()
	f.fitsPhone()
	f.resize(390)
	f.does("keep Apply in view", `(scrollTo(0, 0), document.querySelector(".apply").getBoundingClientRect().bottom <= innerHeight + 1 ? "" : "it is below")`)
	f.resize(1440)
	f.picture("console-form-full")
	f.press("Apply")
	f.shows(".settings", `^Aliases www.example.com Split 50%=\S+ .* Stripped prefixes /api `+
		`Fixed responses /robots.txt=200 User-agent: \* Disallow: /a,b=%20 Response headers Cache-Control: no-cache, max-age=0 Server: `+
		`Request headers X-Note: 100%, %REQ\(cookie\)% Idle timeout 1h Upgrade protocols spdy/3.1 Trusted .* 10.0.0.0/8$`)
}

func (f *siteForm) changeOptions() {
	f.press("Edit site")
	f.hasOpen("Paths", "Headers", "Traffic", "Listener")
	f.sees("Change a field")
	f.paste("[name=header]", "Content-Length: 1")
	f.does("fold the headers", `document.querySelector("[name=header]").closest("details").open = false, ""`)
	f.invalid("header", "") // its text is visible only in an open section
	f.paste("[name=header]", "Link: <https://example.com/a,b>; rel=preload")
	f.paste("[name=upgrade]", " ")
	f.choose("remove")
	f.paste("[name=respond_status]", "404")
	f.sends(`{"header": ["Link: <https://example.com/a,b>; rel=preload"], "upgrade": null, "proxy_headers": "remove",
		"respond": ["/robots.txt=404 User-agent: *\nDisallow: /a,b=%20"]}`)
	f.press("Apply")
	f.shows(".settings", `=404 .* Link: \S+ rel=preload Request headers .* removed Idle timeout 1h Trusted`)

	f.press("Edit site")
	f.does("remove the response", `document.querySelector("[aria-label='Remove response 1']").click(), ""`)
	f.sends(`{"respond": ["-/robots.txt"]}`)
	f.press("Apply")
	f.shows(".settings", `Stripped prefixes /api Response headers`)
}

// chooseLogin starts with two logins, which only ecpctl can combine.
func (f *siteForm) chooseLogin() {
	f.cluster.ecpctl(0, "", "expose", "shop.example.com", "--basic-auth-user", "ann", "--auth-url", "http://"+f.backend+"/auth")
	f.sees("Authentication URL")
	f.press("Edit site")
	f.paste("[name=rate_limit]", "100/s")
	f.sends(`{"rate_limit": "100/s"}`)
	f.paste("[name=auth_url]", " ")
	f.invalid("auth_url", "must not be empty")
	f.choose("forward_auth")
	f.paste("[name=forward_auth]", "http://"+f.backend)
	f.invalid("forward_auth", "has no path")
	f.paste("[name=forward_auth]", "http://"+f.backend+"/check")
	f.sends(fmt.Sprintf(`{"rate_limit": "100/s", "basic_auth": null, "auth_url": null, "forward_auth": "http://%s/check"}`, f.backend))
	f.press("Apply")
	f.shows(".settings", "removed Forward authentication http")
}

func (f *siteForm) maintain() {
	page := filepath.Join(f.t.TempDir(), "page.html")
	if err := os.WriteFile(page, []byte("<p>Back at 6:00, 100% sure</p>\r\n"), 0o600); err != nil {
		f.t.Fatal(err)
	}
	f.press("Sites")
	f.press("www.example.com") // an alias changes its main site
	f.sees("is an alias of shop.example.com")
	f.press("Start maintenance")
	f.attach("Maintenance page", page)
	f.sends(`{"maintenance": "<p>Back at 6:00, 100% sure</p>\r\n"}`)
	f.accessible()
	f.picture("console-maintenance-start")
	f.press("Start")
	f.shows(".state", "maintenance")
	f.accessible()
	f.fitsPhone()
	f.picture("console-maintenance")

	f.press("Edit site")
	f.sees("Edit shop.example.com")
	f.paste("[name=idle_timeout]", "2h")
	f.sends(`{"idle_timeout": "2h"}`)
	f.press("Apply")
	f.press("End maintenance")
	f.sends(`{"maintenance": null}`)
	f.press("End")
	f.sees("Start maintenance", "2h")
}

func (f *siteForm) addPort(port int) {
	f.press("Sites")
	f.press("Add site")
	f.paste("[name=host]", ":"+strconv.Itoa(port))
	f.lacks("HTTPS")
	f.unfold("Paths")
	f.press("Add response")
	f.paste("[name=respond]", "/")
	f.paste("[name=respond_status]", "404")
	f.press("Apply")
	f.shows(".settings", "^Fixed responses /=404")
	f.picture("console-port")
	f.press("Edit site")
	f.press("Delete site")
	f.press("Delete")
	f.sees("shop.example.com")
}
