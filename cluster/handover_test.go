package cluster

import (
	"fmt"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/cluster/clusterpb"
	"github.com/org/envoy-control-plane/cluster/internal/placement"
)

// electFirst makes the first host the leader, as an election would.
func (s *simulation) electFirst() error {
	return until("n0 leads", func() bool {
		if n := s.leaderNode(); n != nil {
			_ = n.transferAsLeader(s.hosts[0].node.ctx, "n0") // until repeats a failed attempt
		}
		return s.leads(0)
	})
}

// takesOver checks that a host becomes the leader within an interval.
func (s *simulation) takesOver(host int, earliest, latest time.Duration) error {
	began := time.Now()
	if err := until(s.hosts[host].id+" leads", func() bool { return s.leads(host) }); err != nil {
		return err
	}
	if took := time.Since(began); took < earliest || took > latest {
		return fmt.Errorf("%s took over after %s, want %s to %s", s.hosts[host].id, took, earliest, latest)
	}
	return nil
}

func TestPreferredLeaderTakesOverAfterAHealthyMinute(t *testing.T) {
	plan, layout := regionalPlan("- -* -")
	scenarioWith(t, plan, func(s *simulation) error {
		return inOrder(
			s.electFirst,
			func() error { return s.staysQuiet(40 * time.Second) },
			func() error { return layout.restartAs(s, 1, "-*") },
			func() error { return s.takesOver(1, time.Minute, 70*time.Second) },
			func() error { return layout.restartAs(s, 2, "-*") },
			func() error { return s.staysQuiet(80 * time.Second) },
		)
	})
}

func TestPreferenceRespectsATransferUntilTheNextElection(t *testing.T) {
	for name, target := range map[string]int{"to the leader": 0, "to a follower": 2} {
		t.Run(name, func(t *testing.T) {
			plan, _ := regionalPlan("- -* -")
			scenarioWith(t, plan, func(s *simulation) error {
				asked := s.hosts[1].node
				return inOrder(
					s.electFirst,
					func() error { return asked.node.TransferLeadership(asked.ctx, s.hosts[target].id) },
					func() error { return s.staysQuiet(80 * time.Second) },
					func() error { return s.leaderNode().transferAsLeader(asked.ctx, s.hosts[2-target].id) },
					func() error {
						if asked.node.TransferLeadership(asked.ctx, "unknown") == nil {
							return errTest
						}
						return s.takesOver(1, 55*time.Second, 70*time.Second) // a failed transfer chooses nobody
					},
				)
			})
		})
	}
}

func TestLeaderWithACutLinkHandsOver(t *testing.T) {
	plan, _ := regionalPlan("- - -")
	scenarioWith(t, plan, func(s *simulation) error {
		if err := s.electFirst(); err != nil {
			return err
		}
		s.cutBetween([]string{"n0"}, []string{"n2"}, true)
		return inOrder(
			func() error { return s.takesOver(1, 20*time.Second, 35*time.Second) },
			func() error { return s.writeAt(s.hosts[2], "through-the-far-node") },
			func() error { return s.staysQuiet(time.Minute) },
		)
	})
}

// The preferred node must not get the leadership back while its link is cut.
func TestCutLinkOutranksPreference(t *testing.T) {
	plan, _ := regionalPlan("a* b c c c")
	scenarioWith(t, plan, func(s *simulation) error {
		if err := inOrder(func() error { return s.awaitVotersIn("a b c") }, s.electFirst); err != nil {
			return err
		}
		nonVoter := []string{"n4"}
		s.cutBetween([]string{"n0"}, nonVoter, true)
		return inOrder(
			func() error {
				return until("n0 hands over", func() bool { return s.leaderNode() != nil && !s.leads(0) })
			},
			func() error { return s.staysQuiet(80 * time.Second) },
			func() error {
				s.cutBetween([]string{"n0"}, nonVoter, false)
				return s.takesOver(0, 55*time.Second, 75*time.Second)
			},
		)
	})
}

func TestNoHandoverWithoutEvidence(t *testing.T) {
	for name, fault := range map[string]func(s *simulation) (end func()){
		"a dead node": func(s *simulation) func() { return s.down((*simHost).crash, s.hosts[4]) },
		"a flapping link": func(s *simulation) func() {
			return s.flap([]string{"n0"}, []string{"n4"}, 15*time.Second)
		},
		"each voter lacks a link": func(s *simulation) func() {
			s.cutBetween([]string{"n0", "n1"}, []string{"n4"}, true)
			s.cutBetween([]string{"n2"}, []string{"n3"}, true)
			return func() {}
		},
	} {
		t.Run(name, func(t *testing.T) {
			plan, _ := regionalPlan("- - - - -")
			plan.configure = nil // no voter is replaced
			scenarioWith(t, plan, func(s *simulation) error {
				if err := s.electFirst(); err != nil {
					return err
				}
				defer fault(s)()
				return s.staysQuiet(70 * time.Second)
			})
		})
	}
}

// Each period is long enough for a handover in both directions.
func TestHandoversBecomeRareWhileALinkFlaps(t *testing.T) {
	plan, _ := regionalPlan("-* - -")
	scenarioWith(t, plan, func(s *simulation) error {
		if err := s.electFirst(); err != nil {
			return err
		}
		term := s.leaderNode().Term()
		defer s.flap([]string{"n0"}, []string{"n2"}, 75*time.Second)()
		time.Sleep(10 * time.Minute)
		if handovers := s.hosts[1].node.node.Term() - term; handovers < 3 || handovers > 5 {
			return fmt.Errorf("%d handovers in four periods", handovers)
		}
		return nil
	})
}

func TestHandoverHistory(t *testing.T) {
	var leader, successor handoverHistory
	now := time.Now()
	if leader.message(1, now) != nil {
		t.Error("an empty history is sent")
	}
	for i, delay := range []time.Duration{0, 30 * time.Second, time.Minute, 2 * time.Minute, 4 * time.Minute, 4 * time.Minute} {
		if i > 0 && leader.admit(cutLink(), now.Add(delay-time.Second)) {
			t.Errorf("handover %d is admitted early", i)
		}
		now = now.Add(delay)
		if !leader.admit(cutLink(), now) {
			t.Errorf("handover %d is not admitted after %s", i, delay)
		}
	}
	older := leader.message(1, now)
	leader.choose(2)
	for _, m := range []*clusterpb.HandoverHistory{leader.message(1, now), older, nil} {
		successor.follow(m, now)
	}
	if !successor.isChosen(2) || successor.isChosen(3) || successor.admit(preference(), now.Add(31*time.Minute)) {
		t.Errorf("the successor has %v", successor.message(2, now))
	}
	now = now.Add(forgetHandoversAfter)
	if !successor.admit(preference(), now) || !successor.admit(preference(), now.Add(time.Minute)) {
		t.Error("the delays do not start over")
	}
}

func TestFitToLead(t *testing.T) {
	fit := func(change func(candidate, other *clusterpb.NodeInfo)) bool {
		candidate, other := &clusterpb.NodeInfo{Ready: true}, &clusterpb.NodeInfo{}
		change(candidate, other)
		s := placement.Server{ServerID: "candidate", Voter: true, Willing: true, Alive: true, CaughtUp: true}
		return isFitToLead(s, "leader", map[string]*clusterpb.NodeInfo{"candidate": candidate, "other": other})
	}
	if !fit(func(_, o *clusterpb.NodeInfo) { o.Unreachable = []string{"candidate", "leader"} }) {
		t.Error("a node that can connect to nobody prevents a handover")
	}
	for name, change := range map[string]func(candidate, other *clusterpb.NodeInfo){
		"not ready":           func(c, _ *clusterpb.NodeInfo) { c.Ready = false },
		"degraded":            func(c, _ *clusterpb.NodeInfo) { c.Reason = "slow" },
		"draining":            func(c, _ *clusterpb.NodeInfo) { c.Draining = true },
		"full disk":           func(c, _ *clusterpb.NodeInfo) { c.DiskFull = true },
		"unreadable snapshot": func(c, _ *clusterpb.NodeInfo) { c.SnapshotUnreadable = true },
		"behind a firewall":   func(_, o *clusterpb.NodeInfo) { o.Unreachable = []string{"candidate"} },
	} {
		if fit(change) {
			t.Errorf("%s: the voter is fit", name)
		}
	}
}

// An older voter responds to a survey as to any probe, and names no servers.
func TestOnlyConsecutiveResponsesAreEvidence(t *testing.T) {
	began := time.Now()
	round := &probeRound{
		statuses: []placement.Server{{ServerID: "leader"}, {ServerID: "voter"}, {ServerID: "far", Silent: time.Hour}},
		infos:    map[string]*clusterpb.NodeInfo{"leader": {}, "voter": {}},
		fitSince: map[string]time.Time{"voter": began},
	}
	all := []string{"leader", "voter", "far"}
	for name, c := range map[string]struct {
		halfway []string
		want    string
	}{
		"always all":      {all, "voter"},
		"silent once":     {nil, ""},
		"one missed":      {all[1:], ""},
		"nothing to gain": {all[:2], ""},
	} {
		var evidence successorEvidence
		for i := range 11 {
			reached := all
			if i == 5 {
				reached = c.halfway
			}
			at := began.Add(time.Duration(i) * surveyEvery)
			evidence.add(survey{at: at, reached: map[string][]string{"voter": reached}}, round, round)
		}
		if got := evidence.bridge(round); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
