//go:build full

package controller

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
)

func TestServiceOfOtherNamespaceNeedsGrant(t *testing.T) {
	s := running(t)
	s.backend("$OTHER/c")
	s.grant("wrong-kind", "GRPCRoute", "Service")
	s.route("granted", to("$OTHER/c"))
	s.wantCondition("HTTPRoute/granted", "ResolvedRefs=False RefNotPermitted")
	s.wantResponse("granted", "500")
	if services, endpoints := s.documents("Service"), s.endpoints(); services != "a" || endpoints != s.name+"/a:80" {
		t.Errorf("without a grant, the fleet has the Services %q and the endpoints %q", services, endpoints)
	}

	s.grant("services", "HTTPRoute", "Service")
	s.wantResponse("granted", "c")

	// Replacing a grant interrupts nothing.
	stop := s.traffic("granted", "c")
	s.stop()
	s.grant("successor", "HTTPRoute", "Service")
	s.delete("ReferenceGrant/$OTHER/services")
	s.start()
	s.await("the grants", "$OTHER/successor", func() string { return s.documents("ReferenceGrant") })
	s.addRoute("next")
	stop()

	// The version that a held route keeps loses its backend too.
	s.route("granted", to("$OTHER/c")+refusedByNodes)
	s.wantCondition("HTTPRoute/granted", "PartiallyInvalid=True")
	s.wantResponse("granted", "c")
	s.delete("ReferenceGrant/$OTHER/successor")
	s.wantResponse("granted", "500")
}

func TestCollectorNeedsExternalHosts(t *testing.T) {
	s := running(t)
	annotate := func(annotations string) { s.patch("Gateway/edge", "", "metadata: {annotations: {"+annotations+"}}") }
	collectors := func() string {
		_, err := s.api.GetResource(s.Context(), s.fleet, wire.ResourceKey{Type: "cluster", Name: "gateway/otlp/" + s.name + "/edge"}, 0)
		return fmt.Sprint(err == nil)
	}
	annotate(fmt.Sprintf(`ecp.internal/otlp: "127.0.0.1:%d", ecp.internal/tracing: "0"`, s.spare[0]))
	s.wantCondition("Gateway/edge", "ResolvedRefs=False RefNotPermitted", "--external-hosts")
	s.await("the collector", "false", collectors)
	s.addRoute("next")

	s.stop()
	s.start("--external-hosts", "otel.example,127.0.0.1/32")
	s.wantCondition("Gateway/edge", "ResolvedRefs=True")
	s.await("the collector", "true", collectors)

	// An invalid value is held, and the previous version stays in service.
	annotate(`ecp.internal/tracing: "many"`)
	s.wantCondition("Gateway/edge", "Accepted=False UnsupportedValue", "ecp.internal/tracing")
	s.addRoute("last")
}

func TestSecretOfOtherNamespaceNeedsGrant(t *testing.T) {
	s := running(t)
	s.certificate("$OTHER", "site")
	s.gateway(httpsListener(s.spare[0], "$OTHER"))
	s.wantCondition("Gateway/edge", "https.ResolvedRefs=False RefNotPermitted")
	s.wantCertificate(closed)
	s.await("the secrets", "", s.secrets)

	const owner, both = "$OTHER/site[$OTHER.owner]", "$OTHER/site[$OTHER.owner $NS.edge]"
	s.apply("Gateway/$OTHER/owner", gatewayWith(httpsListener(s.spare[1], "$OTHER")))
	s.await("the secrets", owner, s.secrets)
	for _, whileStopped := range []bool{false, true} {
		s.grant("secrets", "Gateway", "Secret")
		s.wantCertificate("site")
		s.await("the secrets", both, s.secrets)
		if whileStopped {
			s.stop()
		}
		s.delete("ReferenceGrant/$OTHER/secrets")
		if whileStopped {
			s.start()
		}
		s.wantCertificate(closed)
		s.wantCondition("Gateway/edge", "https.ResolvedRefs=False RefNotPermitted")
		s.await("the secrets", owner, s.secrets)
	}
}

// putRawCluster adds the raw cluster "raw", which reaches a pod, to a fleet.
func (s *scenario) putRawCluster(fleet string, p *pod) {
	cluster := fmt.Sprintf(`{"@type": "type.googleapis.com/envoy.config.cluster.v3.Cluster", "name": "raw", "load_assignment": %s}`, p.assignment("raw"))
	s.ok(s.api.Change(s.Context(), fleet, wire.ChangeSet{Upsert: []json.RawMessage{[]byte(cluster)}}, client.ChangeOptions{}))
}

func (p *pod) assignment(name string) []byte {
	return fmt.Appendf(nil, `{"cluster_name": %q, "endpoints": [{"lb_endpoints": [{"endpoint": {"address": `+
		`{"socket_address": {"address": %q, "port_value": %d}}}}]}]}`, name, p.ip, podPort)
}

func TestRoutesCannotBypassNamespaces(t *testing.T) {
	s := running(t)
	private := s.backend("$OTHER/private")
	s.route("$OTHER/private", to("private"))
	s.wantResponse("private", "private")
	s.putRawCluster(s.fleet, private)

	s.apply("Service/external", fmt.Sprintf("spec: {type: ExternalName, externalName: '%s', ports: [{port: %d}]}", private.ip, podPort))
	s.route("external", fmt.Sprintf("backendRefs: [{name: external, port: %d}]", podPort))
	s.wantCondition("HTTPRoute/external", "ResolvedRefs=False BackendNotFound", "ExternalName", "--external-hosts")
	s.wantResponse("external", "500")

	s.route("raw", "backendRefs: [{group: ecp.internal, kind: Cluster, name: raw}]")
	s.wantCondition("HTTPRoute/raw", "ResolvedRefs=False InvalidKind")
	s.wantResponse("raw", "500")

	for name, value := range map[string]string{"endpoints": "80=$OTHER/private:80", "addresses": private.Addr} {
		s.backend(name)
		s.patch("Service/"+name, "", fmt.Sprintf("metadata: {annotations: {ecp.internal/%s: %q}}", name, value))
		s.route(name, to(name))
		s.wantResponse(name, name)
		document := must(s.api.GetDocument(t.Context(), s.fleet, "Service/"+s.name+"/"+name, 0))
		if strings.Contains(string(document), s.expand(value)) {
			t.Errorf("the user's annotation is in %s", document)
		}
	}
}

func TestCertificateLifecycle(t *testing.T) {
	s := running(t)
	s.traffic("steady", "a")
	const unusable = "https.ResolvedRefs=False InvalidCertificateRef"
	s.gateway(httpsListener(s.spare[0], "$NS"))
	s.wantCondition("Gateway/edge", unusable, "does not exist")

	s.secret("$NS", "not PEM", "not PEM")
	s.wantCondition("Gateway/edge", unusable, "PEM data")
	s.wantEvent("site", "InvalidCertificate")
	// Go accepts this curve, but Envoy does not.
	certificate, key := selfSigned("weak", must(ecdsa.GenerateKey(elliptic.P224(), rand.Reader)))
	s.secret("$NS", certificate, key)
	s.wantCondition("Gateway/edge", unusable, "P-256")
	s.await("the secrets", "", s.secrets)

	s.certificate("$NS", "first")
	s.wantCertificate("first")
	s.wantCondition("Gateway/edge", "https.Programmed=True")
	revision := s.state().Revision
	misnamed, itsKey := selfSignedFor("other.test", "misnamed", must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader)))
	s.secret("$NS", misnamed, itsKey)
	s.wantEvent("site", "UnusableCertificate")
	s.wantCertificate("misnamed")
	s.certificate("$NS", "second")
	s.wantCertificate("second")
	if now := s.state().Revision; now != revision {
		t.Errorf("a rotation has moved the fleet from revision %d to %d", revision, now)
	}

	// A broken rotation leaves the previous certificate in place, also after a restart.
	s.secret("$NS", certificate, "not PEM")
	s.restart()
	s.addRoute("next")
	s.wantCertificate("second")

	s.delete("Secret/site")
	s.wantCertificate(closed)
	s.wantCondition("Gateway/edge", unusable, "does not exist")
	s.certificate("$NS", "third")
	s.wantCertificate("third")
}
