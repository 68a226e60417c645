package cluster

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// neverBehind watches the sites for longer than a node needs to find that it is behind.
func neverBehind(t *testing.T, sites ...*site) {
	t.Helper()
	for range 150 {
		time.Sleep(100 * time.Millisecond)
		for _, s := range sites {
			if s.node.Behind() || !s.node.Ready() {
				t.Fatalf("%s: behind %t, ready %t", s.cfg.NodeID, s.node.Behind(), s.node.Ready())
			}
		}
	}
}

func TestNodeThatReceivesNothingIsBehind(t *testing.T) {
	for _, fault := range []string{"cut-off leader", "silent network", "full disk"} {
		t.Run(fault, func(t *testing.T) {
			simulated(t, func(t *testing.T) {
				w, disks := newNetwork(), make([]*disk, 3)
				sites := newSites(t, 3, func(i int, c *Config, d *Deps) {
					w.plug(i, c, d)
					onDisks(disks)(i, c, d)
				})
				upAll(sites)
				awaitReady(t, sites...)
				lead := leader(t, sites)
				i := at(sites, others(sites, lead)[0])
				switch fault {
				case "cut-off leader":
					i = at(sites, lead)
					w.split(i)
				case "silent network":
					w.freeze(i, true)
				default:
					disks[i].fail.Store(new(fmt.Errorf("write raft.db: %w", syscall.ENOSPC)))
					propose(t, lead.node, "missed")
				}
				n, rest := sites[i].node, others(sites, sites[i])
				neverBehind(t, rest...)
				if !n.Behind() || !n.Unconfirmed() || !n.Ready() || !n.meta().Draining {
					t.Fatalf("behind %t, unconfirmed %t, gossip %v", n.Behind(), n.Unconfirmed(), n.meta())
				}
				w.heal()
				w.freeze(i, false)
				disks[i].fail.Store(nil)
				neverBehind(t, rest...)
				neverBehind(t, rest...)
				if n.Behind() || n.Unconfirmed() {
					t.Errorf("after the fault: behind %t, unconfirmed %t", n.Behind(), n.Unconfirmed())
				}
			})
		})
	}
}

func TestNodeWithoutBetterPeersIsNotBehind(t *testing.T) {
	for _, c := range []struct{ nodes, cut int }{{1, 0}, {2, 1}} {
		t.Run(fmt.Sprintf("%d of %d", c.cut, c.nodes), func(t *testing.T) {
			simulated(t, func(t *testing.T) {
				w := newNetwork()
				sites := newSites(t, c.nodes, w.plug)
				upAll(sites)
				if n := sites[0].node; !n.Unconfirmed() && !n.Ready() {
					t.Error("a starting node is confirmed")
				}
				awaitReady(t, sites...)
				for i := range c.cut {
					w.split(i)
				}
				neverBehind(t, sites...)
				if got := sites[0].node.Unconfirmed(); got != (c.cut > 0) {
					t.Errorf("unconfirmed: %t", got)
				}
			})
		})
	}
}

// A follower on a slow link still gets heartbeats, so nothing but its lag shows the fault.
func TestNodeThatIsBehindIsNotHealthy(t *testing.T) {
	simulated(t, func(t *testing.T) {
		w, sites := shapedSites(t, 3, nil)
		lead, slow := sites[0].node, sites[2].node
		w.limit(2, slowRate)
		for i := range 5 {
			applied(t, lead, putRandom(fmt.Sprint("service-", i), 400<<10))
		}
		testkit.Until(t, "the node is behind", slow.Behind)
		if h := slow.Health(); !h.Ready || len(h.Reasons) == 0 {
			t.Errorf("while it is behind: %+v", h)
		}
		report, _ := slow.Diagnose(t.Context()) // the leader's probe may time out on that link
		if r := report.Nodes[2]; r.Healthy || !r.Voter || !strings.Contains(r.Reason, "receives no changes") {
			t.Errorf("while it is behind: %v", r)
		}

		w.limit(2, 0)
		testkit.Until(t, "the node is healthy again", func() bool {
			report, _ := lead.Diagnose(t.Context())
			return report.Nodes[2].Healthy && report.Nodes[2].Voter
		})
	})
}
