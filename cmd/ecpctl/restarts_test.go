package main

import (
	"regexp"
	"testing"

	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// decide applies a verdict of the leader to the fleet edge.
func (p pipeline) decide(v *fsmpb.RolloutVerdict) {
	v.Tenant, v.Fleet = "default", "edge"
	verdicts := &fsmpb.StepRollouts{Verdicts: []*fsmpb.RolloutVerdict{v}}
	p.node.apply(p.t, &fsmpb.Command{By: "rollout", Op: &fsmpb.Command_StepRollouts{StepRollouts: verdicts}})
}

// giveRole gives the proxy p1 its first role, in which it accuses the revisions from first to last.
func (p pipeline) giveRole(role fsmpb.Experiment_Subject_Role, first, last uint64) {
	subject := &fsmpb.Experiment_Subject{Proxy: "p1", Role: role, FirstAccused: first, LastAccused: last}
	experiment := &fsmpb.Experiment{Version: 1, Subjects: []*fsmpb.Experiment_Subject{subject}}
	p.decide(&fsmpb.RolloutVerdict{Action: fsmpb.RolloutVerdict_EXPERIMENT, Experiment: experiment})
}

// openSite returns a fleet with two proxies, whose stable revision 1 has an unprotected site.
func openSite(t *testing.T) pipeline {
	t.Helper()
	p := newPipeline(t)
	p.run("", "create fleet edge").exits(cli.ExitDone)
	p.node.connected(t, 2)
	p.run("", "expose a.test 10.0.0.5:80 --no-tls").exits(cli.ExitDone)
	p.spread()
	return p
}

func TestStatusPrintsTheUndoOfASuspectedProtection(t *testing.T) {
	t.Parallel()
	for last, want := range map[uint64]string{2: "revert 2 --fleet edge", 3: "rollback --fleet edge --to 1"} {
		p := openSite(t)
		p.run("", "expose a.test --allow 10.0.0.0/8").exits(cli.ExitDone)
		p.run("", "expose b.test 10.0.0.6:80 --no-tls").exits(cli.ExitDone)
		p.spread()
		p.giveRole(fsmpb.Experiment_Subject_UNEXPLAINED, 2, last)
		status := p.run("", "status -o json").prints("critical", "removes a protection", "a.test / loses its allow list", want)

		command := regexp.MustCompile(`ecpctl ((revert|rollback) [^"]*)`).FindStringSubmatch(status.out)
		if command == nil {
			t.Fatalf("no command in %s", status.out)
		}
		if command[2] == "rollback" {
			status.prints("needs --force")
			p.run("", command[1]).exits(cli.ExitFailed).complains("would_open")
			command[1] += " --force"
		}
		p.run("", command[1]).exits(cli.ExitDone)
		p.run("", "status -o json").prints("undone").omits("critical")
	}
}

func TestWaitPrintsUnexplainedRestarts(t *testing.T) {
	t.Parallel()
	for name, accused := range map[string]uint64{"own revision": 3, "another revision": 2} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := openSite(t)
			p.run("", "expose b.test 10.0.0.6:80 --no-tls").exits(cli.ExitDone)
			got := p.at("/rollout", func() {
				p.spread()
				p.giveRole(fsmpb.Experiment_Subject_UNEXPLAINED, accused, accused)
				p.decide(&fsmpb.RolloutVerdict{To: 3, Action: fsmpb.RolloutVerdict_BAKED})
			}).run("", "expose a.test --allow 10.0.0.0/8 --wait=healthy").exits(cli.ExitDone)
			if accused == 3 {
				got.complains("critical: 1 proxy (p1) ", "revision 3 may be the cause", "ecpctl revert 3 --fleet edge")
			} else {
				got.omits("critical")
			}
		})
	}
}

func TestProxyDetailShowsRestarts(t *testing.T) {
	t.Parallel()
	p := openSite(t)
	p.run("", "expose b.test 10.0.0.6:80 --no-tls").exits(cli.ExitDone)
	p.spread()
	p.run("", "proxies get p1").exits(cli.ExitDone).omits("RESTARTED").omits("Role:")

	ended := &fsmpb.ProxyReport_Disconnected{Last: true, Offered: 2, Crashed: true}
	started := &fsmpb.ProxyReport_Connected{Fleet: "edge", Protocol: "delta"}
	reports := &fsmpb.ReportProxies{Node: "cp-0", NodeStart: 1, Batch: 2, Reports: []*fsmpb.ProxyReport{
		{Tenant: "default", Id: "p1", Stream: 1, Report: &fsmpb.ProxyReport_Disconnected_{Disconnected: ended}},
		{Tenant: "default", Id: "p1", Stream: 3, Report: &fsmpb.ProxyReport_Connected_{Connected: started}},
		{Tenant: "default", Id: "p1", Stream: 3, Report: &fsmpb.ProxyReport_Restarted_{Restarted: &fsmpb.ProxyReport_Restarted{}}},
	}}
	p.node.apply(t, &fsmpb.Command{Op: &fsmpb.Command_ReportProxies{ReportProxies: reports}})
	p.giveRole(fsmpb.Experiment_Subject_HELD, 2, 2)
	p.run("", "proxies get p1").exits(cli.ExitDone).prints("RESTARTED", "UPTIME", "crashed", "Role:", "held on revision 1")
}
