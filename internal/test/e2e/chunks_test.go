//go:build full

package e2e

import (
	"cmp"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// TestLargeRouteConfiguration takes a route configuration that is large enough for chunks through an
// upgrade, a restart, rollbacks from memory and from the archive, and a restore.
func TestLargeRouteConfiguration(t *testing.T) {
	// Not parallel: its large writes need enough CPU to finish within the API's timeouts.
	c, k := newCluster(t, 3, local.TestDatabase(t)), newKubernetesDirectory(t)
	c.options[2].Bin = filepath.Join(releasedBin(t), "envoy-control-plane")
	c.start()
	var routes strings.Builder
	for i := range 700 {
		fmt.Fprintf(&routes, "---\n{apiVersion: gateway.networking.k8s.io/v1, kind: HTTPRoute, metadata: {name: r%d, namespace: shop}, spec: "+
			"{parentRefs: [{name: public, namespace: infra}], rules: [{matches: [{path: {value: /r%[1]d}}], backendRefs: [{name: web, port: 80}]}]}}\n", i)
	}
	k.replace("shop/routes.yaml", "---\n", routes.String()+"---\n")
	c.ecpctl(0, "", "create", "fleet", "edge", "--strategy", "now")
	c.startEnvoy(bootstrap.Options{Proxy: "edge-1", Fleet: "edge"})
	stored := func(version int) {
		t.Helper()
		testkit.Eventually(t, fmt.Sprint("all nodes have version ", version), func() error {
			var first string
			for _, url := range c.urls {
				got := c.ecpctl(0, "", "get", "resources", "--fleet", "edge", "-o", "yaml", "--server", url)
				first = cmp.Or(first, got)
				if got != first || strings.Count(got, "prefix: /v") != version {
					return fmt.Errorf("%s has other resources", url)
				}
			}
			return nil
		})
	}
	serves := func(version int) {
		t.Helper()
		stored(version)
		k.serves(fmt.Sprint("/v", version), http.StatusOK)
		k.serves(fmt.Sprint("/r", version+1), http.StatusOK)
	}
	change := func(version int) {
		t.Helper()
		k.replace("shop/routes.yaml", fmt.Sprintf("/r%d}", version), fmt.Sprintf("/v%d}", version))
		c.ecpctl(0, "", k.args("apply")...)
		serves(version)
	}
	change(1)
	change(2)
	c.nodes[2].Kill()
	c.options[2].Bin = c.options[0].Bin
	c.start()
	c.finalize()
	change(3)
	change(4)
	backup := filepath.Join(t.TempDir(), "backup")
	c.ecpctl(0, "", "backup", backup, "--verify")
	// Four revisions and their events have this route, and they share its chunk.
	if n := strings.Count(readText(t, backup), "\x05/r250"); n == 0 || n >= 8 {
		t.Errorf("the backup has %d copies of a route", n)
	}
	change(5)
	c.ecpctl(0, "", "rollback", "--fleet", "edge", "--to", "3")
	serves(3)

	c.archivedOnce()
	put(t, c.urls[0]+"/api/v1/tenants/default/fleets/edge", `{"settings": {"revision_history_limit": 1, "strategy": "now"}}`)
	c.ecpctl(0, "", "rollback", "--fleet", "edge", "--to", "5")
	serves(5)
	c.ecpctl(0, "", "restore", backup, "--yes")
	stored(4)
	if c.state("Paused") == nil { // the backup's newest revision was not stable yet
		c.ecpctl(0, "", "rollout", "promote", "--fleet", "edge", "--full")
	}
	serves(4)
	c.nodes[0].Kill()
	c.start()
	change(6)
}
