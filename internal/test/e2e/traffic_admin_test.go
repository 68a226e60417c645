//go:build full

package e2e

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// Envoy adds the statistics of a listener called "admin" to those of its admin interface.
func TestTrafficOfListenersCalledAdmin(t *testing.T) {
	t.Parallel()
	c, versions := startCluster(t, 1, ""), oldestAndNewest(t)
	for i, x := range []struct{ envoy, form, listenerPrefix string }{
		{versions[1].path, "emit_tags_as_labels: true", ""},
		{versions[0].path, "report_counters_as_deltas: true", ""},
		{versions[0].path, "emit_tags_as_labels: true", "stat_prefix: admin, "},
		{versions[1].path, "emit_tags_as_labels: false", "stat_prefix: admin, "},
	} {
		fleet, ports := fmt.Sprint("f", i), freePorts(t, 2)
		files := trafficFleet(ports[0], ports[1], map[string]string{"db": "load_assignment: {cluster_name: x}"})
		files = strings.NewReplacer("'in.gress:1'", "admin", "name: front, ", "name: front, "+x.listenerPrefix,
			"routes: []", "routes: [{match: {path: /ok}, direct_response: {status: 200}}, {match: {path: /bad}, direct_response: {status: 500}}]").Replace(files)
		c.ecpctl(0, files, "apply", "-f", "-", "--fleet", fleet)
		c.launch(t, x.envoy, bootstrap.Options{Proxy: fleet, Fleet: fleet, MetricsInterval: 200 * time.Millisecond},
			func(text string) string { return strings.Replace(text, "emit_tags_as_labels: true", x.form, 1) })
		testkit.Eventually(t, fleet+" is synced", func() error { return c.synced(fleet, 1) })
		c.awaitTop("the proxy reports", func(x wire.FleetTraffic, _ map[string]wire.ClusterTraffic) bool {
			return x.ReportingProxies == 1
		}, "--fleet", fleet)
		for range 10 {
			for _, path := range []string{"/ok", "/ok", "/ok", "/bad"} {
				requestAnyEnvoy(ports[0], path)
			}
		}
		c.awaitTop("exactly the listener's requests count", func(x wire.FleetTraffic, _ map[string]wire.ClusterTraffic) bool {
			return slices.ContainsFunc(x.Listeners, func(l wire.ListenerTraffic) bool {
				return l.Name == "admin" && slices.Equal(l.Listeners, []string{"front"}) && math.Abs(l.ErrorPercent-25) < 0.5
			})
		}, "--fleet", fleet, "--window", "5m")
	}
}
