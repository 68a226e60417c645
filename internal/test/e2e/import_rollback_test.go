//go:build full

package e2e

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// uncountedEnvoy has two listeners whose virtual hosts have the same name and domain, with inline
// routes and with RDS. The arguments are the ports of each listener and its backend, and the stats_config.
const uncountedEnvoy = `
stats_flush_interval: 1s
stats_config: %[5]s
static_resources:
  listeners:
  - address: {socket_address: {address: 127.0.0.1, port_value: %[1]d}}
    filter_chains:
    - filters:
      - name: http
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
          stat_prefix: web
          http_filters: &router [{name: envoy.filters.http.router}]
          route_config:
            virtual_hosts: [{name: app, domains: ["*"], routes: [{match: {prefix: /}, route: {cluster: inline}}]}]
  - address: {socket_address: {address: 127.0.0.1, port_value: %[3]d}}
    filter_chains:
    - filters:
      - name: http
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
          stat_prefix: web
          http_filters: *router
          rds: {route_config_name: routes, config_source: {path_config_source: {path: routes.yaml}}}
  clusters:
  - name: inline
    load_assignment: {cluster_name: inline, endpoints: [{lb_endpoints: [{endpoint: {address: {socket_address: {address: 127.0.0.1, port_value: %[2]d}}}}]}]}
  - name: rds
    load_assignment: {cluster_name: rds, endpoints: [{lb_endpoints: [{endpoint: {address: {socket_address: {address: 127.0.0.1, port_value: %[4]d}}}}]}]}
---
resources:
- "@type": type.googleapis.com/envoy.config.route.v3.RouteConfiguration
  name: routes
  virtual_hosts: [{name: app, domains: ["*"], routes: [{match: {prefix: /}, route: {cluster: rds}}]}]
`

// TestImportedFleetRollsBack follows the guide, and then breaks one of two busy listeners.
func TestImportedFleetRollsBack(t *testing.T) {
	t.Parallel()
	printed, _, _ := strings.Cut(inMarkdown(t, "../../../docs/proxies/import.md")[0].text, " && envoy -c edge-1.yaml")
	for name, test := range map[string]struct {
		broken int
		stats  string
	}{
		"inline routes": {0, `{stats_matcher: {exclusion_list: {patterns: [{prefix: vhost.}]}}}`},
		"RDS":           {1, `{stats_matcher: {reject_all: true}, stats_tags: [{tag_name: kind, regex: '^vhost\.\w+\.((route)\.)'}]}`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startCluster(t, 1, "")
			ports := freePorts(t, 2)
			backends := []int{startUpstream(t, "inline"), startUpstream(t, "rds")}
			file := func() string {
				return fmt.Sprintf(uncountedEnvoy, ports[0], backends[0], ports[1], backends[1], test.stats)
			}
			out := filepath.Join(t.TempDir(), "edge-1.yaml")
			args := strings.Fields(strings.NewReplacer("envoy.yaml", "-", "edge-1.yaml", out).Replace(printed))[1:]
			c.ecpctl(0, file(), args...)
			text, err := os.ReadFile(out)
			if err != nil {
				t.Fatal(err)
			}
			envoy, err := launch.StartEnvoy(t.Context(), launch.EnvoyOptions{Bootstrap: text, Dir: t.TempDir()})
			if err != nil {
				t.Fatal(err)
			}
			stopEnvoy(t, envoy, "edge-1")
			c.proven("edge")
			broken := &visitedSite{cluster: c, port: ports[test.broken]}
			broken.keepVisitingSite("*", time.Second, 100*time.Millisecond)
			other := &visitedSite{cluster: c, port: ports[1-test.broken]}
			other.keepVisitingSite("*", 2*time.Second, 100*time.Millisecond)

			said := c.ecpctl(0, dumpOf(t, envoy), "import", "-", "--fleet", "edge", "--dry-run")
			if !strings.Contains(said, "no difference") {
				t.Errorf("importing the config dump would change the fleet:\n%s", said)
			}

			backends[test.broken] = 1
			said = c.ecpctl(4, file(), append(args, "--wait=healthy", "--no-probe")...)
			if !strings.Contains(said, "refused the connection") {
				t.Errorf("the output lacks the cause from the request log:\n%s", said)
			}
			testkit.Until(t, "the site works again", func() bool { return broken.visit() == http.StatusOK })
		})
	}
}
