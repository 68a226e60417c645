package sitelist

import (
	"errors"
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

// sharedService returns a list of sites whose own clusters all use the service web, and their fleet.
func sharedService(t *testing.T, sites int) (*List, explain.Fleet) {
	t.Helper()
	codec := resource.New()
	list := &List{SiteList: &explain.SiteList{}}
	var clusters []*fsmpb.Resource
	for i := range sites {
		name := fmt.Sprint("c", i)
		cluster, errs := codec.Decode(t.Context(), "", []byte(`{"@type": "`+fsm.TypeCluster+`", "name": "`+name+`",
			"type": "EDS", "eds_cluster_config": {"service_name": "web", "eds_config": {"ads": {}}}}`))
		if cluster == nil {
			t.Fatal(errs)
		}
		clusters = append(clusters, cluster)
		list.Sites = append(list.Sites, &explain.Site{Host: name, Clusters: []string{name}})
	}
	endpoints, _, _ := codec.DecodeEndpoints(t.Context(), "web", []byte(`{"endpoints": [{"lb_endpoints": [{"endpoint":
		{"address": {"socket_address": {"address": "10.0.0.5", "port_value": 80}}}}]}]}`))
	revision := fsm.NewRevision(&fsmpb.Revision{Revision: 1}, clusters)
	return list, explain.Fleet{Revision: revision, Endpoints: func(string) []byte { return endpoints }}
}

func TestSharedServiceIsReadOncePerRequest(t *testing.T) {
	t.Parallel()
	list, fleet := sharedService(t, 5)
	reads := 0
	served := fleet.Endpoints
	fleet.Endpoints = func(service string) []byte {
		reads++
		return served(service)
	}
	for request := 1; request <= 2; request++ {
		hasProblem := list.BackendProblems(t.Context(), fleet)
		for i := range list.Sites {
			if hasProblem(i) {
				t.Errorf("site %d has a problem", i)
			}
		}
		if reads != request {
			t.Errorf("%d requests have read the service %d times", request, reads)
		}
	}
}

func TestBackendThatCannotBeReadMayHaveAProblem(t *testing.T) {
	t.Parallel()
	list, fleet := sharedService(t, 1)
	fleet.Reserve = func(int) error { return errors.New("out of memory") }
	if !list.BackendProblems(t.Context(), fleet)(0) {
		t.Error("the backend counts as healthy")
	}
}
