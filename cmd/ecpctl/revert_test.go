package main

import (
	"context"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/change"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

const (
	revertEndpoints = "to roll back: ecpctl endpoints rollback web --to 1\n"
	revertSecret    = "to roll back: ecpctl secrets rollback pw --to 1\n"
)

// stableSite returns a pipeline whose fleet edge has proxies and a stable revision. good is its input,
// and bad changes the revision, the endpoints and the secret.
func stableSite(t *testing.T) (p pipeline, good, bad string) {
	t.Helper()
	p = newPipeline(t)
	good, bad = siteFiles(t, 80, "1s")+secretDocument("pw", "good"), siteFiles(t, 81, "2s")+secretDocument("pw", "bad")
	p.run("", "create fleet edge").exits(cli.ExitDone)
	p.node.connected(t, 2)
	p.run(good, "apply -f - --fleet edge").exits(cli.ExitDone)
	p.node.verdict(t, fsmpb.RolloutVerdict_ADVANCE, "")
	return p, good, bad
}

// at returns a pipeline that calls do before the first request whose path has the given suffix.
func (p pipeline) at(suffix string, do func()) pipeline {
	once := sync.OnceFunc(do)
	return p.behind(func(r *http.Request) wire.Code {
		if strings.HasSuffix(r.URL.Path, suffix) {
			once()
		}
		return ""
	})
}

// ending returns a pipeline in which the awaited rollout gets a verdict.
func (p pipeline) ending(action fsmpb.RolloutVerdict_Action) pipeline {
	return p.at("/rollout", func() { p.node.verdict(p.t, action, "as the test wants") })
}

func TestFailedRolloutListsWhatIsStillLive(t *testing.T) {
	t.Parallel()
	p, good, bad := stableSite(t)
	p.ending(fsmpb.RolloutVerdict_FAIL).run(bad+endpointsDocument("new"), "apply -f - --fleet edge --wait").exits(cli.ExitRejected).
		prints("endpoints web: back to 1").complains("still live: secret pw", revertSecret, "ecpctl endpoints delete new\n")
	p.run("", "secrets rollback pw --to 1").exits(cli.ExitDone)
	p.run(good, "diff -f - --fleet edge --exit-code").exits(cli.ExitDone)
}

func TestUndoListsWhatAnUnwatchedFailureLeftLive(t *testing.T) {
	t.Parallel()
	p, good, bad := stableSite(t)
	p.run(bad, "apply -f - --fleet edge --wait=false").exits(cli.ExitDone)
	p.node.verdict(t, fsmpb.RolloutVerdict_FAIL, "as the test wants")
	p.run("", "endpoints put unrelated 10.0.0.1:80").exits(cli.ExitDone)
	p.writesNothing("", "rollout undo --fleet edge").exits(cli.ExitDone).complains(revertEndpoints, revertSecret).omits("unrelated")
	p.run("", "endpoints rollback web --to 1").exits(cli.ExitDone)
	p.run("", "rollout undo --fleet edge").exits(cli.ExitDone).complains(revertSecret).omits("endpoints web")
	p.run("", "secrets rollback pw --to 1").exits(cli.ExitDone)
	p.run(good, "diff -f - --fleet edge --exit-code").exits(cli.ExitDone)
}

// After several applies, the printed command restores the version from before all of them.
func TestRollbacksListWhatIsStillLive(t *testing.T) {
	t.Parallel()
	for _, line := range []string{"rollout undo", "rollout undo --dry-run", "rollout abort", "rollback --to 1"} {
		p, _, bad := stableSite(t)
		p.run(bad, "apply -f - --fleet edge").exits(cli.ExitDone)
		p.run(siteFiles(t, 82, "3s"), "apply -f - --fleet edge").exits(cli.ExitDone)
		p.run("", line+" --fleet edge").exits(cli.ExitDone).complains(revertEndpoints, revertSecret)
	}
}

func TestAtomicReverts(t *testing.T) {
	t.Parallel()
	p, good, bad := stableSite(t)
	r := p.ending(fsmpb.RolloutVerdict_FAIL).run(bad+endpointsDocument("new"), "apply -f - --fleet edge --atomic -o json").
		exits(cli.ExitRejected).complains("still live: endpoints new").omits("to roll back:")
	states := ""
	for _, l := range decode[change.Result](r).Leftovers {
		states += l.Name + " " + l.State + ";"
	}
	if states != "new live;web reverted;pw reverted;" {
		t.Errorf("leftovers: %s", states)
	}
	p.run(good+endpointsDocument("new"), "diff -f - --fleet edge --exit-code").exits(cli.ExitDone)
	p.writesNothing(bad, "apply -f - --fleet edge --atomic").exits(cli.ExitRejected).complains("rejected_before")
}

func TestAtomicKeepsLaterWrites(t *testing.T) {
	t.Parallel()
	for _, suffix := range []string{"/endpoints", "/rollback"} { // before ecpctl reads them, and after
		p, _, bad := stableSite(t)
		later := siteFiles(t, 82, "1s") + secretDocument("pw", "later")
		p.ending(fsmpb.RolloutVerdict_FAIL).at(suffix, func() { p.run(later, "apply -f - --fleet edge") }).
			run(bad, "apply -f - --fleet edge --atomic").exits(cli.ExitRejected).
			complains("not reverted: endpoints web", "not reverted: secret pw").omits("to roll back")
		p.run(later, "diff -f - --fleet edge --exit-code").exits(cli.ExitDone)
	}
}

func TestAtomicNeedsARollback(t *testing.T) {
	t.Parallel()
	p, _, bad := stableSite(t)
	p.ending(fsmpb.RolloutVerdict_PAUSE).run(bad, "apply -f - --fleet edge --atomic").exits(cli.ExitWait).
		complains("--atomic reverted nothing", revertEndpoints)
	p.run(bad, "diff -f - --fleet edge --exit-code").exits(cli.ExitDone)
	p.run(bad, "apply -f - --fleet edge --atomic --dry-run").exits(cli.ExitUsage)
}

// An interrupted job reverts nothing, but its rerun does.
func TestAtomicAfterAnInterrupt(t *testing.T) {
	t.Parallel()
	p, good, bad := stableSite(t)
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	var out strings.Builder
	args := []string{"--server", p.at("/rollout", interrupt).server, "--token", p.token, "apply", "-f", "-", "--fleet", "edge", "--atomic"}
	code := run(ctx, args, strings.NewReader(bad), &out, &out)
	(&result{t: t, code: code, stderr: out.String()}).exits(cli.ExitFailed).complains("interrupted", "--atomic reverted nothing", revertEndpoints)
	p.ending(fsmpb.RolloutVerdict_FAIL).run(bad, "apply -f - --fleet edge --atomic").exits(cli.ExitRejected).
		prints("endpoints web: back to 1", "secret pw: back to 1")
	p.run(good, "diff -f - --fleet edge --exit-code").exits(cli.ExitDone)
}

func TestSeparateWritesAreNotAtomic(t *testing.T) {
	t.Parallel()
	p, _, bad := stableSite(t)
	p.behind(tooLarge).writesNothing(bad, "apply -f - --fleet edge --atomic").exits(cli.ExitFailed).complains("request limit")
	p.ending(fsmpb.RolloutVerdict_FAIL).behind(tooLarge).run(bad, "apply -f - --fleet edge --wait").exits(cli.ExitRejected).
		prints("endpoints web: back to 1").complains(revertSecret)
}

// If the revision stays, the version that was applied with it is the one to return to.
func TestFailedWaitKeepsTheRevisionsOwnWrites(t *testing.T) {
	t.Parallel()
	p, _, bad := stableSite(t)
	p.run(bad, "apply -f - --fleet edge").exits(cli.ExitDone)
	p.ending(fsmpb.RolloutVerdict_PAUSE).run(strings.Replace(bad, "port_value: 81", "port_value: 82", 1), "apply -f - --fleet edge --wait").
		exits(cli.ExitWait).complains("endpoints rollback web --to 2\n").omits("still live: secret")
}
