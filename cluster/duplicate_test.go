package cluster

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// While a node restarts, another host begins to run under its id. The node keeps its vote, the
// other host stays outside, and everybody says why. It takes over only when the node stays away.
func TestSecondHostUnderOneID(t *testing.T) {
	simulated(t, func(t *testing.T) {
		sites := newSites(t, 3, nil)
		upAll(sites)
		awaitReady(t, sites...)
		lead := leader(t, sites)
		first := others(sites, lead)[0]
		id, rest := first.node.ident.ServerID(), slices.DeleteFunc(slices.Clone(sites), func(s *site) bool { return s == first })
		second := newSites(t, 1, func(_ int, c *Config, _ *Deps) {
			c.NodeID, c.Join, c.BootstrapExpect = first.cfg.NodeID, rest[0].cfg.Join, 0
		})[0]

		time.Sleep(time.Second) // the leader has seen it well
		first.kill()
		second.up()
		time.Sleep(successionAfter / 2)
		first.up()
		awaitReady(t, first)
		reason := func() string {
			r, err := rest[1].node.Report(t.Context())
			must(t, err)
			i := slices.IndexFunc(r.Nodes, func(n *fsmpb.NodeReport) bool { return n.Id == first.cfg.NodeID })
			return r.Nodes[i].Reason
		}
		testkit.Until(t, "the report names both", func() bool {
			return strings.Contains(reason(), id) && strings.Contains(reason(), second.node.ident.ServerID())
		})
		time.Sleep(2 * successionAfter)
		for _, s := range sites {
			if got := servers(s.node); len(got) != 3 || got[id] != raft.Voter || !s.node.Ready() {
				t.Errorf("%s: %v, %+v", s.cfg.NodeID, got, s.node.Health())
			}
		}
		if h := second.node.Health(); h.Ready || !strings.Contains(strings.Join(h.Reasons, " "), id+" at 127.0.0.1") {
			t.Errorf("the second host: %+v", h)
		}

		first.kill()
		gone := time.Now()
		awaitReady(t, second)
		testkit.Until(t, "it votes in place of the other one", func() bool {
			got := servers(rest[0].node)
			return len(got) == 3 && got[second.node.ident.ServerID()] == raft.Voter
		})
		if took := time.Since(gone); took < successionAfter || took > 2*successionAfter {
			t.Errorf("it took %s", took)
		}
		testkit.Until(t, "the report is fine", func() bool { return reason() == "" })
	})
}

// A data directory was copied together with its host. Reports name both hosts.
func TestCopiedDataDirectoryIsNamed(t *testing.T) {
	simulated(t, func(t *testing.T) {
		sites := newSites(t, 3, nil)
		upAll(sites)
		awaitReady(t, sites...)
		first := others(sites, leader(t, sites))[0]
		first.kill()
		dir := t.TempDir()
		must(t, os.CopyFS(dir, os.DirFS(first.cfg.DataDir)))
		first.up()
		awaitReady(t, first)
		second := newSites(t, 1, func(_ int, c *Config, _ *Deps) {
			c.NodeID, c.Join, c.DataDir = first.cfg.NodeID, first.cfg.Join, dir
		})[0]
		second.up()
		testkit.Until(t, "the report names both", func() bool {
			r, err := leader(t, sites).node.Report(t.Context())
			must(t, err)
			return slices.ContainsFunc(r.Nodes, func(n *fsmpb.NodeReport) bool {
				return !n.Healthy && strings.Contains(n.Reason, first.cfg.address()) && strings.Contains(n.Reason, second.cfg.address())
			})
		})
	})
}
