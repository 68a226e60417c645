package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/envoyfile"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// connected has proxies p1, p2 and so on in the fleet edge.
func (l *singleNode) connected(t *testing.T, n int) {
	t.Helper()
	reports := &fsmpb.ReportProxies{Node: "cp-0", NodeStart: 1, Batch: 1}
	for i := 1; i <= n; i++ {
		reports.Reports = append(reports.Reports, &fsmpb.ProxyReport{
			Tenant: "default", Id: fmt.Sprint("p", i), Stream: uint64(i), Report: &fsmpb.ProxyReport_Connected_{Connected: &fsmpb.ProxyReport_Connected{
				Fleet: "edge", Peer: "10.0.0.9:1", Protocol: "delta",
			}},
		})
		l.proxies = append(l.proxies, &fsmpb.ProxySync{Proxy: fmt.Sprint("p", i), State: fsmpb.ProxySync_SYNCED, Revision: 9})
	}
	l.apply(t, &fsmpb.Command{Op: &fsmpb.Command_ReportProxies{ReportProxies: reports}})
}

func (l *singleNode) apply(t *testing.T, c *fsmpb.Command) {
	t.Helper()
	if r, err := l.Propose(t.Context(), c); err != nil || r.GetCode() != "" || r.GetUnchanged() {
		t.Errorf("%v, %v", r, err)
	}
}

// verdict is the leader's about the present step of the last rollout.
func (l *singleNode) verdict(t *testing.T, action fsmpb.RolloutVerdict_Action, reason string) {
	t.Helper()
	r, _ := l.State().Rollout("default", "edge", 0)
	v := &fsmpb.RolloutVerdict{Tenant: "default", Fleet: "edge", To: r.GetTo(), Step: r.GetStep(), Action: action, Reason: reason, Proxies: r.GetSteps()[r.GetStep()].GetProxies()}
	if action == fsmpb.RolloutVerdict_FAIL {
		v.Proxy = "p1"
	}
	l.apply(t, &fsmpb.Command{By: "rollout", Op: &fsmpb.Command_StepRollouts{StepRollouts: &fsmpb.StepRollouts{Verdicts: []*fsmpb.RolloutVerdict{v}}}})
}

// The stable revision can be older than the change before the bad one.
func TestUndoSaysWhatItUndoes(t *testing.T) {
	t.Parallel()
	s, l := startAPI(t, "")
	quickstart := quickstart(t)
	ecpctl(t, s, "", "create", "fleet", "edge").exits(cli.ExitDone)
	l.connected(t, 4)
	ecpctl(t, s, quickstart, "apply", "-f", "-", "--fleet", "edge").exits(cli.ExitDone)
	l.verdict(t, fsmpb.RolloutVerdict_ADVANCE, "")
	for _, to := range []string{"2s", "3s"} {
		ecpctl(t, s, strings.Replace(quickstart, "connect_timeout: 1s", "connect_timeout: "+to, 1), "apply", "-f", "-", "--fleet", "edge", "-m", "now "+to).exits(cli.ExitDone)
	}
	ecpctl(t, s, "", "rollout", "undo", "--fleet", "edge", "--dry-run").exits(cli.ExitDone).
		prints("back to revision 1, which undoes:\n  3  ", "now 3s\n  2  ", "now 2s\n", "To undo only revision 3: ecpctl rollback --fleet edge --to 2 --strategy now")
}

// TestRollout follows changes through the rollouts of a fleet of four proxies. The test decides in the
// leader's place.
func TestRollout(t *testing.T) {
	t.Parallel()
	s, l := startAPI(t, "")
	quickstart := quickstart(t)
	slower := func(to string) string {
		return strings.Replace(quickstart, "connect_timeout: 1s", "connect_timeout: "+to, 1)
	}
	ecpctl(t, s, "", "create", "fleet", "edge").exits(cli.ExitDone)
	l.connected(t, 4)
	ecpctl(t, s, "", "rollout", "status", "--fleet", "edge").exits(cli.ExitFailed).complains("no_rollout")
	ecpctl(t, s, quickstart, "apply", "-f", "-", "--fleet", "edge").exits(cli.ExitDone)
	l.verdict(t, fsmpb.RolloutVerdict_ADVANCE, "")
	ecpctl(t, s, "", "get", "fleets").exits(cli.ExitDone).prints("STABLE  STATE", "edge  1         1       Healthy")
	ecpctl(t, s, "", "rollout", "undo", "--fleet", "edge").exits(cli.ExitFailed).complains("no stable revision before")

	ecpctl(t, s, slower("2s"), "apply", "-f", "-", "--fleet", "edge", "--strategy", "canary", "--dry-run").exits(cli.ExitDone).
		prints("for 4 connected proxies", "  steps: 1, 2, 4 proxies; ", " bytes per proxy")
	ecpctl(t, s, slower("2s"), "apply", "-f", "-", "--fleet", "edge", "--strategy", "canary").exits(cli.ExitDone)
	ecpctl(t, s, "", "rollout", "status", "--fleet", "edge").exits(cli.ExitDone).prints("fleet edge: revision 1 to 2, canary, Progressing", "1*")
	ecpctl(t, s, "", "rollout", "pause", "--fleet", "edge").exits(cli.ExitDone).prints("the rollout has paused")
	ecpctl(t, s, slower("2s"), "apply", "-f", "-", "--fleet", "edge", "--wait").exits(cli.ExitWait).
		complains("the rollout of revision 2 is paused: paused by anonymous")
	ecpctl(t, s, "", "rollout", "resume", "--fleet", "edge").exits(cli.ExitDone)
	ecpctl(t, s, "", "rollout", "promote", "--fleet", "edge", "--full").exits(cli.ExitDone)
	l.verdict(t, fsmpb.RolloutVerdict_ADVANCE, "")
	ecpctl(t, s, slower("2s"), "apply", "-f", "-", "--fleet", "edge", "--wait").exits(cli.ExitDone).prints("revision 2: 4 connected proxies, all synced")
	l.verdict(t, fsmpb.RolloutVerdict_BAKED, "")
	ecpctl(t, s, "", "rollout", "status", "--fleet", "edge", "--watch").exits(cli.ExitDone).prints("revision 2: Healthy")

	ecpctl(t, s, slower("3s"), "apply", "-f", "-", "--fleet", "edge").exits(cli.ExitDone)
	l.verdict(t, fsmpb.RolloutVerdict_FAIL, "no such filter")
	ecpctl(t, s, "", "rollout", "status", "--fleet", "edge", "--watch").exits(cli.ExitRejected).
		complains("revision 3 failed on proxy p1: no such filter", "3 proxies never received it", "rolled back to revision 2, which reverts revision 3")
	ecpctl(t, s, slower("3s"), "apply", "-f", "-", "--fleet", "edge").exits(cli.ExitRejected).complains("rejected_before", "no such filter", "--force")
	ecpctl(t, s, "", "rollout", "list", "--fleet", "edge").exits(cli.ExitDone).prints("2     3   Degraded  1        prove", "1     2   Healthy   4        canary")
	ecpctl(t, s, "", "history", "--kind", "rollout_moved").exits(cli.ExitDone).prints("revision 3, step 1 of 2, degraded, no such filter")

	// The failed change is undone already. What was good before it stays, until somebody names it.
	ecpctl(t, s, "", "rollout", "undo", "--fleet", "edge", "-m", "slow").exits(cli.ExitDone).
		prints("no difference, revision 4 stays").complains("the last change failed", "already rolled the fleet back to revision 2", "ecpctl rollback")
	ecpctl(t, s, "", "rollback", "--fleet", "edge", "--to", "1", "--strategy", "now").exits(cli.ExitDone).
		prints("fleet edge: revision 5, 1 change", "which reverts revisions 2 to 4")
	ecpctl(t, s, "", "rollout", "undo", "--fleet", "edge").exits(cli.ExitDone).prints("no difference, revision 5 stays").complains("already rolled the fleet back to revision 1", "ecpctl rollback")
	ecpctl(t, s, "", "get", "resources", "--fleet", "edge", "--type", "cluster", "web", "-o", "yaml").exits(cli.ExitDone).prints("connect_timeout: 1s")
	if r, _ := l.State().Rollout("default", "edge", 0); len(r.GetSteps()) != 1 {
		t.Errorf("undo takes %d steps", len(r.GetSteps()))
	}
	ecpctl(t, s, "", "rollout", "abort", "--fleet", "edge").exits(cli.ExitDone).prints("the newest revision is 6")
	ecpctl(t, s, "", "rollout", "retry", "--fleet", "edge").exits(cli.ExitDone).prints("has restarted; the newest revision is 7")

	ecpctl(t, s, "", "endpoints", "delete", "web").exits(cli.ExitFailed).complains("in_use", "--force")
	ecpctl(t, s, "", "endpoints", "delete", "web", "--force").exits(cli.ExitDone)
	ecpctl(t, s, slower("4s"), "apply", "-f", "-", "--fleet", "edge").exits(cli.ExitDone).complains("new endpoints of web immediately, but the change to cluster web is rolled out gradually")
}

func TestAbortKeepsTheEarlierChange(t *testing.T) {
	t.Parallel()
	s, l := startAPI(t, "")
	text := quickstart(t)
	ecpctl(t, s, "", "create", "fleet", "edge").exits(cli.ExitDone)
	l.connected(t, 1)
	for _, timeout := range []string{"1s", "2s", "3s"} {
		changed := strings.Replace(text, "connect_timeout: 1s", "connect_timeout: "+timeout, 1)
		ecpctl(t, s, changed, "apply", "-f", "-", "--fleet", "edge").exits(cli.ExitDone)
		l.verdict(t, fsmpb.RolloutVerdict_ADVANCE, "")
	}
	abort := []string{"rollout", "abort", "--fleet", "edge"}
	ecpctl(t, s, "", append(abort, "--dry-run")...).exits(cli.ExitDone).
		prints("would go back to revision 2, which reverts revision 3", "connect_timeout: 3s", "connect_timeout: 2s")
	ecpctl(t, s, "", append(abort, "--dry-run", "-o", "json")...).exits(cli.ExitDone).prints(`"restored": 2`, `"dry_run": true`)
	ecpctl(t, s, "", abort...).exits(cli.ExitDone).prints("the newest revision is 4", "rolled back to revision 2, which reverts revision 3")
	ecpctl(t, s, "", "get", "resources", "--fleet", "edge", "--type", "cluster", "web", "-o", "yaml").exits(cli.ExitDone).prints("connect_timeout: 2s")
	ecpctl(t, s, "", "rollout", "status", "--fleet", "edge").exits(cli.ExitDone).prints("rolled back to revision 2, which reverts revision 3")
	ecpctl(t, s, "", "rollout", "status", "--fleet", "edge", "-o", "json").exits(cli.ExitDone).prints(`"cause": "aborted"`, `"reverted": [`)
	ecpctl(t, s, "", abort...).exits(cli.ExitFailed).complains("no_rollout")
}

// A change that is superseded while somebody waits for it is followed by the newer one.
func TestWaitFollowsTheNewerRevision(t *testing.T) {
	t.Parallel()
	s, l := startAPI(t, "")
	text := quickstart(t)
	ecpctl(t, s, "", "create", "fleet", "edge").exits(cli.ExitDone)
	l.connected(t, 2)
	ecpctl(t, s, text, "apply", "-f", "-", "--fleet", "edge").exits(cli.ExitDone)
	l.verdict(t, fsmpb.RolloutVerdict_ADVANCE, "")
	waits := make(chan *result)
	go func() {
		waits <- ecpctl(t, s, strings.Replace(text, "1s", "2s", 1), "apply", "-f", "-", "--fleet", "edge", "--wait")
	}()
	testkit.Eventually(t, "the change is there", func() error {
		if f, _ := l.State().Fleet("default", "edge"); f.GetRevision() != 2 {
			return fmt.Errorf("revision %d", f.GetRevision())
		}
		return nil
	})
	ecpctl(t, s, strings.Replace(text, "1s", "3s", 1), "apply", "-f", "-", "--fleet", "edge").exits(cli.ExitDone)
	l.verdict(t, fsmpb.RolloutVerdict_FAIL, "no such filter")
	(<-waits).exits(cli.ExitRejected).complains("revision 3 failed on proxy p1: no such filter")
}

func TestPauseByARestoreIsExplained(t *testing.T) {
	t.Parallel()
	const reason = "a restore came in between"
	s := newCanned(t)
	s.on("GET /tenants/default/fleets/edge/rollout", 200, wire.Rollout{State: wire.RolloutPaused, Reason: reason})
	s.on("GET /tenants/default/fleets/edge", 200, wire.Fleet{State: wire.RolloutPaused, Reason: reason})
	ecpctl(t, s.url, "", "rollout", "status", "--fleet", "edge").prints(reason, "the restored backup")
	ecpctl(t, s.url, "", "fleets", "get", "edge").prints(reason, "the restored backup", "rollout resume")
	ecpctl(t, s.url, "", "fleets", "get", "edge", "-o", "json").prints(reason).omits("the restored backup")
}

func TestFleetsAdvisesPromotionAtAnApproval(t *testing.T) {
	t.Parallel()
	s := newCanned(t)
	s.on("GET /tenants/default/fleets/edge", 200, wire.Fleet{
		Name: "edge", Tenant: "default", State: wire.RolloutPaused, Reason: "waits for somebody to promote it", AwaitsApproval: true,
	})
	ecpctl(t, s.url, "", "fleets", "get", "edge").prints("ecpctl --tenant default rollout promote --fleet edge").omits("resume")
}

func TestPauseBesideAnotherJob(t *testing.T) {
	t.Parallel()
	clusterNamed := func(name string) string { return fmt.Sprintf(`{"@type": %s, name: %s}`, envoyfile.TypeCluster, name) }
	p := newPipeline(t)
	p.run(clusterNamed("first"), applyToEdge).exits(cli.ExitDone)
	p.spread()
	p.node.connected(t, 4)
	p.run(clusterNamed("risky"), applyToEdge).exits(cli.ExitDone)
	p.run("", "rollout pause --fleet edge --keep").exits(cli.ExitDone)
	p.run(clusterNamed("a"), applyToEdge+"--wait").exits(cli.ExitWait).complains("revision 3 is paused")
	p.run("", "rollout status --fleet edge").exits(cli.ExitDone).prints("Paused", "stay paused too, since revision 2")

	p.run("", "rollout resume --fleet edge").exits(cli.ExitDone)
	p.run("", "rollout pause --fleet edge").exits(cli.ExitDone)
	p.run(clusterNamed("b"), applyToEdge+"--dry-run").exits(cli.ExitDone).complains("whose rollout is paused")
	p.behind(tooLarge).writesNothing(clusterNamed("b")+endpointsDocument("b"), applyToEdge).exits(cli.ExitFailed).
		complains("whose rollout is paused")
	p.run(clusterNamed("b"), applyToEdge+"--force").exits(cli.ExitFailed).complains("revision 2 by", "ecpctl rollout resume --fleet edge")
	p.run("", "rollout resume --fleet edge").exits(cli.ExitDone)
	p.run(clusterNamed("b"), applyToEdge+"--strategy canary").exits(cli.ExitDone)
	p.run(clusterNamed("c"), applyToEdge).exits(cli.ExitFailed).complains("bake time", "--strategy now")
	p.run(clusterNamed("c"), applyToEdge+"--strategy now --fail-on-notice").exits(cli.ExitDone).
		complains("unfinished revision 4", "without the rest of its bake time")

	p.run("", "rollout abort --fleet edge").exits(cli.ExitDone)
	p.run("", "rollout retry --fleet edge --revision 2").exits(cli.ExitFailed).complains("revision 5, not 2")
	p.run("", "rollout retry --fleet edge --revision 5").exits(cli.ExitDone)
}
