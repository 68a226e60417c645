package gateway

import "testing"

func TestTLSRoute(t *testing.T) { run(t, tlsScenarios()) }

func tlsScenarios() []scenario {
	return []scenario{{
		name: "passthrough",
		documents: `
--- Gateway edge
listeners:
- {name: any, port: 443, protocol: TLS, tls: {mode: Passthrough}}
- {name: wide, port: 444, protocol: TLS, hostname: "*.shop.test", tls: {mode: Passthrough}}
- {name: exact, port: 445, protocol: TLS, hostname: eu.shop.test, tls: {mode: Passthrough}}
- {name: idle, port: 446, protocol: TLS, tls: {mode: Passthrough}}
--- TLSRoute a-wide
parentRefs: [{name: edge, sectionName: any}, {name: edge, sectionName: wide}, {name: edge, sectionName: exact}]
hostnames: ["*.test"]
rules: [{name: only, to: tls-a}]
--- TLSRoute exact
parentRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: edge, port: 443}, {name: edge, namespace: default, port: 444}]
hostnames: [pay.shop.test]
rules: [{to: tls-b}]
--- TLSRoute later
parentRefs: [{name: edge, sectionName: any}]
hostnames: [pay.shop.test]
rules: [{to: tls-a}]`,
		warnings: []string{"exact takes precedence"},
		status: `
			Gateway/edge#any Accepted=True/Accepted kinds=TLSRoute
			Gateway/edge#idle Accepted=True Programmed=True routes=0
			TLSRoute/exact#0 Accepted=True ResolvedRefs=True`,
		calls: []call{
			{url: "https://pay.shop.test/", want: "tls-b", serverCert: "backend", saw: seen{SNI: "pay.shop.test"}},
			{url: "https://eu.shop.test/", http2: true, cert: "client", want: "tls-a", saw: seen{Proto: "HTTP/2.0", Client: "client"}},
			{url: "https://shop.example/", want: "refused"},
			{url: "https://127.0.0.1/", want: "refused"},
			{url: "https://pay.shop.test:444/", want: "tls-b"},
			{url: "https://x.eu.shop.test:444/", want: "tls-a"},
			{url: "https://blog.test:444/", want: "refused"},
			{url: "https://eu.shop.test:445/", want: "tls-a"},
			{url: "https://us.shop.test:445/", want: "refused"},
			{url: "https://eu.shop.test:446/", want: "refused"},
		},
	}, {
		name: "termination, passthrough and HTTPS share a port",
		documents: caBundles + `
--- Gateway edge
listeners:
- {name: terminate, port: 443, protocol: TLS, hostname: "*.db.test", tls: {mode: Terminate, certificateRefs: [{name: second}]}}
- {name: passthrough, port: 443, protocol: TLS, hostname: "*.pass.test", tls: {mode: Passthrough}}
- {name: unused, port: 443, protocol: TLS, hostname: unused.pass.test, tls: {mode: Passthrough}}
- {name: https, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: site}]}}
--- TLSRoute plain
hostnames: [plain.db.test]
rules: [{to: a}]
--- TLSRoute again
hostnames: [again.db.test, again.pass.test]
rules: [{to: tls-a}]
--- BackendTLSPolicy tls-a
targetRefs: [{group: "", kind: Service, name: tls-a}]
validation: {hostname: backend.test, caCertificateRefs: [{group: "", kind: ConfigMap, name: ca}]}
--- TLSRoute through
parentRefs: [{name: edge, sectionName: passthrough}]
hostnames: ["*.pass.test"]
rules: [{to: tls-b}]
--- HTTPRoute web
rules: [{to: b}]`,
		warnings: []string{"not valid for *.db.test"},
		status: `
			Gateway/edge#terminate Accepted=True/Accepted kinds=TLSRoute routes=2
			Gateway/edge#passthrough Accepted=True/Accepted routes=2`,
		calls: []call{
			{url: "https://plain.db.test/", want: "a", serverCert: "second", sawHeader: headers{"X-Forwarded-For"}},
			{url: "https://again.db.test/", want: "tls-a", serverCert: "second", saw: seen{SNI: "backend.test"}},
			{url: "https://again.pass.test/", want: "tls-a", serverCert: "backend", saw: seen{SNI: "again.pass.test"}},
			{url: "https://x.pass.test/", want: "tls-b", serverCert: "backend"},
			{url: "https://unused.pass.test/", want: "refused"},
			{url: "https://other.db.test/", want: "refused"},
			{url: "https://shop.test/", want: "b", serverCert: "site"},
		},
	}, {
		name: "weights and invalid routes", kubernetes: true,
		documents: services("tls-a", "tls-b") + `
--- Gateway edge
listeners:
- name: tls
  port: 443
  protocol: TLS
  hostname: "*.test"
  tls: {mode: Passthrough}
  allowedRoutes: {kinds: [{kind: TCPRoute}, {kind: TLSRoute}]}
- {name: https, port: 444, protocol: HTTPS, tls: {certificateRefs: [{name: site}]}}
--- TLSRoute fallback
hostnames: ["*.test"]
rules: [{to: tls-a}]
--- TLSRoute split
hostnames: [split.test]
rules: [{backendRefs: [{name: tls-a, port: 80}, {name: tls-b, port: 80}, {name: missing, port: 80, weight: 2}]}]
--- TLSRoute missing
hostnames: [missing.test]
rules: [{to: missing}]
--- TLSRoute kind
hostnames: [kind.test]
rules: [{backendRefs: [{group: example.test, kind: Bucket, name: tls-a, port: 80}]}]
--- TLSRoute host
parentRefs: [{name: edge, sectionName: tls}]
hostnames: [shop.example]
rules: [{to: tls-a}]
--- TLSRoute protocol
parentRefs: [{name: edge, sectionName: https}]
hostnames: [shop.test]
rules: [{to: tls-a}]`,
		status: `
			Gateway/edge#tls ResolvedRefs=False/InvalidRouteKinds kinds=TLSRoute routes=4
			Gateway/edge#https routes=0
			TLSRoute/missing#0 Accepted=True ResolvedRefs=False/BackendNotFound
			TLSRoute/kind#0 Accepted=True ResolvedRefs=False/InvalidKind
			TLSRoute/host#0 Accepted=False/NoMatchingListenerHostname
			TLSRoute/protocol#0 Accepted=False/NotAllowedByListeners`,
		calls: []call{
			{url: "https://missing.test/", want: "refused"},
			{url: "https://kind.test/", want: "refused"},
			{url: "https://split.test/", shares: map[string]int{"tls-a": 25, "tls-b": 25, "refused": 50}},
		},
	}}
}
