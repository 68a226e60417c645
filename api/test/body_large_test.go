//go:build full

package api_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/envoy/resource"
)

// TestOrdinaryBodies: what people have is far from the bounds, up to the size limit.
func TestOrdinaryBodies(t *testing.T) {
	t.Parallel()
	const many = 100_000
	var asJSON, asYAML strings.Builder
	for i := range many {
		fmt.Fprintf(&asJSON, `{"@type":"type.googleapis.com/envoy.config.cluster.v3.Cluster","name":"c%d","type":"EDS"},`, i)
		fmt.Fprintf(&asYAML, "- '@type': type.googleapis.com/envoy.config.cluster.v3.Cluster\n  name: c%d\n  type: EDS\n", i)
	}
	r := newRig(t).withFleet()
	for media, body := range map[string]string{
		wire.MediaJSON: `{"upsert":[` + strings.TrimSuffix(asJSON.String(), ",") + `],"mode":"none"}`,
		wire.MediaYAML: "upsert:\n" + asYAML.String() + "mode: none\n",
	} {
		if len(body) > wire.MaxBodyBytes {
			t.Fatalf("%s: %d bytes", media, len(body))
		}
		r.post(changePath, body, "Content-Type", media).refused(wire.CodeInvalid, "mode") // all the rest is right
	}
	routes := strings.Repeat(`{"match":{"prefix":"/"},"route":{"cluster":"a"}},`, many)
	res, notes := resource.New().Decode(t.Context(), "", []byte(`{"@type":"type.googleapis.com/envoy.config.route.v3.RouteConfiguration",
		"name":"a","virtual_hosts":[{"name":"a","domains":["*"],"routes":[`+strings.TrimSuffix(routes, ",")+`]}]}`))
	if res == nil {
		t.Errorf("many routes: %v", notes)
	}
}
