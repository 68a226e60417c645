package rollup

import (
	"testing"
	"time"

	dto "github.com/prometheus/client_model/go"
)

func TestProbesAreNotTraffic(t *testing.T) {
	c := newCollector(t)
	s := c.open(t, "p1")
	for i := range 3 {
		total := float64(10 * i)
		families := []*dto.MetricFamily{
			counted("http.downstream_rq_xx", "envoy.http_conn_manager_prefix=ecp_probe_tmp envoy.response_code_class=5", total),
			counted("cluster.upstream_rq_xx", "envoy.cluster_name=ecp_probe_tmp envoy.response_code_class=5", total),
			gauged("cluster.membership_total", "envoy.cluster_name=ecp_probe_tmp_driver", 1),
			counted("cluster.ecp_probe.upstream_rq_2xx", "", total), // a user's cluster
		}
		served, err := s.Take(message(t, families...), noon.Add(time.Duration(i)*time.Second))
		if err != nil || served.GetRequests() > 0 {
			t.Errorf("rollouts see %v, %v", served, err)
		}
	}
	if f := liveTraffic(c, noon.Add(2*time.Second)); len(f.Listeners) > 0 || len(f.Clusters) != 1 || f.Clusters[0].Name != "ecp_probe" {
		t.Errorf("live traffic: %+v", f)
	}
	s.Close()
	wantRows(t, c, "12:00 p1/cluster.ecp_probe.upstream_rq_2xx: 3 up 20 last 20")
}
