package envoyfile_test

import (
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/envoy/envoyfile"
)

const (
	ads        = `{"ads": {}, "resource_api_version": "V3"}`
	oldServer  = `{"api_config_source": {"api_type": "GRPC", "grpc_services": [{"envoy_grpc": {"cluster_name": "old"}}]}}`
	dynamic    = `"dynamic_resources": {"cds_config": ` + oldServer + `}`
	spire      = `{"api_config_source": {"api_type": "GRPC", "grpc_services": [{"envoyGrpc": {"clusterName": "spire"}}]}}`
	typeOf     = `"@type": "type.googleapis.com/envoy.config.`
	secretType = `"@type": "type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.Secret"`
)

func importOne(raw []byte) (*envoyfile.Imported, error) {
	i := envoyfile.NewImporter(envoyfile.Options{})
	if err := i.Read("envoy.yaml", raw); err != nil {
		return nil, err
	}
	return i.Finish()
}

// TestImportFolder: the files of one Envoy belong together. What other programs renew stays in its file.
func TestImportFolder(t *testing.T) {
	files := map[string]string{
		"f/envoy.yaml": `{"dynamic_resources": {"lds_config": {"path": "/etc/envoy/lds.yaml"}, "cds_config": {"path_config_source": {"path": "/etc/envoy/cds.yaml"}}}}`,
		"f/lds.yaml": `{"resources": [{` + typeOf + `listener.v3.Listener", "name": "in", "rds": {"route_config_name": "r", "config_source": {"path": "/etc/envoy/rds.yaml"}},
		  "access_log": {"path": "/dev/stdout"}, "secret": {"name": "site", "sds_config": {"path_config_source": {"path": "/etc/certs/sds.yaml"}}}}]}`,
		"f/cds.yaml": `{"resources": [{` + typeOf + `cluster.v3.Cluster", "name": "web", "eds_cluster_config": {"eds_config": {"path": "/etc/envoy/eds.yaml"}}}]}`,
		"f/eds.yaml": `{"resources": [{` + typeOf + `endpoint.v3.ClusterLoadAssignment", "cluster_name": "web"}]}`,
	}
	for live, want := range map[bool]struct{ all, remarks string }{
		false: {`listener "in" cluster "web"`, `Envoy will keep reading /etc/certs/sds.yaml|Envoy will keep reading /etc/envoy/eds.yaml|Envoy also reads /etc/envoy/rds.yaml`},
		true:  {`listener "in" cluster "web" clusterloadassignment "web"`, `Envoy also reads /etc/envoy/rds.yaml|Envoy also reads /etc/certs/sds.yaml|secret "site" is missing from the input`},
	} {
		i := envoyfile.NewImporter(envoyfile.Options{Live: live})
		for _, name := range []string{"f/envoy.yaml", "f/lds.yaml", "f/cds.yaml", "f/eds.yaml"} {
			if err := i.Read(name, []byte(files[name])); err != nil {
				t.Fatal(err)
			}
		}
		got, err := i.Finish()
		if err != nil {
			t.Fatal(err)
		}
		var all []string
		text := ""
		for _, r := range got.Resources {
			all, text = append(all, r.What), text+string(r.Raw)
		}
		if strings.Join(all, " ") != want.all || !slices.EqualFunc(got.Remarks, strings.Split(want.remarks, "|"), strings.Contains) {
			t.Errorf("live %v: %s\n%s", live, all, strings.Join(got.Remarks, "\n"))
		}
		if strings.Contains(text, "rds.yaml") || strings.Contains(text, "eds.yaml") == live || !strings.Contains(text, "/dev/stdout") {
			t.Errorf("live %v: %s", live, text)
		}
	}
}

// TestImportFile: errors name the file that has a resource, also if the import has given it its name or its type.
func TestImportFile(t *testing.T) {
	i := envoyfile.NewImporter(envoyfile.Options{})
	for _, file := range []string{
		`{"dynamic_resources": {}}`,
		`{"resources": [{` + typeOf + `listener.v3.Listener", "address": {"pipe": {"path": "/in"}},
		  "tls_certificates": [{"private_key": {"inline_string": "x"}}]}, {"@type": "type.googleapis.com/envoy.api.v2.Cluster", "name": "old"}]}`,
	} {
		if err := i.Read("envoy.yaml", []byte(file)); err != nil {
			t.Fatal(err)
		}
	}
	got, err := i.Finish()
	if err != nil || len(got.Resources) != 3 {
		t.Fatal(got, err)
	}
	for _, r := range got.Resources {
		if r.File != 1 {
			t.Errorf("%s is in file %d", r.What, r.File)
		}
	}
}

func TestImport(t *testing.T) {
	for name, c := range map[string]struct {
		file      string
		resources []string
		remarks   []string // a part of each
	}{
		"static resources get a type, and listeners a name": {
			`{"admin": {}, "node": {}, "staticResources": {"clusters": [{"name": "web", "connect_timeout": 0.250}],
			  "listeners": [{"address": {"socketAddress": {"address": "::", "port_value": 80}}}]}}`,
			[]string{
				`{` + typeOf + `cluster.v3.Cluster", "name": "web", "connect_timeout": 0.250}`,
				`{` + typeOf + `listener.v3.Listener", "name": "::_80", "address": {"socketAddress": {"address": "::", "port_value": 80}}}`,
			},
			nil,
		},
		"two listeners on one port": {
			`{"static_resources": {"listeners": [{"address": {"socket_address": {"address": "::", "port_value": 80}}},
			  {"address": {"socketAddress": {"protocol": "UDP", "address": "::", "port_value": 80}}}]}}`,
			[]string{
				`{` + typeOf + `listener.v3.Listener", "name": "::_80", "address": {"socket_address": {"address": "::", "port_value": 80}}}`,
				`{` + typeOf + `listener.v3.Listener", "name": "::_80_udp", "address": {"socketAddress": {"protocol": "UDP", "address": "::", "port_value": 80}}}`,
			},
			nil,
		},
		"a template, perhaps": {
			`{"static_resources": {"clusters": [{"name": "${NAME}"}]}}`, []string{`{` + typeOf + `cluster.v3.Cluster", "name": "${NAME}"}`}, []string{"the file contains ${NAME}"},
		},
		"a file that a bootstrap names": {
			`{"version_info": "0", "resources": [{"@type": "type.googleapis.com/envoy.api.v2.ClusterLoadAssignment", "cluster_name": "web"}]}`,
			[]string{`{` + typeOf + `endpoint.v3.ClusterLoadAssignment", "cluster_name": "web"}`},
			[]string{"translated: v2 types"},
		},
		"the new control plane takes the place of the old one, but not that of others": {
			`{` + dynamic + `, "stats_sinks": [], "static_resources": {"clusters": [{"name": "old"}, {"name": "spire"},
			  {"name": "api", "sds_config": ` + spire + `}, {"name": "web", "eds_cluster_config": {"eds_config": ` + oldServer + `},
			   "transport_socket": {"sds": {"name": "web-tls", "sds_config": ` + oldServer + `}, "more": {"name": "svid", "sds_config": ` + spire + `}}}]}}`,
			[]string{
				`{` + typeOf + `cluster.v3.Cluster", "name": "api", "sds_config": ` + spire + `}`,
				`{` + typeOf + `cluster.v3.Cluster", "name": "web", "eds_cluster_config": {"eds_config": ` + ads + `},
				  "transport_socket": {"sds": {"name": "web-tls", "sds_config": ` + ads + `}, "more": {"name": "svid", "sds_config": ` + spire + `}}}`,
			},
			[]string{
				"stats_sinks: these settings belong in each Envoy's bootstrap", `Envoy also loads resources from the xDS server in cluster "old"`, `cluster "spire" must stay in each Envoy's bootstrap`,
				`endpoints of "web" are missing from the input`, `secret "web-tls" is missing from the input`,
			},
		},
		"files are named": {
			`{"dynamic_resources": {"cds_config": {"path": "/cds"}, "lds_config": {"path_config_source": {"path": "/lds"}}}}`, nil,
			[]string{"Envoy also reads /cds", "Envoy also reads /lds"},
		},
		"secrets of the bootstrap come by xDS": {
			`{"static_resources": {"secrets": [{"name": "web", "tls_certificate": {}}, {"name": "unused"}],
			  "listeners": [{"name": "a", "tls_certificate_sds_secret_configs": [{"name": "web"}], "filters": [{"name": "web"}]}]}}`,
			[]string{
				`{` + typeOf + `listener.v3.Listener", "name": "a", "filters": [{"name": "web"}],
				  "tls_certificate_sds_secret_configs": [{"name": "web", "sds_config": ` + ads + `}]}`,
				`{` + secretType + `, "name": "web", "tls_certificate": {}}`,
			},
			nil,
		},
		"keys in the file become secrets": {
			`{"static_resources": {"listeners": [{"name": "a", "tls": {"tls_certificates": [{"private_key": {"inline_string": "k"}}, {"private_key": {"inlineBytes": "aw=="}}]}},
			  {"name": "b", "tls": {"tlsCertificates": [{"private_key": {"filename": "/key"}}]}}]}}`,
			[]string{
				`{` + typeOf + `listener.v3.Listener", "name": "a", "tls": {"tls_certificate_sds_secret_configs": [{"name": "a", "sds_config": ` + ads + `}, {"name": "a-2", "sds_config": ` + ads + `}]}}`,
				`{` + typeOf + `listener.v3.Listener", "name": "b", "tls": {"tlsCertificates": [{"private_key": {"filename": "/key"}}]}}`,
				`{` + secretType + `, "name": "a", "tls_certificate": {"private_key": {"inline_string": "k"}}}`,
				`{` + secretType + `, "name": "a-2", "tls_certificate": {"private_key": {"inlineBytes": "aw=="}}}`,
			},
			nil,
		},
		"a dump of an Envoy with its clusters in a file": {
			`{"configs": [{"bootstrap": {"dynamic_resources": {"cds_config": {"path_config_source": {"path": "/cds"}}}}},
			  {"dynamic_active_clusters": [{"cluster": {` + typeOf + `cluster.v3.Cluster", "name": "web"}}]}]}`,
			[]string{`{` + typeOf + `cluster.v3.Cluster", "name": "web"}`},
			nil,
		},
		"keys that a dump hides are named": {
			`{"configs": [{"dynamic_listeners": [{"active_state": {"listener": {` + typeOf + `listener.v3.Listener", "name": "a",
			  "tls": {"tls_certificates": [{"certificate_chain": {"inline_string": "c"}, "private_key": {"filename": "[redacted]"}}]}}}}]}]}`,
			[]string{`{` + typeOf + `listener.v3.Listener", "name": "a", "tls": {"tls_certificate_sds_secret_configs": [{"name": "a", "sds_config": ` + ads + `}]}}`},
			[]string{`secret "a" is missing from the input: store it with "ecpctl secrets put NAME --cert FILE --key FILE"`},
		},
		"a dump": {
			`{"configs": [
			  {"bootstrap": {"static_resources": {"clusters": [{"name": "fixed"}]}}},
			  {"static_clusters": [{"cluster": {` + typeOf + `cluster.v3.Cluster", "name": "fixed"}}],
			   "dynamic_active_clusters": [
			     {"version_info": "1", "cluster": {` + typeOf + `cluster.v3.Cluster", "name": "web", "eds_cluster_config": {"service_name": "s", "eds_config": ` + ads + `}}},
			     {"cluster": {` + typeOf + `cluster.v3.Cluster", "name": "internal"}}],
			   "dynamic_warming_clusters": [{"version_info": "2", "cluster": {` + typeOf + `cluster.v3.Cluster", "name": "web"}}]},
			  {"dynamic_listeners": [{"name": "a", "error_state": {"failed_configuration": {` + typeOf + `listener.v3.Listener", "name": "bad"}},
			     "active_state": {"listener": {` + typeOf + `listener.v3.Listener", "name": "a"}},
			     "warming_state": {"listener": {` + typeOf + `listener.v3.Listener", "name": "a", "new": 1}}}]},
			  {"static_route_configs": [{"route_config": {` + typeOf + `route.v3.RouteConfiguration", "name": "inline"}}],
			   "dynamic_route_configs": [{"route_config": {` + typeOf + `route.v3.RouteConfiguration", "name": "r", "key": "[redacted]"}}]},
			  {"dynamic_endpoint_configs": [
			     {"endpoint_config": {` + typeOf + `endpoint.v3.ClusterLoadAssignment", "cluster_name": "dns"}},
			     {"endpoint_config": {` + typeOf + `endpoint.v3.ClusterLoadAssignment", "cluster_name": "s",
			        "endpoints": [{"load_balancing_weight": 0, "lb_endpoints": [{"health_status": "UNHEALTHY", "load_balancing_weight": 2}]}]}}]}]}`,
			[]string{
				`{` + typeOf + `cluster.v3.Cluster", "name": "fixed"}`,
				`{` + typeOf + `cluster.v3.Cluster", "name": "web", "eds_cluster_config": {"service_name": "s", "eds_config": ` + ads + `}}`,
				`{` + typeOf + `listener.v3.Listener", "name": "a"}`,
				`{` + typeOf + `endpoint.v3.ClusterLoadAssignment", "cluster_name": "s", "endpoints": [{"lb_endpoints": [{"load_balancing_weight": 2}]}]}`,
			},
			[]string{`cluster "internal" is not imported because Envoy creates it`, `routeconfiguration "r" is not imported because the dump redacts`},
		},
	} {
		t.Run(name, func(t *testing.T) {
			got, err := importOne([]byte(c.file))
			if err != nil {
				t.Fatal(err)
			}
			var resources []any
			for _, r := range got.Resources {
				resources = append(resources, value(t, string(r.Raw)))
			}
			var want []any
			for _, r := range c.resources {
				want = append(want, value(t, r))
			}
			if !reflect.DeepEqual(resources, want) {
				t.Errorf("resources:\n%v\nwant:\n%v", resources, want)
			}
			if !slices.EqualFunc(got.Remarks, c.remarks, strings.Contains) {
				t.Errorf("remarks:\n%s\nwant:\n%s", strings.Join(got.Remarks, "\n"), strings.Join(c.remarks, "\n"))
			}
		})
	}
}

func value(t *testing.T, text string) (v any) {
	t.Helper()
	if err := json.Unmarshal([]byte(text), &v); err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return v
}

func TestImportRefuses(t *testing.T) {
	for raw, want := range map[string]string{
		strings.Replace(oldHTTP, "%", `"http_filters": [{"name": "envoy.http_dynamo_filter"}]`, 1): "envoy.http_dynamo_filter: Envoy no longer has this extension",
		`{"name": "x"}`: "neither an Envoy bootstrap file nor a /config_dump",
		`{"listeners": [], "cluster_manager": {"clusters": []}}`: "uses the v1 API, which Envoy dropped in 2018",
		`[]`: "neither an Envoy bootstrap file nor a /config_dump",
		`[{"name": "x", "connectTimeout": "10s"}]`: "istioctl proxy-config all",
		`{"dynamicActiveSecrets": []}`:             "istioctl proxy-config all",
	} {
		if _, err := importOne([]byte(raw)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", raw, err, want)
		}
	}
}

// TestImportBootstrap: what stays in the bootstrap is translated, and otherwise as it was. The fleet has none of it, unless it
// needs it too.
func TestImportBootstrap(t *testing.T) {
	got, err := importOne([]byte(`{"node": {"id": "a", "build_version": "1"}, "runtime": {"symlink_root": "/r", "subdirectory": "envoy"}, "rate_limit_service": {},
	  "stats_sinks": [{"name": "envoy.statsd", "config": {"tcp_cluster_name": "statistics"}}],
	  "tracing": {"http": {"name": "envoy.dynamic.ot", "typed_config": {"@type": "type.googleapis.com/envoy.config.trace.v2.DynamicOtConfig", "cluster": "both"}}},
	  "static_resources": {"secrets": [{"name": "s"}], "listeners": [{"name": "in", "cluster": "both"}], "clusters": [{"name": "web"}, {"name": "both"},
	    {"name": "statistics", "tls_certificates": [{"private_key": {"inline_string": "k"}}], "secret": {"name": "s"}}]}}`))
	if err != nil {
		t.Fatal(err)
	}
	want := value(t, `{"node": {"id": "a"}, "layered_runtime": {"layers": [{"name": "root", "disk_layer": {"symlink_root": "/r", "subdirectory": "envoy"}}, {"name": "admin", "admin_layer": {}}]},
	  "stats_sinks": [{"name": "envoy.stat_sinks.statsd", "typed_config": {"@type": "type.googleapis.com/envoy.config.metrics.v3.StatsdSink", "tcp_cluster_name": "statistics"}}],
	  "tracing": {"http": {"name": "envoy.dynamic.ot", "typed_config": {"@type": "type.googleapis.com/envoy.config.trace.v2.DynamicOtConfig", "cluster": "both"}}},
	  "static_resources": {"secrets": [{"name": "s"}], "listeners": [{"name": "in", "cluster": "both"}], "clusters": [{"name": "web"}, {"name": "both"},
	    {"name": "statistics", "tls_certificates": [{"private_key": {"inline_string": "k"}}], "secret": {"name": "s"}}]}}`)
	if !reflect.DeepEqual(any(got.Bootstrap), want) {
		t.Errorf("got\n%v\nwant\n%v", got.Bootstrap, want)
	}
	var all []string
	for _, r := range got.Resources {
		all = append(all, r.What)
	}
	if strings.Join(all, " ") != `cluster "web" cluster "both" listener "in"` {
		t.Error(all)
	}
	remarks := strings.Join(got.Remarks, "\n")
	for _, want := range []string{`cluster "both" is imported but must also stay`, `cluster "statistics" must stay in each Envoy's bootstrap`, "DynamicOtConfig is not an extension in the standard Envoy build"} {
		if !strings.Contains(remarks, want) {
			t.Errorf("%q is not in\n%s", want, remarks)
		}
	}
}

// TestImportTakenSecrets: the secret of another fleet stays as it is.
func TestImportTakenSecrets(t *testing.T) {
	i := envoyfile.NewImporter(envoyfile.Options{Taken: func(name string, _ json.RawMessage) (bool, error) {
		return name == "in" || name == "in-2", nil
	}})
	if err := i.Read("envoy.yaml", []byte(`{"static_resources": {"listeners": [{"name": "in", "tls_certificates": [{"private_key": {"inline_string": "k"}}]}]}}`)); err != nil {
		t.Fatal(err)
	}
	got, err := i.Finish()
	if err != nil || len(got.Resources) != 2 || got.Resources[1].What != `secret "in-3"` || !strings.Contains(string(got.Resources[0].Raw), `"in-3"`) {
		t.Error(got, err)
	}
}

// TestImportOldFile: Envoy no longer reads files of the v2 API, so they do not stay.
func TestImportOldFile(t *testing.T) {
	i := envoyfile.NewImporter(envoyfile.Options{})
	for name, file := range map[string]string{
		"envoy.yaml": `{"static_resources": {"clusters": [{"name": "web", "type": "EDS", "eds_cluster_config": {"eds_config": {"path": "/etc/eds.json"}}}]}}`,
		"eds.json":   `{"resources": [{"@type": "type.googleapis.com/envoy.api.v2.ClusterLoadAssignment", "cluster_name": "web"}]}`,
	} {
		if err := i.Read(name, []byte(file)); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := i.Finish(); err != nil || len(got.Resources) != 2 || strings.Contains(string(got.Resources[0].Raw), "eds.json") {
		t.Error(got, err)
	}
}

// FuzzImport: whatever the file, each resource is an object with a type and a name for people.
func FuzzImport(f *testing.F) {
	f.Add([]byte(`{` + dynamic + `, "static_resources": {"secrets": [{"name": "s"}], "clusters": [{"name": "c", "eds_cluster_config": {"eds_config": ` + oldServer + `}}],
	  "listeners": [{"address": {"pipe": {"path": "p"}}, "secret": {"name": "s"}}, {}, 1]}}`))
	f.Add([]byte(`{"configs": [{"bootstrap": {}}, {"dynamic_listeners": [[{"active_state": {"x": {"@type": "a/b.C", "name": 1}}}]]}, 1, null]}`))
	f.Add([]byte(`{"@type": "type.googleapis.com/envoy.admin.v3.ClustersConfigDump", "dynamic_active_clusters": [{"cluster": {}}]}`))
	for _, part := range []string{oneRoute, oneHost, `"http_filters": [{"name": "envoy.router"}], "idle_timeout": 1, "tracing": {"operation_name": 1, "request_headers_for_tags": [1]}`} {
		f.Add([]byte(strings.Replace(strings.Replace(oldHTTP, "%", part, 1), "%", `"match": {"regex": 1}, "per_filter_config": {"envoy.lua": {}}, "cors": {"allow_origin": "a", "enabled": 1}`, 1)))
	}
	f.Add([]byte(strings.Replace(oneCluster, "%", `"hosts": 1, "tls_context": 1, "health_checks": {"http_health_check": {"use_http2": {"value": true}, "service_name": []}}`, 1)))
	f.Add([]byte(`{"rate_limit_service": {"cluster_name": 1}, "static_resources": {"clusters": [{"extension_protocol_options": {"envoy.redis_proxy": 1},
	  "eds_cluster_config": {"eds_config": {"api_config_source": {"api_type": "GRPC", "cluster_name": {}, "transport_api_version": {}}}}}, 1]}}`))
	f.Fuzz(func(t *testing.T, raw []byte) {
		got, err := importOne(raw)
		if err != nil {
			return
		}
		got.Retained()
		for _, r := range got.Resources {
			var o map[string]any
			if err := json.Unmarshal(r.Raw, &o); err != nil || o["@type"] == nil || r.What == "" {
				t.Fatalf("%s from %s: %s (%v)", r.What, raw, r.Raw, err)
			}
		}
	})
}
