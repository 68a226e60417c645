package resource_test

import (
	"encoding/json"
	"strconv"
	"testing"

	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/resource"
)

// roundTrip wants the same resource from what one renders as.
func roundTrip(t *testing.T, r *fsmpb.Resource) {
	t.Helper()
	raw, err := resource.New().JSON(r.TypeUrl, r.Body)
	if err != nil {
		t.Fatal(err)
	}
	form := map[string]any{
		"name": r.Name, "ttl": strconv.FormatFloat(float64(r.TtlMs)/1000, 'f', 3, 64) + "s", "resource": json.RawMessage(raw),
	}
	if r.Aliases != nil {
		form["aliases"] = r.Aliases
	}
	text, err := json.Marshal(form)
	if err != nil {
		t.Fatal(err)
	}
	again, problems := resource.New().Decode(t.Context(), "", text)
	if again == nil {
		t.Fatalf("%s: %+v", text, problems)
	}
	if string(again.Hash) != string(r.Hash) || string(again.Body) != string(r.Body) || again.TypeUrl != r.TypeUrl || again.Name != r.Name {
		t.Fatalf("another resource:\n%s", text)
	}
}

// FuzzDecode: no input does harm, a refusal has reasons, and what is taken
// shows as what it was.
func FuzzDecode(f *testing.F) {
	for _, raw := range []string{
		listener(rds, `{"name": "own", "typed_config": {"@type": "type.googleapis.com/acme.Filter", "value": "CgF4"}},`),
		listener(routes(`"route": {"cluster": "a", "timeout": "1.5s"}`), ""),
		cluster(`, "type": "EDS", "connectTimeout": "0.25s"`),
		`{"type": "cluster", "name": "web", "version": "1-a", "index": 1, "ttl": "1m30s", "resource": ` + cluster("") + `}`,
		`{"name": "x", "ttl": "5s", "aliases": ["y"], "resource": {"@type": "a/b.C", "value": ""}}`,
		extension(`{"@type": "type.googleapis.com/google.protobuf.Empty", "value": {}}`),
		extension(`{"@type": "type.googleapis.com/google.protobuf.Any", "value": {"@type": "type.googleapis.com/google.protobuf.Duration", "value": "1s"}}`),
		extension(`{"@type": "type.googleapis.com/xds.type.v3.TypedStruct", "type_url": "a/b", "value": {"k": [1e3, null, {"x": -0.5}]}}`),
		`{"@type": "type.googleapis.com/envoy.config.route.v3.VirtualHost", "route_config": "r", "name": "h", "domains": ["a.com", "*"]}`,
		`{"@type": "type.googleapis.com/envoy.service.runtime.v3.Runtime", "name": "rt", "layer": {"a": {"b": null}}}`,
	} {
		f.Add([]byte(raw))
	}
	d := resource.New()
	f.Fuzz(func(t *testing.T, raw []byte) {
		r, problems := d.Decode(t.Context(), "upsert[0]", raw)
		if r == nil && len(problems) == 0 {
			t.Fatal("refused without a reason")
		}
		if r == nil {
			return
		}
		roundTrip(t, r)
		asProtojson(t, raw, r.Body)
	})
}

// asProtojson wants what protojson reads, when it takes a message too.
func asProtojson(t *testing.T, raw, body []byte) {
	t.Helper()
	official := &anypb.Any{}
	if protojson.Unmarshal(raw, official) != nil {
		return
	}
	if want, err := official.UnmarshalNew(); err != nil || !proto.Equal(want, message(t, want, body)) {
		t.Fatalf("%s: protojson reads %v (%v)", raw, want, err)
	}
}

// message reads bytes as a message of the same type as another one.
func message(t *testing.T, like proto.Message, body []byte) proto.Message {
	t.Helper()
	m := like.ProtoReflect().New().Interface()
	if err := proto.Unmarshal(body, m); err != nil {
		t.Fatal(err)
	}
	return m
}

// FuzzDecodeEndpoints: no input does harm, and what protojson takes too is the same.
func FuzzDecodeEndpoints(f *testing.F) {
	for _, raw := range []string{
		plainAssignment,
		`{"clusterName": "web", "endpoints": []}`,
		`{"cluster_name": "", "endpoints": []}`,
		`{"cluster_name": null, "endpoints": null, "policy": {"drop_overloads": [{"category": "x", "drop_percentage": {"numerator": 1e1}}]}}`,
		`{"named_endpoints": {"a": {"address": {"pipe": {"path": "/x"}}}, "b": {}}, "policy": {"endpoint_stale_after": "1.5s"}}`,
		`{"endpoints": [{"locality": {"zone": "z"}, "load_balancing_weight": 3, "priority": 1, "lb_endpoints": [{"metadata": {"filter_metadata":
			{"envoy.lb": {"a": [1, null, {"b": -0.5}]}}, "typed_filter_metadata": {"x": {}}}, "health_status": "DRAINING", "endpoint_name": "n"}]}]}`,
	} {
		f.Add([]byte(raw))
	}
	d := resource.New()
	f.Fuzz(func(t *testing.T, raw []byte) {
		body, hash, problems := d.DecodeEndpoints(t.Context(), "web", raw)
		if hash == nil && len(problems) == 0 {
			t.Fatal("refused without a reason")
		}
		want := &endpointv3.ClusterLoadAssignment{}
		if hash == nil || protojson.Unmarshal(raw, want) != nil {
			return
		}
		want.ClusterName = "web"
		if !proto.Equal(want, message(t, want, body)) {
			t.Fatalf("%s: protojson reads %v", raw, want)
		}
	})
}

const plainAssignment = `{"endpoints": [{"lb_endpoints": [{"endpoint": {"address": {"socket_address": {"address": "1.2.3.4", "port_value": 80}}}}]}]}`

func BenchmarkDecodeEndpoints(b *testing.B) {
	d := resource.New()
	b.ReportAllocs()
	for b.Loop() {
		if _, _, problems := d.DecodeEndpoints(b.Context(), "web", []byte(plainAssignment)); len(problems) > 0 {
			b.Fatal(problems)
		}
	}
}

func BenchmarkDecodeCluster(b *testing.B) {
	d, raw := resource.New(), []byte(cluster(`, "type": "EDS", "connect_timeout": "1s", "eds_cluster_config": {"eds_config": {"ads": {}}},
		"health_checks": [{"timeout": "1s", "interval": "5s", "unhealthy_threshold": 3, "healthy_threshold": 2, "http_health_check": {"path": "/"}}],
		"transport_socket": {"name": "tls", "typed_config": {"@type": "type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.UpstreamTlsContext",
		"common_tls_context": {"tls_certificate_sds_secret_configs": [{"name": "cert", "sds_config": {"ads": {}}}]}}}`))
	b.ReportAllocs()
	for b.Loop() {
		if _, problems := d.Decode(b.Context(), "", raw); len(problems) > 0 {
			b.Fatal(problems)
		}
	}
}
