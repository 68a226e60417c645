package sitelist

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/resource"
	"github.com/org/envoy-control-plane/internal/revision/explain"
)

func TestBackendIsDecodedAgainOnlyAfterAChange(t *testing.T) {
	t.Parallel()
	codec := resource.New()
	cluster, errs := codec.Decode(t.Context(), "", []byte(`{"@type": "`+fsm.TypeCluster+`", "name": "web",
		"type": "EDS", "eds_cluster_config": {"eds_config": {"ads": {}}}}`))
	if cluster == nil {
		t.Fatal(errs)
	}
	var endpoints []byte
	moveTo := func(address string) {
		t.Helper()
		text := fmt.Sprintf(`{"endpoints": [{"lb_endpoints": [{"endpoint": {"address":
			{"socket_address": {"address": %q, "port_value": 80}}}}]}]}`, address)
		if endpoints, _, errs = codec.DecodeEndpoints(t.Context(), "web", []byte(text)); endpoints == nil {
			t.Fatal(errs)
		}
	}
	var rejection string
	var hasDecoded bool
	fleet := explain.Fleet{
		Revision:    fsm.NewRevision(&fsmpb.Revision{Revision: 1}, []*fsmpb.Resource{cluster}),
		Endpoints:   func(string) []byte { return endpoints },
		Discrepancy: func(string, string) string { return rejection },
		Reserve: func(int) error {
			hasDecoded = true
			return nil
		},
	}
	list := &List{}
	describe := func(address string, decodes bool) wire.SiteBackend {
		t.Helper()
		hasDecoded = false
		b := list.Backends(t.Context(), fleet)("web")
		if !slices.Equal(b.Endpoints, []string{address}) || hasDecoded != decodes {
			t.Errorf("got %+v (decoded: %t), want %s (%t)", b, hasDecoded, address, decodes)
		}
		return b
	}

	moveTo("10.0.0.5")
	describe("10.0.0.5:80", true)
	describe("10.0.0.5:80", false)
	moveTo("10.0.0.6")
	describe("10.0.0.6:80", true)
	describe("10.0.0.6:80", false)
	rejection = "a proxy rejects them"
	if b := describe("10.0.0.6:80", true); !strings.Contains(b.Problem, rejection) {
		t.Errorf("the backend lacks the rejection: %+v", b)
	}
}
