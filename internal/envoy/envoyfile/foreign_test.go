package envoyfile_test

import (
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/envoy/envoyfile"
)

func TestForeign(t *testing.T) {
	for raw, want := range map[string]string{
		`{"static_resources": {"clusters": []}, "admin": {}}`:                                   "complete bootstrap file: send",
		`{"@type": "type.googleapis.com/envoy.config.bootstrap.v3.Bootstrap"}`:                  "complete bootstrap file: send",
		`{"staticResources": {"listeners": [{"a": {"@type": "x/envoy.api.v2.auth.Secret"}}]}}`:  "translates v2 files",
		`{"configs": [{"@type": "type.googleapis.com/envoy.admin.v3.BootstrapConfigDump"}]}`:    "/config_dump",
		`{"@type": "type.googleapis.com/envoy.admin.v3.ClustersConfigDump"}`:                    "/config_dump",
		`{"@type": "type.googleapis.com/envoy.config.cluster.v3.Cluster", "configs": 1}`:        "",
		`{"listeners": [{"address": "tcp://0.0.0.0:80"}], "cluster_manager": {"clusters": []}}`: "v1 API",
		`{"static_resources": {}, "cluster_manager": {"local_cluster_name": "a"}}`:              "complete bootstrap file: send",
		`{"apiVersion": "v1", "kind": "ConfigMap", "data": {}}`:                                 `use "ecpctl import" to import`,
		`{"resources": []}`: "",
		`{"name": "x"}`:     "",
		`[]`:                "",
	} {
		if got := envoyfile.Foreign([]byte(raw)); (got == "") != (want == "") || !strings.Contains(got, want) {
			t.Errorf("%s: %q", raw, got)
		}
	}
}

func TestTypeless(t *testing.T) {
	for raw, want := range map[string]string{
		`{"name": "x"}`:                                    "config.cluster.v3.Cluster",
		`{"name": "x", "typed_config": {}}`:                "config.core.v3.TypedExtensionConfig",
		`{"name": "x", "virtual_hosts": []}`:               "config.route.v3.RouteConfiguration",
		`{"cluster_name": "x", "endpoints": []}`:           "config.endpoint.v3.ClusterLoadAssignment",
		`{"name": "x", "address": {}, "filterChains": []}`: "istioctl proxy-config all",
	} {
		if got := envoyfile.Typeless([]byte(raw)); !strings.Contains(got, want) {
			t.Errorf("%s: %q", raw, got)
		}
	}
}
