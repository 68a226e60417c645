//go:build full

package e2e

import (
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// A file that an Envoy takes, to be imported. These stand for others: 10000 for the port of the listener, 10001 for that of
// the admin interface, 10080 for the upstream, 18000 for another control plane, DIR for the folder of the files, CERT and KEY
// for files, and PEM for a certificate and its key in the text.
type moved struct {
	files  map[string]string // by name; envoy.yaml is the bootstrap
	secure bool              // the listener wants TLS
	// dump: /config_dump is imported, not the file. object: the file is in a ConfigMap of Kubernetes.
	dump, object bool
	// then are arguments of a command of ecpctl that import has printed.
	then []string
}

// httpOf is a listener without a name, with a route to the cluster "web".
func httpOf(more, domains string) string {
	return fmt.Sprintf(`
  - address: {socket_address: {address: 127.0.0.1, port_value: 10000}}
    filter_chains:
    - filters:
      - name: envoy.filters.network.http_connection_manager
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
          stat_prefix: in
          route_config:
            name: main
            virtual_hosts: [{name: web, domains: [%s], routes: [{match: {prefix: /}, route: {cluster: web}}]}]
          http_filters: [{name: router, typed_config: {"@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router}}]
%s`, domains, more)
}

func tlsWith(certificate string) string {
	return `      transport_socket:
        name: envoy.transport_sockets.tls
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.DownstreamTlsContext
          common_tls_context: {tls_certificates: [` + certificate + `]}
`
}

const (
	adminPort = "admin: {address: {socket_address: {address: 127.0.0.1, port_value: 10001}}}\nnode: {id: old, cluster: old}\n"
	webAt     = `load_assignment: {cluster_name: web, endpoints: [{lb_endpoints: [{endpoint: {address: {socket_address: {address: 127.0.0.1, port_value: 10080}}}}]}]}`
	webStatic = "\n  - {name: web, connect_timeout: 1s, " + webAt + "}\n"
	whole     = adminPort + "static_resources:\n  listeners:%s  clusters:" + webStatic
	agent     = `{api_config_source: {api_type: GRPC, transport_api_version: V3, grpc_services: [{envoy_grpc: {cluster_name: agent}}]}, resource_api_version: V3}`
)

func movedFiles() map[string]moved {
	plain := httpOf("", `"*"`)
	only := func(text string) map[string]string { return map[string]string{"envoy.yaml": text} }
	folder := map[string]string{
		"envoy.yaml": adminPort + "dynamic_resources: {lds_config: {path_config_source: {path: DIR/lds.yaml}}, cds_config: {path_config_source: {path: DIR/cds.yaml}}}\n",
		"lds.yaml":   "resources:" + strings.Replace(plain, "address:", "\"@type\": type.googleapis.com/envoy.config.listener.v3.Listener\n    name: in\n    address:", 1),
		"cds.yaml": `resources: [{"@type": type.googleapis.com/envoy.config.cluster.v3.Cluster, name: web, connect_timeout: 1s, type: EDS,
  eds_cluster_config: {eds_config: {path_config_source: {path: DIR/eds.yaml}}}}]`,
		"eds.yaml": `resources: [{"@type": type.googleapis.com/envoy.config.endpoint.v3.ClusterLoadAssignment, ` +
			strings.TrimSuffix(strings.TrimPrefix(webAt, "load_assignment: {"), "}") + "}]",
	}
	return map[string]moved{
		"names that look like the v2 API": {files: only(fmt.Sprintf(whole, httpOf("", `"*", api.v2.example.com`)) +
			"layered_runtime: {layers: [{name: static, static_layer: {a.v2.b: 1}}]}\n")},
		"endpoints of another server": {files: only(adminPort + "static_resources:\n  listeners:" + plain + `  clusters:
  - {name: web, connect_timeout: 1s, type: EDS, eds_cluster_config: {eds_config: ` + agent + `}}
  - name: agent
    connect_timeout: 1s
    typed_extension_protocol_options:
      envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
        "@type": type.googleapis.com/envoy.extensions.upstreams.http.v3.HttpProtocolOptions
        explicit_http_config: {http2_protocol_options: {}}
    load_assignment: {cluster_name: agent, endpoints: [{lb_endpoints: [{endpoint: {address: {socket_address: {address: 127.0.0.1, port_value: 18000}}}}]}]}
`)},
		"a key that the dump hides": {
			files: only(fmt.Sprintf(whole, httpOf(tlsWith("{certificate_chain: {filename: CERT}, private_key: {filename: KEY}}"), `"*"`))),
			dump:  true, secure: true, then: []string{"secrets", "put", "127.0.0.1_10000", "--cert", "CERT", "--key", "KEY"},
		},
		"a key in the file": {
			files:  only(fmt.Sprintf(whole, httpOf(tlsWith("PEM"), `"*"`))),
			secure: true,
		},
		"a folder":             {files: folder},
		"a ConfigMap":          {files: only(fmt.Sprintf(whole, plain)), object: true},
		"the dump of a folder": {files: folder, dump: true},
		"TCP and UDP on one port, and a key twice": {files: only(strings.Replace(fmt.Sprintf(whole, plain+`
  - address: {socket_address: {address: 127.0.0.1, port_value: 10000, protocol: UDP}}
    listener_filters:
    - name: envoy.filters.udp_listener.udp_proxy
      typed_config:
        "@type": type.googleapis.com/envoy.extensions.filters.udp.udp_proxy.v3.UdpProxyConfig
        stat_prefix: datagrams
        matcher: {on_no_match: {action: {name: route, typed_config: {"@type": type.googleapis.com/envoy.extensions.filters.udp.udp_proxy.v3.Route, cluster: web}}}}
`), "connect_timeout: 1s", "connect_timeout: 9s, connect_timeout: 1s", 1))},
	}
}

// TestMovedEnvoys: after import and a start with its new bootstrap, an Envoy has the same resources and statistics as before,
// and answers the same.
func TestMovedEnvoys(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, "", "--secrets-key-file", secretsKey(t))
	other := startCluster(t, 1, "")
	upstream := startUpstream(t, "web")
	cert, key := certificate(t, "moved")
	for name, m := range movedFiles() {
		t.Run(name, func(t *testing.T) {
			c := c.in(t)
			ports, dir, fleet := freePorts(t, 2), t.TempDir(), regexp.MustCompile(`\W+`).ReplaceAllString(strings.ToLower(name), "-")
			fill := strings.NewReplacer("10000", strconv.Itoa(ports[0]), "10001", strconv.Itoa(ports[1]), "10080", strconv.Itoa(upstream),
				"18000", strconv.Itoa(other.options[0].Ports.XDS), "DIR", dir, "CERT", cert, "KEY", key, "PEM", inlined(t, cert, key))
			for file, text := range m.files {
				if err := os.WriteFile(filepath.Join(dir, file), []byte(fill.Replace(text)), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			for _, f := range []string{"old", fleet} { // the fleet that the Envoy names to the other server
				other.ecpctl(0, `{"@type": type.googleapis.com/envoy.config.cluster.v3.Cluster, name: web, type: EDS, eds_cluster_config: {eds_config: {ads: {}}}}`,
					"apply", "-f", "-", "--fleet", f)
			}
			other.ecpctl(0, "", "endpoints", "put", "web", "127.0.0.1:"+strconv.Itoa(upstream))

			start := func(file string) *launch.Envoy {
				text, err := os.ReadFile(file)
				if err != nil {
					t.Fatal(err)
				}
				envoy, err := launch.StartEnvoy(t.Context(), launch.EnvoyOptions{Bootstrap: text, Dir: t.TempDir()})
				if err != nil {
					t.Fatal(err)
				}
				stopEnvoy(t, envoy, filepath.Base(file))
				testkit.Eventually(t, "an answer with "+filepath.Base(file), func() error { return answers(ports[0], m.secure) })
				return envoy
			}
			envoy := start(filepath.Join(dir, "envoy.yaml"))
			had, err := inventory(ports[1])
			if err != nil || len(had) == 0 {
				t.Fatal(had, err)
			}
			from, text := dir, []byte(nil)
			switch {
			case m.dump:
				text, err = read(fmt.Sprintf("http://127.0.0.1:%d/config_dump?include_eds", ports[1]))
			case m.object:
				text, err = json.Marshal(map[string]any{
					"apiVersion": "v1", "kind": "ConfigMap", "metadata": map[string]string{"name": "envoy"},
					"data": map[string]string{"envoy.yaml": fill.Replace(m.files["envoy.yaml"])},
				})
			}
			if text != nil {
				from = filepath.Join(t.TempDir(), "text.json")
				err = errors.Join(err, os.WriteFile(from, text, 0o600))
			}
			if err != nil {
				t.Fatal(err)
			}
			if err := envoy.Stop(t.Context()); err != nil {
				t.Fatal(err)
			}
			next := filepath.Join(t.TempDir(), "next.yaml")
			said := c.ecpctl(0, "", "import", from, "--fleet", fleet, "--bootstrap", next, "--id", fleet, "--live-metrics=false")
			if len(m.then) > 0 {
				then := strings.Split(fill.Replace(strings.Join(m.then, " ")), " ")
				if !strings.Contains(said, "ecpctl secrets put") {
					t.Error(said)
				}
				c.ecpctl(0, "", then...)
			}
			start(next)
			testkit.Eventually(t, "what it had before", func() error {
				has, err := inventory(ports[1])
				if err != nil {
					return err
				}
				return difference(had, has)
			})
		})
	}
}

// inlined returns a certificate and its key as a message with both inside.
func inlined(t *testing.T, cert, key string) string {
	t.Helper()
	parts := map[string]any{}
	for field, file := range map[string]string{"certificate_chain": cert, "private_key": key} {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		parts[field] = map[string]string{"inline_string": string(text)}
	}
	out, err := json.Marshal(parts)
	if err != nil {
		t.Fatal(err)
	}
	return string(out)
}

// answers returns nil if the upstream answers through the Envoy.
func answers(port int, secure bool) error {
	if !secure {
		return routed(port, "/a", "web")
	}
	client := http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true}}
	resp, err := client.Get(fmt.Sprintf("https://127.0.0.1:%d/a", port))
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil || !strings.Contains(string(body), "web") {
		return fmt.Errorf("%s: %s (%w)", resp.Status, body, err)
	}
	return nil
}

func read(url string) ([]byte, error) {
	resp, err := http.Get(url)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	return io.ReadAll(resp.Body)
}

// inventory returns what an Envoy has: its listeners by address, its clusters by name, each as JSON, and the names of their
// statistics, but for those that have the name of a certificate. Where its endpoints and secrets come from is left out.
func inventory(admin int) (map[string]string, error) {
	at := fmt.Sprintf("http://127.0.0.1:%d", admin)
	var dump any
	out := map[string]string{}
	text, err := read(at + "/config_dump")
	if err := errors.Join(err, json.Unmarshal(text, &dump)); err != nil {
		return nil, err
	}
	collect(dump, out)
	text, err = read(at + "/stats")
	for line := range strings.Lines(string(text)) {
		name, _, _ := strings.Cut(line, ": ")
		if !strings.Contains(name, ".ssl.certificate.") && regexp.MustCompile(`^(cluster\.web|cluster\.agent|http\.in|listener\.127|udp\.)`).MatchString(name) {
			out["statistic "+name] = ""
		}
	}
	return out, err
}

func collect(v any, out map[string]string) {
	switch v := v.(type) {
	case []any:
		for _, item := range v {
			collect(item, out)
		}
	case map[string]any:
		kind, _ := v["@type"].(string)
		name, _ := v["name"].(string)
		switch {
		case strings.HasSuffix(kind, ".BootstrapConfigDump"):
			return
		case strings.HasSuffix(kind, ".Cluster") && name != "envoy_control_plane":
			out["cluster "+name] = plainly(v)
		case strings.HasSuffix(kind, ".Listener"):
			address, _ := json.Marshal(v["address"])
			delete(v, "name")
			out["listener "+string(address)] = plainly(v)
		}
		for _, item := range v {
			collect(item, out)
		}
	}
}

// plainly returns a resource as JSON, without where its live parts come from.
func plainly(resource map[string]any) string {
	var clean func(v any)
	clean = func(v any) {
		switch v := v.(type) {
		case []any:
			for _, item := range v {
				clean(item)
			}
		case map[string]any:
			for _, key := range []string{"eds_config", "tls_certificates", "tls_certificate_sds_secret_configs"} {
				delete(v, key)
			}
			for _, item := range v {
				clean(item)
			}
		}
	}
	clean(resource)
	text, _ := json.Marshal(resource)
	return string(text)
}

func difference(had, has map[string]string) error {
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(had)) {
		if now, ok := has[name]; !ok {
			errs = append(errs, fmt.Errorf("%s is gone", name))
		} else if now != had[name] {
			errs = append(errs, fmt.Errorf("%s was\n%s\nand is\n%s", name, had[name], now))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(has)) {
		if _, ok := had[name]; !ok {
			errs = append(errs, fmt.Errorf("%s is new", name))
		}
	}
	return errors.Join(errs...)
}
