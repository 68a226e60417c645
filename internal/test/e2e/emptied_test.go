//go:build full

package e2e

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// TestEmptiedServiceComesBack: whoever empties a service gets the command that ends the 503s of a real Envoy.
func TestEmptiedServiceComesBack(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3, "")
	port, upstream := freePorts(t, 1)[0], startUpstream(t, "demo")
	c.ecpctl(0, fleetYAML(t, port, upstream), "apply", "-f", "-", "--fleet", "edge")
	c.startEnvoy(bootstrap.Options{Proxy: "edge-0", Fleet: "edge"})
	answers := func(want int) {
		t.Helper()
		testkit.Eventually(t, fmt.Sprintf("Envoy answers %d", want), func() error {
			if status, body, err := request(port, "/"); err != nil || status != want {
				return fmt.Errorf("%d: %s, %w", status, body, err)
			}
			return nil
		})
	}
	answers(http.StatusOK)
	said := c.ecpctl(0, `{"@type": type.googleapis.com/envoy.config.endpoint.v3.ClusterLoadAssignment, cluster_name: web}`, "apply", "-f", "-")
	if !strings.Contains(said, "cluster web of fleet edge has no endpoints left") {
		t.Errorf("no warning: %s", said)
	}
	answers(http.StatusServiceUnavailable)
	back := regexp.MustCompile(`ecpctl (endpoints rollback .*)`).FindStringSubmatch(said)
	if back == nil {
		t.Fatalf("no way back: %s", said)
	}
	c.ecpctl(0, "", strings.Fields(back[1])...)
	answers(http.StatusOK)

	// A connected Envoy would keep endpoints that are merely removed.
	c.ecpctl(0, "", "endpoints", "delete", "web", "--force")
	answers(http.StatusServiceUnavailable)
	c.ecpctl(0, "", "endpoints", "rollback", "web")
	answers(http.StatusOK)

	// Envoy rejects a hostname as an address.
	c.ecpctl(0, `{"@type": type.googleapis.com/envoy.config.endpoint.v3.ClusterLoadAssignment, cluster_name: web, endpoints: [
  {lb_endpoints: [{endpoint: {address: {socket_address: {address: localhost, port_value: 1}}}}]}]}`, "endpoints", "put", "-f", "-", "--force")
	testkit.Eventually(t, "the rejection is shown", func() error {
		if out := c.ecpctl(0, "", "sites"); !strings.Contains(out, "rejects the endpoints of service web") {
			return fmt.Errorf("the sites are:\n%s", out)
		}
		return nil
	})
}
