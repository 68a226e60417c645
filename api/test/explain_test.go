package api_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
)

func TestExplain(t *testing.T) {
	t.Parallel()
	const path, request = fleetPath + "/explain", `{"url": "http://shop.test:10000/cart"`
	r := newRig(t, withEnvoy).withFleet()
	explain := func(more string) wire.Explanation {
		t.Helper()
		return decoded[wire.Explanation](r.post(path, request+more+"}"), 200)
	}
	if x := explain(""); x.Outcome != wire.ExplainNoListener || x.Revision != 0 {
		t.Errorf("without a revision: %+v", x)
	}

	r.change(web, strings.Replace(hcm, "CLUSTER", "web", 1))
	if x := explain(""); len(x.Warnings) != 1 || !strings.Contains(x.Warnings[0], "has no endpoints") ||
		!slices.Equal(x.Notes, []string{"no proxy of the fleet is connected"}) {
		t.Errorf("without endpoints and proxies: %+v", x)
	}

	r.put("/api/v1/tenants/default/endpoints/web", `{"endpoints": [{"lb_endpoints": [
		{"endpoint": {"address": {"socket_address": {"address": "10.0.0.5", "port_value": 8080}}}}]}]}`).is(201)
	connect(t, r.ledger, "default", "edge", "envoy-1", "10.0.0.1:1", 1)
	r.change(strings.Replace(strings.Replace(hcm, "CLUSTER", "web", 1), `"prefix":"/"`, `"prefix":"/api"`, 1))
	if x := explain(""); x.Outcome != wire.ExplainNoRoute || len(x.Warnings) != 1 ||
		!strings.HasPrefix(x.Warnings[0], "revision 2 has not reached all proxies") {
		t.Errorf("during a rollout: %+v", x)
	}

	r.post(path, request+`, "revision": 3}`).refused(wire.CodeRevisionNotFound)
	r.post(path, `{"url": "shop.test"}`).refused(wire.CodeInvalid, "url")
	r.post("/api/v1/tenants/default/fleets/none/explain", request+"}").refused(wire.CodeFleetNotFound)

	// It is a read, so it needs neither writes nor a leader.
	r.put("/api/v1/cluster/read-only", `{"read_only": true}`).is(200)
	r.node.set(func(n *node) { n.leader, n.readErr = "", errNoLeader })
	x := explain(`, "revision": 1`)
	if x.Revision != 1 || len(x.Backends) != 1 || !slices.Equal(x.Backends[0].Endpoints, []string{"10.0.0.5:8080"}) ||
		len(x.Notes) != 1 || !strings.Contains(x.Notes[0], "current revision is 2") {
		t.Errorf("an earlier revision: %+v", x)
	}
}
