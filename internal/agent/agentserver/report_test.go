package agentserver

import (
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
	"github.com/org/envoy-control-plane/internal/traffic"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

func TestUnhealthyHosts(t *testing.T) {
	n := startNode(t)
	must(n.enrol("edge", "edge-1").Sync(t.Context(), agentapi.SyncRequest{Facts: agentapi.Facts{Envoy: &agentapi.Envoy{
		UnhealthyHosts: []agentapi.UnhealthyHost{{Cluster: "web", Address: "10.0.0.1:80"}, {Cluster: "other", Address: "10.0.0.2:80"}},
	}}}))
	ask := func(tenant, fleet string, after time.Duration) []*trafficpb.Agent {
		q := &trafficpb.Query{Tenant: tenant, Fleets: []string{fleet}, UnhealthyIn: []string{"web"}}
		return n.server.UnhealthyHosts(q, time.Now().Add(after))
	}
	if got := ask("default", "edge", 0); len(got) != 1 || len(got[0].Hosts) != 1 || got[0].Hosts[0].Address != "10.0.0.1:80" {
		t.Errorf("%v", got)
	}
	if len(ask("default", "mesh", 0))+len(ask("acme", "edge", 0))+len(ask("default", "edge", 2*time.Minute)) > 0 {
		t.Error("the answer has a stale report, or one from another fleet")
	}
}

func TestUnresponsiveEnvoyDegradesItsFleet(t *testing.T) {
	n := startNode(t)
	client, q := n.enrol("edge", "edge-1"), &trafficpb.Query{Tenant: "default", Fleets: []string{"edge"}, Rows: &trafficpb.Selection{}}
	for _, c := range [][2]string{{agentapi.Unresponsive, wire.TrafficDegraded}, {"live", wire.TrafficNoData}} {
		facts := agentapi.Facts{Envoy: &agentapi.Envoy{State: c[0]}, HangAgeSeconds: new(int64(0))}
		must(client.Sync(t.Context(), agentapi.SyncRequest{Facts: facts}))
		fleet := traffic.Merge(q, []*trafficpb.Answer{{Agents: n.server.UnhealthyHosts(q, time.Now())}})["edge"]
		r := n.server.Answer(&fsmpb.AgentsQuery{Brief: true}).Agents[0]
		if got := fleet.Summarize(); got.Health != c[1] || r.Unresponsive != (c[0] != "live") || r.HungAt != r.At {
			t.Errorf("%s: the fleet is %+v, and the report %v", c[0], got, r)
		}
	}
}
