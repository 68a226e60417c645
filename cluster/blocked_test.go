package cluster

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/org/envoy-control-plane/cluster/clusterpb"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/test/short"
)

// reasonOf returns why the report of one site calls a node unhealthy, "" if it is healthy.
func reasonOf(t *testing.T, asked *site, nodeID string) string {
	t.Helper()
	report, err := asked.node.Report(t.Context())
	must(t, err)
	for _, r := range report.Nodes {
		if r.Id == nodeID && !r.Healthy {
			return r.Reason
		}
	}
	return ""
}

func requireNoLeaderError(t *testing.T, s *site, want string) {
	t.Helper()
	_, write := s.node.Propose(t.Context(), putTenant("refused"))
	_, read := s.node.ReadIndex(t.Context())
	for _, err := range []error{write, read} {
		if fsm.CodeOf(err) != fsm.CodeNoLeader || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", s.cfg.NodeID, err, want)
		}
	}
}

func TestBlockedLeaderHandsOver(t *testing.T) {
	variants := map[string]struct {
		nodes int
		rule  firewall
	}{
		"drop":                   {3, firewall{}},
		"reject":                 {3, firewall{reject: true}},
		"drop new connections":   {3, firewall{keepExisting: true}},
		"reject new connections": {3, firewall{reject: true, keepExisting: true}},
		"behind a proxy":         {3, firewall{reject: true, proxy: true}},
		"five nodes":             {5, firewall{}},
	}
	for name, c := range short.Cases(variants) {
		t.Run(name, func(t *testing.T) {
			simulated(t, func(t *testing.T) {
				w, sites := probingSites(t, c.nodes, 0)
				term := sites[0].node.Term()
				w.block(0, c.rule)
				began := time.Now()
				must(t, until("n1 hands over", func() bool { return !sites[0].node.IsLeader() }))
				writeThrough(t, sites[1:])
				t.Logf("writes resumed after %s", time.Since(began))
				if time.Since(began) > 10*time.Second {
					t.Error("want at most 10s")
				}

				time.Sleep(3 * blockedHandOverEvery)
				writeThrough(t, sites[1:])
				requireTerm(t, sites[1:], term+1)
				for _, s := range sites {
					if reason := reasonOf(t, s, "n1"); !strings.Contains(reason, "it is running, but n2, n3") {
						t.Errorf("%s reports about n1: %q", s.cfg.NodeID, reason)
					}
				}
				if !c.rule.keepExisting {
					requireNoLeaderError(t, sites[0], "cannot connect to its Raft port")
				}

				w.unblock(0)
				must(t, until("n1 is healthy", func() bool { return reasonOf(t, sites[1], "n1") == "" }))
				writeThrough(t, sites)
				requireTerm(t, sites, term+1)
			})
		})
	}
}

// Without n3, no other node would have a quorum.
func TestBlockedLeaderWithoutSuccessorIsExplained(t *testing.T) {
	simulated(t, func(t *testing.T) {
		w, sites := probingSites(t, 3, 0)
		term := sites[0].node.Term()
		sites[2].kill()
		w.block(0, firewall{reject: true})
		time.Sleep(100 * time.Millisecond)
		requireNoLeaderError(t, sites[1], "node n2 cannot connect to the Raft port of the leader, n1")
		time.Sleep(20 * time.Second)
		propose(t, sites[0].node, "through-the-leader")
		if reason := reasonOf(t, sites[0], "n2"); !strings.Contains(reason, "cannot connect to the Raft port of the leader") {
			t.Errorf("writes through n2 fail, but it is reported with the reason %q", reason)
		}
		requireTerm(t, sites[:2], term)
		for _, s := range sites[:2] {
			if reason := reasonOf(t, s, "n1"); !strings.Contains(reason, "n2 cannot connect to its Raft port") {
				t.Errorf("%s reports about n1: %q", s.cfg.NodeID, reason)
			}
			if reason := reasonOf(t, s, "n3"); reason != "it does not answer" {
				t.Errorf("%s reports about the stopped node: %q", s.cfg.NodeID, reason)
			}
		}
	})
}

func TestHarmlessFirewallCausesNoElection(t *testing.T) {
	for name, fault := range map[string]func(w *network){
		"on all nodes": func(w *network) {
			for i := range 3 {
				w.block(i, firewall{keepExisting: true})
			}
		},
		"for a moment": func(w *network) {
			for range 10 {
				w.block(0, firewall{reject: true, keepExisting: true})
				time.Sleep(blockedAfter - 100*time.Millisecond)
				w.unblock(0)
				time.Sleep(3 * reachCheckEvery)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulated(t, func(t *testing.T) {
				w, sites := probingSites(t, 3, 0)
				term := sites[0].node.Term()
				time.Sleep(checkVotersEvery)
				fault(w)
				time.Sleep(20 * time.Second)
				writeThrough(t, sites)
				requireTerm(t, sites, term)
			})
		})
	}
}

func TestSuccessorOfBlocked(t *testing.T) {
	cutOff := func(applied uint64, unreachable ...string) *clusterpb.NodeInfo {
		return &clusterpb.NodeInfo{Applied: applied, Blocked: []string{"0"}, Unreachable: append(unreachable, "0")}
	}
	older := func() *clusterpb.NodeInfo { return &clusterpb.NodeInfo{Applied: 9} }
	for name, c := range map[string]struct {
		followers []*clusterpb.NodeInfo
		want      string
	}{
		"the most recent":         {[]*clusterpb.NodeInfo{cutOff(1), cutOff(2)}, "2"},
		"two voters":              {[]*clusterpb.NodeInfo{cutOff(1)}, ""},
		"beside an older release": {[]*clusterpb.NodeInfo{cutOff(1), older()}, ""},
		"a quorum without it":     {[]*clusterpb.NodeInfo{cutOff(1), cutOff(2), cutOff(1), older()}, "2"},
		"followers are apart":     {[]*clusterpb.NodeInfo{cutOff(1, "2"), cutOff(1)}, ""},
		"the best connected":      {[]*clusterpb.NodeInfo{cutOff(2), cutOff(2, "1"), cutOff(1), nil}, "3"},
	} {
		servers := []raft.Server{{ID: "0"}}
		infos := map[string]*clusterpb.NodeInfo{"0": {ServerId: "0"}}
		for i, info := range c.followers {
			id := fmt.Sprint(i + 1)
			servers = append(servers, raft.Server{ID: raft.ServerID(id)})
			if info != nil {
				info.ServerId = id
				infos[id] = info
			}
		}
		if got := successorOfBlocked("0", servers, infos); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestBlockedVoterIsTheLastChoice(t *testing.T) {
	servers := []raft.Server{{ID: "a"}, {ID: "b"}}
	infos := map[string]*clusterpb.NodeInfo{"a": {Applied: 2}, "b": {Applied: 1, Blocked: []string{"a"}}}
	if got := successorOf(servers, infos, func(*clusterpb.NodeInfo) bool { return true }); got != "b" {
		t.Errorf("the successor is %q", got)
	}
}
