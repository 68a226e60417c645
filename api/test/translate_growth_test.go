package api_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// largeRoute returns a small document that generates more than a mebibyte.
func largeRoute(name string) string {
	var hosts, matches []string
	for i := range 16 {
		hosts = append(hosts, fmt.Sprintf(`"%s%d.test"`, name, i))
	}
	for i := range 18 {
		matches = append(matches, fmt.Sprintf(`{"path":{"value":"/%d"}}`, i))
	}
	header := `{"name":"a","value":"` + strings.Repeat("x", 4000) + `"}`
	return gatewayObject("HTTPRoute", name, fmt.Sprintf(`{"parentRefs":[{"name":"public"}],"hostnames":[%s],"rules":[{"matches":[%s],
		"filters":[{"type":"RequestHeaderModifier","requestHeaderModifier":{"set":[%s]}}],"backendRefs":[{"name":"web","port":80}]}]}`,
		strings.Join(hosts, ","), strings.Join(matches, ","), header))
}

func TestNewerTranslatorNeverCausesWouldGrow(t *testing.T) {
	r := newShop(t, plainListener)
	small, _ := r.latest().Resource(fsm.TypeRoute, "gateway/tcp-80")
	r.post(changePath+"?force=true", withDocuments("", largeRoute("first"))).is(201)
	for _, change := range []string{`{"retranslate":true}`, withDocuments("", httpRoute("blog", toWeb))} {
		older := &fsmpb.ChangeFleet{Tenant: "default", Fleet: "edge", Translated: true, Upsert: []*fsmpb.Resource{small}}
		if result := r.ledger.apply(&fsmpb.Command{Op: &fsmpb.Command_ChangeFleet{ChangeFleet: older}}); !result.GetCreated() {
			t.Fatal(result)
		}
		r.post(changePath, withDocuments("", largeRoute("second"))).refused(wire.CodeWouldGrow)
		r.post(changePath+"?dry_run=true", change).is(200)
		r.post(changePath, change).is(201)
	}
}

func TestExcusedGrowthKeepsRejectedBefore(t *testing.T) {
	r := newShop(t, plainListener)
	r.post(changePath+"?force=true", withDocuments("", largeRoute("first"))).is(201)
	r.ledger.apply(&fsmpb.Command{Op: &fsmpb.Command_ChangeFleet{ChangeFleet: &fsmpb.ChangeFleet{
		Tenant: "default", Fleet: "edge", Translated: true,
		Delete: []*fsmpb.ResourceKey{{TypeUrl: fsm.TypeRoute, Name: "gateway/tcp-80"}},
	}}})
	connect(t, r.ledger, "default", "edge", "p0", "10.0.0.1:1", 1)
	r.verdict(fsmpb.RolloutVerdict_ADVANCE)

	r.post(changePath, `{"retranslate":true}`).is(201)
	rejected := &fsmpb.ProxyReport_Rejected{TypeUrl: fsm.TypeRoute, Version: "9-aa", Detail: "no", Revision: r.latest().Info.Revision}
	report(t, r.ledger, 9, &fsmpb.ProxyReport{
		Tenant: "default", Id: "p0", Stream: 1, Report: &fsmpb.ProxyReport_Rejected_{Rejected: rejected},
	})
	r.post(changePath, `{"retranslate":true}`).refused(wire.CodeRejectedBefore)
}
