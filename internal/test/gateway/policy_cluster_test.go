//go:build full

package gateway

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// trafficTo is like [routeWith] for a BackendTrafficPolicy, but with another backend.
func trafficTo(backend, name, spec string) string {
	return strings.Replace(routeWith(trafficKind, name, spec), "{to: a}", "{to: "+backend+"}", 1)
}

// pool stores endpoints with several addresses.
func pool(t *testing.T, name string, addresses ...string) {
	t.Helper()
	if _, err := api.PutEndpoints(t.Context(), name, assignment(name, addresses)); err != nil {
		t.Fatal(err)
	}
}

// outcomes returns the distinct results of 40 calls.
func (f *fleet) outcomes(t *testing.T, c call) string {
	all := make([]string, 40)
	for i := range all {
		all[i] = f.send(t.Context(), c).outcome
	}
	slices.Sort(all)
	return strings.Join(slices.Compact(all), " ")
}

func (f *fleet) awaitOutcomes(t *testing.T, url, want string) {
	t.Helper()
	testkit.Eventually(t, url+" gives "+want, func() error {
		if got := f.outcomes(t, call{url: url}); got != want {
			return fmt.Errorf("it gives %s", got)
		}
		return nil
	})
}

func (policies) HealthCheck() []scenario {
	var healthy atomic.Bool
	const timing = "interval: 50ms, timeout: 20s, healthyThreshold: 1, unhealthyThreshold: 1"
	return []scenario{{
		name: "active",
		setup: func(t *testing.T, f *fleet) {
			healthy.Store(false)
			sick := f.serve(t, "sick", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.URL.Path != "/healthz" {
					w.WriteHeader(http.StatusTeapot)
				} else if healthy.Load() && r.Host == "check.test" || r.Host == "default.test" {
					w.WriteHeader(http.StatusNoContent)
				} else {
					w.WriteHeader(http.StatusServiceUnavailable)
				}
			}))
			pool(t, "checked", backends["a"].address, sick)
			pool(t, "closed", backends["a"].address, launch.Loopback(must(launch.FreePorts(1))[0]))
		},
		documents: httpGateway +
			trafficTo("checked", "http", "healthCheck: {active: {type: HTTP, "+timing+
				", http: {path: /healthz, hostname: check.test, expectedStatuses: [200, 203, 204]}}}") +
			trafficTo("checked", "default", "healthCheck: {active: {type: HTTP, "+timing+", http: {path: /healthz, expectedStatuses: [204]}}}") +
			trafficTo("sick", "alone", "healthCheck: {active: {type: HTTP, http: {path: /healthz}}}") +
			trafficTo("closed", "tcp", "retry: {numRetries: 0}\nhealthCheck: {active: {type: TCP, tcp: {}, "+timing+"}}") +
			trafficTo("checked", "none", ""),
		await:   []call{{url: "http://http.test/", want: "a"}, {url: "http://tcp.test/", want: "a"}, {url: "http://alone.test/", want: "418"}},
		refused: []refusal{{trafficTo("a", "bad", "healthCheck: {active: {type: TCP, interval: 0s}}"), "longer than 0s"}},
		then: func(t *testing.T, f *fleet) {
			f.awaitOutcomes(t, "http://http.test/", "a")
			f.awaitOutcomes(t, "http://default.test/", "418") // the check has the route's hostname
			f.awaitOutcomes(t, "http://none.test/", "418 a")
			testkit.Eventually(t, "the TCP check fails", func() error {
				for line := range strings.Lines(f.admin(t, "/clusters")) {
					if strings.Contains(line, "/policy/default/tcp::") && strings.Contains(line, "failed_active_hc") {
						return nil
					}
				}
				return errors.New("no endpoint has failed it")
			})
			if _, err := api.DeleteEndpoints(t.Context(), "closed", false); client.CodeOf(err) != wire.CodeInUse {
				t.Errorf("deleting endpoints that only a policy's cluster uses gives %v", err)
			}
			healthy.Store(true)
			f.awaitOutcomes(t, "http://http.test/", "418 a")
			pool(t, "checked", backends["b"].address)
			f.awaitOutcomes(t, "http://http.test/", "b")
		},
	}}
}

func (policies) LoadBalancer() []scenario {
	hashed := func(name, key string) string {
		return trafficTo("balanced", name, "loadBalancer: {type: ConsistentHash, consistentHash: {"+key+"}}")
	}
	even := map[string]int{"a": 50, "b": 50}
	return []scenario{{
		name:  "algorithms",
		setup: func(t *testing.T, _ *fleet) { pool(t, "balanced", backends["a"].address, backends["b"].address) },
		documents: `
--- Gateway edge
listeners: [{name: http, port: 80, protocol: HTTP}, {name: tcp, port: 81, protocol: TCP}]
--- TCPRoute stream
rules: [{to: balanced}]
--- BackendTrafficPolicy stream
target: TCPRoute/stream
loadBalancer: {type: ConsistentHash, consistentHash: {type: SourceIP}}` + trafficTo("balanced", "round", "loadBalancer: {type: RoundRobin}") +
			trafficTo("balanced", "least", "loadBalancer: {type: LeastRequest}") + trafficTo("balanced", "random", "loadBalancer: {type: Random}") +
			hashed("address", "type: SourceIP") + hashed("header", "type: Header, header: {name: X-User}") +
			hashed("cookie", "type: Cookie, cookie: {name: sticky, ttl: 1h, attributes: {SameSite: Lax}}"),
		calls:   []call{{url: "http://least.test/", shares: even}},
		refused: []refusal{{hashed("bad", `type: Cookie, cookie: {name: a, attributes: {"a;b": c}}`), "cookie attribute"}},
		then: func(t *testing.T, f *fleet) {
			for name, algorithm := range map[string]string{"least": "LEAST_REQUEST", "random": "RANDOM"} {
				f.awaitOutcomes(t, "http://"+name+".test/", "a b")
				if !strings.Contains(f.admin(t, "/config_dump?resource=dynamic_active_clusters&name_regex=.*/policy/default/"+name), algorithm) {
					t.Errorf("the cluster of %s does not use %s", name, algorithm)
				}
			}
			f.awaitOutcomes(t, "http://round.test/", "a b")
			f.awaitOutcomes(t, "http://header.test/", "a b")
			first := f.send(t.Context(), call{url: "http://cookie.test/x/y"})
			cookie := must(http.ParseSetCookie(first.header.Get("Set-Cookie")))
			if cookie.Path != "/" || cookie.MaxAge != 3600 || cookie.SameSite != http.SameSiteLaxMode {
				t.Errorf("the cookie is %s", cookie.Raw)
			}
			if got := f.outcomes(t, call{url: "http://cookie.test/", header: headers{"Cookie: sticky=" + cookie.Value}}); got != first.outcome {
				t.Errorf("the cookie of %s reaches %s", first.outcome, got)
			}
			for _, c := range []call{{url: "http://address.test/"}, {url: "http://x.test:81/"}, {url: "http://header.test/", header: headers{"X-User: ann"}}} {
				if got := f.outcomes(t, c); got != "a" && got != "b" {
					t.Errorf("%s reaches %s", c.url, got)
				}
			}
		},
	}}
}

func (policies) CircuitBreaker() []scenario {
	return []scenario{{
		name: "limits",
		documents: httpGateway + trafficTo("a", "active", "circuitBreaker: {maxParallelRequests: 0}") +
			trafficTo("a", "pending", "circuitBreaker: {maxPendingRequests: 0}") +
			trafficTo("a", "retries", "circuitBreaker: {maxParallelRetries: 0}\nretry: {}") +
			trafficTo("a", "connections", "circuitBreaker: {maxConnections: 1}\ntimeout: {http: {requestTimeout: 0s}}") +
			trafficTo("a", "none", ""),
		calls: []call{
			{url: "http://active.test/", want: "503", gotHeader: headers{"X-Envoy-Overloaded: true"}},
			{url: "http://pending.test/", want: "503", gotHeader: headers{"X-Envoy-Overloaded: true"}},
			{url: "http://retries.test/", header: headers{"Test-Fail: 503 1"}, want: "503"},
			{url: "http://connections.test/", want: "a"},
			{url: "http://none.test/", want: "a"},
		},
		then: func(t *testing.T, f *fleet) {
			testkit.Eventually(t, "the only allowed connection opens the breaker", func() error {
				f.check(t, call{url: "http://connections.test/", want: "a"})
				if stats := f.admin(t, "/stats?filter=policy/default/connections.circuit_breakers.default.cx_open"); !strings.Contains(stats, ": 1") {
					return errors.New(stats)
				}
				return nil
			})
		},
	}}
}

func (policies) BackendConnection() []scenario {
	const connection = "tcpKeepalive: {probes: 4, idleTime: 1m, interval: 7s}\nconnection: {bufferLimit: 16Ki}\n" +
		"timeout: {tcp: {connectTimeout: 21s}, http: {connectionIdleTimeout: 22s}}"
	return []scenario{{
		name: "options",
		documents: httpGateway + trafficTo("a", "options", connection) + trafficTo("a", "same", "useClientProtocol: true") +
			trafficTo("a", "fixed", "useClientProtocol: false") + trafficTo("tls-a", "secure", "useClientProtocol: true") + `
--- ConfigMap ca
data: {ca.crt: <ca>}
--- BackendTLSPolicy tls-a
targetRefs: [{group: "", kind: Service, name: tls-a}]
validation: {hostname: backend.test, caCertificateRefs: [{group: "", kind: ConfigMap, name: ca}]}`,
		calls: []call{
			{url: "http://options.test/", method: "POST", body: 100_000, header: headers{"Test-Body: 100000"}, want: "a"},
			{url: "http://same.test/", http2: true, want: "a", saw: seen{Proto: "HTTP/2.0"}},
			{url: "http://same.test/", want: "a", saw: seen{Proto: "HTTP/1.1"}},
			{url: "http://secure.test/", http2: true, want: "tls-a", saw: seen{Proto: "HTTP/2.0"}},
			{url: "http://secure.test/", want: "tls-a", saw: seen{Proto: "HTTP/1.1"}},
			{url: "http://fixed.test/", http2: true, want: "a", saw: seen{Proto: "HTTP/1.1"}},
		},
		refused: []refusal{
			{trafficTo("a", "bad", "tcpKeepalive: {idleTime: 10h}"), "between 1s and"},
			{trafficTo("a", "bad", "connection: {bufferLimit: 4Gi}"), "less than 4Gi"},
			{trafficTo("a", "bad", "timeout: {tcp: {connectTimeout: 0s}}"), "longer than 0s"},
		},
		then: func(t *testing.T, f *fleet) {
			dump := f.admin(t, "/config_dump?resource=dynamic_active_clusters&name_regex=.*/policy/default/options")
			for _, want := range []string{
				`"keepalive_probes": 4`, `"keepalive_time": 60`, `"keepalive_interval": 7`, `"per_connection_buffer_limit_bytes": 16384`,
				`"connect_timeout": "21s"`, `"idle_timeout": "22s"`,
			} {
				if !strings.Contains(dump, want) {
					t.Errorf("Envoy's cluster lacks %s: %s", want, dump)
				}
			}
		},
	}}
}
