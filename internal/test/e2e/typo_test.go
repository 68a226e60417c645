package e2e

import (
	"errors"
	"net/http"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// TestARouteToNowhereStopsAtTheFirstProxy: no other proxy gets it, and the first one serves on. A cluster of
// the bootstrap is fine.
func TestARouteToNowhereStopsAtTheFirstProxy(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, "")
	upstream := startUpstream(t, "web")
	for _, fleet := range []string{"delta", "sotw"} {
		port := freePorts(t, 1)[0]
		good := fleetYAML(t, port, upstream)
		to := func(cluster string) string {
			changed := strings.Replace(good, "route: {cluster: web", "route: {cluster: "+cluster, 1)
			if changed == good {
				t.Fatal("the example has no such route")
			}
			return changed
		}
		c.ecpctl(0, good, "apply", "-f", "-", "--fleet", fleet)
		envoy := c.startEnvoy(bootstrap.Options{Proxy: fleet, Fleet: fleet, SotW: fleet == "sotw"})
		testkit.Eventually(t, "the site", func() error { return routed(port, "/", "web") })
		c.proven(fleet)
		if out := c.ecpctl(4, to("shopp"), "apply", "-f", "-", "--fleet", fleet, "--wait=5m"); !strings.Contains(out, "unknown cluster 'shopp'") {
			t.Errorf("%s", out)
		}
		if err := routed(port, "/", "web"); err != nil {
			t.Errorf("%s: %v", fleet, err)
		}

		c.ecpctl(0, to("envoy_control_plane"), "apply", "-f", "-", "--fleet", fleet, "--wait=5m")
		testkit.Eventually(t, "the route as it was written", func() error {
			req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+envoy.Admin+"/config_dump?resource=dynamic_route_configs", http.NoBody)
			_, dump, err := do(req)
			if err == nil && (!strings.Contains(dump, "envoy_control_plane") || strings.Contains(dump, "validate_clusters")) {
				err = errors.New(dump)
			}
			return err
		})
	}
}
