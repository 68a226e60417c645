package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/org/envoy-control-plane/cluster/internal/placement"
	"github.com/org/envoy-control-plane/internal/test/short"
	"github.com/org/envoy-control-plane/internal/wait"
)

// simLayout has one word per host: its region, or "-" for none, and then "*" for a preferred
// leader. A change takes effect when the host restarts.
type simLayout struct {
	mu    sync.Mutex
	words []string
}

// regionalPlan returns a plan without faults, with the timers of the real program.
func regionalPlan(words string) (simPlan, *simLayout) {
	l := &simLayout{words: strings.Fields(words)}
	p := simPlan{hosts: len(l.words), founders: len(l.words), timers: Timers{Commit: time.Second}, configure: l.configure}
	useProbe(&p.timers)
	return p, l
}

func (l *simLayout) configure(host int, c *Config) {
	l.mu.Lock()
	defer l.mu.Unlock()
	c.Region = strings.Trim(l.words[host], "-*")
	c.PreferLeader = strings.HasSuffix(l.words[host], "*")
	c.ReplaceAfter = 30 * time.Second
}

// restartAs restarts a host with other settings, and waits until it is ready.
func (l *simLayout) restartAs(s *simulation, host int, word string) error {
	l.mu.Lock()
	l.words[host] = word
	l.mu.Unlock()
	s.down((*simHost).leave, s.hosts[host])()
	return until("the node is ready", s.hosts[host].node.node.Ready)
}

// leaderNode returns the node that leads in the highest term, nil for none.
func (s *simulation) leaderNode() (found *Node) {
	for _, h := range s.hosts {
		if x := s.net.at(h.id); x != nil && x.node.IsLeader() && (found == nil || x.node.Term() > found.Term()) {
			found = x.node
		}
	}
	return found
}

func (s *simulation) leads(host int) bool {
	n := s.leaderNode()
	return n != nil && n.NodeID() == s.hosts[host].id
}

// voterRegions returns the sorted regions of the leader's voters, by their settings.
func (s *simulation) voterRegions() string {
	n := s.leaderNode()
	if n == nil {
		return "no leader"
	}
	var regions []string
	for _, id := range voterIDs(n.rt.Load().servers()) {
		regions = append(regions, cmp.Or(s.hosts[slices.Index(s.ids(), nodeOf(id))].config().Region, "-"))
	}
	slices.Sort(regions)
	return strings.Join(regions, " ")
}

func (s *simulation) awaitVotersIn(regions string) error {
	if err := until("the voters are in "+regions, func() bool { return s.voterRegions() == regions }); err != nil {
		return fmt.Errorf("%w; they are in %s", err, s.voterRegions())
	}
	return nil
}

// staysQuiet checks that neither the term nor the Raft configuration changes for some time.
func (s *simulation) staysQuiet(d time.Duration) error {
	n := s.leaderNode()
	if n == nil {
		return errors.New("there is no leader")
	}
	servers := func() []raft.Server { return n.rt.Load().servers() }
	term, before := n.Term(), servers()
	for began := time.Now(); time.Since(began) < d; time.Sleep(100 * time.Millisecond) {
		if n.Term() != term || !n.IsLeader() || !slices.Equal(servers(), before) {
			return fmt.Errorf("after %s, term %d with %v became %d with %v", time.Since(began), term, before, n.Term(), servers())
		}
	}
	return nil
}

// cutBetween cuts or restores the links between two groups of hosts.
func (s *simulation) cutBetween(a, b []string, cut bool) {
	s.net.change(linksBetween(a, b), func(w *simWeather) { w.cut = cut })
}

// inOrder runs steps until one fails.
func inOrder(steps ...func() error) error {
	for i, step := range steps {
		if err := step(); err != nil {
			return fmt.Errorf("step %d: %w", i+1, err)
		}
	}
	return nil
}

// A new leader has never seen the lost node, and must know its region from the replicated state.
// Otherwise, it would see two regions, and promote two more nodes in the first.
func TestRegionOfALostNodeIsRemembered(t *testing.T) {
	plan, _ := regionalPlan("a a a a b c")
	scenarioWith(t, plan, func(s *simulation) error {
		if err := s.awaitVotersIn("a b c"); err != nil {
			return err
		}
		s.down((*simHost).crash, s.hosts...)
		s.down(func(*simHost) {}, s.hosts[:5]...)()
		if err := until("there is a leader", func() bool { return s.leaderNode() != nil }); err != nil {
			return err
		}
		if err := s.staysQuiet(time.Minute); err != nil {
			return err
		}
		report, _ := s.hosts[0].node.node.report(s.hosts[0].node.ctx)
		if lost := report.Nodes[5]; lost.Region != "c" || !strings.Contains(report.Plan, "would give region a a quorum") {
			return fmt.Errorf("the report is %v", report)
		}
		return nil
	})
}

func TestRollingRestartsAddAndChangeRegions(t *testing.T) {
	plan, layout := regionalPlan("- - - - -")
	scenarioWith(t, plan, func(s *simulation) error {
		for host, region := range []string{"a", "a", "a", "b", "c"} {
			if voters := voterIDs(s.hosts[host].node.node.rt.Load().servers()); len(voters) != 5 {
				return fmt.Errorf("before all nodes have a region, the voters are %v", voters)
			}
			if err := layout.restartAs(s, host, region); err != nil {
				return err
			}
			time.Sleep(3 * time.Second)
		}
		return inOrder(
			func() error { return s.awaitVotersIn("a b c") },
			func() error { return layout.restartAs(s, 2, "b") },
			func() error { return s.awaitVotersIn("a a b b c") },
			func() error { return s.staysQuiet(10 * time.Second) },
		)
	})
}

func TestRestartsWithoutARegion(t *testing.T) {
	plan, layout := regionalPlan("a a a b c")
	scenarioWith(t, plan, func(s *simulation) error {
		steps := []func() error{func() error { return s.awaitVotersIn("a b c") }}
		// Region a keeps a node, so the voters stay in three regions.
		for host := range 2 {
			steps = append(steps,
				func() error { return layout.restartAs(s, host, "-") },
				func() error { return s.awaitVotersIn("a b c") },
				func() error { return s.staysQuiet(time.Minute) },
			)
		}
		return inOrder(append(steps,
			func() error { return layout.restartAs(s, 2, "-") },
			func() error { return s.awaitVotersIn("- - - b c") },
			func() error { return layout.restartAs(s, 3, "-") },
			func() error { return layout.restartAs(s, 4, "-") },
			func() error { return s.awaitVotersIn("- - - - -") },
		)...)
	})
}

// regionalFaults are long enough for handovers and for the replacement of voters.
func regionalFaults() []simFault {
	inRegionOf := func(s *simulation, h *simHost) (inside, outside []string) {
		for _, other := range s.hosts {
			if other.config().Region == h.config().Region {
				inside = append(inside, other.id)
			} else {
				outside = append(outside, other.id)
			}
		}
		return inside, outside
	}
	return []simFault{
		faultNamed("crash"), faultNamed("restart"), faultNamed("one link cut"),
		{"region cut off", func(s *simulation, h *simHost, _ uint64) func() {
			inside, outside := inRegionOf(s, h)
			s.cutBetween(inside, outside, true)
			return func() { s.cutBetween(inside, outside, false) }
		}},
		{"flapping link", func(s *simulation, h *simHost, salt uint64) func() {
			inside, outside := inRegionOf(s, h)
			far, _ := inRegionOf(s, s.hosts[slices.Index(s.ids(), outside[salt%uint64(len(outside))])])
			return s.flap(inside, far, time.Duration(1+salt%30)*time.Second)
		}},
	}
}

// flap cuts and restores links in turn, until end is called. The intervals have no jitter, because
// tests compare them with the evidence that a handover needs.
func (s *simulation) flap(a, b []string, every time.Duration) (end func()) {
	return background(context.Background(), func(ctx context.Context) {
		defer s.cutBetween(a, b, false)
		for cut := true; ; cut = !cut {
			s.cutBetween(a, b, cut)
			if !wait.Sleep(ctx, every) {
				return
			}
		}
	})
}

func regionalPlanOf(seed uint64) simPlan {
	r := rand.New(rand.NewPCG(seed, 7))
	layouts := []struct {
		words  string
		voters int // the most of which no region needs to hold a quorum
	}{{"a* b c", 3}, {"a a a b* c", 3}, {"a* a* b b c", 5}, {"a a a b* b* c", 5}, {"a a b c* d", 5}}
	layout := layouts[r.IntN(len(layouts))]
	p, _ := regionalPlan(layout.words)
	faults := regionalFaults()
	for i := range 3 + r.IntN(3) {
		step := simStep{
			fault: faults[r.IntN(len(faults))], target: r.IntN(p.hosts+1) - 1, salt: r.Uint64(), // -1 is simLeader
			after: time.Duration(r.IntN(20)) * time.Second, hold: time.Duration(1+r.IntN(50)) * time.Second,
		}
		if i == 0 {
			step.fault = faults[len(faults)-1] // every schedule has a flapping link
		}
		p.steps = append(p.steps, step)
	}
	p.settled = func(s *simulation) error { return s.checkPlacement(layout.voters) }
	return p
}

// checkPlacement checks that the voters and the leader come to rest where they belong.
func (s *simulation) checkPlacement(wantedVoters int) error {
	isPlaced := func() bool {
		n, voters := s.leaderNode(), strings.Fields(s.voterRegions())
		if n == nil || !n.cfg.PreferLeader || len(voters) != wantedVoters {
			return false
		}
		// The regions are sorted, so one with a quorum would fill more than half of the positions
		// in a row.
		for i, region := range voters[len(voters)/2:] {
			if region == voters[i] {
				return false
			}
		}
		next := n.membership.next.Load()
		return next != nil && next.Change == placement.Nothing
	}
	// The schedules are too short for more than three handovers, which delay the next by four
	// minutes.
	for began := time.Now(); !isPlaced(); time.Sleep(time.Second) {
		if time.Since(began) > 5*time.Minute {
			return fmt.Errorf("the voters stay in %s, and %s leads", s.voterRegions(), s.target(simLeader).id)
		}
	}
	return s.staysQuiet(70 * time.Second) // longer than the evidence for any handover
}

// TestSimulationWithRegions is like TestSimulation, and also checks that voters and leadership
// settle.
func TestSimulationWithRegions(t *testing.T) {
	for seed := range (short.Tiers{Quick: 1, Race: 1, Full: 4, Soak: 200}).Seeds(t) {
		t.Run("seed="+strconv.FormatUint(seed, 10), func(t *testing.T) {
			t.Parallel()
			if err := simulate(t, seed, regionalPlanOf(seed), simArtifacts()); err != nil {
				t.Error(err)
			}
		})
	}
}
