//go:build full

package e2e

import (
	"errors"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// TestStrandedProxies: before a node is removed, ecpctl names the Envoys that know no other one.
func TestStrandedProxies(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3, "")
	all := []string{c.nodes[0].XDS(), c.nodes[1].XDS(), c.nodes[2].XDS()}
	c.ecpctl(0, fleetYAML(t, freePorts(t, 1)[0], startUpstream(t, "up")), "apply", "-f", "-", "--fleet", "edge")
	c.startEnvoy(bootstrap.Options{Proxy: "old", Fleet: "edge", XDS: all[:1], OwnAddresses: true})
	c.startEnvoy(bootstrap.Options{Proxy: "new", Fleet: "edge", XDS: all, OwnAddresses: true})
	c.startEnvoy(bootstrap.Options{Proxy: "dns", Fleet: "edge", XDS: all[:1]}) // by a name that leads to all nodes
	testkit.Eventually(t, "all proxies are registered", func() error { return c.streams(3, "") })
	for node, want := range map[string]string{"node-0": `the only control plane node in the bootstrap of some proxies (1 in total, including "old"`, "node-1": ""} {
		out := c.ecpctl(0, "", "cluster", "remove", node, "--dry-run")
		if !strings.Contains(out, "would be removed") || strings.Contains(out, "warning") != (want != "") || !strings.Contains(out, want) {
			t.Errorf("%s: %s", node, out)
		}
	}
	if out := c.ecpctl(0, "", "cluster", "remove", "node-0"); !strings.Contains(out, `"old"`) {
		t.Error(out)
	}
	// ecpctl knows the removed node too, and first asks that one.
	testkit.Eventually(t, "the others answer", func() error {
		c.ecpctl(0, "", "endpoints", "put", "later", "10.0.0.1:80")
		if out := c.ecpctl(0, "", "cluster") + c.ecpctl(0, "", "endpoints", "list"); !strings.Contains(out, "later") || strings.Contains(out, "node-0") {
			return errors.New(out)
		}
		return nil
	})
}
