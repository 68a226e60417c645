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

// TestFailedRolloutWithEndpoints changes a listener and its endpoints together, both wrongly. Traffic
// recovers with the printed command, or without one if the apply has watched its rollout.
func TestFailedRolloutWithEndpoints(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, "")
	ports := freePorts(t, 2)
	port, dead := ports[0], ports[1]
	good := fleetYAML(t, port, startUpstream(t, "up"))
	c.ecpctl(0, good, "apply", "-f", "-", "--fleet", "edge")
	c.startEnvoy(bootstrap.Options{Proxy: "p1", Fleet: "edge"})
	c.proven("edge")
	works := func() error { return routed(port, "/", "up") }
	testkit.Eventually(t, "requests succeed", works)

	// Envoy rejects a filter chain that does not end with a terminal filter.
	bad := strings.Replace(fleetYAML(t, port, dead), "router.v3.Router", "cors.v3.Cors", 1)
	hint := regexp.MustCompile(`to roll back: ecpctl (.*)`)
	c.ecpctl(0, bad, "apply", "-f", "-", "--fleet", "edge", "--wait=false", "--no-probe")
	testkit.Until(t, "the rollback", func() bool {
		return strings.Contains(c.ecpctl(0, "", "rollout", "list", "--fleet", "edge"), "Degraded")
	})
	undone := c.ecpctl(0, "", "rollout", "undo", "--fleet", "edge")
	command := hint.FindStringSubmatch(undone)
	if command == nil {
		t.Fatalf("undo printed no command:\n%s", undone)
	}
	testkit.Eventually(t, "requests fail", func() error {
		if status, _, err := request(port, "/"); status != http.StatusServiceUnavailable {
			return fmt.Errorf("status %d, %w", status, err)
		}
		return nil
	})
	c.ecpctl(0, "", strings.Fields(command[1])...)
	testkit.Eventually(t, "requests succeed after the printed command", works)

	c.ecpctl(4, bad, "apply", "-f", "-", "--fleet", "edge", "--atomic", "--force")
	c.ecpctl(0, good, "diff", "-f", "-", "--fleet", "edge", "--prune", "--exit-code")
	testkit.Eventually(t, "requests succeed after --atomic", works)
}
