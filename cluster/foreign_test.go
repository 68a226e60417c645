package cluster

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/cluster/clusterpb"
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
