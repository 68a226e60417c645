//go:build full

package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
)

// TestSwappedPorts: Envoy refuses two listeners that swap their ports, and takes them if they have new names, as the warning
// says.
func TestSwappedPorts(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, "")
	ports := freePorts(t, 2)
	apply := func(code int, first, second string) string {
		t.Helper()
		var files strings.Builder
		for i, name := range []string{first, second} {
			fmt.Fprintf(&files, `---
"@type": type.googleapis.com/envoy.config.listener.v3.Listener
name: %s
address: {socket_address: {address: 127.0.0.1, port_value: %d}}
filter_chains: [{filters: [{name: echo, typed_config: {"@type": type.googleapis.com/envoy.extensions.filters.network.echo.v3.Echo}}]}]
`, name, ports[i])
		}
		return c.ecpctl(code, files.String(), "apply", "-f", "-", "--fleet", "edge", "--prune", "--wait=2m")
	}
	c.startEnvoy(bootstrap.Options{Proxy: "p", Fleet: "edge"})
	apply(0, "a", "b")
	c.proven("edge")
	if out := apply(4, "b", "a"); !strings.Contains(out, `Rename "b" in this change`) || !strings.Contains(out, "duplicate address") {
		t.Error(out)
	}
	apply(0, "b-2", "a-2")
}
