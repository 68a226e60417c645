package cluster

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/cluster/clusterpb"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// twoClusters starts a production cluster that still dials the address of the first of three empty
// staging nodes. change configures a staging node.
func twoClusters(t *testing.T, change func(c *Config, productionAddresses []string)) (production, staging []*site) {
	t.Helper()
	sites := newSites(t, 6, func(i int, c *Config, _ *Deps) {
		c.BootstrapExpect = 3
		all := c.Join
		if i < 3 {
			c.Join = all[:4]
			c.InitialMembers = []string{"n1", "n2", "n3"}
			return
		}
		c.Join = all[3:]
		change(c, all[:3])
	})
	upAll(sites[:3])
	awaitReady(t, sites[:3]...)
	return sites[:3], sites[3:]
}

func TestNewClusterIsNotAbsorbed(t *testing.T) {
	for name, change := range map[string]func(*Config, []string){
		"expected size":   func(*Config, []string) {},
		"initial members": func(c *Config, _ []string) { c.InitialMembers = []string{"n4", "n5", "n6"} },
	} {
		t.Run(name, func(t *testing.T) {
			simulated(t, func(t *testing.T) {
				production, staging := twoClusters(t, change)
				staging[0].up()
				neverCluster(t, staging, 10*time.Second)
				upAll(staging[1:])
				awaitReady(t, staging...)
				if ids := clusterIDs(staging); len(ids) != 1 || slices.Equal(ids, clusterIDs(production)) {
					t.Fatalf("staging is in %v, and production in %v", ids, clusterIDs(production))
				}
				if got := servers(production[0].node); len(got) != 3 {
					t.Errorf("production has the servers %v", got)
				}
			})
		})
	}
}

func TestClusterIsNotForeign(t *testing.T) {
	for name, change := range map[string]func(*Config, []string){
		"the node joins one of its members": func(c *Config, production []string) { c.Join = append(slices.Clone(c.Join), production[2]) },
		"the node joins nobody": func(c *Config, _ []string) {
			c.Join = []string{fmt.Sprintf("127.0.0.1:%d", c.GossipPort)}
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulated(t, func(t *testing.T) {
				production, staging := twoClusters(t, change)
				staging[0].up()
				awaitReady(t, staging[0])
				if ids := clusterIDs(append(production, staging[0])); len(ids) != 1 {
					t.Errorf("the nodes are in the clusters %v", ids)
				}
			})
		})
	}
}

// Of three new nodes that expect three, only one joins a member of the cluster, and that member is down.
// The other two must not create a second cluster with that node.
func TestNodeThatAwaitsItsSeedIsNotBootstrapped(t *testing.T) {
	simulated(t, func(t *testing.T) {
		production, added := twoClusters(t, func(c *Config, production []string) {
			if c.NodeID == "n6" {
				c.Join = append(slices.Clone(c.Join), production[2])
			}
		})
		seed := production[2]
		seed.kill()
		testkit.Until(t, "gossip forgets the seed", func() bool {
			remembers := func(s *site) bool { return len(s.node.rt.Load().gossip.Members()) > 2 }
			return !slices.ContainsFunc(production[:2], remembers)
		})
		added[0].up()
		testkit.Until(t, "the cluster reaches the first new node", func() bool {
			rt := added[0].node.rt.Load()
			return rt != nil && len(rt.gossip.Members()) == 3
		})
		upAll(added[1:])
		neverCluster(t, added, 10*time.Second)
		// A coordinator that cannot reach the cluster would not wait.
		proposal := added[0].node.bootstrap.newPromise([]*clusterpb.Seed{added[1].node.bootstrap.self(), added[2].node.bootstrap.self()}, "")
		if refusal := added[2].node.bootstrap.promise(proposal); !strings.Contains(refusal, "may be its own") {
			t.Fatalf("the refusal of a bootstrap is %q", refusal)
		}
		seed.up()
		awaitReady(t, added...)
		if ids := clusterIDs(slices.Concat(production, added)); len(ids) != 1 {
			t.Errorf("the nodes are in the clusters %v", ids)
		}
	})
}

// A node that would not be a member of the new cluster can still lead the others to the existing one.
func TestBootstrapAwaitsAllUndecidedNodes(t *testing.T) {
	t.Parallel()
	b := bootstrapper{n: &Node{cfg: Config{BootstrapExpect: 2, NonVoter: true}}}
	v := probeResults{foreign: []string{"a"}, infos: map[string]*clusterpb.NodeInfo{
		"n5/1": {ServerId: "n5/1", Voter: true, ForeignClusters: []string{"a"}},
		"n6/1": {ServerId: "n6/1"},
	}}
	if _, wait := b.chooseMembers(v); wait != "n6 to join or ignore cluster a" {
		t.Errorf("the node waits for %q", wait)
	}
}

// The only address that the wiped node joins is down, so the cluster reaches it, and not the reverse.
func TestWipedNodeRejoinsWithoutItsSeed(t *testing.T) {
	simulated(t, func(t *testing.T) {
		sites := newSites(t, 5, nil)
		upAll(sites)
		awaitReady(t, sites...)
		wiped, seed := sites[0], sites[1]
		wiped.kill()
		seed.kill()
		wiped.cfg.DataDir = t.TempDir()
		wiped.cfg.Join = wiped.cfg.Join[1:2]
		wiped.up()
		awaitReady(t, wiped)
		if ids := clusterIDs([]*site{wiped, sites[2]}); len(ids) != 1 {
			t.Errorf("the nodes are in the clusters %v", ids)
		}
	})
}

func TestOlderMemberMayKnowAnyNode(t *testing.T) {
	t.Parallel()
	if !mayKnow(&clusterpb.NodeInfo{ClusterId: "a", Configured: true}, "n4") {
		t.Error("a member that lists no nodes was taken to deny one")
	}
}
