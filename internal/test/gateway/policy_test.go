//go:build full

package gateway

import (
	"crypto/tls"
	"fmt"
	"iter"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// policies has the scenarios for Envoy Gateway's kinds. Each feature adds an exported method that
// returns []scenario, in a file policy_FEATURE_test.go. To run those of the method Backend:
//
//	go test -tags full ./internal/test/gateway -run 'TestPolicies/.*/Backend$'
type policies struct{}

// policyScenarios returns the scenarios of each feature.
func policyScenarios() iter.Seq2[string, []scenario] {
	return func(yield func(string, []scenario) bool) {
		for method, value := range reflect.ValueOf(policies{}).Methods() {
			if !yield(method.Name, value.Interface().(func() []scenario)()) {
				return
			}
		}
	}
}

func TestPolicies(t *testing.T) {
	t.Run("pinned", func(t *testing.T) {
		for feature, scenarios := range policyScenarios() {
			t.Run(feature, func(t *testing.T) { run(t, withExplain(scenarios)) })
		}
	})
	// The oldest supported Envoy gets the same documents and calls, but not the slower steps in then.
	t.Run("oldest", func(t *testing.T) {
		f := startEdgeProxy(t, "oldest-policies", oldestEnvoy(t))
		for feature, scenarios := range policyScenarios() {
			scenarios = slices.DeleteFunc(scenarios, func(s scenario) bool { return s.newEnvoy })
			for i := range scenarios {
				scenarios[i].refused = nil
				if !scenarios[i].thenOnOldest {
					scenarios[i].then = nil
				}
			}
			t.Run(feature, func(t *testing.T) { runOn(t, f.name, f.envoy, scenarios) })
		}
	})
}

// routeWith returns an HTTPRoute from the host NAME.test to the backend a, and a policy for it that
// has the same name.
func routeWith(kind, name, spec string) string {
	return fmt.Sprintf(`
--- HTTPRoute %[2]s
hostnames: [%[2]s.test]
rules: [{to: a}]
--- %[1]s %[2]s
target: %[2]s
%[3]s
`, kind, name, spec)
}

// serve runs a server until the test ends, and returns its address. Documents can use it as the
// Service NAME, or as <port of NAME> on 127.0.0.1. It speaks HTTP/1.1 and HTTP/2. If its name starts
// with "tls-", it has a certificate for backend.test from <ca>.
func (f *fleet) serve(t *testing.T, name string, handler http.Handler) string {
	t.Helper()
	server := httptest.NewUnstartedServer(handler)
	server.Config.ErrorLog, server.Config.Protocols = slog.NewLogLogger(slog.DiscardHandler, 0), new(http.Protocols)
	server.Config.Protocols.SetHTTP1(true)
	server.Config.Protocols.SetHTTP2(true)
	server.Config.Protocols.SetUnencryptedHTTP2(true)
	if strings.HasPrefix(name, "tls-") {
		server.TLS = &tls.Config{Certificates: []tls.Certificate{certs["backend"].Certificate}, NextProtos: []string{"h2", "http/1.1"}}
		server.StartTLS()
	} else {
		server.Start()
	}
	t.Cleanup(func() { _ = server.Config.Close() })
	address := server.Listener.Addr().String()
	if _, err := api.PutEndpoints(t.Context(), name, assignment(name, []string{address})); err != nil {
		t.Fatal(err)
	}
	f.placeholders = append(f.placeholders, "<port of "+name+">", strings.TrimPrefix(address, "127.0.0.1:"))
	return address
}
