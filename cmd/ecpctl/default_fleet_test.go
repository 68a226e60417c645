package main

import (
	"os"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

// fleetReads are the read-only commands that need a fleet.
var fleetReads = []string{
	"rollout status", "rollout list", "diff", "diff 0 1", "get documents", "get resources", "get revisions", "revisions list",
	"upgrades status", "top --search x", "logs", "explain localhost",
}

func TestReadsDefaultToTheOnlyFleet(t *testing.T) {
	t.Parallel()
	x := newExposeTest(t)
	x.run("rollout status").exits(cli.ExitFailed).complains("has no fleet")
	x.run("expose localhost 10.0.0.1:80 --no-tls --fleet shop").exits(cli.ExitDone)
	for _, line := range fleetReads {
		if got, want := x.run(line).exits(cli.ExitDone).out, x.run(line+" --fleet shop").out; got != want {
			t.Errorf("%s printed\n%swant\n%s", line, got, want)
		}
	}
	ecpctl(t, x.server, quickstart(t), "diff", "-f", "-").exits(cli.ExitDone).prints("fleet shop")
	ecpctl(t, x.server, quickstart(t), "apply", "-f", "-", "--dry-run").exits(cli.ExitDone).prints("fleet shop")

	x.run("create fleet other").exits(cli.ExitDone)
	for _, line := range fleetReads {
		x.run(line).exits(cli.ExitUsage).complains("--fleet is required", "other, shop")
	}
	const endpoints = `{"@type": type.googleapis.com/envoy.config.endpoint.v3.ClusterLoadAssignment, cluster_name: web}`
	ecpctl(t, x.server, endpoints, "diff", "-f", "-").exits(cli.ExitDone)
}

func TestContextFleet(t *testing.T) {
	x := newExposeTest(t)
	for _, line := range []string{
		"expose localhost 10.0.0.1:80 --no-tls --fleet shop", "create fleet other", "create tenant acme", "--tenant acme create fleet mesh",
	} {
		x.run(line).exits(cli.ExitDone)
	}
	path := ownConfig(t, "current-context: a\ncontexts: {a: {server: '"+x.server+"'}}")
	hasKey := func(want bool) {
		t.Helper()
		if raw, err := os.ReadFile(path); err != nil || strings.Contains(string(raw), "fleet") != want {
			t.Errorf("%v\n%s", err, raw)
		}
	}
	typed(t, "context set a --tenant default").exits(cli.ExitDone)
	hasKey(false)
	typed(t, "context set a --fleet shop").exits(cli.ExitDone)
	hasKey(true)
	typed(t, "context list").prints("FLEET", "shop")
	for _, line := range fleetReads {
		typed(t, line).exits(cli.ExitDone).complains("fleet: shop (from context a)")
	}
	completes(t, "--timeout 1m get documents Gate", "Gateway/default/expose")
	typed(t, "upgrades status --fleet other").exits(cli.ExitDone).prints("fleet other")
	typed(t, "upgrades status --tenant acme").exits(cli.ExitDone).prints("fleet mesh")
	typed(t, "top").exits(cli.ExitDone).prints("other", "shop")
	for _, line := range []string{"rollout pause", "rollout undo", "rollback --to 1", "upgrades cancel", "expose localhost --delete"} {
		typed(t, line).exits(cli.ExitUsage).complains("--fleet is required", "only to commands that read")
	}
	typed(t, "context set a --fleet=").exits(cli.ExitDone)
	hasKey(false)
}
