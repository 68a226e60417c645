//go:build full

package e2e

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// discoveredManager is a fleet whose connection manager, with its routes, comes from ECDS. The
// arguments are the ports of the listener and of the backend.
const discoveredManager = `
"@type": type.googleapis.com/envoy.config.listener.v3.Listener
name: web
address: {socket_address: {address: 127.0.0.1, port_value: %d}}
filter_chains:
- filters:
  - name: manager
    config_discovery:
      config_source: {ads: {}}
      type_urls: [type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager]
---
"@type": type.googleapis.com/envoy.config.core.v3.TypedExtensionConfig
name: manager
typed_config:
  "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
  stat_prefix: web
  http_filters: [{name: router, typed_config: {"@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router}}]
  route_config:
    virtual_hosts:
    - {name: app, domains: [app.localhost], routes: [{match: {prefix: /}, stat_prefix: all, route: {cluster: app}}]}
---
"@type": type.googleapis.com/envoy.config.cluster.v3.Cluster
name: app
load_assignment:
  cluster_name: app
  endpoints: [{lb_endpoints: [{endpoint: {address: {socket_address: {address: 127.0.0.1, port_value: %s}}}}]}]
`

func TestBrokenSiteBehindECDSRollsBack(t *testing.T) {
	t.Parallel()
	const reports = 2 * time.Second
	backend := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(backend.Close)
	_, backendPort, _ := strings.Cut(backend.Listener.Addr().String(), ":")

	s := &visitedSite{cluster: startCluster(t, 1, ""), port: freePorts(t, 1)[0]}
	s.ecpctl(0, "", "create", "fleet", "edge")
	s.ecpctl(0, fmt.Sprintf(discoveredManager, s.port, backendPort), "apply", "-f", "-", "--fleet", "edge")
	s.startEnvoy(bootstrap.Options{Proxy: "edge-0", Fleet: "edge", MetricsInterval: reports})
	s.proven("edge")
	s.keepVisiting(reports, 100*time.Millisecond)

	wrongPort := fmt.Sprintf(discoveredManager, s.port, "1")
	out := s.ecpctl(4, wrongPort, "apply", "-f", "-", "--fleet", "edge", "--wait=healthy", "--no-probe")
	if !strings.Contains(out, "app.localhost /") {
		t.Errorf("the output does not name the broken rule:\n%s", out)
	}
	testkit.Until(t, "the site works again", func() bool { return s.visit() == http.StatusOK })
}
