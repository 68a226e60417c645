package main

import (
	"errors"
	"testing"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

func TestCreateReplace(t *testing.T) {
	s, _ := startAPI(t, "")
	do := func(args ...string) *result { return ecpctl(t, s, "", args...).exits(cli.ExitDone) }

	do("create", "tenant", "acme", "--replace", "--label", "plan=gold").prints("tenant acme put")
	do("create", "tenant", "acme").prints("tenant acme is unchanged")
	do("create", "tenant", "acme", "--replace").prints("tenant acme put")
	do("get", "tenants").prints("acme     -")

	do("create", "fleet", "edge", "--replace", "--label", "team=web", "--strategy", "canary", "--revision-history-limit", "7")
	do("create", "fleet", "edge").prints("fleet edge is unchanged")
	do("create", "fleet", "edge", "--replace", "--revision-history-limit", "9").prints("fleet edge put")
	got := decode[wire.Fleet](do("get", "fleets", "edge", "-o", "json"))
	if len(got.Labels) != 0 || got.Settings.Strategy != nil || got.Settings.RevisionHistoryLimit != 9 {
		t.Errorf("got %+v, want only the history limit", got)
	}
}

func TestTokenHelpExplainsRevocation(t *testing.T) {
	ecpctl(t, "", "", "token", "create", "--help").exits(cli.ExitDone).prints("To revoke a signed token")
}

// TestCreateKeeps: what is not given stays.
func TestCreateKeeps(t *testing.T) {
	t.Parallel()
	api, _ := startAPI(t, "")
	c, err := client.New(client.Options{Servers: []string{api}})
	if err != nil {
		t.Fatal(err)
	}
	create := func(args ...string) {
		ecpctl(t, api, "", append([]string{"create"}, args...)...).exits(cli.ExitDone)
	}
	const name = "shop"
	create("fleet", name, "--label", "team=web", "--strategy", "canary")
	create("fleet", name, "--revision-history-limit", "50")
	f, err := c.GetFleet(t.Context(), name)
	if err != nil {
		t.Fatal(err)
	}
	if f.Labels["team"] != "web" || f.Settings.Strategy.Preset != "canary" || f.Settings.RevisionHistoryLimit != 50 {
		t.Errorf("fleet %+v", f)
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
		t.Errorf("fleet %+v, tenant %+v", f, tenant)
	}
}
