//go:build full

package gateway

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// TestSiteReleases checks the options split and maintenance of "ecpctl expose".
func TestSiteReleases(t *testing.T) {
	f := newFleet(t, "release-"+strings.ToLower(rand.Text()), nil)
	f.change(t, f.update(httpGateway+"\nallowedListeners: {namespaces: {from: Same}}\n"))
	options := bootstrap.Options{Proxy: f.name, Fleet: f.name, XDS: cluster.XDS(), MetricsInterval: 200 * time.Millisecond}
	f.envoy = must(startProxy(t.Context(), f.name, launch.EnvoyOptions{Bootstrap: must(bootstrap.Envoy(options)), Dir: t.TempDir()}))
	t.Cleanup(f.envoy.Kill)
	testkit.Eventually(t, "Envoy has its listeners", func() error { return f.warm(t) })
	t.Run("split", func(t *testing.T) { testSplit(t, f) })
	t.Run("maintenance", func(t *testing.T) { testMaintenance(t, f) })
	t.Run("names", func(t *testing.T) { testMaintenanceOfAllNames(t, f) })
}

func refuseFindings() client.SiteOptions {
	return client.SiteOptions{ChangeOptions: client.ChangeOptions{Probe: wire.ProbeRefuse}}
}

// exposeAndReport is like siteEditor, but has the backends probed, and returns all messages.
func (f *fleet) exposeAndReport(t *testing.T, host string, spec wire.SiteSpec, reset ...string) string {
	t.Helper()
	changed := must(api.PatchSite(t.Context(), f.name, host, wire.SitePatch{SiteSpec: spec, Reset: reset}, refuseFindings()))
	f.awaitRevision(t, changed.Change.Revision)
	isSkippedProbe := func(e wire.FieldError) bool { return e.Code == wire.CodeNoProbe } // the machine may be too busy
	return fmt.Sprint(changed.Change.Warnings, slices.DeleteFunc(changed.Change.Notices, isSkippedProbe))
}

func testSplit(t *testing.T, f *fleet) {
	const url = "http://split.test/"
	a, b := backends["a"].address, backends["b"].address
	expose := f.siteEditor(t, "split.test")
	expose(a + " --no-tls")
	mistyped := wire.SitePatch{SiteSpec: wire.SiteSpec{Split: "1%=127.0.0.1:1"}}
	testkit.Eventually(t, "a mistyped split is refused", func() error {
		_, err := api.PatchSite(t.Context(), f.name, "split.test", mistyped, refuseFindings())
		if client.CodeOf(err) == wire.CodeBackendUnreachable {
			return nil
		}
		expose("--without split") // a probe that takes too long lets the change pass
		return fmt.Errorf("the result is %w", err)
	})
	expose("--split 50=127.0.0.1:1")
	testkit.Eventually(t, "the proxy reports", func() error {
		if s := must(api.Site(t.Context(), f.name, "split.test", 0)); s.Backends[0].Traffic == nil {
			return fmt.Errorf("%+v", s)
		}
		return nil
	})
	sent := map[string]int64{}
	testkit.Until(t, "both sides respond", func() bool {
		sent[f.send(t.Context(), call{url: url}).outcome]++
		return sent["a"] >= 3 && sent["503"] >= 3
	})
	want := map[string]wire.SiteBackendTraffic{a: {Requests: sent["a"]}, "127.0.0.1:1": {Requests: sent["503"], Errors: sent["503"]}}
	testkit.Eventually(t, "each side has its figures", func() error {
		for _, side := range must(api.Site(t.Context(), f.name, "split.test", 0)).Backends {
			if side.Traffic == nil {
				return fmt.Errorf("%s has no figures", side.Endpoints)
			}
			if *side.Traffic != want[side.Endpoints[0]] {
				return fmt.Errorf("%s has %+v after %v", side.Endpoints, *side.Traffic, sent)
			}
		}
		return nil
	})
	shown := output(t, filepath.Join(bin, "ecpctl"), "--server", cluster.URLs()[0], "sites", "get", "split.test", "--fleet", f.name)
	if !strings.Contains(shown, fmt.Sprintf("%d (100", sent["503"])) {
		t.Errorf("the errors of the split are missing:\n%s", shown)
	}

	expose("--split 25%=" + b + " --sticky --max-body 1KB --health-check / --public /open")
	f.awaitOutcomes(t, url, "a b")
	f.check(t,
		call{url: url, shares: map[string]int{"a": 75, "b": 25}},
		call{url: url + "open", shares: map[string]int{"a": 75, "b": 25}},
		call{url: url, method: "POST", body: 1001, want: "413"},
	)
	sides := map[string]bool{}
	for i := 0; i < 1000 && len(sides) < 2; i++ {
		first := f.send(t.Context(), call{url: url})
		cookie := must(http.ParseSetCookie(first.header.Get("Set-Cookie")))
		side := f.outcomes(t, call{url: url, header: headers{"Cookie: " + cookie.Name + "=" + cookie.Value}})
		if side != "a" && side != "b" {
			t.Fatalf("one client reaches %s", side)
		}
		sides[side] = true
	}
	if len(sides) < 2 {
		t.Errorf("all clients stay on %v", sides)
	}

	// The promotion loses no request.
	ctx, stop := context.WithCancel(t.Context())
	var visitors sync.WaitGroup
	defer visitors.Wait()
	defer stop()
	visitors.Go(func() {
		for ctx.Err() == nil {
			if r := f.send(t.Context(), call{url: url}); r.outcome != "a" && r.outcome != "b" {
				t.Errorf("a request gets %s during the promotion: %v", r.outcome, r.err)
			}
		}
	})
	expose(b + " --no-tls --without split")
	f.awaitOutcomes(t, url, "b")
}

func testMaintenance(t *testing.T, f *fleet) {
	const host = "closed.test"
	// The page is larger than Envoy's default limit.
	page := "<h1>100% %REQ(cookie)% ü</h1>\r\n" + strings.Repeat("<p>", 2000)
	file := filepath.Join(t.TempDir(), "page.html")
	if err := os.WriteFile(file, []byte("\ufeff"+page), 0o600); err != nil {
		t.Fatal(err)
	}
	expose := f.siteEditor(t, host)
	expose(backends["a"].address + " --no-tls --path /api=b --public /hooks --basic-auth " + passwordFile(t, "-s"))
	f.exposeAndReport(t, host, wire.SiteSpec{
		Respond: []string{"/old=301 /new"}, Header: []string{"X-Frame-Options: DENY", "Cache-Control: max-age=60"},
	})
	ann := basicLogin("ann", "one")
	open := []call{{url: "http://closed.test/", header: ann, want: "a"}, {url: "http://closed.test/old", header: ann, want: "301"}}
	f.eventually(t, open...)

	if messages := f.exposeAndReport(t, host, wire.SiteSpec{Maintenance: "Soon"}); messages != "[] []" {
		t.Errorf("starting maintenance says %s", messages)
	}
	expose("--maintenance " + file)
	closed := func(path string, header headers) call {
		return call{
			url: "http://" + host + path, header: append(header, "Cookie: a=b"), want: "503", gotBody: page[:100],
			gotHeader: headers{"Content-Type: text/html; charset=utf-8", "Cache-Control: no-store", "X-Frame-Options: DENY"},
		}
	}
	f.eventually(t, closed("/", ann))
	f.check(t, closed("/old", ann), closed("/api/x?y", ann), closed("/%ff", ann), closed("/hooks/git", nil))
	f.check(t, gets(host, "401", "/", "/api", "/hooksx")...)
	f.check(t, slices.Repeat([]call{closed("/", ann)}, 20)...)
	f.awaitSite(t, host, wire.SiteMaintenance)
	for _, s := range must(api.Sites(t.Context(), client.SitesQuery{Fleet: f.name})).Items {
		if s.Host == host && (s.Traffic.Health != wire.SiteMaintenance || s.Spec.Maintenance != "") {
			t.Errorf("the list has %+v", s)
		}
	}
	if got := must(api.Site(t.Context(), f.name, host, 0)).Spec.Maintenance; got != page {
		t.Errorf("the site has the page %.50q", got)
	}

	if messages := f.exposeAndReport(t, host, wire.SiteSpec{}, "maintenance"); messages != "[] []" {
		t.Errorf("ending maintenance says %s", messages)
	}
	f.eventually(t, open...)
	f.awaitSite(t, host, wire.TrafficHealthy)

	testkit.Eventually(t, "ending maintenance reports the stopped backend", func() error {
		expose("127.0.0.1:1 --no-tls --maintenance " + file)
		if messages := f.exposeAndReport(t, host, wire.SiteSpec{}, "maintenance"); !strings.Contains(messages, "127.0.0.1:1 refused") {
			return errors.New("the messages are " + messages)
		}
		return nil
	})
}

func testMaintenanceOfAllNames(t *testing.T, f *fleet) {
	a := []string{backends["a"].address}
	plain := &wire.SiteTLS{Mode: wire.TLSNone}
	long := "/" + strings.Repeat("x", 890)
	f.exposeAndReport(t, "shop.test", wire.SiteSpec{Targets: a, TLS: plain, Maintenance: "Soon", Public: []string{long}})
	f.exposeAndReport(t, "shop.test", wire.SiteSpec{Alias: []string{"store.test"}})
	f.eventually(t, call{url: "http://store.test/", want: "503", gotBody: "Soon"})
	f.awaitSite(t, "store.test", wire.SiteMaintenance)

	f.exposeAndReport(t, "shop.test", wire.SiteSpec{TLS: &wire.SiteTLS{Secret: "site"}}, "alias")
	f.eventually(t, call{url: "https://shop.test/", want: "503", gotBody: "Soon"}, call{url: "http://shop.test/", want: "308"})

	f.exposeAndReport(t, ":80", wire.SiteSpec{Targets: a, Maintenance: "Later"})
	f.eventually(t, call{url: "http://other.test/", want: "503", gotBody: "Later"}, call{url: "http://split.test/", want: "b"})
}
