package sitelist

import (
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/revision/explain"
	"github.com/org/envoy-control-plane/internal/traffic"
)

func TestStreamHealth(t *testing.T) {
	t.Parallel()
	healthy := wire.TrafficStats{Health: wire.TrafficHealthy, ConnectionsPerSecond: 2}
	live := &traffic.Fleet{
		Seconds:   30,
		Listeners: []wire.ListenerTraffic{{Name: "busy", Protocol: "tcp", TrafficStats: healthy}, {Name: "web", Protocol: "http", TrafficStats: healthy}},
		Clusters: []wire.ClusterTraffic{
			{Name: "up", TrafficStats: healthy},
			{Name: "down", TrafficStats: wire.TrafficStats{Health: wire.TrafficFailing, Reason: "cannot connect"}},
		},
	}
	up, down, unused := wire.SiteBackend{Cluster: "up"}, wire.SiteBackend{Cluster: "down"}, wire.SiteBackend{Cluster: "unused"}
	empty := wire.SiteBackend{Cluster: "empty", Problem: "no endpoints"}
	for name, c := range map[string]struct {
		live           *traffic.Fleet
		protocol, name string
		backends       []wire.SiteBackend
		want           string
	}{
		"connected":               {live, "tcp", "busy", []wire.SiteBackend{up}, wire.TrafficHealthy},
		"refused by a filter":     {live, "tls", "busy", []wire.SiteBackend{unused}, wire.TrafficIdle},
		"one dead backend":        {live, "tcp", "busy", []wire.SiteBackend{down, up}, wire.TrafficDegraded},
		"only dead backends":      {live, "tcp", "busy", []wire.SiteBackend{down, empty}, wire.TrafficFailing},
		"the name of an HTTP one": {live, "tcp", "web", []wire.SiteBackend{up}, wire.TrafficIdle},
		"the name of a TCP one":   {live, "udp", "busy", []wire.SiteBackend{up}, wire.TrafficIdle},
		"no metrics":              {&traffic.Fleet{}, "tcp", "busy", []wire.SiteBackend{up}, wire.TrafficNoData},
		"no metrics or endpoints": {&traffic.Fleet{}, "udp", "busy", []wire.SiteBackend{empty}, wire.TrafficFailing},
	} {
		stream := &explain.Stream{Route: wire.StreamRoute{Protocol: c.protocol, Name: c.name}}
		got := NewStreams([]*explain.Stream{stream}, c.live, wire.TrafficSummary{}, false).Traffic(stream, c.backends)
		if got.Health != c.want || (got.Connections != nil) != (c.live == live) {
			t.Errorf("%s: got %+v, want %s", name, got, c.want)
		}
	}
}
