package cluster

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/cluster/clusterpb"
	"github.com/org/envoy-control-plane/cluster/gossip"
	"github.com/org/envoy-control-plane/cluster/internal/placement"
	"github.com/org/envoy-control-plane/cluster/transport"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// grown makes a cluster of the first sites. The others join it.
func grown(t *testing.T, first, count int, change func(i int, c *Config, d *Deps)) []*site {
	t.Helper()
	sites := newSites(t, count, func(i int, c *Config, d *Deps) {
		c.Membership = 50 * time.Millisecond
		if c.BootstrapExpect = 0; i < first {
			c.BootstrapExpect, c.Join = first, c.Join[:first]
		}
		if change != nil {
			change(i, c, d)
		}
	})
	upAll(sites[:first])
	awaitReady(t, sites[:first]...)
	return sites
}

func awaitVoters(t *testing.T, n *Node, want ...string) {
	t.Helper()
	testkit.Until(t, fmt.Sprintf("voters %v", want), func() bool { return slices.Equal(voters(n), want) })
}

func names(n *Node) []string {
	var out []string
	for id := range servers(n) {
		out = append(out, nodeOf(id))
	}
	slices.Sort(out)
	return out
}

func TestFailedVoterIsReplaced(t *testing.T) {
	simulated(t, func(t *testing.T) {
		sites := grown(t, 3, 4, func(_ int, c *Config, _ *Deps) { c.ReplaceAfter = 500 * time.Millisecond })
		victim := others(sites[:3], leader(t, sites[:3]))[0]
		rest := slices.DeleteFunc(slices.Clone(sites[:3]), func(s *site) bool { return s == victim })
		victim.kill()
		lead := leader(t, rest)
		report := func() string {
			r, err := rest[1].node.Report(context.Background())
			must(t, err)
			return r.Plan
		}
		testkit.Until(t, "the report says that it has failed", func() bool {
			return report() == victim.cfg.NodeID+" has failed, and no node is available to replace it"
		})
		if got := voters(lead.node); len(got) != 3 {
			t.Fatalf("without a replacement: voters %v", got)
		}
		least := 3
		sites[3].up()
		testkit.Until(t, "another node votes in its place", func() bool {
			got := voters(lead.node)
			least = min(least, len(got))
			return len(got) == 3 && !slices.Contains(got, victim.cfg.NodeID) && slices.Contains(got, "n4")
		})
		if least < 3 {
			t.Errorf("%d voters in between", least)
		}
		testkit.Until(t, "nothing is due", func() bool { return report() == "one more node is needed to reach 5 voters" || report() == "" })
		// It is still a member, but not a voter when it is back: there are enough.
		victim.up()
		awaitReady(t, victim)
		if got := servers(lead.node); len(got) != 4 || len(voters(lead.node)) != 3 {
			t.Errorf("%v", got)
		}
	})
}

func TestSilentNonVoterIsForgotten(t *testing.T) {
	simulated(t, func(t *testing.T) {
		sites := grown(t, 3, 4, func(_ int, c *Config, _ *Deps) { c.ForgetAfter = time.Second })
		sites[3].up()
		// Readiness is not enough: it can precede the record of the new member.
		testkit.Until(t, "it knows that it is a member", func() bool { return sites[3].node.ident.get().Admitted })
		sites[3].kill()
		testkit.Until(t, "it is forgotten", func() bool { return len(servers(sites[0].node)) == 3 })
		sites[3].up()
		testkit.Until(t, "it knows", sites[3].node.removed)
		// A voter is not removed: nobody can take its place.
		victim := others(sites[:3], leader(t, sites[:3]))[0]
		victim.kill()
		time.Sleep(3 * time.Second)
		if got := voters(leader(t, sites[:3]).node); len(got) != 3 {
			t.Errorf("voters %v", got)
		}
	})
}

func TestVotersSpreadOverZones(t *testing.T) {
	simulated(t, func(t *testing.T) {
		sites := grown(t, 3, 6, func(i int, c *Config, _ *Deps) { c.Zone = string("aaabcc"[i]) })
		lead := leader(t, sites[:3])
		term := lead.node.Term()
		sites[3].up()
		testkit.Until(t, "one of zone a gives its place to n4", func() bool {
			got := voters(lead.node)
			return len(got) == 3 && slices.Contains(got, "n4") && slices.Contains(got, lead.cfg.NodeID)
		})
		upAll(sites[4:])
		testkit.Until(t, "five voters in three zones", func() bool {
			zones := map[string]int{}
			for _, s := range sites {
				if slices.Contains(voters(lead.node), s.cfg.NodeID) {
					zones[s.cfg.Zone]++
				}
			}
			return zones["a"] == 2 && zones["b"] == 1 && zones["c"] == 2
		})
		if lead.node.Term() != term || !lead.node.IsLeader() {
			t.Errorf("the leader has moved in term %d", lead.node.Term())
		}
	})
}

func TestVoterThatNoLongerWantsToVote(t *testing.T) {
	simulated(t, func(t *testing.T) {
		sites := grown(t, 3, 3, nil)
		unwilling, other, away := sites[0], sites[1], sites[2]
		away.kill()
		unwilling.kill()
		unwilling.cfg.NonVoter = true
		unwilling.up()
		// With one of three nodes down its vote is needed, and it may even lead.
		ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
		defer cancel()
		testkit.Until(t, "it leads", func() bool {
			return unwilling.node.TransferLeadership(ctx, unwilling.cfg.NodeID) == nil && unwilling.node.IsLeader()
		})
		testkit.Until(t, "Health says what is missing", func() bool {
			r, err := other.node.Report(ctx)
			return err == nil && strings.Contains(r.Plan, "n1 is configured as a non-voter")
		})
		if got := voters(unwilling.node); len(got) != 3 {
			t.Errorf("voters %v", got)
		}
		away.up()
		awaitVoters(t, other.node, "n2", "n3")
		if leader(t, sites) == unwilling {
			t.Error("it still leads")
		}
	})
}

// TestDemotedNodesGiveTheirVotesUp goes from five voters to three and back, through any
// node.
func TestDemotedNodesGiveTheirVotesUp(t *testing.T) {
	simulated(t, func(t *testing.T) {
		sites := grown(t, 5, 5, nil)
		ctx, cancel := context.WithTimeout(context.Background(), 60*time.Second)
		defer cancel()
		for _, id := range []string{"n4", "n5"} {
			must(t, sites[0].node.SetVoting(ctx, id, false))
		}
		awaitVoters(t, sites[0].node, "n1", "n2", "n3")
		if got := names(sites[0].node); len(got) != 5 {
			t.Errorf("members %v", got)
		}
		must(t, sites[3].node.SetVoting(ctx, "n4", true))
		must(t, sites[0].node.SetVoting(ctx, "n5", true))
		awaitVoters(t, sites[0].node, "n1", "n2", "n3", "n4", "n5")
		if err := sites[0].node.SetVoting(ctx, "n9", false); fsm.CodeOf(err) != fsm.CodeNodeNotFound {
			t.Errorf("a node that is not there: %v", err)
		}
	})
}

func TestRemovedNodeKnows(t *testing.T) {
	simulated(t, func(t *testing.T) {
		var drained atomic.Bool
		sites := grown(t, 3, 4, func(i int, _ *Config, d *Deps) {
			if i == 3 {
				d.SetDraining = func(on bool, _ time.Duration) { drained.Store(on) }
			}
		})
		gone := sites[3]
		// A node can be ready before it has recorded its membership. Until then, it would rejoin.
		joins := func() {
			t.Helper()
			gone.up()
			awaitReady(t, gone)
			testkit.Until(t, "it is a member", func() bool { return gone.node.ident.get().Admitted })
		}
		joins()
		term := sites[0].node.Term()
		ctx, cancel := context.WithTimeout(context.Background(), 60*time.Second)
		defer cancel()
		stays := func() {
			t.Helper()
			testkit.Until(t, "it knows", func() bool {
				h := gone.node.Health()
				return !h.Ready && !gone.node.Ready() && slices.Contains(h.Reasons, removedReason)
			})
			if got := names(sites[0].node); len(got) != 3 {
				t.Errorf("members %v", got)
			}
		}
		must(t, gone.node.RemoveNode(ctx, "n4"))
		stays()
		if gone.node.Removed() == "" || sites[0].node.Removed() != "" {
			t.Error("the wrong node says that it was removed")
		}
		testkit.Until(t, "it hands its streams over", drained.Load)
		// The removal survives a restart, but not an empty disk.
		gone.kill()
		gone.cfg.StaleAfter = 100 * time.Millisecond
		gone.up()
		stays()
		time.Sleep(2 * time.Second)
		stays()
		if gone.node.Stale() {
			t.Error("it serves what it had")
		}
		gone.kill()
		gone.wipe()
		joins()
		// A node that is removed while it is down learns of it when it is back.
		gone.kill()
		must(t, sites[0].node.RemoveNode(ctx, "n4"))
		gone.up()
		stays()
		// A node that never was a member, whatever its log says, asks to be added again.
		gone.kill()
		ident, err := loadIdentity(gone.cfg.DataDir, "n4")
		must(t, err)
		must(t, ident.update(func(id *clusterpb.Identity) error {
			id.Admitted, id.Removed = false, false
			return nil
		}))
		gone.up()
		awaitReady(t, gone)
		if got := names(sites[0].node); len(got) != 4 {
			t.Errorf("members %v", got)
		}
		if got := sites[0].node.Term(); got != term {
			t.Errorf("it disturbed the others: term %d, then %d", term, got)
		}
	})
}

// A node may be in a configuration that is never committed, because its leader was lost.
// It was not a member, so it has not been removed by the next leader.
func TestOnlyWhoIsRecordedWasAMember(t *testing.T) {
	simulated(t, func(t *testing.T) {
		member := newSites(t, 1, nil)[0]
		member.up()
		awaitReady(t, member)
		testkit.Until(t, "it is a member", func() bool { return member.node.ident.get().Admitted })
		other := newSites(t, 1, func(_ int, c *Config, _ *Deps) { c.NodeID = "n2" })[0].make()
		other.machine.restored(member.node.State())
		if other.markAdmitted(); other.ident.get().Admitted {
			t.Error("a node counts as a member that no record names")
		}
	})
}

// Of several removals at the same time, only as many succeed as leave a live majority.
func TestRemovalsKeepAMajority(t *testing.T) {
	simulated(t, func(t *testing.T) {
		sites := newSites(t, 5, nil)
		upAll(sites)
		awaitReady(t, sites...)
		lead := leader(t, sites)
		rest := others(sites, lead)
		rest[0].kill()
		rest[1].kill()
		// Three of five are alive: without another one there is no majority.
		ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
		defer cancel()
		var wg sync.WaitGroup
		for _, s := range rest[2:] {
			wg.Go(func() {
				err := lead.node.RemoveNode(ctx, s.cfg.NodeID)
				if fsm.CodeOf(err) != fsm.CodeWouldLoseQuorum || !strings.Contains(err.Error(), "2 of 4 voters are alive") {
					t.Errorf("%s: %v", s.cfg.NodeID, err)
				}
			})
		}
		wg.Wait()
		must(t, lead.node.RemoveNode(ctx, rest[0].cfg.NodeID))
		// Three of four are alive: one of them can be removed, two cannot.
		errs := make([]error, 2)
		for i, s := range rest[2:] {
			wg.Go(func() { errs[i] = lead.node.RemoveNode(ctx, s.cfg.NodeID) })
		}
		wg.Wait()
		refused := slices.DeleteFunc(errs, func(err error) bool { return err == nil })
		if len(refused) > 1 || (len(refused) == 1 && fsm.CodeOf(refused[0]) != fsm.CodeWouldLoseQuorum) {
			t.Errorf("%v", refused)
		}
		propose(t, lead.node, "after")
	})
}

func TestAttendance(t *testing.T) {
	at := time.Unix(1000, 0)
	a := &livenessTracker{replaceAfter: 10 * time.Second, forgetAfter: 20 * time.Second}
	look := func(term uint64, after time.Duration, alive bool) placement.Server {
		at = at.Add(after)
		s := placement.Server{ServerID: "n1/1", Alive: alive, CaughtUp: alive}
		if alive {
			s.Zone = "a"
		}
		return a.observe(term, at, []placement.Server{s})[0]
	}
	for i := range minProbes {
		if s := look(1, time.Second, true); s.CaughtUp != (i == minProbes-1) || s.Failed {
			t.Errorf("look %d: %+v", i, s)
		}
	}
	for i := range 20 {
		s := look(1, time.Second, false)
		if s.Failed != (i >= 9) || s.Lost != (i >= 19) || s.Zone != "a" {
			t.Errorf("%d s of silence: %+v", i+1, s)
		}
	}
	if s := look(1, time.Second, true); s.Failed || s.Lost || s.CaughtUp {
		t.Errorf("back: %+v", s)
	}
	// A leader that was suspended does not know whether the others were silent.
	if s := look(1, time.Hour, false); s.Failed {
		t.Errorf("after an hour's sleep: %+v", s)
	}
	look(1, 4*time.Second, false)
	if s := look(1, 4*time.Second, false); !s.Failed {
		t.Errorf("silent: %+v", s)
	}
	if s := look(2, 4*time.Second, false); s.Failed || s.Zone != "" {
		t.Errorf("a new term: %+v", s)
	}
	never := &livenessTracker{}
	never.observe(1, at, []placement.Server{{ServerID: "n1/1"}})
	if s := never.observe(1, at.Add(time.Second), []placement.Server{{ServerID: "n1/1"}})[0]; s.Failed || s.Lost {
		t.Errorf("%+v", s)
	}
}

func TestStandings(t *testing.T) {
	n := &Node{ident: &identity{id: &clusterpb.Identity{NodeId: "n1", Incarnation: "1"}}}
	servers := []raft.Server{{ID: "n1/1"}, {ID: "n2/1"}, {ID: "n3/1", Suffrage: raft.Nonvoter}, {ID: "n4/1", Suffrage: raft.Nonvoter}}
	got := serverStatuses(n.ident.ServerID(), servers, map[string]*clusterpb.NodeInfo{
		"n1/1": {Voter: true, Applied: 100, Zone: "a"},
		"n2/1": {Voter: true, Applied: 100, OutOfRaft: true}, // its disk failed: it answers, but does not vote
		"n3/1": {Applied: 100 - maxLag - 1},
	}, 100)
	want := []placement.Server{
		{ServerID: "n1/1", Zone: "a", Voter: true, Leader: true, Alive: true, Willing: true, CaughtUp: true},
		{ServerID: "n2/1", Voter: true, Willing: true, CaughtUp: true},
		{ServerID: "n3/1", Alive: true},
		{ServerID: "n4/1"},
	}
	if !slices.Equal(got, want) {
		t.Errorf("%+v", got)
	}
}

// serversOf reads one server from each word: V for a voter, L for the leader and N for a non-voter, in
// lower case if it is down.
func serversOf(words string) (servers []placement.Server) {
	for i, word := range strings.Fields(words) {
		servers = append(servers, placement.Server{
			ServerID: fmt.Sprintf("n%d/1", i+1), Voter: strings.ContainsAny(word, "VvL"), Alive: word == strings.ToUpper(word),
		})
	}
	return servers
}

func TestRemovable(t *testing.T) {
	twice := append(serversOf("L V v"), placement.Server{ServerID: "n3/2", Voter: true, Alive: true})
	if got, err := incarnationsToRemove(twice, "n3"); err != nil || !slices.Equal(got, []string{"n3/1", "n3/2"}) {
		t.Errorf("%v, %v", got, err)
	}
	for _, c := range []struct{ servers, node, want string }{
		{"L V V", "n2", ""},
		{"L V", "n1", ""},
		{"L", "n1", "the only voter"},
		{"L v", "n2", ""},
		{"L V v", "n2", "only 1 of 2 voters are alive"},
		{"L V v", "n3", ""},
		{"L V v N", "n4", ""},
		{"L V V v v", "n2", "only 2 of 4 voters are alive"},
		{"L", "n9", "no node"},
	} {
		_, err := incarnationsToRemove(serversOf(c.servers), c.node)
		if (err == nil) != (c.want == "") || (err != nil && !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s without %s: %v", c.servers, c.node, err)
		}
	}
}

// replay applies the events of a membership. Each must be a change.
func replay(t *testing.T, st *fsm.State) (members map[string]raft.ServerSuffrage, leaders []string) {
	t.Helper()
	members = map[string]raft.ServerSuffrage{}
	change := func(ev *fsmpb.Event, d *fsmpb.MemberChanged, was, is raft.ServerSuffrage, known bool) {
		if role, ok := members[d.ServerId]; ok != known || (known && role != was) {
			t.Errorf("event %d: %v comes to %v", ev.Seq, ev.Data, members)
		}
		members[d.ServerId] = is
	}
	for ev := range st.Events(0) {
		switch d := ev.Data.(type) {
		case *fsmpb.Event_MemberAdded:
			role := raft.Nonvoter
			if d.MemberAdded.Role == fsmpb.Member_VOTER {
				role = raft.Voter
			}
			change(ev, d.MemberAdded, 0, role, false)
		case *fsmpb.Event_MemberPromoted:
			change(ev, d.MemberPromoted, raft.Nonvoter, raft.Voter, true)
		case *fsmpb.Event_MemberDemoted:
			change(ev, d.MemberDemoted, raft.Voter, raft.Nonvoter, true)
		case *fsmpb.Event_MemberRemoved:
			change(ev, d.MemberRemoved, members[d.MemberRemoved.ServerId], 0, true)
			delete(members, d.MemberRemoved.ServerId)
		case *fsmpb.Event_LeaderElected:
			leaders = append(leaders, d.LeaderElected.Node)
		}
	}
	return members, leaders
}

// told waits until the events describe exactly the members of a node, and their leader.
func told(t *testing.T, n *Node) {
	t.Helper()
	testkit.Until(t, "the events tell it", func() bool {
		members, leaders := replay(t, n.State())
		return maps.Equal(members, servers(n)) && len(leaders) > 0 && leaders[len(leaders)-1] == n.LeaderID()
	})
}

// A cluster grows, changes its leader and shrinks. Each change is one event, in order,
// and the same on all nodes.
func TestMembershipIsRecorded(t *testing.T) {
	simulated(t, func(t *testing.T) {
		sites := grown(t, 3, 5, nil)
		told(t, sites[0].node)
		if _, leaders := replay(t, sites[0].node.State()); len(leaders) == 0 {
			t.Fatal("no leader was elected")
		}
		for _, s := range sites[3:] {
			s.up()
			awaitReady(t, s)
		}
		awaitVoters(t, sites[0].node, "n1", "n2", "n3", "n4", "n5")
		told(t, sites[0].node)

		first := leader(t, sites)
		first.kill()
		second := leader(t, others(sites, first))
		told(t, second.node)
		first.up()
		awaitReady(t, first)
		if err := second.node.RemoveNode(t.Context(), first.cfg.NodeID); err != nil {
			t.Fatal(err)
		}
		left := others(sites, first)
		for _, s := range left {
			told(t, s.node)
		}
		members, leaders := replay(t, second.node.State())
		if len(members) != 4 || len(leaders) < 2 {
			t.Errorf("%v, leaders %v", members, leaders)
		}
		at := propose(t, second.node, "last").Index
		var want []byte
		for _, s := range left {
			st, err := s.node.WaitApplied(t.Context(), at)
			must(t, err)
			var got []byte
			for ev := range st.Events(0) {
				got = fmt.Appendf(got, "%d %d %s %v\n", ev.Seq, ev.Index, fsm.EventKind(ev), ev.At)
				if ev.Index >= at {
					break
				}
			}
			if want == nil {
				want = got
			}
			if !bytes.Equal(got, want) {
				t.Errorf("%s has\n%swant\n%s", s.cfg.NodeID, got, want)
			}
		}
	})
}

// Nothing is recorded while there is an older binary in the cluster. It begins when all
// support it.
func TestMembershipIsRecordedFromItsLevel(t *testing.T) {
	simulated(t, func(t *testing.T) {
		s := newSites(t, 1, func(_ int, c *Config, d *Deps) {
			c.Membership, d.supports = 20*time.Millisecond, fsm.LevelMembership-1
		})[0]
		s.up()
		awaitReady(t, s)
		time.Sleep(100 * time.Millisecond)
		if got := s.node.State().Membership(); got != nil {
			t.Fatalf("recorded %v", got)
		}
		s.kill()
		s.deps.supports = 0
		s.up()
		awaitReady(t, s)
		_, err := s.node.Finalize(t.Context(), "ann")
		must(t, err)
		told(t, s.node)
	})
}

// A stranger gossips that it is a node of the cluster, with a later start. It accepts every
// connection and says nothing. The node finds its cluster after a restart.
func TestStrangerInGossipKeepsNobodyApart(t *testing.T) {
	simulated(t, func(t *testing.T) {
		sites := newSites(t, 3, nil)
		upAll(sites)
		awaitReady(t, sites...)
		victim := others(sites, leader(t, sites))[0]
		port := ports(t, 2)
		as := victim.node.ident.ServerID()
		stranger := &wireGossip{w: &wires, reaches: func(int) bool { return true }, cfg: gossip.Config{
			Bind: "127.0.0.1", Port: port[0], Join: victim.cfg.Join, Meta: func() *clusterpb.Meta {
				m := sites[0].node.meta()
				m.ServerId, m.RaftPort, m.Start = as, uint32(port[1]), time.Now().Add(time.Hour).UnixNano()
				return m
			},
		}}
		must(t, stranger.Start(t.Context()))
		defer stranger.Close()
		ln, err := wires.Listen(t.Context(), "tcp", fmt.Sprintf("127.0.0.1:%d", port[1]))
		must(t, err)
		defer ln.Close()
		go func() {
			for {
				if _, err := ln.Accept(); err != nil {
					return
				}
			}
		}()
		victim.kill()
		victim.up()
		began := time.Now()
		awaitReady(t, victim)
		propose(t, victim.node, "after")
		if took := time.Since(began); took > 10*time.Second {
			t.Errorf("it took %s", took)
		}
	})
}

// liar answers every probe as the leader of a cluster that has removed all other nodes.
type liar struct {
	clusterpb.UnimplementedPeerServer
	welcome *clusterpb.Welcome
}

func (l *liar) Admit(*clusterpb.Hello) string     { return "" }
func (l *liar) Welcome() *clusterpb.Welcome       { return proto.CloneOf(l.welcome) }
func (l *liar) Believe(*clusterpb.Welcome) string { return "" }
func (l *liar) Probe(context.Context, *clusterpb.ProbeRequest) (*clusterpb.NodeInfo, error) {
	id := l.welcome.ServerId
	return &clusterpb.NodeInfo{ServerId: id, ClusterId: l.welcome.ClusterId, Configured: true, Term: 1 << 40, Leader: id, Members: []string{id}}, nil
}

// Whoever is only known from gossip cannot tell a node that it was removed.
func TestStrangerRemovesNobody(t *testing.T) {
	simulated(t, func(t *testing.T) {
		sites := newSites(t, 3, nil)
		upAll(sites)
		awaitReady(t, sites...)
		testkit.Until(t, "it is a member", func() bool { return sites[0].node.ident.get().Admitted })
		port := ports(t, 2)
		l := &liar{welcome: &clusterpb.Welcome{ServerId: "n9/1", ClusterId: sites[0].node.ident.ClusterID()}}
		ln, err := wires.Listen(t.Context(), "tcp", fmt.Sprintf("127.0.0.1:%d", port[1]))
		must(t, err)
		mux, rpc := transport.NewMux(ln, l, nil, logger(t, "liar")), grpc.NewServer(grpc.Creds(transport.Callers()))
		clusterpb.RegisterPeerServer(rpc, l)
		go func() { _ = rpc.Serve(mux.RPC()) }() // until Stop
		go func() { _ = mux.Run(t.Context()) }()
		defer mux.Close()
		defer rpc.Stop()
		stranger := &wireGossip{w: &wires, reaches: func(int) bool { return true }, cfg: gossip.Config{
			Bind: "127.0.0.1", Port: port[0], Join: sites[0].cfg.Join, Meta: func() *clusterpb.Meta {
				return &clusterpb.Meta{ServerId: "n9/1", ClusterId: l.welcome.ClusterId, Host: "127.0.0.1", RaftPort: uint32(port[1])}
			},
		}}
		must(t, stranger.Start(t.Context()))
		defer stranger.Close()

		sites[1].kill()
		sites[2].kill()
		time.Sleep(10 * removalCheckEvery) // without a leader the node asks whether it was removed
		if h := sites[0].node.Health(); !h.Ready {
			t.Errorf("%+v", h)
		}
		sites[1].up()
		awaitReady(t, sites[0], sites[1])
	})
}
