package main

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

// TestCreateKeeps: what is not given stays, also with nodes that only replace a whole fleet.
func TestCreateKeeps(t *testing.T) {
	t.Parallel()
	api, _ := startAPI(t, "")
	c, err := client.New(client.Options{Servers: []string{api}})
	if err != nil {
		t.Fatal(err)
	}
	target, err := url.Parse(api)
	if err != nil {
		t.Fatal(err)
	}
	// Closing any httptest server closes the idle connections of http.DefaultTransport.
	transport := &http.Transport{}
	defer transport.CloseIdleConnections()
	proxy := httputil.NewSingleHostReverseProxy(target)
	proxy.Transport = transport
	older := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPatch {
			w.Header().Set("Content-Type", "application/problem+json")
			w.WriteHeader(http.StatusMethodNotAllowed)
			_, _ = io.WriteString(w, `{"type":"urn:ecp:problem:method_not_allowed","title":"","status":405,"code":"method_not_allowed","request_id":"1"}`)
			return
		}
		proxy.ServeHTTP(w, r)
	}))
	defer older.Close()
	for name, server := range map[string]string{"new": api, "old": older.URL} {
		create := func(args ...string) {
			ecpctl(t, server, "", append([]string{"create"}, args...)...).exits(cli.ExitDone)
		}
		create("fleet", name, "--label", "team=web", "--strategy", "canary")
		create("fleet", name, "--revision-history-limit", "50")
		f, err := c.GetFleet(t.Context(), name)
		if err != nil {
			t.Fatal(err)
		}
		if f.Labels["team"] != "web" || f.Settings.Strategy.Preset != "canary" || f.Settings.RevisionHistoryLimit != 50 {
			t.Errorf("%s nodes: %+v", name, f)
		}
		create("fleet", name, "--label", "")
		create("tenant", name, "--label", "plan=gold")
		create("tenant", name)
		f, err1 := c.GetFleet(t.Context(), name)
		tenant, err2 := c.GetTenant(t.Context(), name)
		if err := errors.Join(err1, err2); err != nil {
			t.Fatal(err)
		}
		if len(f.Labels) != 0 || tenant.Labels["plan"] != "gold" {
			t.Errorf("%s nodes: fleet %+v, tenant %+v", name, f, tenant)
		}
	}
}

// TestOlderNodes: ecpctl calls a cluster older only if it is. An empty name and a wrong URL also give unknown paths.
func TestOlderNodes(t *testing.T) {
	t.Parallel()
	const hint = "The control plane is older than ecpctl: upgrade the nodes first."
	s := newCanned(t)
	ecpctl(t, s.url+"/wrong", "", "whoami").exits(cli.ExitFailed).complains("unknown_path").keepsQuiet(hint)
	s.on("GET /version", 200, wire.Version{Version: "v0"})
	ecpctl(t, s.url, "", "whoami").exits(cli.ExitFailed).complains("unknown_path", hint)
	ecpctl(t, s.url, "", "get", "fleet", "").exits(cli.ExitFailed).keepsQuiet(hint)

	api, _ := startAPI(t, "")
	ecpctl(t, api, quickstart(t), "apply", "-f", "-", "--fleet", "edge", "--strategy", "unheard-of").exits(cli.ExitFailed).keepsQuiet(hint)
	ecpctl(t, api, "", "create", "fleet", "edge", "--strategy", "unheard-of").exits(cli.ExitFailed).keepsQuiet(hint)
}

// A flag that an older node refuses gets the hint, and a bad value for a current node does not.
func TestFlagsThatOlderNodesRefuse(t *testing.T) {
	t.Parallel()
	const hint = "upgrade the nodes first"
	const fleet = "/tenants/default/fleets/edge"
	for _, c := range []struct{ command, request, part string }{
		{"create fleet edge --changes independent", "PATCH " + fleet, "settings.changes"},
		{"history --proxy edge-1", "GET /tenants/default/history", "query.proxy"},
		{"reports availability --interval day", "GET /tenants/default/reports/availability", "query.interval"},
		{"rollout pause --fleet edge --keep", "POST " + fleet + "/rollout/pause", "query.keep"},
		{"rollout retry --fleet edge --revision 2", "POST " + fleet + "/rollout/retry", "query.revision"},
	} {
		t.Run(c.part, func(t *testing.T) {
			t.Parallel()
			s := newCanned(t)
			refusedWith := func(code wire.Code) *result {
				s.on(c.request, 400, wire.Problem{Status: 400, Code: code, Errors: []wire.FieldError{{Path: c.part}}})
				return ecpctl(t, s.url, "", strings.Fields(c.command)...).exits(cli.ExitFailed)
			}
			unknown := wire.CodeUnknownField
			if strings.HasPrefix(c.part, "query.") {
				unknown = wire.CodeInvalidParameter
			}
			refusedWith(unknown).complains(hint)
			refusedWith(wire.CodeInvalid).keepsQuiet(hint)
		})
	}
}

// keepsQuiet fails the test if standard error has the text.
func (r *result) keepsQuiet(text string) *result {
	r.t.Helper()
	if strings.Contains(r.stderr, text) {
		r.t.Errorf("standard error has %q:\n%s", text, r.stderr)
	}
	return r
}
