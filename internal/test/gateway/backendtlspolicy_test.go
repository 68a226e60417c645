package gateway

import (
	"fmt"
	"testing"
)

func TestBackendTLSPolicy(t *testing.T) { run(t, backendTLSScenarios()) }

// tlsService returns a Service for the backend tls-a, a route to it for the host NAME.test, and a
// policy with the given validation.
func tlsService(name, validation string) string {
	return fmt.Sprintf(`
--- Service %[1]s
metadata: {annotations: {ecp.internal/endpoints: 80=tls-a}}
ports: [{name: https, port: 80, appProtocol: HTTPS}]
--- HTTPRoute %[1]s
hostnames: [%[1]s.test]
rules: [{to: %[1]s}]
--- BackendTLSPolicy %[1]s
targetRefs: [{group: "", kind: Service, name: %[1]s}]
validation: {%[2]s}
`, name, validation)
}

func backendTLSScenarios() []scenario {
	const ca = `caCertificateRefs: [{group: "", kind: ConfigMap, name: ca}], `
	return []scenario{{
		name: "verification",
		documents: webGateway + caBundles +
			tlsService("good", ca+"hostname: backend.test") +
			tlsService("wrong-name", ca+"hostname: other.test") +
			tlsService("wrong-ca", `caCertificateRefs: [{group: "", kind: ConfigMap, name: other-ca}], hostname: backend.test`) +
			tlsService("two-cas", `hostname: backend.test, caCertificateRefs:
  [{group: "", kind: ConfigMap, name: other-ca}, {group: "", kind: ConfigMap, name: ca}]`) +
			tlsService("system", "wellKnownCACertificates: System, hostname: backend.test") +
			tlsService("dns", ca+"hostname: sni.test, subjectAltNames: [{type: Hostname, hostname: backend.test}]") +
			tlsService("wildcard", ca+`hostname: sni.test, subjectAltNames: [{type: Hostname, hostname: "*.pool.test"}]`) +
			tlsService("uri", ca+`hostname: sni.test, subjectAltNames:
  [{type: Hostname, hostname: other.test}, {type: URI, uri: "spiffe://test/backend"}]`) +
			tlsService("wrong-sans", ca+`hostname: backend.test, subjectAltNames:
  [{type: Hostname, hostname: other.test}, {type: URI, uri: "spiffe://test/back"}]`) + `
--- GRPCRoute grpc
hostnames: [grpc.test]
rules: [{to: good}]
--- HTTPRoute mirror
hostnames: [mirror.test]
rules: [{to: a, filters: [{type: RequestMirror, requestMirror: {backendRef: {name: good, port: 80}}}]}]`,
		status: `
			BackendTLSPolicy/good parents=1
			BackendTLSPolicy/good#0 Accepted=True/Accepted ResolvedRefs=True/ResolvedRefs
			BackendTLSPolicy/wrong-name#0 Accepted=True/Accepted ResolvedRefs=True/ResolvedRefs`,
		calls: []call{
			{url: "http://good.test/", want: "tls-a", saw: seen{SNI: "backend.test", Host: "good.test"}},
			{url: "https://good.test/", http2: true, want: "tls-a", saw: seen{SNI: "backend.test"}},
			{url: "wss://good.test/", want: "tls-a"},
			{url: "grpc://grpc.test/s/M", want: "tls-a", saw: seen{SNI: "backend.test"}},
			{url: "http://wrong-name.test/", want: "503"},
			{url: "http://wrong-ca.test/", want: "503"},
			{url: "http://two-cas.test/", want: "tls-a"},
			{url: "http://system.test/", want: "503"},
			{url: "http://dns.test/", want: "tls-a", saw: seen{SNI: "sni.test"}},
			{url: "http://wildcard.test/", want: "tls-a"},
			{url: "http://uri.test/", want: "tls-a"},
			{url: "http://wrong-sans.test/", want: "503"},
			{url: "http://mirror.test/", header: headers{"Test-Id: TLS mirror"}, want: "a"},
		},
		then: func(t *testing.T, f *fleet) {
			awaitRequest(t, "tls-a", "TLS mirror")
			f.change(t, f.update("--- ConfigMap ca\ndata: {ca.crt: <other-ca>}\n--- ConfigMap other-ca\ndata: {ca.crt: <ca>}"))
			f.eventually(t, call{url: "http://good.test/", want: "503"}, call{url: "http://wrong-ca.test/", want: "tls-a"})
		},
	}, {
		name: "invalid policies fail closed", kubernetes: true,
		documents: httpGateway + caBundles + `
--- ConfigMap blank
data: {ca.crt: ""}
--- ConfigMap garbage
data: {ca.crt: not a certificate}` +
			tlsService("missing", `caCertificateRefs: [{group: "", kind: ConfigMap, name: missing}], hostname: backend.test`) +
			tlsService("blank", `caCertificateRefs: [{group: "", kind: ConfigMap, name: blank}], hostname: backend.test`) +
			tlsService("garbage", `caCertificateRefs: [{group: "", kind: ConfigMap, name: garbage}], hostname: backend.test`) +
			tlsService("kind", `caCertificateRefs: [{group: example.test, kind: Bundle, name: ca}], hostname: backend.test`) +
			tlsService("unknown", "wellKnownCACertificates: example.test/roots, hostname: backend.test"),
		status: `
			BackendTLSPolicy/missing#0 Accepted=False/NoValidCACertificate ResolvedRefs=False/InvalidCACertificateRef
			BackendTLSPolicy/blank#0   Accepted=False/NoValidCACertificate ResolvedRefs=False/InvalidCACertificateRef
			BackendTLSPolicy/garbage#0 Accepted=False/NoValidCACertificate ResolvedRefs=False/InvalidCACertificateRef
			BackendTLSPolicy/kind#0    Accepted=False/NoValidCACertificate ResolvedRefs=False/InvalidKind
			BackendTLSPolicy/unknown#0 Accepted=False/Invalid
			HTTPRoute/missing#0 Accepted=True`,
		calls: []call{
			{url: "http://missing.test/", want: "500"},
			{url: "http://blank.test/", want: "500"},
			{url: "http://garbage.test/", want: "500"},
			{url: "http://kind.test/", want: "500"},
			{url: "http://unknown.test/", want: "500"},
		},
		then: func(t *testing.T, f *fleet) {
			f.change(t, f.update("--- ConfigMap missing\ndata: {ca.crt: <ca>}"))
			f.checkStatus(t, "BackendTLSPolicy/missing#0 Accepted=True ResolvedRefs=True")
			f.check(t, call{url: "http://missing.test/", want: "tls-a"})
		},
	}, {
		name: "a port's policy wins, then the oldest, then the first by name", kubernetes: true,
		documents: httpGateway + caBundles + `
--- Service app
metadata: {annotations: {ecp.internal/endpoints: "1=tls-a,2=tls-b"}}
ports: [{name: one, port: 1}, {name: two, port: 2}]
--- HTTPRoute app
rules: [{backendRefs: [{name: app, port: 1}]}, {matches: [{path: {value: /two}}], backendRefs: [{name: app, port: 2}]}]
--- BackendTLSPolicy z-old
metadata: {creationTimestamp: "2024-01-01T00:00:00Z"}
targetRefs: [{group: "", kind: Service, name: app}]
validation: {` + ca + `hostname: backend.test}
--- BackendTLSPolicy a-new
metadata: {creationTimestamp: "2025-01-01T00:00:00Z"}
targetRefs: [{group: "", kind: Service, name: app}]
validation: {` + ca + `hostname: wrong.test}
--- BackendTLSPolicy port-a
metadata: {creationTimestamp: "2025-01-01T00:00:00Z"}
targetRefs: [{group: "", kind: Service, name: app, sectionName: two}]
validation: {` + ca + `hostname: one.pool.test}
--- BackendTLSPolicy port-b
metadata: {creationTimestamp: "2025-01-01T00:00:00Z"}
targetRefs: [{group: "", kind: Service, name: app, sectionName: two}]
validation: {` + ca + `hostname: wrong.test}`,
		status: `
			BackendTLSPolicy/z-old#0  Accepted=True/Accepted
			BackendTLSPolicy/a-new#0  Accepted=False/Conflicted
			BackendTLSPolicy/port-a#0 Accepted=True/Accepted
			BackendTLSPolicy/port-b#0 Accepted=False/Conflicted
			HTTPRoute/app#0 ResolvedRefs=True`,
		calls: []call{
			{url: "http://x.test/", want: "tls-a", saw: seen{SNI: "backend.test"}},
			{url: "http://x.test/two", want: "tls-b", saw: seen{SNI: "one.pool.test"}},
		},
	}}
}
