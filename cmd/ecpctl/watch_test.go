package main

import (
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/change"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// pendingAt makes one of the node's proxies stay at a revision.
func (l *singleNode) pendingAt(proxy int, revision uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.proxies[proxy].State = fsmpb.ProxySync_PENDING
	l.proxies[proxy].Revision = revision
}

// countingLooks returns a pipeline that counts how often a command reads a rollout.
func (p pipeline) countingLooks() (pipeline, *atomic.Int32) {
	looks := &atomic.Int32{}
	return p.behind(func(r *http.Request) wire.Code {
		if strings.HasSuffix(r.URL.Path, "/rollout") {
			looks.Add(1)
		}
		return ""
	}), looks
}

func TestEveryWriteFailsAfterARollback(t *testing.T) {
	t.Parallel()
	for line, stdin := range map[string]string{
		"apply -f -":                                siteFiles(t, 80, "3s"),
		"expose b.test 127.0.0.1:81 --no-tls":       "",
		"sites delete a.test":                       "",
		"sites apply -f -":                          "sites: {b.test: {targets: '127.0.0.1:81', no-tls: true}}",
		"resources delete listener edge --force":    "",
		"documents delete HTTPRoute/default/a.test": "",
		"rollback --to 1":                           "",
		"revert 2":                                  "",
		"rollout undo":                              "",
	} {
		t.Run(line, func(t *testing.T) {
			t.Parallel()
			p, _, _ := stableSite(t)
			p.run("", "expose a.test 127.0.0.1:80 --no-tls --strategy now").exits(cli.ExitDone)
			p.node.verdict(t, fsmpb.RolloutVerdict_ADVANCE, "")
			p.ending(fsmpb.RolloutVerdict_FAIL).run(stdin, line+" --fleet edge").exits(cli.ExitRejected).
				complains("revision 3 failed on proxy p1: as the test wants")
		})
	}
}

func TestRejectedApplyRestoresItsEndpoints(t *testing.T) {
	t.Parallel()
	p, _, bad := stableSite(t)
	r := p.ending(fsmpb.RolloutVerdict_FAIL).run(bad, "apply -f - --fleet edge -o json").exits(cli.ExitRejected).
		complains(revertSecret).omits(revertEndpoints)
	if got := decode[change.Result](r); got.Change.Revision != 2 || len(got.Leftovers) != 2 {
		t.Errorf("printed %s", r.out)
	}
	p.run(siteFiles(t, 80, "1s")+secretDocument("pw", "bad"), "diff -f - --fleet edge --exit-code").exits(cli.ExitDone)

	p.ending(fsmpb.RolloutVerdict_FAIL).run("", "rollout retry --fleet edge").exits(cli.ExitRejected).complains("revision 4 failed")
}

func TestRejectedApplyKeepsLaterEndpoints(t *testing.T) {
	t.Parallel()
	p, _, bad := stableSite(t)
	later := func() { p.run("", "endpoints put web 10.0.0.7:80") }
	p.ending(fsmpb.RolloutVerdict_FAIL).at("/rollback", later).run(bad, "apply -f - --fleet edge").exits(cli.ExitRejected).
		complains("not reverted: endpoints web")
	p.run("", "endpoints get web -o yaml").exits(cli.ExitDone).prints("10.0.0.7")
}

// TestWatchEndsWithTheFirstLook covers the changes that have not failed, and for which no response is due.
func TestWatchEndsWithTheFirstLook(t *testing.T) {
	t.Parallel()
	for want, c := range map[string]struct {
		strategy   string
		isAccepted bool
		isPaused   bool
	}{
		"2 connected proxies, all synced, not stable yet":    {isAccepted: true},
		"1 of 2 connected proxies synced; step 1 of 2 bakes": {strategy: "steps: [{proxies: 1, bake: 1h}, {percent: 100}]"},
		"step 1 of 2 needs approval":                         {strategy: "steps: [{proxies: 1, approval: true}, {percent: 100}]"},
		"the rollout is paused: as the test wants":           {isPaused: true},
	} {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
			p, _, next := stableSite(t)
			if c.strategy != "" {
				file := write(t, map[string]string{"strategy.yaml": c.strategy}) + "/strategy.yaml"
				p.run("", "create fleet edge --strategy-file "+file).exits(cli.ExitDone)
				p.node.outsideStep.Store(1)
			}
			if !c.isAccepted {
				p.node.pendingAt(1, 1)
			}
			watching, looks := p.countingLooks()
			if c.isPaused {
				watching = watching.ending(fsmpb.RolloutVerdict_PAUSE)
			}
			r := watching.run(next, "apply -f - --fleet edge").exits(cli.ExitDone)
			if !strings.Contains(r.out+r.stderr, want) || looks.Load() != 1 {
				t.Errorf("after %d looks:\n%s%s", looks.Load(), r.out, r.stderr)
			}
			p.run(next, "diff -f - --fleet edge --exit-code").exits(cli.ExitDone)
		})
	}
}

func TestNothingToWatch(t *testing.T) {
	t.Parallel()
	p, good, next := stableSite(t)
	p.node.pendingAt(1, 0)
	p, looks := p.countingLooks()
	p.run(good, "apply -f - --fleet edge").exits(cli.ExitDone)
	p.run(good, "apply -f - --fleet empty").exits(cli.ExitDone).prints("revision 1")
	p.run(next, "apply -f - --fleet edge --dry-run").exits(cli.ExitDone)
	p.run(next, "apply -f - --fleet edge --wait=false").exits(cli.ExitDone).prints("revision 2")
	p.run(good, "apply -f - --fleet edge --wait=0s").exits(cli.ExitDone).prints("revision 3")
	if n := looks.Load(); n != 0 {
		t.Errorf("the commands read the rollout %d times", n)
	}
}

// The first write cannot tell a hung proxy from a slow one. The next one can.
func TestHungProxyDelaysOneWrite(t *testing.T) {
	t.Parallel()
	p, good, next := stableSite(t)
	p.node.pendingAt(1, 1)
	p.run(next, "apply -f - --fleet edge").exits(cli.ExitDone).
		complains("revision 2: 1 of 2 connected proxies synced; 1 pending, such as p2", "ecpctl rollout status --fleet edge --watch")
	p, looks := p.countingLooks()
	p.run(good, "apply -f - --fleet edge").exits(cli.ExitDone).complains("revision 3: 1 of 2", "such as p2")
	if n := looks.Load(); n > 11 { // they are at least 100 ms apart
		t.Errorf("the second write read the rollout %d times", n)
	}
}

func TestUnwatchedWriteSaysSo(t *testing.T) {
	t.Parallel()
	p, _, next := stableSite(t)
	broken := p.behind(func(r *http.Request) wire.Code {
		if strings.HasSuffix(r.URL.Path, "/status") {
			return wire.CodeInternal
		}
		return ""
	})
	broken.run(next, "apply -f - --fleet edge").exits(cli.ExitDone).complains("cannot check whether the proxies accept revision 2")
}

func TestRejectionFailsAWriteThatIsHeld(t *testing.T) {
	t.Parallel()
	p, _, bad := stableSite(t)
	file := write(t, map[string]string{"strategy.yaml": "{steps: [{percent: 100}], on_failure: hold}"}) + "/strategy.yaml"
	p.run("", "create fleet edge --strategy-file "+file).exits(cli.ExitDone)
	reject := func() {
		verdict := &fsmpb.RolloutVerdict{
			Tenant: "default", Fleet: "edge", To: 2, Action: fsmpb.RolloutVerdict_FAIL,
			Proxies: 2, Rejected: 1, Proxy: "p1", Reason: "as the test wants",
		}
		step := &fsmpb.StepRollouts{Verdicts: []*fsmpb.RolloutVerdict{verdict}}
		p.node.apply(t, &fsmpb.Command{By: "rollout", Op: &fsmpb.Command_StepRollouts{StepRollouts: step}})
	}
	p.at("/rollout", reject).run(bad, applyToEdge).exits(cli.ExitRejected).
		complains("the rollout of revision 2 is paused", "as the test wants")
	p.run(bad, "diff -f - --fleet edge --exit-code").exits(cli.ExitDone) // the held revision keeps its endpoints
}

func TestProxyWithoutANodeDelaysNoWrite(t *testing.T) {
	t.Parallel()
	p, _, next := stableSite(t)
	p.node.mu.Lock()
	p.node.proxies = p.node.proxies[:1]
	p.node.mu.Unlock()
	p, looks := p.countingLooks()
	p.run(next, applyToEdge).exits(cli.ExitDone).complains("1 of 2", "such as p2, waiting for a report of node cp-0")
	if n := looks.Load(); n > 11 { // they are at least 100 ms apart
		t.Errorf("the write read the rollout %d times", n)
	}
}

func TestQueuedWriteSaysSo(t *testing.T) {
	t.Parallel()
	const fleet, reason = "GET /tenants/default/fleets/edge", "queued behind revision 12, which is at step 1 of 2"
	s := newCanned(t)
	s.on(applyRequest, http.StatusCreated, wire.Applied{Change: addedWeb()})
	s.on(fleet, http.StatusOK, wire.Fleet{Name: "edge", Revision: 13, Connected: 2})
	status := wire.FleetStatus{Revision: 13}
	status.Proxies.Connected = 2
	status.Proxies.Pending = 2
	s.on(fleet+"/status", http.StatusOK, status)
	var looks atomic.Int32
	s.onFunc(fleet+"/rollout", func(w http.ResponseWriter, _ *http.Request, _ []byte) {
		looks.Add(1)
		reply(w, http.StatusOK, wire.Rollout{
			To: 13, State: wire.RolloutProgressing, QueuedBehind: 12, Reason: reason,
			Step: 1, Steps: []wire.RolloutStep{{}, {Proxies: 2}},
		})
	})
	ecpctl(t, s.url, oneCluster, strings.Fields(applyToEdge)...).exits(cli.ExitDone).
		complains("revision 13: 0 of 2 connected proxies synced; " + reason)
	if n := looks.Load(); n != 1 {
		t.Errorf("the write read the rollout %d times", n)
	}
}
