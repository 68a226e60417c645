package e2e

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/released"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// TestReleasedBootstraps: an Envoy whose bootstrap a released version has printed gets its configuration.
func TestReleasedBootstraps(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, "")
	ports := freePorts(t, 2)
	c.ecpctl(0, fleetYAML(t, ports[0], startUpstream(t, "up"))+emptyGateway(ports[1]), "apply", "-f", "-", "--fleet", "edge")
	for name, text := range releasedBootstraps(t, c.options[0].Ports.XDS, "delta", "sotw", "services", "metrics", "live-metrics") {
		t.Run(name, func(t *testing.T) {
			envoy, err := launch.StartEnvoy(t.Context(), launch.EnvoyOptions{Bootstrap: []byte(text), Dir: t.TempDir()})
			if err != nil {
				t.Fatal(err)
			}
			stopEnvoy(t, envoy, name)
			testkit.Eventually(t, name+" has its configuration", func() error { return c.synced(name, 1) })
			testkit.Eventually(t, name+" is ready", func() error { return adminSays(envoy, "/ready", "LIVE") })
			if err := adminSays(envoy, "/stats?usedonly&filter=init_fetch_timeout", ""); err != nil {
				t.Errorf("a resource never arrived: %v", err)
			}
		})
	}
}

// emptyGateway returns a Gateway without routes. Its listener needs the request log's filter.
func emptyGateway(port int) string {
	return fmt.Sprintf(`
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: empty, annotations: {ecp.internal/bind: 127.0.0.1}}
spec: {gatewayClassName: any, listeners: [{name: http, protocol: HTTP, port: %d}]}
`, port)
}

func adminSays(envoy *launch.Envoy, path, want string) error {
	req, err := http.NewRequest(http.MethodGet, "http://"+envoy.Admin+path, http.NoBody)
	if err != nil {
		return err
	}
	if _, got, err := do(req); err != nil || strings.TrimSpace(got) != want {
		return errors.Join(err, fmt.Errorf("%s responds with %q", path, got))
	}
	return nil
}

// releasedBootstraps returns all bootstraps in files of internal/test/released/bootstraps, for proxies with names of their own,
// which connect to a port on this machine.
func releasedBootstraps(t *testing.T, port int, files ...string) map[string]string {
	t.Helper()
	found := map[string]string{}
	for _, file := range files {
		text, err := os.ReadFile(filepath.Join("../released/bootstraps", file+".yaml"))
		if err != nil {
			t.Fatal(err)
		}
		for i, document := range released.Documents(string(text)) {
			name := fmt.Sprintf("%s-%d", file, i)
			found[name] = strings.NewReplacer("edge-1", name, "cp.example.com", "127.0.0.1", "18000", strconv.Itoa(port)).Replace(document)
		}
	}
	return found
}
