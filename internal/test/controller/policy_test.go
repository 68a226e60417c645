//go:build full

package controller

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha1"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// define installs a CRD without a schema. On a busy machine, the API server times out while it
// compiles Envoy Gateway's own, which the tests of package gateway compare with ours.
func (s *scenario) define(kind, plural string) {
	s.apply("CustomResourceDefinition/"+plural+".gateway.envoyproxy.io", fmt.Sprintf(
		"spec: {group: gateway.envoyproxy.io, scope: Namespaced, names: {kind: %s, plural: %s}, versions: [{name: v1alpha1, served: true, "+
			"storage: true, subresources: {status: {}}, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}]}",
		kind, plural))
	testkit.Until(s, "discovery lists "+plural, func() bool {
		text, _ := kube.Do(s.Context(), http.MethodGet, "/apis/gateway.envoyproxy.io/v1alpha1", "", "")
		return strings.Contains(string(text), plural)
	})
}

// policy applies a SecurityPolicy for the route with the same name.
func (s *scenario) policy(name, fields string) {
	s.Helper()
	s.apply("SecurityPolicy/"+name, "spec: {targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: "+name+"}], "+fields+"}")
}

func (s *scenario) password(password string) {
	sum := sha1.Sum([]byte(password))
	s.users("ann:{SHA}" + base64.StdEncoding.EncodeToString(sum[:]))
}

func (s *scenario) users(file string) {
	data := map[string][]byte{".htpasswd": []byte(file), "other": []byte("private")}
	s.apply("Secret/users", "data: "+string(must(json.Marshal(data))))
}

// wantStatus waits for the status code of a request by the user ann. A path may follow the route.
func (s *scenario) wantStatus(route, password, want string) {
	s.Helper()
	s.await("the status for "+route, want, func() string {
		route, path, _ := strings.Cut(route, "/")
		r := must(http.NewRequest(http.MethodGet, "http://"+launch.Loopback(s.port)+"/"+path, http.NoBody))
		r.Host, r.Close = route+".test", true
		r.SetBasicAuth("ann", password)
		response, err := http.DefaultTransport.RoundTrip(r)
		if err != nil {
			return err.Error()
		}
		defer response.Body.Close()
		return fmt.Sprint(response.StatusCode)
	})
}

// startIssuer serves a discovery document on the pod network, since the controller refuses loopback.
// Every controller that starts afterwards trusts its certificate.
func startIssuer(t *testing.T) (issuer string) {
	const host = "10.244.0.1"
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"issuer": %q, "authorization_endpoint": "%[1]s/login", "token_endpoint": "%[1]s/token"}`, issuer)
	}))
	server.Listener.Close()
	server.Listener = must(net.Listen("tcp", host+":0"))
	issuer = "https://" + server.Listener.Addr().String()
	key := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	template := &x509.Certificate{IPAddresses: []net.IP{net.ParseIP(host)}, NotAfter: time.Now().Add(time.Hour)}
	der := must(x509.CreateCertificate(rand.Reader, template, template, key.Public(), key))
	server.TLS = &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}}
	server.StartTLS()
	t.Cleanup(server.Close)
	root := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	if err := os.Setenv("SSL_CERT_FILE", writeFile(filepath.Join(t.TempDir(), "ca.pem"), string(root))); err != nil { //nolint:usetesting // parallel
		t.Fatal(err)
	}
	return issuer
}

// Only this test installs the CRDs of policies, so it can start without them.
func TestPolicies(t *testing.T) {
	t.Parallel()
	s, issuer := newScenario(t, sharedNodes), startIssuer(t)
	s.allow("gateway.networking.k8s.io, discovery.k8s.io")
	s.useServiceAccount()
	s.run()

	// The CRDs arrive before the permissions.
	s.define("SecurityPolicy", "securitypolicies")
	s.define("Backend", "backends")
	s.define("EnvoyExtensionPolicy", "envoyextensionpolicies")
	s.password("first")
	s.apply("SecurityPolicy/wiki", "spec: {targetSelectors: [{kind: HTTPRoute, matchLabels: {login: basic}}], basicAuth: {users: {name: users}}}")
	s.patch("SecurityPolicy/wiki", "/status", "status: {ancestors: [{controllerName: example.com/other, ancestorRef: {name: old}, conditions: "+
		"[{type: Accepted, status: 'True', reason: Accepted, message: '', lastTransitionTime: '2026-01-01T00:00:00Z'}]}]}")
	wiki := "metadata: {labels: {login: basic}}, spec: {parentRefs: [{name: edge}], hostnames: [wiki.test], rules: [{" + to("a") + "}]}"
	s.apply("HTTPRoute/wiki", wiki)
	s.wantCondition("HTTPRoute/wiki", "Accepted=False MissingPermission", "may not list")
	s.wantStatus("wiki", "", "404")
	open := s.state().Revision
	s.allow("gateway.networking.k8s.io, discovery.k8s.io, gateway.envoyproxy.io")
	s.wantStatus("wiki", "first", "200")
	s.wantStatus("wiki", "", "401")
	s.wantCondition("SecurityPolicy/wiki", "Accepted=True")
	if got := get[object](s, "SecurityPolicy/wiki").Status.Ancestors; len(got) != 2 || got[0].ControllerName != "example.com/other" {
		t.Errorf("got the ancestors %+v", got)
	}
	if got := must(s.api.GetSecret(t.Context(), s.name+"/users")).Keys; len(got) != 1 {
		t.Errorf("the secret has the keys %q", got)
	}

	// A selector for other namespaces is not supported, so it closes the routes that it may select.
	s.backend("$OTHER/c")
	s.route("$OTHER/foreign", to("c"))
	s.wantResponse("foreign", "c")
	s.apply("ReferenceGrant/$OTHER/policies", "spec: {from: [{group: gateway.envoyproxy.io, kind: SecurityPolicy, namespace: $NS}], "+
		"to: [{group: gateway.networking.k8s.io, kind: HTTPRoute}]}")
	s.apply("SecurityPolicy/all", "spec: {targetSelectors: [{kind: HTTPRoute, namespaces: {from: All}, "+
		"matchExpressions: [{key: login, operator: DoesNotExist}]}], authorization: {defaultAction: Deny}}")
	s.wantCondition("SecurityPolicy/all", "Accepted=False UnsupportedValue", "namespaces is not supported")
	s.wantResponse("foreign", "500")
	s.wantCondition("HTTPRoute/$OTHER/foreign", "ResolvedRefs=False UnsupportedValue", "refuses all requests")
	s.wantCondition("HTTPRoute/$OTHER/foreign", "Accepted=True")
	s.delete("SecurityPolicy/all")
	s.wantResponse("foreign", "c")

	// The held edit removes the label, but the version that is served keeps its policy.
	s.apply("HTTPRoute/wiki", "spec: {parentRefs: [{name: edge}], hostnames: [wiki.test], rules: [{"+to("b")+refusedByNodes+"}]}")
	s.wantEvent("wiki", "UnsupportedValue")
	s.addRoute("next")
	s.wantStatus("wiki", "", "401")
	s.apply("HTTPRoute/wiki", wiki)

	// A protected route that is refused or rejected does not leave its path to the route for "/".
	s.policy("vault", "authorization: {defaultAction: Deny}")
	vault := func(rule string) {
		s.apply("HTTPRoute/vault", "spec: {parentRefs: [{name: edge}], hostnames: [next.test], rules: [{"+to("b")+rule+"}]}")
	}
	const admin = ", matches: [{path: {value: /admin}}]"
	vault(admin + refusedByNodes)
	s.wantCondition("HTTPRoute/vault", "Accepted=False UnsupportedValue", "sessionPersistence", "are refused")
	s.wantStatus("next/admin", "", "500")
	s.wantStatus("next", "", "200")
	vault(admin)
	s.wantStatus("next/admin", "", "403")
	vault(strings.Replace(rejectedByEnvoy, "/x", "/n/x", 1))
	s.wantCondition("HTTPRoute/vault", "PartiallyInvalid=True RolloutFailed", "are refused")
	s.wantStatus("next/n/"+strings.Repeat("x", 62), "", "500")
	s.wantStatus("next/admin", "", "403")
	vault(strings.Replace(rejectedByEnvoy, "/x", "/b/x", 1) + refusedByNodes) // Envoy rejects the first placeholder
	s.wantStatus("next/b/x", "", "500")
	s.delete("HTTPRoute/vault")
	s.delete("SecurityPolicy/vault")
	s.wantStatus("next/b/x", "", "200")

	s.apply("EnvoyExtensionPolicy/lua", "spec: {targetRef: {kind: Gateway, name: edge}, targetSelectors: [{kind: HTTPRoute, matchLabels: {login: basic}}]}")
	for _, id := range []string{"Gateway/edge", "HTTPRoute/wiki"} {
		s.wantCondition(id, "ecp.internal/PoliciesApplied=False UnsupportedPolicy", "EnvoyExtensionPolicy/"+s.name+"/lua")
	}
	s.wantEvent("wiki", "UnsupportedPolicy")
	s.delete("EnvoyExtensionPolicy/lua")
	testkit.Until(t, "the condition is removed", func() bool { return !strings.Contains(s.conditions("HTTPRoute/wiki"), "PoliciesApplied") })

	s.users("ann:$apr1$BK6l.YwH$F8bqfrmQ9chGb2XfNj/OC.:Ann") // the password is "second"
	s.wantStatus("wiki", "second", "200")
	s.delete("Secret/users")
	s.wantCondition("SecurityPolicy/wiki", "Accepted=False", "Secret/"+s.name+"/users", "does not exist")
	s.wantStatus("wiki", "second", "500")
	s.await("the secrets", "", s.secrets)

	// A refused edit closes the route, and a rollback does not open it for good.
	s.policy("steady", "authorization: {defaultAction: Deny}")
	s.wantStatus("steady", "", "403")
	s.policy("steady", "authorization: {rules: [{action: Allow, operation: {methods: [GET]}, principal: {clientCIDRs: [0.0.0.0/0]}}]}")
	s.wantCondition("SecurityPolicy/steady", "Accepted=False UnsupportedValue", "operation")
	s.wantStatus("steady", "", "500")
	s.ok(s.api.Rollback(t.Context(), s.fleet, wire.Rollback{To: open}, client.ChangeOptions{Force: true}))
	s.await("the policies", "steady wiki", func() string { return s.documents("SecurityPolicy") })
	s.wantStatus("steady", "", "500")

	s.apply("Backend/admin", "spec: {endpoints: [{ip: {address: 10.244.0.1, port: 9}}]}")
	s.route("admin", "backendRefs: [{group: gateway.envoyproxy.io, kind: Backend, name: admin}]")
	s.wantCondition("HTTPRoute/admin", "ResolvedRefs=False", "--external-hosts")

	s.apply("Secret/client", "stringData: {client-secret: hunter2}")
	s.policy("steady", "oidc: {provider: {issuer: '"+issuer+"'}, clientID: shop, clientSecret: {name: client}}")
	s.wantStatus("steady", "", "302")
	if !strings.Contains(s.secrets(), "gateway/oidc/") {
		t.Errorf("the policy has no session key: %s", s.secrets())
	}
	s.policy("steady", "oidc: {provider: {issuer: '"+issuer+"'}, clientID: other, clientSecret: {name: client}}")
	testkit.Until(t, "the new client has its own key", func() bool { return strings.Count(s.secrets(), "gateway/oidc/") == 2 })
	s.setStrategy("1ms")
	s.delete("SecurityPolicy/steady")
	s.wantStatus("steady", "", "200")
	s.waitUntilStable()
	s.restart() // for an audit
	testkit.Until(t, "the secrets are deleted", func() bool { return s.secrets() == "" })

	t.Run("upgrade", testUpgradeFromRelease)
	t.Run("old fleet", testOldFleetGetsPolicies)
	t.Run("extensions", testExtensionPolicies)

	// The fleet still has a policy when its Gateway and the CRD are deleted.
	s.stop()
	s.envoy.Kill()
	s.delete("Gateway/edge")
	s.delete("CustomResourceDefinition/securitypolicies.gateway.envoyproxy.io")
	testkit.Until(t, "the CRD is gone", func() bool {
		text, err := kube.Do(t.Context(), http.MethodGet, "/apis/gateway.envoyproxy.io/v1alpha1", "", "")
		return err == nil && !strings.Contains(string(text), "securitypolicies")
	})
	s.start()
	testkit.Until(t, "the fleet is deleted", func() bool { return len(collect(s, s.api.Fleets(t.Context()))) == 0 })
}
