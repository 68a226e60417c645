//go:build full

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protojson"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cluster/clusterpb"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// startReleased starts all nodes with a released binary, and waits until they are voters. The
// cluster's feature level is maxLevel, or the release's if that is lower.
func (c *cluster) startReleased(program string, maxLevel uint32) {
	c.t.Helper()
	for i := range c.options {
		c.options[i].Bin = program
		// Without the checking proxy, because the release's API may differ from the OpenAPI document.
		c.urls[i] = "http://" + launch.Loopback(c.options[i].Ports.HTTP)
	}
	c.decideBootstrap(maxLevel)
	c.start()
	testkit.Eventually(c.t, "all nodes are voters", func() error {
		for _, n := range c.describe(0).Nodes {
			if n.Role != wire.RoleVoter {
				return fmt.Errorf("%s is a %s", n.ID, n.Role)
			}
		}
		return nil
	})
	if level := c.featureLevel(0); level > maxLevel {
		c.t.Fatalf("the cluster has started at feature level %d, want at most %d", level, maxLevel)
	}
}

// decideBootstrap gives the first node the identity of one that has decided to create a cluster at a
// feature level, and has then stopped. Any later binary completes that bootstrap at the same level.
func (c *cluster) decideBootstrap(level uint32) {
	c.t.Helper()
	const clusterID, incarnation = "0123456789abcdef", "0123456789"
	first := c.options[0]
	self := &clusterpb.Seed{
		ServerId: first.ID + "/" + incarnation, Address: launch.Loopback(first.Ports.Raft), SupportedLevel: level,
	}
	identity, err := protojson.Marshal(&clusterpb.Identity{
		NodeId: first.ID, Incarnation: incarnation, ClusterId: clusterID,
		Promise: &clusterpb.Promise{ClusterId: clusterID, Coordinator: self.ServerId, Members: []*clusterpb.Seed{self}},
	})
	if err != nil {
		c.t.Fatal(err)
	}
	dir := filepath.Join(first.Dir, "data")
	if err := os.MkdirAll(dir, 0o750); err != nil {
		c.t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "node.json"), identity, 0o600); err != nil {
		c.t.Fatal(err)
	}
}

// describe returns the cluster as a node sees it.
func (c *cluster) describe(node int) (out wire.Cluster) {
	c.t.Helper()
	testkit.Eventually(c.t, "the node describes the cluster", func() error {
		return get(c.urls[node]+"/api/v1/cluster", &out)
	})
	return out
}

func (c *cluster) featureLevel(node int) uint32 { return c.describe(node).FeatureLevel }

func (c *cluster) awaitFeatureLevel(node int, want uint32) {
	c.t.Helper()
	testkit.Until(c.t, fmt.Sprintf("the feature level is %d", want), func() bool { return c.featureLevel(node) == want })
}

// A member that is down keeps an unfinalized cluster below the floor. The upgraded nodes then refuse
// writes and name the remedy, but they serve proxies.
func TestUpgradeWithDeadMember(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, local.TestDatabase(t))
	current := c.options[0].Bin
	c.startReleased(filepath.Join(releasedBin(t), "envoy-control-plane"), fsm.FloorLevel-1)
	port := freePorts(t, 1)[0]
	c.ecpctl(0, fleetYAML(t, port, startUpstream(t, "up")), "apply", "-f", "-", "--fleet", "edge")

	c.kill(2)
	c.options, c.nodes, c.urls = c.options[:2], c.nodes[:2], c.urls[:2]
	c.runs(0, current)
	c.runs(1, current)

	c.startEnvoy(bootstrap.Options{Proxy: "p", Fleet: "edge"})
	testkit.Eventually(t, "requests go through", func() error { return routed(port, "/", "up") })
	outputHas(t, c.ecpctl(0, "", "--strong", "fleets", "list"), "edge")
	const blocker, remedy = "node-2 is not responding", "ecpctl cluster remove"
	outputHas(t, c.ecpctl(1, "", "create", "fleet", "refused"), blocker, remedy, "nothing was written")
	status := c.ecpctl(3, "", "status")
	outputHas(t, status, "WritesStalled", blocker, remedy)
	if strings.Contains(status, "ecpctl cluster finalize") {
		t.Errorf("status recommends a command that would fail:\n%s", status)
	}
	log, err := os.ReadFile(c.nodes[0].LogFile())
	if err != nil {
		t.Fatal(err)
	}
	outputHas(t, string(log), blocker, remedy)

	c.ecpctl(0, "", "cluster", "remove", "node-2")
	c.ecpctl(0, "", "create", "fleet", "accepted")
	c.awaitFeatureLevel(0, fsm.FloorLevel)
	testkit.Eventually(t, "the proxy is on record", func() error { return c.synced("p", 1) })
}
