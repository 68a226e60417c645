package e2e

import (
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// TestRejectionIsShownAndRetried: an Envoy rejects a listener because its port is in use.
// Every node shows this. When the port is free, `proxies retry` solves the problem.
func TestRejectionIsShownAndRetried(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3, "")
	port := freePorts(t, 1)[0]
	taken, err := net.Listen("tcp", fmt.Sprintf("0.0.0.0:%d", port))
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	c.ecpctl(0, fleetYAML(t, port, startUpstream(t, "demo")), "apply", "-f", "-", "--fleet", "edge")
	c.startEnvoy(bootstrap.Options{Proxy: "p", Fleet: "edge"})

	type resource struct {
		Name, Status, Should, Acked string
		Rejected                    struct{ Version, Detail string }
		Resource                    map[string]any
	}
	config := func(node int) (map[string]resource, error) {
		var out struct {
			Streams []struct {
				Types []struct {
					Type      string
					Resources []resource
				}
			}
		}
		if err := get(c.urls[node]+"/api/v1/tenants/default/proxies/p/config", &out); err != nil {
			return nil, err
		}
		all := map[string]resource{}
		for _, s := range out.Streams {
			for _, x := range s.Types {
				for _, r := range x.Resources {
					all[x.Type] = r // there is one resource of each type
				}
			}
		}
		return all, nil
	}
	// status waits until every node shows the wanted status of the listener.
	status := func(want string) map[string]resource {
		t.Helper()
		var all map[string]resource
		for i := range c.nodes {
			testkit.Eventually(t, "the listener is "+want, func() (err error) {
				if all, err = config(i); err == nil && all["listener"].Status != want {
					err = fmt.Errorf("the listener is %+v", all["listener"])
				}
				return err
			})
		}
		return all
	}
	got := status("rejected")
	l := got["listener"]
	if !strings.Contains(l.Rejected.Detail, "bind") || l.Rejected.Version != l.Should || l.Acked != "" || l.Resource["address"] == nil {
		t.Errorf("listener: %+v", l)
	}
	for _, typ := range []string{"cluster", "endpoints"} {
		if r := got[typ]; r.Status != "synced" || r.Acked != r.Should || r.Should == "" || r.Resource["@type"] == nil {
			t.Errorf("%s: %+v", typ, r)
		}
	}
	testkit.Eventually(t, "ecpctl shows the rejection", func() error { // a single read omits a slow node
		out := c.ecpctl(0, "", "proxies", "config", "p")
		for _, want := range []string{"TYPE ", "rejected", "synced", "The proxy rejects listener: "} {
			if !strings.Contains(out, want) {
				return fmt.Errorf("the output does not contain %q:\n%s", want, out)
			}
		}
		return nil
	})

	// The node resends automatically too, and there is nothing to retry until Envoy has responded.
	testkit.Until(t, "a retry resends the listener", func() bool {
		return strings.Contains(c.ecpctl(0, "", "proxies", "retry", "p"), "1 rejected response sent again")
	})
	if err := taken.Close(); err != nil {
		t.Fatal(err)
	}
	c.ecpctl(0, "", "proxies", "retry", "p")
	if l := status("synced")["listener"]; l.Acked != l.Should {
		t.Errorf("listener: %+v", l)
	}
	testkit.Eventually(t, "routing", func() error { return routed(port, "/", "demo") })
}
