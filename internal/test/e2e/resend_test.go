//go:build full

package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/test/short"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// Resending is safe only for types that Envoy validates again. If it ACKed the repetition without
// using it, as it does with secrets and extensions, a broken proxy would be reported as synced.
func TestEnvoyRejectsAResendAgain(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, "")
	binaries := envoys(t)
	if !short.Soaking() {
		binaries = binaries[len(binaries)-1:]
	}
	const missing = "{filename: /nonexistent}"
	for kind, edit := range map[string][2]string{
		"extension": {`{inline_string: "status 418"}`, missing},
		"route":     {"{inline_string: route two}", missing},
		"scope":     {"string_key: b", "string_key: a"},
		"endpoints": {"address: 127.0.0.2", "address: example.org"},
		"cluster":   {"connect_timeout: 1s", "connect_timeout: 1s\nlb_policy: CLUSTER_PROVIDED"},
	} {
		for i, binary := range binaries {
			name := fmt.Sprint(kind, i)
			t.Run(kind+"/"+binary.version, func(t *testing.T) {
				t.Parallel()
				c, ports := c.in(t), freePorts(t, 2)
				text := otherTypes(ports[0], ports[1], 418, "two", 1) + fmt.Sprintf(`---
"@type": type.googleapis.com/envoy.config.cluster.v3.Cluster
name: %[1]s
type: EDS
eds_cluster_config: {eds_config: {ads: {}, resource_api_version: V3}}
connect_timeout: 1s
---
"@type": type.googleapis.com/envoy.config.endpoint.v3.ClusterLoadAssignment
cluster_name: %[1]s
endpoints: [{lb_endpoints: [{endpoint: {address: {socket_address: {address: 127.0.0.2, port_value: 1}}}}]}]
`, name)
				c.ecpctl(0, strings.Replace(text, edit[0], edit[1], 1), "apply", "-f", "-", "--fleet", name, "--force")
				envoy := c.launch(t, binary.path, bootstrap.Options{Proxy: name, Fleet: name, SotW: i%2 == 1}, nil)
				nacks := 2
				if kind == "extension" {
					nacks = 1
				}
				testkit.Eventually(t, "the NACKs", func() error {
					var all struct{ Stats []struct{ Value int } }
					err := get("http://"+envoy.Admin+"/stats?format=json&usedonly&filter=update_rejected", &all)
					for _, stat := range all.Stats {
						if stat.Value >= nacks {
							return nil
						}
					}
					return fmt.Errorf("%+v, %w", all, err)
				})
				if kind == "extension" {
					time.Sleep(3 * time.Second) // longer than the first backoff
					c.ecpctl(0, "", "proxies", "retry", name)
				}
				testkit.Eventually(t, "the proxy is still rejecting", func() error {
					var p wire.Proxy
					if err := get(c.urls[0]+"/api/v1/tenants/default/proxies/"+name, &p); err != nil || p.Sync != wire.SyncRejected {
						return fmt.Errorf("%+v, %w", p, err)
					}
					return nil
				})
			})
		}
	}
}
