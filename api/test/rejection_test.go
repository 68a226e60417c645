package api_test

import (
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// TestRejections: what several proxies reject with one text is shown once, while they are connected.
func TestRejections(t *testing.T) {
	t.Parallel()
	r := newRig(t).withFleet()
	r.change(cluster("web", ""))
	for i, id := range []string{"a", "b", "c", "d"} {
		connect(t, r.ledger, "default", "edge", id, "10.0.0.1:1", uint64(i+1))
	}
	for i, detail := range []string{"no such filter", "no such filter", "port in use", "gone"} {
		report(t, r.ledger, uint64(i+5), &fsmpb.ProxyReport{Tenant: "default", Id: string("abcd"[i]), Stream: uint64(i + 1), Report: &fsmpb.ProxyReport_Rejected_{
			Rejected: &fsmpb.ProxyReport_Rejected{TypeUrl: fsm.TypeListener, Version: "1-ab", Detail: detail, Revision: 1},
		}})
	}
	report(t, r.ledger, 20, &fsmpb.ProxyReport{Tenant: "default", Id: "d", Stream: 4, Report: &fsmpb.ProxyReport_Disconnected_{
		Disconnected: &fsmpb.ProxyReport_Disconnected{},
	}})
	got := decoded[wire.List[wire.RejectionGroup]](r.get("/api/v1/tenants/default/rejections?limit=1"), 200)
	if g := got.Items[0]; g.Detail != "no such filter" || g.Proxies != 2 || g.Proxy != "a" || g.Type != "listener" || g.Revision != 1 || g.Fleet != "edge" {
		t.Errorf("the first is %+v", g)
	}
	got = decoded[wire.List[wire.RejectionGroup]](r.get("/api/v1/tenants/default/rejections?fleet=edge&cursor="+got.Next), 200)
	if len(got.Items) != 1 || got.Next != "" || got.Items[0].Detail != "port in use" {
		t.Errorf("the others are %+v", got)
	}
	if f := decoded[wire.Fleet](r.get(fleetPath), 200); f.Rejected != 3 || f.Connected != 3 {
		t.Errorf("the fleet is %+v", f)
	}
	if p := decoded[wire.List[wire.Proxy]](r.get(proxiesPath+"?status=rejected&limit=2"), 200); len(p.Items) != 2 || p.Next == "" {
		t.Errorf("a page of what rejects is %+v", p)
	}
}

// TestLinesOfMistakes: a mistake in YAML has its line. One in JSON has none, nor has one that is not in the body.
func TestLinesOfMistakes(t *testing.T) {
	t.Parallel()
	r := newRig(t).withFleet()
	p := r.post(changePath, "message: x\n\nmode: [odd]\n", "Content-Type", wire.MediaYAML).refused(wire.CodeInvalid, "mode")
	if p.Errors[0].Line != 3 {
		t.Errorf("the mistake is %+v, want line 3", p.Errors[0])
	}
	for _, p := range []wire.Problem{
		r.post(changePath, `{"mode": [1]}`).refused(wire.CodeInvalid, "mode"),
		r.post(changePath+"?content=true", "message: x", "Content-Type", wire.MediaYAML).refused(wire.CodeInvalidParameter, "query.content"),
	} {
		if p.Errors[0].Line != 0 {
			t.Errorf("%+v has a line", p.Errors[0])
		}
	}
}
