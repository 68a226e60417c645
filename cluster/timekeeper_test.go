package cluster

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// clockedSites starts a cluster whose clocks a test can set.
func clockedSites(t *testing.T, count int, level uint32) ([]*site, map[*site]*skewedClock) {
	t.Helper()
	sites := newSites(t, count, nil)
	clocks := map[*site]*skewedClock{}
	for _, s := range sites {
		clocks[s] = &skewedClock{}
		s.deps.now = clocks[s].now
		s.deps.supports = level
	}
	upAll(sites)
	awaitReady(t, sites...)
	return sites, clocks
}

// wantCorrectLogTime fails if a node's log time is in the future.
func wantCorrectLogTime(t *testing.T, n *Node) {
	t.Helper()
	if ahead := time.Until(time.Unix(0, n.State().Stamp())); ahead > 0 {
		t.Errorf("the log time is %s in the future", ahead)
	}
}

// wantNeverRewound fails if the log time is, or has ever been, in the future.
func wantNeverRewound(t *testing.T, n *Node) {
	t.Helper()
	wantCorrectLogTime(t, n)
	if st := n.State(); st.MonotonicStamp() != st.Stamp() {
		t.Error("a wrong clock has stamped the log")
	}
}

func reportOn(t *testing.T, asked, subject *site) *fsmpb.NodeReport {
	t.Helper()
	report, err := asked.node.Report(t.Context())
	must(t, err)
	for _, node := range report.Nodes {
		if node.Id == subject.cfg.NodeID {
			return node
		}
	}
	t.Fatalf("%s is not in %v", subject.cfg.NodeID, report)
	return nil
}

// stampFuture moves the log time two hours ahead, as a cluster does whose clocks are all wrong.
func stampFuture(t *testing.T, sites []*site, clocks map[*site]*skewedClock) {
	t.Helper()
	for _, clock := range clocks {
		clock.set(2 * time.Hour)
	}
	propose(t, sites[0].node, "future")
	for _, clock := range clocks {
		clock.set(0)
	}
}

func TestNodeWithAWrongClockIsElected(t *testing.T) {
	simulated(t, func(t *testing.T) {
		sites, clocks := clockedSites(t, 3, fsm.SupportedLevel)
		old := leader(t, sites)
		survivors := others(sites, old)
		wrong := survivors[0] // the lowest id asks for votes first
		clocks[wrong].set(2 * time.Hour)
		term := old.node.Term()
		old.kill()
		propose(t, wrong.node, "after")
		if wrong.node.Term() < term+2 {
			t.Error("there was only one election, so the node with the wrong clock never led")
		}
		wantNeverRewound(t, wrong.node)
		if leader(t, sites) == wrong {
			t.Error("the node with the wrong clock leads")
		}
	})
}

func TestWrongClockAtAColdStart(t *testing.T) {
	simulated(t, func(t *testing.T) {
		sites, clocks := clockedSites(t, 3, fsm.SupportedLevel)
		for round := range 9 {
			for _, s := range sites {
				s.kill()
				clocks[s].set(0)
			}
			wrong := sites[round%3]
			clocks[wrong].set(2 * time.Hour)
			upAll(sites)
			propose(t, wrong.node, fmt.Sprint("round-", round))
			wantNeverRewound(t, wrong.node)
		}
	})
}

func TestLeaderWhoseClockJumpsHandsOver(t *testing.T) {
	for jump, want := range map[time.Duration]string{2 * time.Hour: "2h0m0s ahead of", -2 * time.Hour: "2h0m0s behind"} {
		t.Run(want, func(t *testing.T) {
			simulated(t, func(t *testing.T) {
				sites, clocks := clockedSites(t, 3, fsm.SupportedLevel)
				wrong := leader(t, sites)
				clocks[wrong].set(jump)
				proposeOnce(t, wrong.node, "after")
				wantNeverRewound(t, wrong.node)
				if leader(t, sites) == wrong {
					t.Error("the node with the wrong clock still leads")
				}
				for _, asked := range sites {
					for _, subject := range sites {
						got := reportOn(t, asked, subject)
						if got.Healthy != (subject != wrong) || subject == wrong && !strings.Contains(got.Reason, want) {
							t.Errorf("%s reports %v", asked.cfg.NodeID, got)
						}
					}
				}
			})
		})
	}
}

func TestTransferAvoidsAWrongClock(t *testing.T) {
	simulated(t, func(t *testing.T) {
		sites, clocks := clockedSites(t, 3, fsm.SupportedLevel)
		old := leader(t, sites)
		wrong, right := others(sites, old)[0], others(sites, old)[1]
		for range 2 { // either may be the first choice
			wrong, right = right, wrong
			clocks[wrong].set(2 * time.Hour)
			clocks[right].set(0)
			must(t, old.node.TransferLeadership(t.Context(), old.cfg.NodeID))
			term := leader(t, sites).node.Term()
			must(t, old.node.StepDown(t.Context()))
			propose(t, old.node, "to-"+right.cfg.NodeID)
			if got := leader(t, sites); got != right || got.node.Term() != term+1 {
				t.Errorf("%s leads in term %d, want %s in term %d", got.cfg.NodeID, got.node.Term(), right.cfg.NodeID, term+1)
			}
		}
	})
}

func TestNonVotersDoNotOutvoteTheVoters(t *testing.T) {
	simulated(t, func(t *testing.T) {
		sites := newSites(t, 7, func(i int, c *Config, d *Deps) {
			c.BootstrapExpect = 3
			c.Join = c.Join[:3]
			if i >= 3 {
				c.BootstrapExpect = 0
				c.NonVoter = true
				d.now = func() time.Time { return time.Now().Add(2 * time.Hour) }
			}
		})
		upAll(sites[:3])
		awaitReady(t, sites[:3]...)
		upAll(sites[3:])
		awaitReady(t, sites...)
		time.Sleep(time.Second) // the leader reads their clocks
		proposeOnce(t, sites[0].node, "after")
		if !reportOn(t, sites[0], sites[1]).Healthy || reportOn(t, sites[0], sites[6]).Healthy {
			t.Error("the status blames the voters")
		}
	})
}

// With two clocks, nothing tells which one is wrong. Writes continue in all four cases.
func TestOneOfTwoClocksIsWrong(t *testing.T) {
	for _, jump := range []time.Duration{2 * time.Hour, -2 * time.Hour} {
		for _, onLeader := range []bool{true, false} {
			t.Run(fmt.Sprint(jump, onLeader), func(t *testing.T) {
				simulated(t, func(t *testing.T) {
					sites, clocks := clockedSites(t, 3, fsm.SupportedLevel)
					lead := leader(t, sites)
					others(sites, lead)[0].kill()
					time.Sleep(2 * maxReadingAge)
					wrong := others(sites, lead)[0]
					if onLeader {
						wrong = lead
					}
					clocks[wrong].set(jump)
					time.Sleep(time.Second)
					propose(t, lead.node, "after")
					wantNeverRewound(t, lead.node)
					if got := reportOn(t, lead, wrong); got.Healthy || !strings.Contains(got.Reason, "which is wrong") {
						t.Errorf("got %v", got)
					}
				})
			})
		}
	}
}

func TestTwoClocksRewindTheLogTime(t *testing.T) {
	simulated(t, func(t *testing.T) {
		sites, clocks := clockedSites(t, 3, fsm.SupportedLevel)
		stampFuture(t, sites, clocks)
		others(sites, leader(t, sites))[0].kill()
		n := leader(t, sites).node
		time.Sleep(clockCheckInterval + 2*probeTimeout)
		wantCorrectLogTime(t, n) // even without a write
		proposeOnce(t, n, "after")
		if !hasTenant(n, "future") {
			t.Error("the write from the future is lost")
		}
	})
}

func TestSingleNodeNamesTheCommand(t *testing.T) {
	simulated(t, func(t *testing.T) {
		const command = `run "ecpctl cluster rewind-time"`
		sites, clocks := clockedSites(t, 1, fsm.SupportedLevel)
		s := sites[0]
		clocks[s].set(-5 * time.Minute)
		proposeOnce(t, s.node, "a-little-behind")
		if got := reportOn(t, s, s); !got.Healthy || !strings.Contains(strings.Join(got.Warnings, ""), command) {
			t.Errorf("got %v", got)
		}

		stampFuture(t, sites, clocks)
		s.kill()
		s.up()
		awaitReady(t, s)
		_, err := s.node.Propose(t.Context(), putTenant("refused"))
		if fsm.CodeOf(err) != fsm.CodeUnavailable || !strings.Contains(err.Error(), command) {
			t.Errorf("got %v", err)
		}
		if got := reportOn(t, s, s); got.Healthy || !strings.Contains(got.Reason, command) {
			t.Errorf("got %v", got)
		}
		if got := s.node.timekeeper.timeAhead().Round(time.Hour); got != 2*time.Hour {
			t.Errorf("the metric is %s", got)
		}
		applied(t, s.node, rewindTime())
		proposeOnce(t, s.node, "after")
		wantCorrectLogTime(t, s.node)
		if !hasTenant(s.node, "future") || !reportOn(t, s, s).Healthy {
			t.Errorf("after the rewind: %v", s.node.Health())
		}
	})
}

// A cluster that an earlier release has stamped with the future recovers through an upgrade.
func TestUpgradeWithALogTimeInTheFuture(t *testing.T) {
	simulated(t, func(t *testing.T) {
		sites, clocks := clockedSites(t, 3, fsm.LevelTime-1)
		stampFuture(t, sites, clocks)
		for _, s := range sites {
			s.kill()
			s.deps.supports = fsm.SupportedLevel
		}
		upAll(sites)
		awaitReady(t, sites...)
		n := sites[0].node
		proposeOnce(t, n, "after")
		wantCorrectLogTime(t, n)
	})
}

func TestSmallSkewIsOnlyReported(t *testing.T) {
	simulated(t, func(t *testing.T) {
		sites, clocks := clockedSites(t, 3, fsm.SupportedLevel)
		lead := leader(t, sites)
		clocks[lead].set(time.Minute)
		proposeOnce(t, lead.node, "after")
		testkit.Until(t, "the metric", func() bool { return lead.node.timekeeper.skew().Round(time.Second) == time.Minute })
		got := reportOn(t, others(sites, lead)[0], lead)
		if !got.Healthy || !got.Leader || !strings.Contains(strings.Join(got.Warnings, ""), "1m0s ahead of") {
			t.Errorf("got %v", got)
		}
	})
}

func TestJudgeTime(t *testing.T) {
	t.Parallel()
	const h = time.Hour
	for name, c := range map[string]struct {
		others   []time.Duration
		logAhead time.Duration
		steady   bool
		want     timeAction
	}{
		"alone, after a long pause":           {nil, -1000 * h, false, timeOK},
		"alone, behind the log":               {nil, h, true, timeAskOperator},
		"outvoted although steady":            {[]time.Duration{h, h}, 0, true, timeHandOver},
		"one wrong follower":                  {[]time.Duration{0, -h}, -5 * h, false, timeOK},
		"confirmed behind the log":            {[]time.Duration{0, h}, h, false, timeRewind},
		"the later of two":                    {[]time.Duration{-h}, -5 * h, false, timeHandOver},
		"the later of two, but steady":        {[]time.Duration{-h}, -5 * h, true, timeOK},
		"the other of two is behind the log":  {[]time.Duration{-h}, 0, false, timeOK},
		"two that differ, both behind":        {[]time.Duration{h}, 5 * h, false, timeAskOperator},
		"two against two, all behind the log": {[]time.Duration{0, h, h}, 5 * h, false, timeAskOperator},
		"three that differ, the middle one":   {[]time.Duration{-h, h}, 0, false, timeOK},
	} {
		e := timeEvidence{clocks: []serverClock{{serverID: "leader"}}, logAhead: c.logAhead, steady: c.steady, canRewind: true, tolerance: time.Minute}
		for i, offset := range c.others {
			e.clocks = append(e.clocks, serverClock{serverID: fmt.Sprint(i), offset: offset})
		}
		if got := e.judge().action; got != c.want {
			t.Errorf("%s: got action %d, want %d", name, got, c.want)
		}
	}
}
