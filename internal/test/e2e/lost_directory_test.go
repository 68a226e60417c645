//go:build full

package e2e

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// TestDeletedDataDirectory rescues the state of a single node from its memory.
func TestDeletedDataDirectory(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, "")
	port := freePorts(t, 1)[0]
	c.ecpctl(0, fleetYAML(t, port, startUpstream(t, "kept")), "apply", "-f", "-", "--fleet", "edge")
	testkit.Eventually(t, "the directory is deleted", func() error { return os.RemoveAll(c.options[0].Dir) })

	write, err := http.NewRequest(http.MethodPut, c.urls[0]+"/api/v1/tenants/default/fleets/lost", http.NoBody)
	if err != nil {
		t.Fatal(err)
	}
	status, body, err := do(write)
	if status != http.StatusServiceUnavailable || !strings.Contains(body, "nothing was written") {
		t.Errorf("a write got %d %s: %v", status, body, err)
	}
	testkit.Eventually(t, "the node gives advice", func() error {
		_, ready, _ := request(c.options[0].Ports.HTTP, "/ready")
		return says("ecpctl backup")(ready)
	})
	c.startEnvoy(bootstrap.Options{Proxy: "edge", Fleet: "edge"})
	testkit.Eventually(t, "a new proxy is served", func() error { return routed(port, "/", "kept") })
	file := filepath.Join(t.TempDir(), "backup")
	c.ecpctl(0, "", "backup", file, "--verify", "--strong")

	var lost struct{ ID string }
	if err := get(c.urls[0]+"/api/v1/cluster", &lost); err != nil {
		t.Fatal(err)
	}
	restored := startCluster(t, 1, "", "--restore", file, "--from-cluster", lost.ID)
	if fleets := restored.ecpctl(0, "", "fleets", "list"); !strings.Contains(fleets, "edge") {
		t.Errorf("the restored cluster has these fleets:\n%s", fleets)
	}
}
