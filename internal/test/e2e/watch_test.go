//go:build full

package e2e

import (
	"strings"
	"syscall"
	"testing"

	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// TestWriteWatchesItsRollout uses no flags. A rejected change fails its command and takes its endpoints
// with it. A good change succeeds, even if its rollout cannot finish yet.
func TestWriteWatchesItsRollout(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3, "")
	port := freePorts(t, 1)[0]
	good := fleetYAML(t, port, startUpstream(t, "up"))
	apply := func(code int, files string) string {
		t.Helper()
		return c.ecpctl(code, files, "apply", "-f", "-", "--fleet", "edge")
	}
	withTimeout := func(timeout string) string {
		return strings.Replace(good, "connect_timeout: 1s", "connect_timeout: "+timeout, 1)
	}
	apply(0, good)
	envoy := c.startEnvoy(bootstrap.Options{Proxy: "p1", Fleet: "edge"})
	c.proven("edge")

	// Envoy rejects a filter chain that does not end with a terminal filter.
	bad := strings.Replace(fleetYAML(t, port, startUpstream(t, "other")), "router.v3.Router", "cors.v3.Cors", 1)
	outputHas(t, apply(4, bad), "terminal filter", "rolled back to revision 1", "endpoints web: back to 1")
	c.ecpctl(0, good, "diff", "-f", "-", "--fleet", "edge", "--prune", "--exit-code")
	testkit.Eventually(t, "requests succeed", func() error { return routed(port, "/", "up") })

	outputHas(t, apply(0, withTimeout("2s")), "revision 4: 1 connected proxy, all synced")
	c.awaitSpread("edge")

	const baking = `{"steps": [{"proxies": 1, "bake": "1h"}, {"percent": 100}]}`
	put(t, c.urls[0]+"/api/v1/tenants/default/fleets/edge", `{"settings": {"strategy": `+baking+`}}`)
	outputHas(t, apply(0, withTimeout("3s")), "revision 5: 1 of 1 connected proxy synced; step 1 of 1 bakes for 1h")

	if err := envoy.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = envoy.Signal(syscall.SIGCONT) }()
	out := c.ecpctl(0, withTimeout("4s"), "apply", "-f", "-", "--fleet", "edge", "--strategy", "now")
	outputHas(t, out, "revision 6: 0 of 1 connected proxy synced; 1 pending, such as p1")
}
