package api_test

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/org/envoy-control-plane/api"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

func TestRequestLog(t *testing.T) {
	t.Parallel()
	var asked atomic.Pointer[trafficpb.RequestFilter]
	r := newRig(t, withSecret, func(_ *rig, _ *api.Config, d *api.Deps) {
		d.Traffic = func(_ context.Context, q *trafficpb.Query) ([]*trafficpb.Answer, map[string]error) {
			asked.Store(q.GetRequests().GetEntries())
			fleet := &trafficpb.FleetRequests{Reporting: 1, Connected: 2, Entries: []*trafficpb.Request{{Status: 403, Client: "192.0.2.7"}}}
			return []*trafficpb.Answer{{Requests: &trafficpb.RequestAnswer{Node: "n", Position: 7, Fleets: []*trafficpb.FleetRequests{fleet}}}},
				map[string]error{"hung": context.DeadlineExceeded}
		}
	})
	get := func(role, query string) *reply {
		return r.get(fleetPath+"/requests"+query, "Authorization", mint(t, "ann", "default", role))
	}
	r.put(fleetPath, "{}", "Authorization", mint(t, "ann", "*", "admin"))

	log := decoded[wire.RequestLog](get("viewer", "?status=4xx&since=1m"), 200)
	if f := asked.Load(); f.MinStatus != 400 || f.EndStatus != 500 || f.SinceMs != 60_000 || f.Limit != 100 || f.After != nil {
		t.Errorf("asked for %v", f)
	}
	if log.Items[0].Client != "" || log.ReportingProxies != 1 || log.ConnectedProxies != 2 || log.Missing[0].Node != "hung" {
		t.Errorf("%+v", log)
	}
	get("viewer", "?client=192.0.2.7").refused(wire.CodeForbidden)
	log = decoded[wire.RequestLog](get("operator", "?client=192.0.2.7&cursor="+log.Cursor), 200)
	if f := asked.Load(); log.Items[0].Client != "192.0.2.7" || f.Clients != "192.0.2.7/32" || f.After.Nodes["n"] != 7 {
		t.Errorf("asked for %v, got %+v", f, log)
	}
	for _, query := range []string{"status=6xx", "status=40", "status=bad", "client=host", "since=0s", "since=today", "limit=1001"} {
		get("operator", "?"+query).refused(wire.CodeInvalidParameter)
	}
	get("viewer", "?cursor=x").refused(wire.CodeInvalidCursor)
}
