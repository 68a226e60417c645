package main

import (
	"net/http"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

func TestOutdatedFleetsAreNamed(t *testing.T) {
	t.Parallel()
	s := newCanned(t)
	fleets := []wire.Fleet{{Tenant: "acme", Name: "new"}, {Tenant: "acme", Name: "old", NeedsRetranslation: true}}
	s.on("POST /cluster/finalize", http.StatusOK, wire.Finalized{})
	s.on("GET /tenants", http.StatusOK, cli.AsList([]wire.Tenant{{Name: "acme"}}))
	ecpctl(t, s.url, "", "cluster", "finalize").exits(cli.ExitDone).complains("could not check")

	s.on("GET /tenants/acme/fleets", http.StatusOK, cli.AsList(fleets))
	var sites wire.Sites
	for _, f := range fleets {
		s.on("GET /tenants/acme/fleets/"+f.Name, http.StatusOK, f)
		sites.Items = append(sites.Items, wire.Site{Host: "a.test", Fleet: f.Name}, wire.Site{Host: "b.test", Fleet: f.Name})
	}
	s.on("GET /tenants/acme/sites", http.StatusOK, sites)
	for _, line := range []string{"cluster finalize", "--tenant acme sites"} {
		r := ecpctl(t, s.url, "", strings.Fields(line)...).exits(cli.ExitDone).complains("ecpctl --tenant acme retranslate --fleet old")
		if strings.Count(r.stderr, "\n") != 1 {
			t.Errorf("%s prints %q, want one notice", line, r.stderr)
		}
	}
}
