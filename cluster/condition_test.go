package cluster

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/internal/diagnosis"
)

func TestDiagnoseExcusesOnlyShortOutages(t *testing.T) {
	simulated(t, func(t *testing.T) {
		finding := diagnosis.Finding{
			Code: diagnosis.ProxiesRefused, Cause: "expired", Proxy: diagnosis.Subject{Tenant: "acme", Fleet: "edge", Name: "p1"},
		}
		sites := newSites(t, 3, func(_ int, _ *Config, d *Deps) {
			d.Findings = func() []diagnosis.Finding { return []diagnosis.Finding{finding} }
		})
		upAll(sites)
		awaitReady(t, sites...)
		followers := others(sites, leader(t, sites))
		asked, stopped := followers[0], followers[1]
		id := stopped.node.NodeID()
		want := func(when string, restarting, reports bool) {
			t.Helper()
			_, nodes := asked.node.Diagnose(t.Context())
			if got := nodes[id]; got.Restarting != restarting || slices.Contains(got.Findings, finding) != reports {
				t.Errorf("%s: %+v", when, got)
			}
		}
		for range 2 { // each outage has its own grace period
			time.Sleep(5 * time.Second)
			want("while the node runs", false, true)
			stopped.kill()
			want("right after its stop", true, false)
			time.Sleep(restartGrace + 5*time.Second)
			want("after the grace period", false, false)
			stopped.up()
			awaitReady(t, stopped)
		}
	})
}

func TestDiagnoseRemembersOutagesAfterALeaderChange(t *testing.T) {
	simulated(t, func(t *testing.T) {
		sites := newSites(t, 3, func(int, *Config, *Deps) {})
		upAll(sites)
		awaitReady(t, sites...)
		time.Sleep(5 * time.Second)
		first := leader(t, sites)
		followers := others(sites, first)
		next, id := followers[0], followers[1].node.NodeID()
		followers[1].kill()
		time.Sleep(restartGrace + 10*time.Second)
		if err := first.node.transferAsLeader(t.Context(), ""); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		if report, nodes := next.node.Diagnose(t.Context()); report.Leader != next.node.NodeID() || nodes[id].Restarting {
			t.Errorf("under the leader %s: %+v", report.Leader, nodes[id])
		}
	})
}

// The follower on the slow link keeps the leader in office, but nothing commits without the other one.
func TestDiagnoseNoticesAnOutageWhileNothingCommits(t *testing.T) {
	simulated(t, func(t *testing.T) {
		w, sites := shapedSites(t, 3, nil)
		lead, dead := sites[0].node, sites[1]
		term := lead.Term()
		w.limit(2, slowRate)
		for i := range 10 {
			applied(t, lead, putRandom(fmt.Sprint("service-", i), 400<<10))
		}
		dead.kill()
		commit := lead.rt.Load().raft.CommitIndex()
		time.Sleep(restartGrace + 10*time.Second)
		if lead.Term() != term || !lead.IsLeader() || lead.rt.Load().raft.CommitIndex() != commit {
			t.Fatal("the leader was meant to stay, and to commit nothing")
		}
		if _, nodes := lead.Diagnose(t.Context()); nodes[dead.cfg.NodeID].Restarting {
			t.Error("the dead node is still excused")
		}
		reportsStall := func() bool {
			_, nodes := lead.Diagnose(t.Context())
			isStall := func(f diagnosis.Finding) bool { return f.Code == diagnosis.WritesStalled }
			return slices.ContainsFunc(nodes[lead.NodeID()].Findings, isStall)
		}
		if !reportsStall() {
			t.Error("the leader does not report that it commits nothing")
		}
		dead.up()
		awaitReady(t, dead)
		time.Sleep(5 * time.Second)
		if reportsStall() {
			t.Error("the leader still reports a stall, although a quorum is back")
		}
	})
}

func TestDiagnoseReportsBackupSettings(t *testing.T) {
	simulated(t, func(t *testing.T) {
		sites := newSites(t, 3, func(i int, c *Config, _ *Deps) {
			if i == 0 {
				c.BackupSettings = "/backups"
			}
		})
		upAll(sites)
		awaitReady(t, sites...)
		_, nodes := sites[1].node.Diagnose(t.Context())
		for _, s := range sites {
			if got := nodes[s.cfg.NodeID].BackupSettings; got == nil || *got != s.cfg.BackupSettings {
				t.Errorf("%s reports %v, want %q", s.cfg.NodeID, got, s.cfg.BackupSettings)
			}
		}
	})
}
