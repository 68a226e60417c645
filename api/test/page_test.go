//go:build full

package api_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// TestPagesEndInBytes: a page ends at 8 MB, and holds one item at least. next leads to all the others.
func TestPagesEndInBytes(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnvoy, withSealer).withFleet()
	for i, megabytes := range []int{3, 3, 3, 9} {
		text := strings.Repeat("x", megabytes<<20)
		r.put(fmt.Sprintf("/api/v1/tenants/default/endpoints/e%d", i),
			`{"endpoints":[{"lb_endpoints":[{"metadata":{"filter_metadata":{"a":{"b":"`+text+`"}}}}]}]}`).is(201)
		r.post(changePath+"?force=true", `{"upsert":[`+cluster(fmt.Sprintf("c%d", i), `,"metadata":{"filter_metadata":{"a":{"b":"`+text+`"}}}`)+`]}`).is(201)
	}
	connect(t, r.ledger, "default", "edge", "p", "10.0.0.1:1", 1)
	answersEndInBytes(r)
	labels := map[string]string{}
	for i := range 64 {
		labels[fmt.Sprint(i)] = strings.Repeat("x", 1024)
	}
	const fleets = 150 // the state drops older events
	for i := range fleets {
		r.ledger.apply(&fsmpb.Command{Op: &fsmpb.Command_PutFleet{PutFleet: &fsmpb.PutFleet{
			Tenant: "default", Name: fmt.Sprintf("f%d", i), Labels: labels,
		}}})
	}
	for path, want := range map[string]int{
		"/api/v1/tenants/default/endpoints?": 4, fleetPath + "/resources?": 4,
		"/api/v1/tenants/default/fleets?": fleets + 1, "/api/v1/tenants/default/history?kind=fleet_put&": fleets,
	} {
		items, next := 0, ""
		for page := range 10 {
			answer := r.get(path + "limit=1000" + next)
			var list wire.List[json.RawMessage]
			if err := json.Unmarshal(answer.is(200).raw, &list); err != nil {
				t.Fatal(err)
			}
			if len(list.Items) == 0 || len(list.Items) > 1 && len(answer.raw) > wire.MaxPageBytes+(100<<10) {
				t.Errorf("%s page %d has %d items, %d bytes", path, page, len(list.Items), len(answer.raw))
			}
			items += len(list.Items)
			if next = "&cursor=" + list.Next; list.Next == "" {
				break
			}
		}
		if items != want {
			t.Errorf("%s: %d items, not %d", path, items, want)
		}
	}
}

// answersEndInBytes: of four clusters with 3, 3, 3 and 9 MB, answers without pages show three, and name all.
func answersEndInBytes(r *rig) {
	r.t.Helper()
	var diff, config []string
	row := func(name string, message json.RawMessage, omitted bool) string {
		return fmt.Sprintf("%s: %d MB, omitted %t", name, len(message)>>20, omitted)
	}
	for _, ch := range decoded[wire.Diff](r.get(fleetPath+"/revisions/4/diff?from=0&content=true"), 200).Changed {
		diff = append(diff, row(ch.Name, ch.After, ch.Omitted))
	}
	for _, res := range decoded[wire.ProxyConfig](r.get(proxiesPath+"/p/config"), 200).Types[0].Resources {
		config = append(config, row(res.Name, res.Resource, res.Omitted))
	}
	want := []string{"c0: 3 MB, omitted false", "c1: 3 MB, omitted false", "c2: 3 MB, omitted false", "c3: 0 MB, omitted true"}
	if !slices.Equal(diff, want) || !slices.Equal(config, want) {
		r.t.Errorf("the diff has %q, the configuration %q", diff, config)
	}
}
