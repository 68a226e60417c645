package main

import (
	"testing"

	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/change"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

func TestRevertCommand(t *testing.T) {
	t.Parallel()
	x := newExposeTest(t)
	x.run("revert 1").exits(cli.ExitUsage)
	x.run("expose a.test 10.0.0.5:80 --no-tls").exits(cli.ExitDone)
	x.run("expose a.test 10.0.0.5:81 --no-tls").exits(cli.ExitDone)
	x.run("expose b.test 10.0.0.6:80 --no-tls").exits(cli.ExitDone)
	for _, line := range []string{"revert", "revert latest", "revert 0", "revert 2 --dry-run --wait"} {
		x.run(line).exits(cli.ExitUsage)
	}
	x.run("revert 9").exits(cli.ExitFailed).complains("its latest revision is 3")
	x.run("revert 2 --expect-revision 2").exits(cli.ExitFailed).complains("revision_conflict")
	x.run("revert 1 --force").exits(cli.ExitFailed).complains("revision 2 also changed", "Revert the later change first")

	x.run("revert 2 --dry-run").exits(cli.ExitDone).prints("to revision 3", "10.0.0.5:81 -> 10.0.0.5:80")
	x.run("revert 2 --fleet edge --strict -m typo").exits(cli.ExitDone).prints("fleet edge: revision 4", "reverted revision 2")
	x.run("sites").exits(cli.ExitDone).prints("10.0.0.5:80", "b.test")
	x.run("get revisions --fleet edge").exits(cli.ExitDone).prints("revert of revision 2: typo")
	x.run("history").exits(cli.ExitDone).prints("revert of revision 2")
	x.run("revert 2").exits(cli.ExitDone).prints("no difference")

	if got := decode[change.Result](x.run("revert 1 -o json").exits(cli.ExitDone)); got.Change.Revision != 5 {
		t.Errorf("the result is %+v", got)
	}
	x.run("revert 3").exits(cli.ExitFailed).complains("would_empty", "--force")
	x.run("revert 3 --force").exits(cli.ExitDone)
}

func TestStrictRevert(t *testing.T) {
	t.Parallel()
	x := newExposeTest(t)
	x.run("expose a.test web --no-tls").exits(cli.ExitDone)
	x.run("expose a.test 10.0.0.5:81 --no-tls").exits(cli.ExitDone)
	for _, line := range []string{"revert 2 --strict", "revert 2 --strict --dry-run"} {
		x.run(line).exits(cli.ExitFailed).complains(`service "web" has no endpoints`, "nothing was written")
	}
	x.run("revert 2").exits(cli.ExitDone).prints("revision 3").complains(`service "web" has no endpoints`)
}

func TestUndoingADeletionRenewsTheCertificate(t *testing.T) {
	t.Parallel()
	x := newExposeTest(t)
	x.run("expose shop.example.com 10.0.0.5:80 --accept-terms").exits(cli.ExitDone)
	for _, undo := range []string{"revert 2", "rollback --fleet edge --to 3"} {
		x.run("sites delete shop.example.com").exits(cli.ExitDone).prints("no longer renewed")
		x.hasCertificates("")
		x.run(undo + " --dry-run").exits(cli.ExitDone).prints("certificate shop.example.com would be renewed again")
		x.hasCertificates("")
		x.run(undo).exits(cli.ExitDone).prints("certificate shop.example.com is renewed again")
		x.hasCertificates("shop.example.com@edge")
	}

	const repair = "expose shop.example.com --issuer default --fleet edge --tenant default"
	x.run("certificates delete shop.example.com").exits(cli.ExitDone)
	x.run("sites delete shop.example.com").exits(cli.ExitDone)
	x.run("revert 6").exits(cli.ExitDone).omits("renewed again")
	x.hasCertificates("")
	x.run(repair).exits(cli.ExitDone)
	x.run("certificates get shop.example.com").exits(cli.ExitDone)
}
