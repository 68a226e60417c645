package api_test

import (
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api"
	"github.com/org/envoy-control-plane/api/wire"
)

// ask sends a request as a browser or a proxy may: Host and the headers are its own.
func (r *rig) ask(method, path, host, body string, header http.Header) *reply {
	r.t.Helper()
	req, err := http.NewRequestWithContext(r.t.Context(), method, r.url+path, strings.NewReader(body))
	if err != nil {
		r.t.Fatal(err)
	}
	req.Host, req.Header = host, header
	resp, err := uncheckedClient.Do(req)
	if err != nil {
		r.t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	raw, err := io.ReadAll(resp.Body)
	if err != nil {
		r.t.Fatal(err)
	}
	return &reply{t: r.t, what: method + " " + path + " of " + host, status: resp.StatusCode, header: resp.Header, raw: raw}
}

// A page of another origin may send a body without a Content-Type without asking first.
func TestPagesOfOthersWriteNothing(t *testing.T) {
	t.Parallel()
	r := newRig(t).withFleet()
	const body = `{"message":"from a page"}`
	json := func(header ...string) http.Header {
		h := http.Header{"Content-Type": {wire.MediaJSON}}
		for i := 0; i < len(header); i += 2 {
			h.Set(header[i], header[i+1])
		}
		return h
	}
	r.ask("POST", changePath, "", body, http.Header{}).refused(wire.CodeUnsupportedMedia)
	r.ask("POST", changePath, "", body, json("Origin", "http://evil.example")).refused(wire.CodeForbidden)
	r.ask("DELETE", fleetPath, "", "", http.Header{"Sec-Fetch-Site": {"cross-site"}}).refused(wire.CodeForbidden)
	r.ask("POST", changePath, "", body, json("Sec-Fetch-Site", "same-site")).refused(wire.CodeForbidden)
	// Its own pages, and what is no browser.
	r.ask("POST", changePath, "", body, json("Origin", r.url, "Sec-Fetch-Site", "same-origin")).is(200)
	r.ask("POST", changePath, "", body, json()).is(200)
	r.ask("POST", "/api/v1/cluster/leader", "", "", http.Header{}).is(200)
}

// By DNS rebinding a page reads from a node under the page's own name.
func TestNodeAnswersToItsOwnNames(t *testing.T) {
	t.Parallel()
	named := func(_ *rig, c *api.Config, _ *api.Deps) { c.Advertise = "cp-0.example.com" }
	open, closed := newRig(t, named), newRig(t, named, withSecret)
	token := http.Header{"Authorization": {mint(t, "ann", "*", "viewer")}}
	for host, own := range map[string]bool{
		"localhost": true, "LOCALHOST:8080": true, "127.0.0.1": true, "10.1.2.3:8080": true, "[::1]:8080": true, "[fe80::1]": true,
		"cp-0.example.com": true, "cp-0.example.com.:8080": true,
		"evil.example": false, "evil.example:8080": false, "localhost.evil.example": false, "10.1.2.3.evil.example": false, "cp-1.example.com": false,
	} {
		got := open.ask("GET", "/api/v1/tenants", host, "", http.Header{})
		if own {
			got.is(200)
		} else {
			got.refused(wire.CodeForbidden)
		}
		open.ask("GET", "/health", host, "", http.Header{}).is(200)
		open.ask("GET", "/ready", host, "", http.Header{}).is(200)
		closed.ask("GET", "/api/v1/tenants", host, "", token).is(200)
	}
}

// Every parameter of every route: bad text must not reach the database.
func TestQueriesAreText(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(_ *rig, _ *api.Config, d *api.Deps) { d.Archive = &reports{} }).withFleet()
	path := strings.NewReplacer("{tenant}", "default", "{fleet}", "edge", "{revision}", "1", "{type}", "cluster",
		"{name}", "x", "{service}", "x", "{secret}", "x", "{proxy}", "x", "{node}", "x", "{binding}", "x", "{token}", "x", "{fingerprint}", "x")
	for _, route := range routeTable() {
		for _, parameter := range route.Query {
			for _, bad := range []string{"a\x00", "a\xff", "\xc3"} {
				got := r.ask(route.Method, path.Replace(route.Pattern)+"?"+parameter+"="+url.QueryEscape(bad), "", "", http.Header{})
				if p := got.refused(wire.CodeInvalidParameter, "query."+parameter); !strings.Contains(p.Errors[0].Detail, "UTF-8") {
					t.Errorf("%s: %+v", got.what, p)
				}
			}
		}
	}
}
