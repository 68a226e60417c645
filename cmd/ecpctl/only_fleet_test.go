package main

import (
	"testing"

	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

// fleetWrites are the commands that change the tenant's only fleet without --fleet.
var fleetWrites = []string{
	"apply -f -", "rollback --to 1", "rollout undo", "rollout pause", "rollout abort", "retranslate", "upgrades cancel",
	"resources delete cluster web", "documents delete HTTPRoute/default/a", "certificates route --apply",
}

func TestWritesDefaultToTheOnlyFleet(t *testing.T) {
	t.Parallel()
	p := newPipeline(t)
	p.run(clusterFile, "apply -f -").exits(cli.ExitUsage).complains("--fleet is required", "no fleet yet")
	p.run("", "expose shop.test 10.0.0.1:80 --no-tls --fleet shop").exits(cli.ExitDone)
	p.run(clusterFile, "apply -f - --fail-on-notice").exits(cli.ExitDone).prints("fleet shop: revision 2")
	for _, line := range fleetWrites {
		p.run(clusterFile, line).complains("fleet: shop (the only fleet)")
		p.run(clusterFile, line+" --fleet=").exits(cli.ExitUsage).complains("is empty")
	}
	p.run(clusterFile, "apply -f - --prune").exits(cli.ExitUsage).complains("--fleet is required", "--prune")
	p.run("", "join-tokens create staging").exits(cli.ExitUsage).complains("--fleet is required")
	p.run("", "fleets delete").exits(cli.ExitUsage)
	p.run("", "endpoints put web 10.0.0.1:80").exits(cli.ExitDone).withholds("fleet: ")

	p.run("", "fleets create other").exits(cli.ExitDone)
	for _, line := range fleetWrites {
		p.run(clusterFile, line).exits(cli.ExitUsage).complains("--fleet is required", "other, shop")
	}
	p.as("operator", "--fleet", "other").run(clusterFile, "apply -f -").exits(cli.ExitDone).
		prints("fleet other").complains("the only fleet for which you have a role")
	ecpctl(t, deadServer(t), "", "rollout", "undo").exits(cli.ExitUsage).complains("--fleet is required", "could not be listed")
}

// The Gateway in the fleet decides whether an Ingress is applied, so the default must be known by then.
func TestOnlyFleetSelectsIngresses(t *testing.T) {
	t.Parallel()
	p := newPipeline(t)
	p.run(ingressGateway+kubernetesSecret(t, "fallback"), "apply -f - --fleet edge").exits(cli.ExitDone)
	p.run(shopIngress+webEndpoints, "apply -f -").exits(cli.ExitDone).prints("endpoints web put").omits("fleet: edge")
	p.run(shopIngress, "apply -f -").exits(cli.ExitDone).prints("Ingress/default/shop")
}

func TestContextFleetBlocksAnotherDefault(t *testing.T) {
	x := newShop(t)
	ownConfig(t, "current-context: a\ncontexts: {a: {fleet: staging, server: '"+x.server+"'}}")
	typed(t, "rollback --to 1").exits(cli.ExitUsage).complains("the context names fleet staging")
}

func TestNumberedFleetIsNoMisspelling(t *testing.T) {
	t.Parallel()
	p := newPipeline(t)
	p.run(clusterFile, "apply -f - --fleet shop-1").exits(cli.ExitDone)
	p.run(clusterFile, "apply -f - --fleet shop-2").exits(cli.ExitDone).withholds("did you mean")
	p.run(clusterFile, "apply -f - --fleet shpo-1").exits(cli.ExitDone).complains("did you mean --fleet shop-1")
}
