package api_test

import (
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
)

func TestDryRunOmitsGeneratedResourcesOnRequest(t *testing.T) {
	t.Parallel()
	r := newShop(t, `{"name":"http","port":80,"protocol":"HTTP"}`)
	const raw = `"upsert":[{"@type":"type.googleapis.com/envoy.config.cluster.v3.Cluster","name":"raw"}],`
	change := withDocuments(raw, httpRoute("blog", toWeb))
	for omit, header := range map[bool][]string{false: nil, true: {wire.HeaderOmitGenerated, "true"}} {
		got := decoded[wire.Changed](r.post(changePath+"?dry_run=true&content=true", change, header...), 200)
		if len(got.Documents) != 1 || got.Documents[0].After == nil || len(got.Changed) < 2 {
			t.Fatalf("with the header %q, the changes are %s and %s", header, summary(got.Documents), summary(got.Changed))
		}
		for _, c := range got.Changed {
			if want := omit && c.Name != "raw"; c.Omitted != want || (c.After == nil) != want {
				t.Errorf("with the header %q, %s has omitted=%t and %d bytes", header, c.Name, c.Omitted, len(c.After))
			}
		}
	}
}
