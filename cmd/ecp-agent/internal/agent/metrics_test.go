//go:build linux

package agent

import (
	"fmt"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/cmd/ecp-agent/internal/config"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
	"github.com/org/envoy-control-plane/internal/envoy/xdscluster"
)

func TestMetricsInBootstrap(t *testing.T) {
	const ownService = `{"name": "envoy.stat_sinks.metrics_service", "typedConfig": {"grpcService": {"envoyGrpc": {"clusterName": %q}}}}`
	for name, test := range map[string]struct {
		interval    *config.Duration
		merge, want string
	}{
		"default":  {want: "1 sinks every 10s, live only true"},
		"given":    {interval: new(config.Duration(time.Minute)), want: "1 sinks every 60s, live only <nil>"},
		"disabled": {interval: new(config.Duration), want: "0 sinks every <nil>, live only <nil>"},
		"another metrics service": {
			merge: `{"statsFlushInterval": "2s", "statsSinks": [` + fmt.Sprintf(ownService, "mine") + `]}`,
			want:  "2 sinks every 2s, live only true",
		},
		"already connected": {
			merge: `{"stats_sinks": [` + fmt.Sprintf(ownService, xdscluster.Name) + `]}`, want: "1 sinks every 10s, live only true",
		},
		"statsd":         {merge: `{"stats_sinks": [{"name": "statsd"}]}`, want: "2 sinks every <nil>, live only true"},
		"flush on admin": {merge: `{"stats_flush_on_admin": true}`, want: "1 sinks every <nil>, live only true"},
	} {
		spec, err := Spec{}.with(config.Config{MetricsInterval: test.interval})
		if err != nil {
			t.Fatal(err)
		}
		if test.merge != "" {
			spec.Merge = []byte(test.merge)
		}
		b, err := spec.bootstrap(agentapi.Identity{ID: "a", Fleet: "edge"}, nil)
		if err != nil {
			t.Fatal(err)
		}
		sinks, _ := b["stats_sinks"].([]any)
		liveOnly := child(child(b, "node"), "metadata")[agentapi.LiveMetricsOnlyKey]
		if got := fmt.Sprintf("%d sinks every %v, live only %v", len(sinks), b["stats_flush_interval"], liveOnly); got != test.want {
			t.Errorf("%s: %s", name, got)
		}
	}
}
