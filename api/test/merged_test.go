package api_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/resource"
)

// Endpoints are shown as they are served, and their parts follow the same order.
func TestMergedEndpoints(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnvoy)
	const service = "/api/v1/tenants/default/endpoints/web"
	locality := func(zone string, priority, port int) string {
		return fmt.Sprintf(`{"locality":{"zone":%q},"priority":%d,"lb_endpoints":[
			{"endpoint":{"address":{"socket_address":{"address":"10.0.0.1","port_value":%d}}}}]}`, zone, priority, port)
	}
	apply := func(c *fsmpb.Command) {
		t.Helper()
		if err := fsm.ResultError(r.ledger.apply(c)); err != nil {
			t.Fatal(err)
		}
	}
	discover := func(source string, localities ...string) {
		t.Helper()
		apply(&fsmpb.Command{Op: &fsmpb.Command_PutSource{PutSource: &fsmpb.PutSource{
			Tenant: "default", Name: source, Spec: &fsmpb.SourceSpec{Services: []*fsmpb.SourceService{{Name: "web"}}},
		}}})
		row, _ := r.ledger.state().Source("default", source)
		body, _, _ := resource.New().DecodeEndpoints(t.Context(), "web", []byte(`{"endpoints":[`+strings.Join(localities, ",")+`]}`))
		apply(&fsmpb.Command{Op: &fsmpb.Command_ReportSource{ReportSource: &fsmpb.ReportSource{
			Tenant: "default", Name: source, Touched: row.Touched, Found: []*fsmpb.FoundEndpoints{{Service: "web", Body: body}},
		}}})
	}
	shows := func(want string) {
		t.Helper()
		got := decoded[wire.Endpoints](r.get(service), 200)
		var parts []string
		for _, p := range got.Parts {
			text := fmt.Sprint(p.Source, p.Addresses)
			if p.Aside && p.Duplicate {
				text += " duplicate"
			}
			parts = append(parts, strings.ReplaceAll(text, "10.0.0.1:", ""))
		}
		if text := strings.Join(parts, ", "); text != want {
			t.Errorf("parts %s, want %s", text, want)
		}
		listed := decoded[wire.List[wire.Endpoints]](r.get("/api/v1/tenants/default/endpoints"), 200).Items[0]
		for _, shown := range []string{string(got.Resource), string(listed.Resource)} {
			if strings.Count(shown, "port_value") != 3 || strings.Count(shown, `"zone"`) != 2 {
				t.Errorf("not merged: %s", shown)
			}
		}
	}
	discover("a", locality("eu", 0, 1), locality("us", 0, 2))
	discover("b", locality("eu", 0, 3), locality("eu", 1, 2))
	shows("a[1], b[3], a[2], b[2] duplicate")

	r.delete(sourcesPath + "/a?keep=true").is(200)
	r.delete(sourcesPath + "/b?keep=true").is(200)
	shows("[1 3 2], [2] duplicate")
	r.delete(service).is(200)
	if past := decoded[wire.List[wire.PastEndpoints]](r.get(service+"/history"), 200).Items; past[0].Endpoints != 3 {
		t.Errorf("history %+v", past)
	}
	r.post(service+"/rollback", "").is(201)
	shows("[1 3 2], [2] duplicate")
}
