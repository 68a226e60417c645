//go:build linux

package agent

import (
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/internal/agent/agentapi"
	"github.com/org/envoy-control-plane/internal/envoy/xdscluster"
)

func TestCountHost(t *testing.T) {
	var got agentapi.Envoy
	for _, host := range [][3]string{
		{xdscluster.Name, "", ""},
		{xdscluster.Name, "10.0.0.9:18000", "healthy"},
		{"shop", "", ""},
		{"shop", "10.0.0.1:80", "healthy"},
		{"shop", "10.0.0.2:80", "/failed_active_hc/active_hc_timeout"},
		{"shop", "10.0.0.3:80", "/degraded_active_hc"},
		{"ecp_probe_tmp_a_0_driver", "", ""},
		{"ecp_probe_tmp_a_0_driver", "@ecp_probe_tmp_a", "/failed_active_hc"},
		{"empty", "", ""},
	} {
		countHost(&got, host[0], host[1], host[2])
	}
	want := agentapi.Envoy{
		Clusters:       []agentapi.ClusterHealth{{Name: "shop", Healthy: 2, Total: 3}, {Name: "empty"}},
		UnhealthyHosts: []agentapi.UnhealthyHost{{Cluster: "shop", Address: "10.0.0.2:80", Reason: "failed_active_health_check"}},
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestBackoff(t *testing.T) {
	var b backoff
	var got []time.Duration
	for range 7 {
		got = append(got, b.next()/time.Second)
	}
	if want := []time.Duration{1, 2, 4, 8, 16, 30, 30}; !slices.Equal(got, want) {
		t.Errorf("got %d seconds, want %d", got, want)
	}
}
