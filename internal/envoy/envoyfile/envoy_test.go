package envoyfile_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/org/envoy-control-plane/internal/envoy/envoyfile"
	"github.com/org/envoy-control-plane/internal/envoy/resource"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// translatedFile returns the translation of a static bootstrap as a whole.
func translatedFile(t *testing.T, got *envoyfile.Imported) []byte {
	t.Helper()
	raw, err := json.Marshal(got.Bootstrap)
	if err != nil {
		t.Fatal(err)
	}
	return raw
}

// validate returns Envoy's objections to a bootstrap.
func validate(t *testing.T, bootstrap []byte) error {
	t.Helper()
	envoy, err := launch.FindEnvoy()
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "envoy.json")
	if err := os.WriteFile(file, bootstrap, 0o600); err != nil {
		t.Fatal(err)
	}
	if said, err := exec.CommandContext(t.Context(), envoy, "--mode", "validate", "-l", "error", "-c", file).CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, said)
	}
	return nil
}

// TestEnvoyAcceptsTranslations also checks that the nodes accept the resources.
func TestEnvoyAcceptsTranslations(t *testing.T) {
	for _, name := range []string{"v2.yaml", "untyped.yaml", "retired.yaml"} {
		text, err := os.ReadFile(filepath.Join("testdata", name))
		if err != nil {
			t.Fatal(err)
		}
		got := importYAML(t, string(text))
		if err := validate(t, translatedFile(t, got)); err != nil || got.Problems != nil {
			t.Errorf("%s: %v, problems: %v", name, err, got.Problems)
		}
		for _, r := range got.Resources {
			if decoded, errs := resource.New().Decode(t.Context(), "", r.Raw); decoded == nil {
				t.Errorf("%s: %s: %v", name, r.What, errs)
			}
		}
	}
}

// TestRegexVerdictsMatchEnvoy: the importer objects to exactly the expressions that Envoy rejects.
// The last ones are valid but exceed Envoy's default size limit.
func TestRegexVerdictsMatchEnvoy(t *testing.T) {
	const file = `static_resources: {listeners: [{address: {pipe: {path: /in}}, filter_chains: [{filters: [{
  name: envoy.http_connection_manager, config: {stat_prefix: a, route_config: {virtual_hosts: [{
    name: a, domains: [a], routes: [{match: {regex: '%s'}, direct_response: {status: 200}}]}]}}}]}]}]}`
	for _, regex := range []string{
		`/(?!admin).*`, `(a)\1`, `a{1001}`, `\u0041`, `(?i)\C[\d-x]\/`,
		`\w{25}`, `[^/]{1,40}`, `(\S|a?b?){30}`, strings.Repeat("é", 50),
	} {
		got := importYAML(t, fmt.Sprintf(file, regex))
		if err := validate(t, translatedFile(t, got)); (err == nil) != (got.Problems == nil) {
			t.Errorf("%s: Envoy: %v; importer: %v", regex, err, got.Problems)
		}
	}
}

// oldServices is a v2 file with an HTTP and a gRPC authorization server, a rate limit service and an
// upstream, all in one cluster. The arguments are the ports of the listener and of the cluster.
const oldServices = `
admin: {address: {socket_address: {address: 127.0.0.1, port_value: 0}}}
rate_limit_service: {cluster_name: app}
static_resources:
  clusters:
  - {name: app, http2_protocol_options: {}, hosts: [{socket_address: {address: 127.0.0.1, port_value: %[2]d}}]}
  listeners:
  - address: {socket_address: {address: 127.0.0.1, port_value: %[1]d}}
    filter_chains:
    - filters:
      - name: envoy.http_connection_manager
        config:
          stat_prefix: web
          route_config:
            virtual_hosts:
            - name: web
              domains: ["*"]
              routes:
              - match: {prefix: /}
                route:
                  cluster: app
                  rate_limits: [{actions: [{generic_key: {descriptor_value: a}}]}]
                  request_headers_to_add: [{header: {key: x-client, value: "%%CLIENT_IP%%"}}]
          http_filters:
          - name: envoy.ext_authz
            config:
              http_service:
                server_uri: {uri: "http://app", cluster: app, timeout: 60s}
                path_prefix: /check
                allowed_request_headers: [X-Token]
                allowed_authorization_headers: [X-User]
          - {name: envoy.ext_authz, config: {failure_mode_allow: true, grpc_service: {envoy_grpc: {cluster_name: app}}}}
          - {name: envoy.rate_limit, config: {domain: web}}
          - {name: envoy.router}
`

// TestServersWithoutV3 shows that the remarks are true: Envoy calls the services that they name, and
// lets a request through although neither exists. The translated header lists still apply.
func TestServersWithoutV3(t *testing.T) {
	var called sync.Map
	app := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch first := strings.Split(r.URL.Path, "/")[1]; first {
		case "check":
			w.Header().Set("X-User", "owner of "+r.Header.Get("X-Token"))
		case "page":
			_, _ = io.WriteString(w, r.Header.Get("X-User")+" at "+r.Header.Get("X-Client"))
		default:
			called.Store(first, true)
			w.Header().Set("Content-Type", "application/grpc")
			w.Header().Set("Grpc-Status", "12") // unimplemented
		}
	}))
	app.Config.Protocols = new(http.Protocols)
	app.Config.Protocols.SetUnencryptedHTTP2(true)
	app.Start()
	defer app.Close()
	ports, err := launch.FreePorts(1)
	if err != nil {
		t.Fatal(err)
	}
	got := importYAML(t, fmt.Sprintf(oldServices, ports[0], app.Listener.Addr().(*net.TCPAddr).Port))
	envoy, err := launch.StartEnvoy(t.Context(), launch.EnvoyOptions{Bootstrap: translatedFile(t, got), Dir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	defer envoy.Stop(t.Context()) //nolint:errcheck // the test is over

	remarks := strings.Join(got.Remarks, "\n")
	services := []string{"envoy.service.auth.v3.Authorization", "envoy.service.ratelimit.v3.RateLimitService"}
	testkit.Eventually(t, "a request that passes unchecked", func() error {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+launch.Loopback(ports[0])+"/page", http.NoBody)
		if err != nil {
			return err
		}
		req.Header.Set("X-Token", "t1")
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		if body, _ := io.ReadAll(resp.Body); string(body) != "owner of t1 at 127.0.0.1" {
			return fmt.Errorf("%s: %s", resp.Status, body)
		}
		for _, service := range services {
			if _, ok := called.Load(service); !ok {
				return fmt.Errorf("%s was not called", service)
			}
		}
		return nil
	})
	for _, want := range append(services, `listener "127.0.0.1_`, "ext_authz fails open", "rate limiting fails open") {
		if !strings.Contains(remarks, want) {
			t.Errorf("%q is not in\n%s", want, remarks)
		}
	}
}
