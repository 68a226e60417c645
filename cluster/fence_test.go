package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/cluster/clusterpb"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/test/short"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// clockOffsets are the errors of a recovered node's clock that must not change any verdict.
var clockOffsets = map[string]time.Duration{"right clock": 0, "clock ahead": 2 * time.Hour, "clock behind": -2 * time.Hour}

func (s *site) offsetClock(by time.Duration) {
	s.deps.now = func() time.Time { return time.Now().Add(by) }
}

// recoverAlone makes a stopped site the only voter, and returns the id of the recovery.
func recoverAlone(t *testing.T, s *site) string {
	t.Helper()
	return recoverSite(t, s, "", s.cfg.NodeID+"="+s.cfg.address()).ID
}

// asEarlierRelease leaves a recovered site with only what earlier releases know about a recovery.
func asEarlierRelease(t *testing.T, s *site) {
	t.Helper()
	must(t, os.RemoveAll(filepath.Join(s.cfg.DataDir, recordsFile)))
}

// copySite copies the data directory of a stopped site to a site with other ports.
func copySite(t *testing.T, s *site) *site {
	t.Helper()
	c := newSites(t, 1, func(_ int, c *Config, _ *Deps) {
		c.NodeID = s.cfg.NodeID
		c.Join = s.cfg.Join
		c.BootstrapExpect = 0
	})[0]
	must(t, os.CopyFS(c.cfg.DataDir, os.DirFS(s.cfg.DataDir)))
	return c
}

// clusterWithCopy starts a cluster, and copies the data directory of n1 during a restart.
func clusterWithCopy(t *testing.T, nodes int) (sites []*site, copied *site) {
	t.Helper()
	sites = newSites(t, nodes, nil)
	upAll(sites)
	awaitReady(t, sites...)
	time.Sleep(5 * time.Second)
	settled(t, sites, propose(t, sites[0].node, "before").Index)
	sites[0].kill()
	copied = copySite(t, sites[0])
	sites[0].up()
	awaitReady(t, sites...)
	time.Sleep(5 * time.Second)
	return sites, copied
}

func killAll(sites []*site) {
	for _, s := range sites {
		s.kill()
	}
}

func healthText(s *site) string { return strings.Join(s.node.Health().Reasons, "; ") }

// awaitFence waits until the sites name both decisions about a recovery, and checks that they refuse
// writes and strong reads.
func awaitFence(t *testing.T, recovery string, sites ...*site) {
	t.Helper()
	for _, s := range sites {
		join := fmt.Sprintf("mv %s %s.before-%s", s.cfg.DataDir, s.cfg.DataDir, recovery)
		resume := fmt.Sprintf("envoy-control-plane recover --data-dir %s --ignore %s --yes", s.cfg.DataDir, recovery)
		testkit.Eventually(t, s.cfg.NodeID+" is fenced", func() error {
			if text := healthText(s); !strings.Contains(text, join) || !strings.Contains(text, resume) {
				return fmt.Errorf("ready: %v, health: %q", s.node.Ready(), text)
			}
			return nil
		})
		if _, rest, _ := strings.Cut(healthText(s), "ecpctl backup"); !strings.Contains(rest, join) || !strings.Contains(rest, resume) {
			t.Errorf("the advice does not start with a backup: %s", healthText(s))
		}
		_, err := s.node.Propose(t.Context(), putTenant("fenced"))
		if fsm.CodeOf(err) != fsm.CodeUnavailable || !strings.Contains(err.Error(), recovery) {
			t.Errorf("a write on %s: %v", s.cfg.NodeID, err)
		}
		if _, err := s.node.ReadIndex(t.Context()); err == nil {
			t.Errorf("%s confirms a read", s.cfg.NodeID)
		}
	}
}

// neverServe checks for a while that the sites would serve no proxy, and run no job of the leader.
func neverServe(t *testing.T, sites ...*site) {
	t.Helper()
	for range 1000 {
		for _, s := range sites {
			if term, _ := s.node.Leadership(); term != 0 || s.node.Ready() || s.node.Stale() {
				t.Fatalf("%s: leads in term %d, ready %v, stale %v", s.cfg.NodeID, term, s.node.Ready(), s.node.Stale())
			}
		}
		time.Sleep(10 * time.Millisecond)
	}
}

// stayHealthy checks for a while that the running sites are ready, and then that they report no problem.
func stayHealthy(t *testing.T, sites []*site) {
	t.Helper()
	running := others(sites, nil)
	awaitReady(t, running...)
	for range 1000 {
		for _, s := range running {
			if !s.node.Ready() {
				t.Fatalf("%s is not ready: %s", s.cfg.NodeID, healthText(s))
			}
		}
		time.Sleep(10 * time.Millisecond)
	}
	for _, s := range running {
		proposeOnce(t, s.node, fmt.Sprint("at", time.Now().UnixNano(), s.cfg.NodeID))
		report, err := s.node.Report(t.Context())
		must(t, err)
		for _, r := range report.Nodes {
			if r.Reachable && !r.Healthy {
				t.Errorf("%s reports about %s: %s", s.cfg.NodeID, r.Id, r.Reason)
			}
		}
	}
}

func TestReturningNodesFormNoSecondCluster(t *testing.T) {
	for name, earlierRelease := range map[string]bool{"this release": false, "recovered by an earlier release": true} {
		t.Run(name, func(t *testing.T) {
			simulated(t, func(t *testing.T) {
				d := newDisaster(t, 3, 1)
				one := d.survivors[0]
				recovery := recoverAlone(t, one)
				if earlierRelease {
					asEarlierRelease(t, one)
				}
				one.up()
				awaitReady(t, one)
				propose(t, one.node, "allow list")

				for _, s := range d.lost {
					s.cfg.StaleAfter = time.Second
					s.up()
				}
				neverServe(t, d.lost...)
				awaitFence(t, recovery, d.lost...)
				report, err := one.node.Report(t.Context())
				must(t, err)
				for _, text := range []string{healthText(one), strings.Join(report.Nodes[0].Warnings, "; ")} {
					if strings.Count(text, "--ignore "+recovery) != 2 {
						t.Errorf("the recovered node says: %s", text)
					}
				}
				if !report.Nodes[0].Healthy {
					t.Errorf("the recovered node is unhealthy: %s", report.Nodes[0].Reason)
				}

				t.Log("the fence survives a restart while the recovered node is down")
				one.kill()
				killAll(d.lost)
				upAll(d.lost)
				neverServe(t, d.lost...)
				awaitFence(t, recovery, d.lost...)
				if !hasTenant(d.lost[0].node, "t19") {
					t.Error("a backup of a fenced node would lack its state")
				}

				t.Log("with empty data directories, the nodes join the recovered cluster")
				one.up()
				for _, s := range d.lost {
					s.kill()
					s.wipe()
					s.up()
				}
				awaitReady(t, d.lost...)
				if !hasTenant(d.lost[0].node, "allow list") {
					t.Error("a node has not joined the recovered cluster")
				}
				testkit.Until(t, "the warnings end", func() bool { return healthText(one) == "" })
			})
		})
	}
}

// The returning nodes have had a quorum for a long time, but not during the recovery. They do not know
// the address of the recovered node, so it has to tell them.
func TestNodesThatLearnOfARecoveryLateAreFenced(t *testing.T) {
	for name, offset := range short.Cases(clockOffsets) {
		t.Run(name, func(t *testing.T) {
			simulated(t, func(t *testing.T) {
				d := newDisaster(t, 3, 1)
				moved := copySite(t, d.survivors[0])
				moved.cfg.Join = nil
				moved.offsetClock(offset)
				recovery := recoverAlone(t, moved)
				upAll(d.lost)
				awaitReady(t, d.lost...)
				time.Sleep(time.Minute)
				propose(t, d.lost[0].node, "second cluster")

				moved.up()
				awaitFence(t, recovery, d.lost...)
				time.Sleep(time.Second) // Raft restarts
				neverServe(t, d.lost...)
			})
		})
	}
}

func TestFenceSpreadsToNodesThatCannotReachTheRecoveredCluster(t *testing.T) {
	simulated(t, func(t *testing.T) {
		d := newDisaster(t, 3, 1)
		one := d.survivors[0]
		recovery := recoverAlone(t, one)
		one.up()
		d.lost[0].up()
		awaitFence(t, recovery, d.lost[0])
		time.Sleep(time.Second)
		if _, starting := d.lost[0].node.Starting(); starting {
			t.Error("the API of a fenced node waits for a quorum")
		}
		one.kill()
		d.lost[1].cfg.StaleAfter = time.Second
		d.lost[1].up()
		neverServe(t, d.lost...)
		awaitFence(t, recovery, d.lost[1])
	})
}

// The only voter needs no other node for its quorum.
func TestSingleNodeIsFenced(t *testing.T) {
	simulated(t, func(t *testing.T) {
		sites, copied := clusterWithCopy(t, 1)
		sites[0].kill()
		recovery := recoverAlone(t, copied)
		copied.up()
		sites[0].up()
		awaitFence(t, recovery, sites[0])
		time.Sleep(time.Second) // Raft restarts
		neverServe(t, sites[0])
		must(t, IgnoreRecovery(sites[0].cfg.DataDir, recovery, false))
		stayHealthy(t, sites)
	})
}

func TestOperatorDeclaresARecoveryATrial(t *testing.T) {
	simulated(t, func(t *testing.T) {
		d := newDisaster(t, 3, 1)
		one := d.survivors[0]
		recovery := recoverAlone(t, one)
		one.up()
		upAll(d.lost)
		awaitFence(t, recovery, d.lost...)

		dir := d.lost[0].cfg.DataDir
		for want, err := range map[string]error{
			"is not waiting for a decision": IgnoreRecovery(dir, "../other", false),
			"of the original cluster":       IgnoreRecovery(one.cfg.DataDir, recovery, false),
			"is not the data directory":     IgnoreRecovery(t.TempDir(), recovery, false),
		} {
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want %q", err, want)
			}
		}
		must(t, IgnoreRecovery(dir, recovery, true))
		neverServe(t, d.lost...)

		t.Log("one decision is enough, and it survives a restart")
		must(t, IgnoreRecovery(dir, recovery, false))
		stayHealthy(t, d.lost)
		must(t, IgnoreRecovery(dir, recovery, false))
		killAll(d.lost)
		upAll(d.lost)
		stayHealthy(t, d.lost)
		if text := healthText(one); !strings.Contains(text, "treats recovery "+recovery+" as a trial") {
			t.Errorf("the recovered node says: %s", text)
		}

		t.Log("it does not cover another recovery")
		one.kill()
		killAll(d.lost)
		again := recoverAlone(t, d.lost[0])
		upAll(d.lost)
		awaitFence(t, again, d.lost[1])
	})
}

func TestClusterWithAQuorumIgnoresATrial(t *testing.T) {
	variants := map[string]func(*testing.T, *site){"recovered by an earlier release": asEarlierRelease}
	for name, offset := range clockOffsets {
		variants[name] = func(_ *testing.T, s *site) { s.offsetClock(offset) }
	}
	for name, vary := range short.Cases(variants) {
		t.Run(name, func(t *testing.T) {
			simulated(t, func(t *testing.T) {
				sites, copied := clusterWithCopy(t, 3)
				recoverAlone(t, copied)
				vary(t, copied)
				copied.up()
				stayHealthy(t, sites)
				for _, s := range sites {
					s.kill()
					s.up()
					awaitReady(t, s)
				}
				stayHealthy(t, sites)
				killAll(sites)
				upAll(sites)
				stayHealthy(t, sites)

				t.Log("a new node joins the original cluster")
				last := propose(t, sites[0].node, "original")
				fresh := newSites(t, 1, func(_ int, c *Config, _ *Deps) {
					c.NodeID = "n9"
					c.Join = sites[0].cfg.Join
					c.BootstrapExpect = 0
				})[0]
				fresh.up()
				awaitReady(t, fresh)
				if !hasTenant(fresh.node, "original") || fresh.node.State().Index() < last.Index {
					t.Error("it has joined the copy")
				}
			})
		})
	}
}

// The copy is older than the current quorum, so only the age of the recovery shows that it is a trial.
func TestTrialOnAnOldCopyIsIgnored(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		t.Run(fmt.Sprint(nodes, " nodes"), func(t *testing.T) {
			simulated(t, func(t *testing.T) {
				sites, copied := clusterWithCopy(t, nodes)
				killAll(sites)
				time.Sleep(time.Hour)
				for i, s := range sites {
					s.offsetClock(3*time.Hour + time.Duration(i)*time.Second)
					s.up()
				}
				awaitReady(t, sites...)
				time.Sleep(5 * time.Second)
				recoverAlone(t, copied)
				copied.up()
				stayHealthy(t, sites)
			})
		})
	}
}

func TestTrialIsIgnoredAfterARollingRestart(t *testing.T) {
	simulated(t, func(t *testing.T) {
		sites, copied := clusterWithCopy(t, 3)
		recoverAlone(t, copied)
		for _, s := range sites {
			s.kill()
			s.up()
			awaitReady(t, s)
		}
		copied.up()
		stayHealthy(t, sites)
	})
}

// A node that was down during a trial needs no operator if the other nodes kept the quorum.
func TestReturningNodeAdoptsTheVerdictOfItsCluster(t *testing.T) {
	simulated(t, func(t *testing.T) {
		sites, copied := clusterWithCopy(t, 3)
		sites[2].kill()
		recovery := recoverAlone(t, copied)
		copied.up()
		stayHealthy(t, sites)
		killAll(sites)
		sites[2].up()
		awaitFence(t, recovery, sites[2])
		sites[1].up()
		stayHealthy(t, sites)
	})
}

// A recovered cluster lacks its former members, which must not conclude that they were removed.
func TestRecoveryRemovesNoNode(t *testing.T) {
	simulated(t, func(t *testing.T) {
		d := newDisaster(t, 3, 1)
		one, lost := d.survivors[0], d.lost[0]
		recoverAlone(t, one)
		one.up()
		awaitReady(t, one)
		lost.up()
		time.Sleep(10 * time.Second)
		if reason := lost.node.Removed(); reason != "" {
			t.Error(reason)
		}
	})
}

func TestSuspendedClusterHasNotKeptItsQuorum(t *testing.T) {
	simulated(t, func(t *testing.T) {
		var span quorumSpan
		span.confirm(time.Now(), 5, nil)
		time.Sleep(maxQuorumGap + time.Second)
		missed := &missedRecovery{notice: &clusterpb.RecoveryNotice{LastTerm: 5}, at: time.Now(), heard: time.Now()}
		time.Sleep(time.Second)
		span.confirm(time.Now(), 5, nil) // the leader resumes in its term
		if got := missed.judge(evidence{now: time.Now(), span: span.get(time.Now())}); got != verdictFence {
			t.Errorf("verdict %d", got)
		}
	})
}

func TestFenceIgnoresUnrelatedNotices(t *testing.T) {
	const recovery = "0123456789abcdef"
	f, err := newFence(&identity{dir: t.TempDir(), id: &clusterpb.Identity{ClusterId: "c"}}, time.Now())
	must(t, err)
	f.hear([]*clusterpb.RecoveryNotice{
		{Id: "fedcba9876543210", ClusterId: "other"},
		{Id: "fedcba9876543210", ClusterId: "c", Earlier: []string{recovery}},
		{Id: "../not an id", ClusterId: "c"},
		{Id: recovery, ClusterId: "c"},
	}, time.Now())
	if got := f.missedIDs(); !slices.Equal(got, []string{recovery}) {
		t.Errorf("missed recoveries: %v", got)
	}
}

func TestCorruptRecoveryRecordsStopTheNode(t *testing.T) {
	s := newSites(t, 1, nil)[0]
	must(t, os.WriteFile(filepath.Join(s.cfg.DataDir, recordsFile), []byte("{"), 0o600))
	if _, err := New(s.cfg, s.deps); err == nil || !strings.Contains(err.Error(), "delete the file") {
		t.Errorf("got %v", err)
	}
}
