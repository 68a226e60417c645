package diagnose

import (
	"fmt"
	"testing"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	_ "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/encoded"
	"github.com/org/envoy-control-plane/internal/envoy/proxyless"
)

// Decoding allocates, so a checkup of an unchanged fleet may allocate only a constant amount.
func TestUnchangedTargetsAreNotDecodedAgain(t *testing.T) {
	encode := func(m proto.Message, text string) []byte {
		if err := protojson.Unmarshal([]byte(text), m); err != nil {
			t.Fatal(err)
		}
		return encoded.Marshal(m)
	}
	const listener = `{"api_listener": {"api_listener": {
		"@type": "type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager",
		"route_config": {"virtual_hosts": [{"domains": ["*"], "routes": [{"match": {"prefix": ""}, "route": {"cluster": %q}}]}]}}}}`
	var resources []*fsmpb.Resource
	services := map[string]*fsmpb.Endpoints{}
	for i := range 1000 {
		name := fmt.Sprint("service-", i)
		resources = append(resources,
			&fsmpb.Resource{TypeUrl: fsm.TypeListener, Name: name, Body: encode(&listenerv3.Listener{}, fmt.Sprintf(listener, name))},
			&fsmpb.Resource{TypeUrl: fsm.TypeCluster, Name: name, Body: encode(&clusterv3.Cluster{}, `{"type": "EDS"}`)})
		services[name] = &fsmpb.Endpoints{
			Body: encode(&endpointv3.ClusterLoadAssignment{}, `{"endpoints": [{"load_balancing_weight": 1, "lb_endpoints": [{}]}]}`),
		}
	}
	revisions := []*fsm.Revision{fsm.NewRevision(&fsmpb.Revision{}, resources)}
	endpointsOf := func(service string) *fsmpb.Endpoints { return services[service] }
	var cache grpcTargetCache
	failures := 0
	check := func() { failures = len(cache.of("default", "mesh").failures(revisions, proxyless.Go, endpointsOf)) }

	if n := testing.AllocsPerRun(3, check); n > 10 || failures != 0 {
		t.Errorf("%v allocations and %d failures", n, failures)
	}
	services["service-7"] = &fsmpb.Endpoints{}
	check()
	if failures != 1 {
		t.Errorf("%d failures after one service has lost its endpoints", failures)
	}
	cache.retain("default", func(string) bool { return false })
	if len(cache.tenants) != 0 {
		t.Errorf("the cache still has %v", cache.tenants)
	}
}
