package main

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

func TestStaleNodeIsAvoided(t *testing.T) {
	t.Parallel()
	current, _ := startAPI(t, "")
	old, _ := startAPI(t, "")
	ecpctl(t, old, "", "create", "fleet", "deleted").exits(cli.ExitDone)
	ecpctl(t, current, "", "create", "fleet", "added").exits(cli.ExitDone)
	target, err := url.Parse(old)
	if err != nil {
		t.Fatal(err)
	}
	stale := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Get("consistency") == "strong" {
			reply(w, http.StatusServiceUnavailable, wire.Problem{Code: wire.CodeNoLeader})
			return
		}
		w.Header().Set(wire.HeaderStale, "true")
		httputil.NewSingleHostReverseProxy(target).ServeHTTP(w, r)
	}))
	t.Cleanup(stale.Close)

	all := stale.URL + ",127.0.0.1:1," + current
	if r := ecpctl(t, all, "", "get", "fleets").exits(cli.ExitDone).prints("added"); r.stderr != "" {
		t.Errorf("a current response comes with %q", r.stderr)
	}
	ecpctl(t, all, "", "get", "fleets", "deleted").exits(cli.ExitFailed).complains("fleet_not_found")
	for _, servers := range []string{stale.URL, stale.URL + ",127.0.0.1:1," + stale.URL} {
		ecpctl(t, servers, "", "get", "fleets").exits(cli.ExitDone).prints("deleted").complains("out of date", stale.URL)
		file := filepath.Join(t.TempDir(), "b")
		r := ecpctl(t, servers, "", "backup", file, "--verify", "-o", "json", "--timeout", "1s").exits(cli.ExitUnconfirmed)
		if decode[map[string]any](r)["stale"] != true || strings.Count(r.stderr, "out of date") != 1 {
			t.Errorf("the backup prints %s and %q", r.out, r.stderr)
		}
	}
}

func TestInvalidCertificateDoesNotEndFailover(t *testing.T) {
	t.Parallel()
	good, _ := startAPI(t, "")
	bad := httptest.NewTLSServer(http.NotFoundHandler())
	t.Cleanup(bad.Close)
	ecpctl(t, bad.URL+","+good, "", "create", "fleet", "edge").exits(cli.ExitDone)
	for _, servers := range []string{bad.URL, bad.URL + ",127.0.0.1:1", "127.0.0.1:1," + bad.URL} {
		ecpctl(t, servers, "", "get", "fleets").complains("certificate")
	}
}

func TestWriteRefusesServersOfDifferentClusters(t *testing.T) {
	t.Parallel()
	server, _ := startAPI(t, "")
	// nodeOf starts a node that only responds to health checks.
	nodeOf := func(cluster string) string {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != "/health" || r.Header.Get("Authorization") != "" {
				t.Errorf("a node of cluster %q got %s %s, or a token", cluster, r.Method, r.URL)
			}
			if cluster != "" {
				w.Header().Set(wire.HeaderCluster, cluster)
			}
			reply(w, http.StatusOK, wire.Health{Status: "ok"})
		}))
		t.Cleanup(s.Close)
		return s.URL
	}
	foreign := nodeOf("c2")
	mixed := server + "," + foreign
	// On a busy machine, a server may miss the comparison's deadline, so slow attempts are repeated.
	refused := func(args ...string) {
		t.Helper()
		for range 20 {
			started := time.Now()
			r := ecpctl(t, mixed, "", args...)
			if strings.Contains(r.stderr, "different clusters") || time.Since(started) < time.Second {
				r.exits(cli.ExitFailed).complains("different clusters", server, foreign, "c1", "c2")
				return
			}
			ecpctl(t, server, "", "delete", "fleet", "edge")
		}
		t.Fatalf("ecpctl %v was never refused", args)
	}
	refused("create", "fleet", "edge", "--token", "secret")
	ecpctl(t, mixed, "", "get", "fleets").exits(cli.ExitDone).omits("edge")
	busyPort := foreign[strings.LastIndex(foreign, ":")+1:] // ends the console if it is not refused
	refused("console", "--no-browser", "--port", busyPort)

	frozen := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }))
	t.Cleanup(frozen.Close)
	for fleet, other := range map[string]string{
		"same": nodeOf("c1"), "previous-release": nodeOf(""), "dead": deadServer(t), "frozen": frozen.URL,
	} {
		ecpctl(t, server+","+other, "", "create", "fleet", fleet).exits(cli.ExitDone)
	}
}
