package bootstrap_test

import (
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
)

const own = `
admin: {address: {socket_address: {address: 0.0.0.0, port_value: 9901}}}
node: {id: old, cluster: old, locality: {zone: a}, metadata: {team: web}}
statsSinks:
- name: envoy.stat_sinks.statsd
  typed_config: {"@type": type.googleapis.com/envoy.config.metrics.v3.StatsdSink, tcp_cluster_name: statsd}
layered_runtime: {layers: [{name: static, static_layer: {a: 1}}]}
dynamic_resources: {cds_config: {path: /etc/cds.yaml}}
static_resources:
  listeners: [{name: in}]
  secrets: [{name: s}]
  clusters:
  - {name: web}
  - {name: statsd, typed_extension: {cluster: behind}}
  - {name: behind}
  - name: tls
    transport_socket: {sds_config: {api_config_source: {grpc_services: [{envoy_grpc: {cluster_name: spire}}]}}}
  - {name: spire}
`

// TestMerge: what an Envoy had stays, except for what its fleet has now.
func TestMerge(t *testing.T) {
	merged := func(own string) (string, map[string]any) {
		t.Helper()
		o := bootstrap.Options{Proxy: "edge-1", Fleet: "edge", XDS: []string{"10.0.0.1:18000"}}
		if err := yaml.Unmarshal([]byte(own), &o.Own); err != nil {
			t.Fatal(err)
		}
		text, err := bootstrap.Envoy(o)
		if err != nil {
			t.Fatal(err)
		}
		var out map[string]any
		if err := yaml.Unmarshal(text, &out); err != nil {
			t.Fatal(err)
		}
		return string(text), out
	}
	names := func(out map[string]any) string {
		var all []string
		for _, c := range out["static_resources"].(map[string]any)["clusters"].([]any) {
			all = append(all, c.(map[string]any)["name"].(string))
		}
		return strings.Join(all, " ")
	}
	text, out := merged(own)
	if got := names(out); got != "envoy_control_plane statsd behind spire" {
		t.Errorf("clusters: %s", got)
	}
	for _, want := range []string{"port_value: 9901", "id: edge-1", "cluster: edge\n", "zone: a", "team: web", "tcp_cluster_name: statsd", "static_layer", "ads: {}"} {
		if !strings.Contains(text, want) {
			t.Errorf("no %q in\n%s", want, text)
		}
	}
	if flags := strings.Index(text, "oauth2_use_gcm_encryption: true"); flags < 0 || flags > strings.Index(text, "name: static") {
		t.Errorf("our runtime layer does not precede the user's:\n%s", text)
	}
	for _, gone := range []string{"cds.yaml", "name: in\n", "id: old"} {
		if strings.Contains(text, gone) {
			t.Errorf("%q is in\n%s", gone, text)
		}
	}
	// The addresses of today take no place of one that people have given.
	o := bootstrap.Options{Proxy: "edge-1", Fleet: "edge", XDS: []string{"10.0.0.9:18000"}, OwnAddresses: true}
	o.Own = out
	if kept, err := bootstrap.Envoy(o); err != nil || strings.Contains(string(kept), "10.0.0.9") || !strings.Contains(string(kept), "10.0.0.1") {
		t.Errorf("%v\n%s", err, kept)
	}
	o.XDS = []string{"10.0.0.1:18000", "10.0.0.2:18000"} // it had those of an earlier day
	if all, err := bootstrap.Envoy(o); err != nil || !strings.Contains(string(all), "address: 10.0.0.2") {
		t.Errorf("%v\n%s", err, all)
	}
	// People may have added more since. Nothing changes the next time.
	again, _ := merged(strings.Replace(text, "static_resources:\n", "static_resources:\n  listeners: [{name: health}]\n", 1))
	if !strings.Contains(again, "name: health") {
		t.Errorf("what people have added is gone:\n%s", again)
	}
	if twice, _ := merged(again); twice != again {
		t.Errorf("it changes each time:\n%s", twice)
	}
}

func TestFilterChainsDrainImmediately(t *testing.T) {
	const flag = "envoy.reloadable_features.filter_chain_drain_uses_configured_strategy: "
	ourLayer := func(flags string) string {
		return "layered_runtime: {layers: [{name: envoy_control_plane, static_layer: {" + flags + "}}]}"
	}
	for merged, want := range map[string]string{"": "false", own: "false", ourLayer("a: 1"): "false", ourLayer(flag + "true"): "true"} {
		o := bootstrap.Options{Proxy: "edge-1", Fleet: "edge", XDS: []string{"10.0.0.1:18000"}}
		if err := yaml.Unmarshal([]byte(merged), &o.Own); err != nil {
			t.Fatal(err)
		}
		if text, err := bootstrap.Envoy(o); err != nil || !strings.Contains(string(text), flag+want) {
			t.Errorf("with %q, the flag is not %s: %v\n%s", merged, want, err, text)
		}
		o.DrainsImmediately = true
		if text, err := bootstrap.Envoy(o); err != nil || strings.Contains(string(text), flag) {
			t.Errorf("with %q, the unnecessary flag is set: %v\n%s", merged, err, text)
		}
	}
}
