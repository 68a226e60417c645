//go:build full

package e2e

import (
	"crypto/tls"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// guarded is a site whose upstream wants a client certificate and a password, and whose own certificate
// Envoy checks. It needs the ports of the listener and of the upstream.
const guarded = `
"@type": type.googleapis.com/envoy.config.listener.v3.Listener
name: site
address: {socket_address: {address: 127.0.0.1, port_value: %d}}
filter_chains:
  - filters:
      - name: envoy.filters.network.http_connection_manager
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
          stat_prefix: site
          route_config: {name: site, virtual_hosts: [{name: all, domains: ["*"], routes: [{match: {prefix: /}, route: {cluster: guarded}}]}]}
          http_filters:
            - name: envoy.filters.http.credential_injector
              typed_config:
                "@type": type.googleapis.com/envoy.extensions.filters.http.credential_injector.v3.CredentialInjector
                credential:
                  name: envoy.http.injected_credentials.generic
                  typed_config:
                    "@type": type.googleapis.com/envoy.extensions.http.injected_credentials.generic.v3.Generic
                    credential: {name: password, sds_config: {ads: {}, resource_api_version: V3}}
            - name: envoy.filters.http.router
              typed_config: {"@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router}
---
"@type": type.googleapis.com/envoy.config.cluster.v3.Cluster
name: guarded
type: STATIC
load_assignment: {cluster_name: guarded, endpoints: [{lb_endpoints: [{endpoint: {address: {socket_address: {address: 127.0.0.1, port_value: %d}}}}]}]}
transport_socket:
  name: envoy.transport_sockets.tls
  typed_config:
    "@type": type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.UpstreamTlsContext
    common_tls_context:
      tls_certificate_sds_secret_configs: [{name: client, sds_config: {ads: {}, resource_api_version: V3}}]
      validation_context_sds_secret_config: {name: authority, sds_config: {ads: {}, resource_api_version: V3}}
`

// TestEveryKindOfSecretIsWaitedFor is about client certificates, trusted authorities and passwords: no
// request fails while a change names one that is not stored yet, nor when it comes.
func TestEveryKindOfSecretIsWaitedFor(t *testing.T) {
	t.Parallel()
	upstream := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "open sesame" {
			w.WriteHeader(http.StatusForbidden)
		}
		_, _ = w.Write([]byte("guarded"))
	}))
	upstream.TLS = &tls.Config{ClientAuth: tls.RequireAnyClientCert}
	upstream.StartTLS()
	t.Cleanup(upstream.Close)
	authority, err := json.Marshal(string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: upstream.Certificate().Raw})))
	if err != nil {
		t.Fatal(err)
	}

	c := startCluster(t, 1, "", "--secrets-key-file", secretsKey(t))
	cert, private := certificate(t, "client")
	put := func(kind, name string) {
		t.Helper()
		text := "'@type': type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.Secret\nname: " + name + "\n"
		switch kind {
		case "client":
			c.ecpctl(0, "", "secrets", "put", name, "--cert", cert, "--key", private)
			return
		case "authority":
			text += fmt.Sprintf("validation_context: {trusted_ca: {inline_string: %s}}\n", authority)
		case "password":
			text += "generic_secret: {secret: {inline_string: open sesame}}\n"
		}
		c.ecpctl(0, text, "secrets", "put", "-f", "-")
	}
	kinds := []string{"client", "authority", "password"}
	for _, kind := range kinds {
		put(kind, kind)
	}
	for _, fleet := range []string{"delta", "sotw"} {
		port := freePorts(t, 1)[0]
		site := fmt.Sprintf(guarded, port, upstream.Listener.Addr().(*net.TCPAddr).Port)
		c.ecpctl(0, site, "apply", "-f", "-", "--fleet", fleet)
		c.startEnvoy(bootstrap.Options{Proxy: fleet, Fleet: fleet, SotW: fleet == "sotw"})
		testkit.Eventually(t, "the site", func() error { return routed(port, "/", "guarded") })
		c.proven(fleet)
		stop := make(chan struct{})
		var clients sync.WaitGroup
		clients.Go(func() {
			for {
				select {
				case <-stop:
					return
				case <-time.After(20 * time.Millisecond):
				}
				if err := routed(port, "/", "guarded"); err != nil {
					t.Errorf("%s: %v", fleet, err)
				}
			}
		})
		for _, kind := range kinds {
			next := "next-" + kind + "-" + fleet
			site = strings.Replace(site, "{name: "+kind+",", "{name: "+next+",", 1)
			c.ecpctl(0, site, "apply", "-f", "-", "--fleet", fleet, "--wait=false")
			c.says(fmt.Sprintf("waits for secret %q", next), "rollout", "status", "--fleet", fleet)
			time.Sleep(200 * time.Millisecond) // some requests meanwhile
			put(kind, next)
			// --wait fails immediately if the rollout is still paused.
			c.awaitSpread(fleet)
			c.ecpctl(0, site, "apply", "-f", "-", "--fleet", fleet, "--wait=5m") // nothing differs: it only waits
		}
		close(stop)
		clients.Wait()
	}
}

// TestRolloutGoesOnWhenTheProxyAnswers: an Envoy hangs, the rollout pauses, and nobody has to resume it.
func TestRolloutGoesOnWhenTheProxyAnswers(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, "")
	port := freePorts(t, 1)[0]
	c.ecpctl(0, fleetYAML(t, port, startUpstream(t, "web")), "apply", "-f", "-", "--fleet", "edge")
	envoy := c.startEnvoy(bootstrap.Options{Proxy: "r1", Fleet: "edge"})
	testkit.Eventually(t, "the site", func() error { return routed(port, "/", "web") })
	api, err := client.New(client.Options{Servers: c.urls})
	if err != nil {
		t.Fatal(err)
	}
	quick := &wire.Strategy{Steps: []wire.StrategyStep{{Proxies: 1}, {Percent: 100}}, Timeout: "1s", Bake: "1s"}
	if _, err := api.PutFleet(t.Context(), "edge", wire.FleetPut{Settings: &wire.FleetSettings{Strategy: quick}}); err != nil {
		t.Fatal(err)
	}
	is := func(state string) func() error {
		return func() error {
			var r wire.Rollout
			if err := get(c.urls[0]+"/api/v1/tenants/default/fleets/edge/rollout", &r); err != nil || r.State != state {
				return fmt.Errorf("%+v, %w", r, err)
			}
			return nil
		}
	}
	testkit.Eventually(t, "the first revision is stable", is("Healthy"))
	if err := envoy.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	c.ecpctl(0, "'@type': type.googleapis.com/envoy.config.cluster.v3.Cluster\nname: second\ntype: STATIC\n", "apply", "-f", "-", "--fleet", "edge", "--wait=false")
	testkit.Eventually(t, "the rollout has paused", is("Paused"))
	if err := envoy.Signal(syscall.SIGCONT); err != nil {
		t.Fatal(err)
	}
	testkit.Eventually(t, "the rollout goes on", is("Healthy"))
}
