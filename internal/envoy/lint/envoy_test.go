//go:build full

package lint

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

const shadowBootstrap = `
admin: {address: {socket_address: {address: 127.0.0.1, port_value: 0}}}
static_resources:
  listeners:
  - address: {socket_address: {address: 127.0.0.1, port_value: %d}}
    filter_chains:
    - filters:
      - name: http
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
          stat_prefix: http
          http_filters: [{name: router, typed_config: {"@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router}}]
          route_config: {virtual_hosts: [%s]}
`

// TestEnvoyAgreesOnShadowing gives Envoy a virtual host for each match, with that match first and
// then every match that it is reported to hide. No request may reach one of those.
func TestEnvoyAgreesOnShadowing(t *testing.T) {
	var matches, hosts []string
	for _, c := range matchPairs {
		matches = append(matches, c.first, c.second)
	}
	slices.Sort(matches)
	matches = slices.Compact(matches)
	parsed := routeTables(routeConfig(t, host("all", matches...)))[0].routes
	for i, first := range parsed {
		table := []string{matches[i]}
		for j, second := range parsed {
			if shadows(t.Context(), []*routeTable{{routes: append(parsed[:0:0], first, second)}}) != nil {
				table = append(table, matches[j])
			}
		}
		hosts = append(hosts, host(fmt.Sprint("h", i), table...))
	}
	ports, err := launch.FreePorts(1)
	if err != nil {
		t.Fatal(err)
	}
	envoy, err := launch.StartEnvoy(t.Context(), launch.EnvoyOptions{
		Bootstrap: fmt.Appendf(nil, shadowBootstrap, ports[0], strings.Join(hosts, ", ")), Dir: t.TempDir(),
	})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = envoy.Stop(t.Context()) }()

	// route returns the index of the route that answers a request, or "" for none.
	route := func(host int, target, value string) (string, error) {
		req, _ := http.NewRequestWithContext(t.Context(), http.MethodOptions, fmt.Sprint("http://127.0.0.1:", ports[0]), http.NoBody)
		req.Host, req.URL.Opaque = fmt.Sprint("h", host), target
		req.Header.Set("X-A", value)
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			return "", err
		}
		defer resp.Body.Close()
		body, err := io.ReadAll(resp.Body)
		return string(body), err
	}
	testkit.Eventually(t, "Envoy listens", func() error {
		_, err := route(0, "/", "")
		return err
	})
	targets := []string{"*", "/", "/ap", "/api", "/API", "/api/", "/apis", "/api;v", "/api/1", "/API/1", "/api/1/x", "/api/x", "/web"}
	matched := 0
	for i := range hosts {
		for _, target := range targets {
			for _, variant := range [][2]string{{"", ""}, {"", "one"}, {"?q", "one"}, {"?q", "ONE"}} {
				if target == "*" {
					variant[0] = "" // it cannot have a query
				}
				if got, err := route(i, target+variant[0], variant[1]); got == "0" {
					matched++
				} else if err != nil || got != "" {
					t.Errorf("%s%s with x-a: %s reached route %q of %s (%v)", target, variant[0], variant[1], got, hosts[i], err)
				}
			}
		}
	}
	if matched < len(hosts) {
		t.Errorf("only %d requests matched a route", matched)
	}
}
