//go:build full

package rollup

import (
	"math/rand/v2"
	"strings"
	"testing"

	dto "github.com/prometheus/client_model/go"

	"github.com/org/envoy-control-plane/internal/test/testkit"
)

func TestReportsCostInProportion(t *testing.T) {
	checkAllocations(t, repeated("cluster."+strings.Repeat("a", 100_000)+".upstream_rq_total", "envoy.cluster_name=c%d", 5000))
	checkAllocations(t, repeated("cluster.a.upstream_rq_total", "", 2_000_000))
	checkAllocations(t, repeated("cluster."+strings.Repeat("a:", 64)+".membership_total", "envoy.cluster_name=c%d", 4096))
	for seed := range testkit.Seeds(t, 30) {
		random := rand.New(rand.NewPCG(seed, 0))
		pick := func(options ...string) string { return options[random.IntN(len(options))] }
		var families []*dto.MetricFamily
		for range 1 + random.IntN(3) {
			name := pick("cluster.", "http.", "other.") + strings.Repeat(pick("a", "a:", "a."), 1<<random.IntN(12)) +
				pick(".upstream_rq_total", ".membership_total", ".downstream_rq_total", ".grpc.14", ".internal.upstream_cx_total")
			labels := pick("", "envoy.cluster_name=c", "envoy.cluster_name=c%d", "envoy.cluster_name=: envoy.grpc_bridge_service=%d", "a=%d")
			families = append(families, repeated(name, labels, 1<<random.IntN(15)))
		}
		checkAllocations(t, families...)
	}
}
