package certificates

import (
	"testing"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

func TestOnlyARejectedChallengeRouteHoldsBackOrders(t *testing.T) {
	for _, test := range []struct {
		url, name string
		ordered   bool
	}{
		{fsm.TypeListener, "gateway/tcp-8080", true},
		{fsm.TypeRoute, "gateway/tcp-8080", true},
		{fsm.TypeExtension, "other", true},
		{fsm.TypeCluster, "backend", true},
		{fsm.TypeEndpoints, "backend", true},
		{fsm.TypeListener, "gateway/tcp-80", false},
		{fsm.TypeRoute, "gateway/tcp-80", false},
	} {
		g := newGateTest(t)
		g.put("a.test", "a.test")
		g.expose("first-key", "a.test")
		for _, port := range []string{"80", "8080"} {
			l := testResource(fsm.TypeListener, "gateway/tcp-"+port, port)
			l.Binds = []string{"tcp/0.0.0.0:" + port}
			l.References = []*fsmpb.Reference{{Kind: fsmpb.Reference_ROUTE, Name: l.Name}}
			g.change("edge", l, testResource(fsm.TypeRoute, l.Name, "first-key"))
		}
		g.spread("edge")
		rejected := &fsmpb.ProxyReport_Rejected{TypeUrl: test.url, Resources: []string{test.name}}
		g.do(&fsmpb.Command{Op: &fsmpb.Command_ReportProxies{ReportProxies: &fsmpb.ReportProxies{
			Node: "n", NodeStart: 1, Batch: 1, Reports: []*fsmpb.ProxyReport{
				{Tenant: "default", Fleet: "edge", Id: "p", Stream: 1, Report: &fsmpb.ProxyReport_Connected_{Connected: &fsmpb.ProxyReport_Connected{Fleet: "edge"}}},
				{Tenant: "default", Fleet: "edge", Id: "p", Stream: 1, Report: &fsmpb.ProxyReport_Rejected_{Rejected: rejected}},
			},
		}}})
		// A node reports either, depending on whether the last change touched the resource.
		for _, state := range []fsmpb.ProxySync_State{fsmpb.ProxySync_SYNCED, fsmpb.ProxySync_REJECTED} {
			g.proxies = []*fsmpb.ProxySync{{Proxy: "p", State: state, RejectedType: test.url, Revision: 3}}
			if ordered, _, _ := g.pass("a.test"); ordered != test.ordered {
				t.Errorf("%+v, %v: ordered is %t", test, state, ordered)
			}
		}
	}
}
