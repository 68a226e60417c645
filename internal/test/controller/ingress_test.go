//go:build full

package controller

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

const (
	nginx             = "nginx.ingress.kubernetes.io/"
	ingressesAccepted = "ecp.internal/IngressesAccepted"
	// shaPassword is the entry of the user ann with the password "secret".
	shaPassword = "ann:{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ="
)

// newIngressScenario returns a parallel scenario whose Gateway asks for the Ingresses of its own class.
func newIngressScenario(t *testing.T) *scenario {
	t.Parallel()
	s := newScenario(t, sharedNodes)
	s.bootstrap = nil // such a Gateway has longer regular expressions than smallRegexes allows
	s.certificate("$NS", "default")
	s.ingressGateway("All", "")
	return s
}

func (s *scenario) ingressGateway(from, annotations string) {
	s.Helper()
	allowed := "allowedRoutes: {namespaces: {from: " + from + "}}"
	https := fmt.Sprintf("{name: https, protocol: HTTPS, port: %d, tls: {certificateRefs: [{name: site}]}, %s}", s.spare[0], allowed)
	s.apply("Gateway/edge", strings.Replace(gatewayWith(listener("http", s.port, allowed), https),
		"annotations: {", "annotations: {ecp.internal/ingress-classes: $NS, "+annotations, 1))
}

func (s *scenario) runIngresses(flags ...string) {
	s.start(append(flags, "--ingress-gateways", s.name+"/edge")...)
	s.startProxy("proxy")
	s.wantResponse("steady", "a")
}

// ingress applies an Ingress for a location of the form HOST/PATH. Its name may have a namespace.
func (s *scenario) ingress(name, location, service, annotations string, fields ...string) {
	s.Helper()
	host, path, _ := strings.Cut(location, "/")
	if !strings.Contains(service, "port:") {
		service += ", port: {number: 80}"
	}
	s.apply("Ingress/"+name, fmt.Sprintf("metadata: {annotations: {%s}}, spec: {ingressClassName: $NS, rules: [{host: %s.test, http: "+
		"{paths: [{path: '/%s', pathType: ImplementationSpecific, backend: {service: {name: %s}}}]}}], %s}",
		annotations, host, path, service, strings.Join(fields, ", ")))
}

func (s *scenario) opaque(name string, data map[string]string) {
	s.Helper()
	encoded := map[string][]byte{}
	for key, value := range data {
		encoded[key] = []byte(value)
	}
	s.apply("Secret/"+name, "data: "+string(must(json.Marshal(encoded))))
}

func (s *scenario) wantBlocked(count int) {
	s.Helper()
	s.await("the metric", fmt.Sprint(count), func() string { return fmt.Sprint(s.controller.metric(`blocked_ingresses{fleet="` + s.fleet + `"}`)) })
}

func (s *scenario) addressOf(name string) (address string) {
	type ingress struct {
		Status struct{ LoadBalancer corev1.LoadBalancerStatus }
	}
	for _, a := range get[ingress](s, "Ingress/"+name).Status.LoadBalancer.Ingress {
		address += a.IP + a.Hostname
	}
	return address
}

func TestIngressSelection(t *testing.T) {
	s := newIngressScenario(t)
	s.backend("$OTHER/c")
	s.certificate("$OTHER", "other")
	s.ingress("plain", "plain", "a", "")
	s.ingress("named", "named", "b, port: {name: http}", "")
	s.ingress("$OTHER/target", "target", "c, port: {number: 8080}", nginx+"ssl-redirect: 'false'", "tls: [{hosts: [target.test], secretName: site}]")

	// The annotation alone publishes nothing.
	s.run()
	s.wantCondition("Gateway/edge", ingressesAccepted+"=False NotPermitted", "--ingress-gateways")
	s.wantResponse("plain", "404")
	s.await("the secrets", "$NS/site[$NS.edge]", s.secrets)

	s.stop()
	s.start("--ingress-gateways", s.name+"/edge")
	s.wantCondition("Gateway/edge", ingressesAccepted+"=True")
	for host, pod := range map[string]string{"plain": "a", "named": "b", "target": "c", "steady": "a"} {
		s.wantResponse(host, pod)
	}

	// Neither a restart nor these edits create a revision.
	s.wantCondition("Gateway/edge", "Programmed=True")
	s.patch("Ingress/plain", "", "metadata: {labels: {team: shop}, annotations: {example.com/owner: shop}}")
	s.patch("Ingress/plain", "/status", "status: {loadBalancer: {ingress: [{hostname: old.test}]}}")
	before := s.state().Revision
	s.stop()
	s.start("--ingress-gateways", s.name+"/edge")
	s.addRoute("after-restart")
	if now := s.state().Revision; now != before+1 {
		t.Errorf("the fleet went from revision %d to %d, want only that of the new route", before, now)
	}

	s.ingressGateway("Same", "")
	s.wantResponse("target", "404")
	s.wantEvent("$OTHER/target", "NotAllowedByListeners")
	s.patch("Ingress/named", "", "spec: {ingressClassName: another}")
	s.await("the Ingresses", "plain", func() string { return s.documents("Ingress") })
	s.await("the Services", "a", func() string { return s.documents("Service") })

	s.restart() // without the flag
	s.wantResponse("plain", "404")
	s.wantResponse("steady", "a")
}

func TestIngressSecrets(t *testing.T) {
	s := newIngressScenario(t)
	s.delete("HTTPRoute/steady")
	s.ingress("steady", "steady", "a", nginx+"ssl-redirect: 'false'", "tls: [{hosts: [steady.test], secretName: late}]")
	s.ingress("admin", "steady/admin", "b", nginx+"auth-type: basic, "+nginx+"auth-secret: users, "+nginx+"ssl-redirect: 'false'")
	s.runIngresses()
	s.wantCertificate("default")
	s.wantStatus("steady/admin", "secret", "500")
	s.wantEvent("admin", "Blocked", "users", "does not exist")
	s.wantBlocked(1)

	s.opaque("users", map[string]string{"auth": "ann:$2y$05$" + strings.Repeat("a", 53)})
	s.wantEvent("admin", "Blocked", "bcrypt", "htpasswd")
	s.opaque("users", map[string]string{"auth": shaPassword})
	s.wantStatus("steady/admin", "secret", "200")
	s.wantStatus("steady/admin", "wrong", "401")
	s.wantBlocked(0)

	s.opaque("late", map[string]string{"tls.crt": "no certificate"})
	s.wantEvent("steady", "Partial", "default certificate", "late")
	for _, name := range []string{"issued", "renewed"} {
		certificate, key := selfSigned(name, must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader)))
		s.opaque("late", map[string]string{"tls.crt": certificate, "tls.key": key})
		s.wantCertificate(name)
	}
	s.delete("Secret/late")
	s.wantCertificate("default")
	s.delete("Secret/users")
	s.wantStatus("steady/admin", "secret", "500")
}

func TestIngressClientCertificates(t *testing.T) {
	s := newIngressScenario(t)
	s.ingress("partners", "partners", "b", nginx+"auth-tls-secret: $NS/clients", "tls: [{hosts: [partners.test], secretName: site}]")
	certificate, key := selfSigned("client", must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader)))
	s.opaque("clients", map[string]string{"ca.crt": certificate, "ca.key": key})
	s.runIngresses()
	response := func(certificates ...tls.Certificate) func() string {
		config := &tls.Config{ServerName: "partners.test", Certificates: certificates, InsecureSkipVerify: true}
		return func() string {
			r := must(http.NewRequest(http.MethodGet, "https://"+launch.Loopback(s.spare[0]), http.NoBody))
			r.Host, r.Close = config.ServerName, true
			response, err := (&http.Transport{TLSClientConfig: config}).RoundTrip(r)
			if err != nil {
				return "refused"
			}
			defer response.Body.Close()
			return fmt.Sprint(response.StatusCode)
		}
	}
	s.await("the response with a certificate", "200", response(must(tls.X509KeyPair([]byte(certificate), []byte(key)))))
	s.await("the response without one", "refused", response())
	s.delete("Secret/clients")
	s.await("the response without a CA", "500", response())
	s.wantEvent("partners", "Blocked", "auth-tls-secret", "does not exist")
}

func TestHeldIngressFailsClosed(t *testing.T) {
	const allowList = nginx + "allowlist-source-range: 192.0.2.0/24"
	s := newIngressScenario(t)
	s.ingress("shop", "shop", "a", "")
	s.ingress("admin", "shop/admin", "b", "")
	s.ingress("public", "public", "a", "")
	s.runIngresses()
	s.wantStatus("shop/admin", "", "200")
	s.waitUntilStable()
	s.setStrategy("1h")
	s.traffic("shop", "a")
	abort := func() {
		testkit.Until(s, "the revision has spread", func() bool { return !s.rollouts(0)[0].Spread.IsZero() })
		s.ok(s.api.AbortRollout(t.Context(), s.fleet))
	}

	s.ingress("public", "public", "b", "")
	s.wantResponse("public", "b")
	abort()
	s.wantEvent("public", "RolloutFailed")
	s.wantResponse("public", "a")

	s.ingress("admin", "shop/private", "b", allowList)
	s.wantStatus("shop/private", "", "403")
	abort()
	s.wantEvent("admin", "Blocked", "held", "aborted")
	s.wantStatus("shop/admin", "", "500")
	s.wantStatus("shop/private", "", "500")

	// The stub and the holds survive a restart.
	before := s.state().Revision
	s.stop()
	s.start("--ingress-gateways", s.name+"/edge")
	s.addRoute("after-restart")
	if rollouts := s.rollouts(before); len(rollouts) != 1 {
		t.Errorf("want only the rollout of the new route, got %+v", rollouts)
	}

	s.ingress("admin", "shop/admin", "b", allowList)
	s.wantStatus("shop/admin", "", "403")
	s.wantResponse("shop", "a")
}

func TestIngressAddresses(t *testing.T) {
	const old = "status: {loadBalancer: {ingress: [{hostname: old.test}]}}"
	s := newIngressScenario(t)
	s.ingress("ready", "ready", "a", nginx+"limit-connections: '5'")
	s.ingress("shop", "shop", "a", "")
	s.ingress("login", "shop/admin", "b", nginx+"auth-url: 'http://login.test/check'")
	for _, name := range []string{"ready", "shop", "login"} {
		s.patch("Ingress/"+name, "/status", old)
	}
	s.runIngresses()
	s.wantStatus("shop/admin", "", "500")
	s.wantEvent("login", "Blocked", "login.test", "--external-hosts")
	s.wantEvent("ready", "Partial", "limit-connections")
	s.wantCondition("Gateway/edge", "Programmed=True")
	s.addRoute("before-status")
	if got := s.addressOf("ready"); got != "old.test" {
		t.Errorf("the address has become %q without the annotation", got)
	}

	s.ingressGateway("All", "ecp.internal/ingress-status: 'true', ")
	address := get[object](s, "Gateway/edge").Status.Addresses[0].Value
	s.await("the address", address, func() string { return s.addressOf("ready") })
	s.patch("Ingress/ready", "/status", old)
	s.wantEvent("ready", "AddressOverwritten", "--update-status")
	for _, name := range []string{"ready", "shop", "login"} {
		if got := s.addressOf(name); got != "old.test" {
			t.Errorf("the address of %s has become %q", name, got)
		}
	}
	if events := s.events("ready", "Partial"); len(events) != 1 || events[0].Count != 1 {
		t.Errorf("the warning was repeated: %+v", events)
	}

	s.delete("Ingress/login")
	s.await("the address", address, func() string { return s.addressOf("shop") })
}

func TestIngressJoinsAHost(t *testing.T) {
	const plain, certificate = nginx + "ssl-redirect: 'false'", "tls: [{hosts: [shop.test], secretName: site}]"
	s := newIngressScenario(t)
	s.backend("$OTHER/c")
	s.certificate("$OTHER", "other")
	s.ingress("login", "login", "b", plain) // it is at least as old as the next one, and its name comes first
	s.ingress("$OTHER/shop", "shop", "c", plain, certificate)
	s.runIngresses()
	s.wantResponse("shop", "c")

	s.ingress("login", "shop/oauth2", "b", plain, certificate)
	s.wantResponse("login", "404")
	s.wantStatus("shop/oauth2", "", "200")
	s.wantResponse("shop", "c")
	s.wantBlocked(0)
}
