package main

import (
	"net/http"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

// meanwhile returns a pipeline during whose wait somebody else runs a command.
func (p pipeline) meanwhile(line string) pipeline {
	return p.at("/rollout", func() { p.run("", line).exits(cli.ExitDone) })
}

func TestWaitFailsIfItsRequestIsReverted(t *testing.T) {
	t.Parallel()
	const (
		expose = "expose a.test --fleet edge --wait=healthy "
		typo   = "--no-tls 10.0.0.5:81 "
		apply  = "apply -f - --fleet edge --wait=healthy"
	)
	for name, c := range map[string]struct {
		line, other     string
		code            int
		output, warning string
	}{
		"own revision":      {expose + "--compress", "revert 4", cli.ExitRejected, "", "revision 5 has reverted revision 4"},
		"repeated target":   {expose + typo + "--compress", "revert 2", cli.ExitRejected, "", "Service/default/a.test"},
		"no difference":     {expose + typo, "revert 2", cli.ExitRejected, "", "revision 4 has reverted revision 2"},
		"repeated document": {apply, "revert 2", cli.ExitRejected, "", "Service/default/a.test"},
		"innocent setting":  {expose + "--compress", "revert 2", cli.ExitDone, "-> 10.0.0.5:80", ""},
		"another site":      {expose + typo, "revert 3", cli.ExitDone, "-> 10.0.0.5:81", ""},
		"another document":  {apply, "revert 3", cli.ExitDone, "", ""},
		"rollback":          {expose + "--compress", "rollback --fleet edge --to 3", cli.ExitRejected, "", "rollback to revision 3"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := newPipeline(t)
			for _, site := range []string{"a.test 10.0.0.5:80", "a.test 10.0.0.5:81", "b.test 10.0.0.6:80"} {
				p.run("", "expose --no-tls "+site).exits(cli.ExitDone)
			}
			documents := p.run("", "get documents Service/default/a.test --fleet edge -o json").exits(cli.ExitDone).out
			p.meanwhile(c.other).run(documents, c.line).exits(c.code).prints(c.output).complains(c.warning)
		})
	}
}

func TestWaitForAChangeThatIsUndoneAfterDelivery(t *testing.T) {
	t.Parallel()
	for undo, want := range map[string]struct {
		code    int
		message string
	}{
		"revert 2":                     {cli.ExitRejected, "revision 3 has reverted revision 2 during the wait"},
		"rollback --fleet edge --to 1": {cli.ExitDone, "warning: revision 3 has rolled"},
	} {
		p := newPipeline(t)
		p.run("", "expose --no-tls a.test 10.0.0.5:80").exits(cli.ExitDone)
		p.at("/rollout", func() {
			p.spread()
			p.run("", undo).exits(cli.ExitDone)
		}).run("", "expose a.test --fleet edge --wait=healthy --compress").exits(want.code).complains(want.message)
	}
}

func TestNoAdviceToRestoreAFailingBackend(t *testing.T) {
	t.Parallel()
	s := newCanned(t)
	s.on("GET /tenants/default/fleets/edge/rollout", http.StatusOK, wire.Rollout{
		From: 4, To: 5, SiteCheck: &wire.SiteCheck{Result: wire.SiteCheckBroken},
	})
	got := ecpctl(t, s.url, "", "rollout", "status", "--fleet", "edge").exits(cli.ExitDone)
	got.complains("previous backend fails").keepsQuiet("ecpctl revert").keepsQuiet("rollout undo")
}

func TestRevertOfSeveralRevisionsNamesAll(t *testing.T) {
	t.Parallel()
	s := newCanned(t)
	last := wire.Rollout{To: 4, Restored: 3, Reverted: []uint64{4}, RevertedBy: 5}
	s.on("GET /tenants/default/fleets/edge/rollout", http.StatusOK, last)
	all := []wire.Rollout{last, {To: 3}, {To: 2, RevertedBy: 5}}
	s.on("GET /tenants/default/fleets/edge/rollouts", http.StatusOK, cli.Object{"items": all})
	ecpctl(t, s.url, "", "rollout", "status", "--fleet", "edge").exits(cli.ExitDone).prints("revision 5 reverts revisions 2, 4")
}

func TestAbortedDeletionNeverStopsTheRenewal(t *testing.T) {
	t.Parallel()
	p := newPipeline(t)
	p.run("", "create fleet edge").exits(cli.ExitDone)
	p.node.connected(t, 2)
	p.run("", "expose shop.example.com 10.0.0.5:80 --accept-terms").exits(cli.ExitDone)
	p.spread()
	p.run("", "expose other.test 10.0.0.6:80 --no-tls").exits(cli.ExitDone)
	p.run("", "sites delete shop.example.com").exits(cli.ExitDone).prints("no longer renewed once this change is stable")
	p.node.reconcileRenewals(t)
	p.run("", "certificates get shop.example.com").exits(cli.ExitDone)
	p.run("", "rollout abort --fleet edge").exits(cli.ExitDone)
	p.node.reconcileRenewals(t)
	p.run("", "certificates get shop.example.com").exits(cli.ExitDone)
}

func TestSiteWhoseServiceIsMissing(t *testing.T) {
	t.Parallel()
	x := newExposeTest(t)
	x.run("expose a.test web --no-tls").exits(cli.ExitDone)
	x.run("sites").exits(cli.ExitDone).prints("degraded", "service web has no endpoints")
	x.run("endpoints put web 10.0.0.5:80").exits(cli.ExitDone)
	x.run("sites").exits(cli.ExitDone).prints("no data")
}

func TestRevertNamesTheRevisionOfAProtection(t *testing.T) {
	t.Parallel()
	x := newExposeTest(t)
	for _, line := range []string{
		"a.test 10.0.0.5:80 --no-tls", "a.test --allow 10.0.0.0/8", "b.test 10.0.0.6:80 --no-tls",
		"a.test --path /admin=10.0.0.7:80", "c.test 10.0.0.6:80 --no-tls",
	} {
		x.run("expose " + line).exits(cli.ExitDone)
	}
	x.run("revert 2").exits(cli.ExitFailed).complains("which it got in revision 4")
}
