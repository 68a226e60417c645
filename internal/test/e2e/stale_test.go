//go:build full

package e2e

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// All nodes are killed, and only one starts again, which has missed the last change. It
// configures a new Envoy with the old state. Envoys that have the change keep it. When the
// other nodes are back, all Envoys get the change.
func TestOneNodeIsLeft(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3, "")
	before, after := startUpstream(t, "before"), startUpstream(t, "after")
	fleets := []string{"delta", "sotw", "late"}
	ports := freePorts(t, 3)
	for i, fleet := range fleets {
		c.ecpctl(0, fleetYAML(t, ports[i], before), "apply", "-f", "-", "--fleet", fleet)
	}
	c.startEnvoy(bootstrap.Options{Proxy: "delta", Fleet: "delta"})
	c.startEnvoy(bootstrap.Options{Proxy: "sotw", Fleet: "sotw", SotW: true})
	testkit.Eventually(t, "routing", func() error { return c.route(ports[:2], "before") })
	alone := (c.leader() + 1) % 3
	testkit.Eventually(t, "the node has stored the commit index", func() error {
		var status struct{ Index float64 }
		if err := get(c.urls[alone]+"/api/v1/cluster", &status); err != nil {
			return err
		}
		if at := c.metric(alone, "ecp_raft_commit_index"); at <= status.Index {
			return fmt.Errorf("no entry after index %.0f is committed", status.Index)
		}
		return nil
	})

	c.kill(alone)
	for i, fleet := range fleets {
		changed := strings.ReplaceAll(fleetYAML(t, ports[i], after), "timeout: 15s", "timeout: 16s")
		c.ecpctl(0, changed, "apply", "-f", "-", "--fleet", fleet, "--wait=false")
	}
	testkit.Eventually(t, "the Envoys have the change", func() error { return c.route(ports[:2], "after") })
	c.kill((alone+1)%3, (alone+2)%3)

	o := c.options[alone]
	o.Args = append(o.Args, "--stale-after", "1s")
	node, err := launch.StartNode(o)
	if err != nil {
		t.Fatal(err)
	}
	c.nodes[alone] = node
	c.startEnvoy(bootstrap.Options{Proxy: "late", Fleet: "late"})
	testkit.Eventually(t, "the new Envoy gets the old state", func() error { return c.route(ports[2:], "before") })
	testkit.Eventually(t, "all Envoys are connected", func() error {
		d, s := c.metric(alone, `ecp_xds_streams{protocol="delta"}`), c.metric(alone, `ecp_xds_streams{protocol="sotw"}`)
		if d < 2 || s < 1 {
			return fmt.Errorf("the node has %.0f delta and %.0f SotW streams", d, s)
		}
		return nil
	})
	for range 20 {
		if err := c.route(ports[:2], "after"); err != nil {
			t.Fatalf("an Envoy lost the change: %v", err)
		}
		time.Sleep(50 * time.Millisecond)
	}
	status, said, err := send(http.MethodGet, node.URL()+"/ready", "")
	if err != nil || status != http.StatusServiceUnavailable || !strings.Contains(said, "may be stale") {
		t.Errorf("/ready: %d %s %v", status, said, err)
	}
	if c.metric(alone, "ecp_xds_stale") != 1 {
		t.Error("ecp_xds_stale is not 1")
	}
	if out := c.ecpctl(0, "", "cluster"); !strings.Contains(out, "stale") {
		t.Errorf("ecpctl cluster does not show that the node is stale:\n%s", out)
	}

	c.start()
	testkit.Eventually(t, "all Envoys have the change", func() error { return c.route(ports, "after") })
	if c.metric(alone, "ecp_xds_stale") != 0 {
		t.Error("ecp_xds_stale is not 0 after the other nodes came back")
	}
	for _, fleet := range fleets {
		testkit.Eventually(t, "fleet "+fleet+" converges", func() error {
			var status struct{ Converged bool }
			if err := get(c.urls[alone]+"/api/v1/tenants/default/fleets/"+fleet+"/status", &status); err != nil || status.Converged {
				return err
			}
			return errors.New("it has not converged yet")
		})
	}
}

// route returns nil if the Envoys on all ports give the wanted answer.
func (c *cluster) route(ports []int, want string) error {
	for _, port := range ports {
		if err := routed(port, "/", want); err != nil {
			return err
		}
	}
	return nil
}

// kill stops nodes with SIGKILL and waits until their processes have ended.
func (c *cluster) kill(nodes ...int) {
	for _, i := range nodes {
		c.nodes[i].Kill()
	}
	for _, i := range nodes {
		<-c.nodes[i].Done()
	}
}
