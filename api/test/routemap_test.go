package api_test

import (
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
)

func TestRouteMap(t *testing.T) {
	t.Parallel()
	const path = fleetPath + "/routes"
	r := newRig(t, withEnvoy).withFleet()
	if m := decoded[wire.RouteMap](r.get(path), 200); m.Routes != 0 {
		t.Errorf("without a revision: %+v", m)
	}

	listener := strings.Replace(hcm, "CLUSTER", "web", 1)
	r.change(web, strings.Replace(listener, `"routes":[`, `"routes":[{"match":{"path":"/up"},"direct_response":{"status":200}},`, 1))
	first := decoded[wire.RouteMap](r.get(path+"?limit=1&first=web&first=other"), 200)
	if first.Routes != 2 || first.Listeners[0].Hosts[0].Routes[0].Position != 2 || len(first.Clusters) != 2 ||
		!strings.Contains(first.Clusters[1].Problem, "has no endpoints") {
		t.Errorf("the first page: %+v", first)
	}
	last := decoded[wire.RouteMap](r.get(path+"?limit=1&first=web&first=other&cursor="+first.Next), 200)
	if last.Next != "" || last.Listeners[0].Hosts[0].Routes[0].Detail != "200 OK" {
		t.Errorf("the last page: %+v", last)
	}

	r.get(path + "?cursor=cm91dGVzAC0x").refused(wire.CodeInvalidCursor) // the offset -1
	r.get(path+"?search="+strings.Repeat("a+", 51)).refused(wire.CodeInvalidParameter, "query.search")
	r.get(path + "?revision=3").refused(wire.CodeRevisionNotFound)
	r.get("/api/v1/tenants/default/fleets/none/routes").refused(wire.CodeFleetNotFound)
}
