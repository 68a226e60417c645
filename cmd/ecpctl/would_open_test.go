package main

import (
	"testing"

	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

func TestUndoNeedsForceToOpenASite(t *testing.T) {
	t.Parallel()
	x := newShop(t)
	x.run("expose shop.test 10.0.0.2:80").exits(cli.ExitDone)
	x.run("expose shop.test --allow 10.0.0.0/8").exits(cli.ExitDone)

	for _, line := range []string{"rollout undo --to 1", "rollout undo --to 1 --dry-run", "rollback --to 1 --strategy now"} {
		x.leavesAlone(line).exits(cli.ExitFailed).complains("would_open", "shop.test / loses its allow list", "revert", "--force")
	}
	x.leavesAlone("rollout undo --to 2 --dry-run").exits(cli.ExitDone)
	x.run("rollout undo --to 1 --force").exits(cli.ExitDone).complains("loses its allow list")
}

func TestPrintedSiteNamesItsOpenings(t *testing.T) {
	t.Parallel()
	x := newExposeTest(t)
	const site = "expose shop.test 10.0.0.1:80 --no-tls --print --forward-auth http://10.0.0.7:80/check"
	for _, options := range []string{" --allow 10.0.0.0/8", "", " --public /hooks"} {
		x.with(x.run(site+options).exits(cli.ExitDone).out, "apply --fleet edge").exits(cli.ExitDone)
	}
}

func TestForceIsAdvisedOnlyWhereItOpensASite(t *testing.T) {
	t.Parallel()
	x := newExposeTest(t)
	x.run("expose *.shop.test 10.0.0.1:80 --no-tls --allow 10.0.0.0/8").exits(cli.ExitDone)

	x.leavesAlone("expose a.shop.test 10.0.0.1:80 --no-tls --no-probe").exits(cli.ExitFailed).complains("would_open", "--force")
	const newSite = "sites: {a.shop.test: {targets: '10.0.0.1:80', no-tls: true}}"
	x.writesNothing(newSite, "sites apply").exits(cli.ExitFailed).complains("a.shop.test / loses its allow list", "--force")
	x.writesNothing(newSite, "sites diff").exits(cli.ExitDone).complains("needs --force")

	const omission = "sites: {'*.shop.test': {targets: '10.0.0.1:80', no-tls: true}}"
	x.writesNothing(omission, "sites apply").exits(cli.ExitFailed).complains("without: [allow]").withholds("--force")
	x.run("expose a.shop.test 10.0.0.1:80 --no-tls --without allow").exits(cli.ExitDone)
}
