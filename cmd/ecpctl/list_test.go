package main

import (
	"net/http"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

func TestListWorksForEveryNoun(t *testing.T) {
	t.Parallel()
	s, _ := startAPI(t, "")
	ecpctl(t, s, quickstart(t), "apply", "-f", "-", "--fleet", "edge").exits(cli.ExitDone)
	for _, noun := range []string{
		"proxies", "proxies --fleet edge", "get fleets", "fleets", "get tenants", "tenants", "sources", "history", "audit",
		"get revisions --fleet edge", "revisions --fleet edge", "get resources --fleet edge", "get documents --fleet edge",
		"resources --fleet edge --type cluster", "cluster",
	} {
		want := ecpctl(t, s, "", strings.Fields(noun)...).exits(cli.ExitDone).out
		if got := ecpctl(t, s, "", strings.Fields(noun+" list")...).exits(cli.ExitDone).out; got != want {
			t.Errorf("%s list printed\n%swant\n%s", noun, got, want)
		}
	}
	ecpctl(t, s, "", "reports", "list").exits(cli.ExitDone).prints("convergence")
	ecpctl(t, s, "", "archive", "list").exits(cli.ExitDone)
	ecpctl(t, s, "", "proxies", "--", "list").exits(cli.ExitFailed).complains(`has no proxy "list"`)
}

func TestListHidesNoObject(t *testing.T) {
	t.Parallel()
	s := newCanned(t)
	s.on("GET /tenants/default/proxies/list", http.StatusOK, wire.Proxy{ID: "list"})
	if got := decode[wire.Proxy](ecpctl(t, s.url, "", "proxies", "list", "-o", "json").complains("omit the name")); got.ID != "list" {
		t.Errorf("got %+v", got)
	}
	source := wire.Source{}
	source.Name = "list"
	s.on("GET /tenants/default/sources", http.StatusOK, cli.AsList([]wire.Source{source}))
	s.on("GET /tenants/default/sources/list", http.StatusOK, source)
	ecpctl(t, s.url, "", "sources", "list").exits(cli.ExitDone).complains("ecpctl sources get list")
	ecpctl(t, s.url, "", "sources", "--", "list").exits(cli.ExitDone).prints("Source:")
}
