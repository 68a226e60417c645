package gateway

import (
	"fmt"
	"testing"
)

func TestGatewayTLS(t *testing.T) { run(t, gatewayTLSScenarios()) }

func gatewayTLSScenarios() []scenario {
	return []scenario{{
		name: "SNI selects the listener",
		documents: `
--- Gateway edge
listeners:
- {name: any, port: 443, protocol: HTTPS, tls: {mode: Terminate, certificateRefs: [{group: "", kind: Secret, name: site}]}}
- {name: wide, port: 443, protocol: HTTPS, hostname: "*.shop.test", tls: {certificateRefs: [{name: second}]}}
- {name: exact, port: 443, protocol: HTTPS, hostname: pay.shop.test, tls: {certificateRefs: [{name: site}]}}
- {name: only, port: 8443, protocol: HTTPS, hostname: shop.test, tls: {certificateRefs: [{name: site}]}}
- {name: both, port: 444, protocol: HTTPS, tls: {certificateRefs: [{name: site}, {name: second}]}}
--- HTTPRoute any
parentRefs: [{name: edge, sectionName: any}]
hostnames: [blog.test, news.shop.test]
rules: [{to: a}]
--- HTTPRoute wide
parentRefs: [{name: edge, sectionName: wide}]
rules: [{to: b}]
--- HTTPRoute exact
parentRefs: [{name: edge, sectionName: exact}, {name: edge, sectionName: only}, {name: edge, sectionName: both}]
rules: [{to: c}]`,
		warnings: []string{"no traffic for news.shop.test", "not valid for *.shop.test", "not valid for pay.shop.test"},
		status: `
			Gateway/edge#wide  Accepted=True OverlappingTLSConfig=True/OverlappingHostnames
			Gateway/edge#exact Accepted=True OverlappingTLSConfig=True/OverlappingHostnames
			Gateway/edge#only  !OverlappingTLSConfig=True !OverlappingTLSConfig=False`,
		calls: []call{
			{url: "https://blog.test/", want: "a", serverCert: "site", sawHeader: headers{"X-Forwarded-Proto: https"}},
			{url: "https://blog.test/", http2: true, want: "a"},
			{url: "https://127.0.0.1/", host: "blog.test", want: "a"},
			{url: "https://unknown.test/", want: "404"},
			{url: "https://unknown.test/", host: "blog.test", want: "a"},
			{url: "https://eu.shop.test/", want: "b", serverCert: "second"},
			{url: "https://x.eu.shop.test/", want: "b", serverCert: "second"},
			{url: "https://eu.shop.test/", host: "us.shop.test:443", want: "b"},
			{url: "https://pay.shop.test/", want: "c", serverCert: "site"},
			{url: "https://PAY.shop.test/", want: "c", serverCert: "site"},

			{url: "https://blog.test/", host: "eu.shop.test", http2: true, want: "421"},
			{url: "https://blog.test/", host: "news.shop.test", http2: true, want: "421"},
			{url: "https://blog.test/", host: "pay.shop.test:443", want: "421"},
			{url: "https://eu.shop.test/", host: "pay.shop.test", http2: true, want: "421"},
			{url: "https://eu.shop.test/", host: "unknown.test", http2: true, want: "421"},
			{url: "https://pay.shop.test/", host: "eu.shop.test", http2: true, want: "421"},
			{url: "https://pay.shop.test/", host: "blog.test", http2: true, want: "421"},

			{url: "https://shop.test:8443/", want: "c"},
			{url: "https://shop.test:8443/", host: "blog.test", want: "404"},
			{url: "https://blog.test:8443/", want: "refused"},
			{url: "https://shop.test:444/", want: "c", serverCert: "site"},
			{url: "https://second.test:444/", want: "c", serverCert: "second"},
		},
	}, {
		name: "listeners with distinct hostnames",
		documents: `
--- Gateway edge
listeners:
- {name: shop, port: 443, protocol: HTTPS, hostname: shop.test, tls: {certificateRefs: [{name: site}]}}
- {name: second, port: 443, protocol: HTTPS, hostname: second.test, tls: {certificateRefs: [{name: second}]}}
--- HTTPRoute app
rules: [{to: a}]`,
		calls: []call{
			{url: "https://shop.test/", want: "a"},
			{url: "https://shop.test/", host: "second.test", http2: true, want: "421"},
			{url: "https://shop.test/", host: "unknown.test", want: "404"},
		},
	}, {
		name: "invalid certificates", kubernetes: true,
		documents: services("a") + `
--- Gateway edge
listeners:
- {name: good, port: 443, protocol: HTTPS, hostname: shop.test, tls: {certificateRefs: [{name: site}]}}
- {name: missing, port: 443, protocol: HTTPS, hostname: missing.test, tls: {certificateRefs: [{name: missing}]}}
- {name: kind, port: 444, protocol: HTTPS, tls: {certificateRefs: [{kind: Vault, name: site}]}}
- {name: group, port: 445, protocol: HTTPS, tls: {certificateRefs: [{group: example.test, name: site}]}}
--- Gateway lonely
listeners: [{name: missing, port: 446, protocol: HTTPS, tls: {certificateRefs: [{name: missing}]}}]
--- HTTPRoute app
rules: [{to: a}]
--- HTTPRoute lonely
parentRefs: [{name: lonely, sectionName: missing}]
rules: [{to: missing}]`,
		status: `
			Gateway/edge Accepted=True ResolvedRefs=False/ListenersNotResolved
			Gateway/edge#good ResolvedRefs=True Programmed=True
			Gateway/edge#missing ResolvedRefs=False/InvalidCertificateRef Programmed=False routes=1 kinds=GRPCRoute,HTTPRoute
			Gateway/edge#kind ResolvedRefs=False/InvalidCertificateRef
			Gateway/edge#group ResolvedRefs=False/InvalidCertificateRef
			Gateway/lonely#missing ResolvedRefs=False Programmed=False routes=1
			HTTPRoute/lonely#0 ResolvedRefs=False/BackendNotFound`,
		calls: []call{
			{url: "https://shop.test/", want: "a"},
			{url: "https://missing.test/", want: "refused"},
			{url: "https://shop.test:444/", want: "refused"},
		},
	}, {
		name: "client certificates",
		documents: caBundles + `
--- Gateway edge
allowedListeners: {namespaces: {from: Same}}
tls:
  frontend:
    default: {validation: {caCertificateRefs: [{group: "", kind: ConfigMap, name: ca}]}}
    perPort:
    - {port: 444, tls: {validation: {mode: AllowValidOnly, caCertificateRefs: [{group: "", kind: ConfigMap, name: other-ca}]}}}
    - {port: 445, tls: {}}
    - port: 446
      tls: {validation: {caCertificateRefs: [{group: "", kind: ConfigMap, name: ca}, {group: "", kind: ConfigMap, name: other-ca}]}}
listeners:
- {name: http, port: 80, protocol: HTTP}
- {name: default, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: site}]}}
- {name: other, port: 444, protocol: HTTPS, tls: {certificateRefs: [{name: site}]}}
- {name: open, port: 445, protocol: HTTPS, tls: {certificateRefs: [{name: site}]}}
- {name: either, port: 446, protocol: HTTPS, tls: {certificateRefs: [{name: site}]}}
--- ListenerSet more
parentRef: {name: edge}
listeners: [{name: second, port: 443, protocol: HTTPS, hostname: second.test, tls: {certificateRefs: [{name: second}]}}]
--- HTTPRoute app
parentRefs: [{name: edge}, {kind: ListenerSet, name: more}]
rules: [{to: a}]`,
		status: "Gateway/edge !InsecureFrontendValidationMode=True",
		calls: []call{
			{url: "http://shop.test/", want: "a"},
			{url: "https://shop.test/", cert: "client", want: "a"},
			{url: "https://shop.test/", cert: "other-client", want: "refused"},
			{url: "https://shop.test/", want: "refused"},
			{url: "https://second.test/", cert: "client", want: "a"},
			{url: "https://second.test/", want: "refused"},
			{url: "https://shop.test:444/", cert: "other-client", want: "a"},
			{url: "https://shop.test:444/", cert: "client", want: "refused"},
			{url: "https://shop.test:445/", want: "a"},
			{url: "https://shop.test:446/", cert: "client", want: "a"},
			{url: "https://shop.test:446/", cert: "other-client", want: "a"},
			{url: "https://shop.test:446/", want: "refused"},
		},
	}, {
		name: "insecure fallback",
		documents: caBundles + `
--- Gateway edge
tls:
  frontend:
    default: {validation: {mode: AllowInsecureFallback, caCertificateRefs: [{group: "", kind: ConfigMap, name: ca}]}}
    perPort: [{port: 444, tls: {validation: {caCertificateRefs: [{group: "", kind: ConfigMap, name: ca}]}}}]
listeners:
- {name: lenient, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: site}]}}
- {name: strict, port: 444, protocol: HTTPS, tls: {certificateRefs: [{name: site}]}}
--- HTTPRoute app
rules: [{to: a}]`,
		status: "Gateway/edge InsecureFrontendValidationMode=True/ConfigurationChanged",
		calls: []call{
			{url: "https://shop.test/", cert: "client", want: "a"},
			{url: "https://shop.test/", cert: "other-client", want: "a"},
			{url: "https://shop.test/", want: "a"},
			{url: "https://shop.test:444/", want: "refused"},
		},
	}, {
		name: "invalid client CAs fail closed", kubernetes: true,
		documents: services("a") + caBundles + `
--- ConfigMap team/ca
data: {ca.crt: <ca>}
--- Gateway edge
tls:
  frontend:
    default: {validation: {caCertificateRefs: [{group: "", kind: ConfigMap, name: missing}]}}
    perPort:
    - {port: 80, tls: {validation: {caCertificateRefs: [{group: "", kind: ConfigMap, name: missing}]}}}
    - {port: 444, tls: {validation: {caCertificateRefs: [{group: "", kind: Service, name: a}]}}}
    - {port: 445, tls: {validation: {caCertificateRefs: [{group: "", kind: ConfigMap, name: ca, namespace: team}]}}}
    - port: 446
      tls: {validation: {caCertificateRefs: [{group: "", kind: ConfigMap, name: missing}, {group: "", kind: ConfigMap, name: ca}]}}
listeners:
- {name: http, port: 80, protocol: HTTP}
- {name: missing, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: site}]}}
- {name: kind, port: 444, protocol: HTTPS, tls: {certificateRefs: [{name: site}]}}
- {name: grant, port: 445, protocol: HTTPS, tls: {certificateRefs: [{name: site}]}}
- {name: partly, port: 446, protocol: HTTPS, tls: {certificateRefs: [{name: site}]}}
--- HTTPRoute app
rules: [{to: a}]`,
		status: `
			Gateway/edge#http    Accepted=True ResolvedRefs=True Programmed=True
			Gateway/edge#missing Accepted=False/NoValidCACertificate ResolvedRefs=False/InvalidCACertificateRef Programmed=False
			Gateway/edge#kind    Accepted=False/NoValidCACertificate ResolvedRefs=False/InvalidCACertificateKind Programmed=False
			Gateway/edge#grant   Accepted=False/NoValidCACertificate ResolvedRefs=False/RefNotPermitted Programmed=False
			Gateway/edge#partly  Accepted=True ResolvedRefs=False/InvalidCACertificateRef`,
		calls: []call{
			{url: "http://shop.test/", want: "a"},
			{url: "https://shop.test/", want: "refused"},
			{url: "https://shop.test:444/", cert: "client", want: "refused"},
			{url: "https://shop.test:445/", cert: "client", want: "refused"},
			{url: "https://shop.test:446/", cert: "client", want: "a"},
			{url: "https://shop.test:446/", want: "refused"},
		},
	}, {
		name: "each Gateway presents its own certificate to backends", kubernetes: true,
		documents: services("a", "tls-a") + caBundles + `
--- Gateway edge
tls: {backend: {clientCertificateRef: {group: "", kind: Secret, name: client}}}
listeners: [{name: http, port: 80, protocol: HTTP}]
--- Gateway anonymous
listeners: [{name: http, port: 81, protocol: HTTP}]
--- Gateway missing
tls: {backend: {clientCertificateRef: {name: missing}}}
listeners: [{name: http, port: 82, protocol: HTTP}]
--- Gateway kind
tls: {backend: {clientCertificateRef: {kind: Vault, name: client}}}
listeners: [{name: http, port: 83, protocol: HTTP}]
--- Gateway grant
tls: {backend: {clientCertificateRef: {name: client, namespace: team}}}
listeners: [{name: http, port: 84, protocol: HTTP}]
--- BackendTLSPolicy tls-a
targetRefs: [{group: "", kind: Service, name: tls-a}]
validation: {hostname: backend.test, caCertificateRefs: [{group: "", kind: ConfigMap, name: ca}]}
--- HTTPRoute app
parentRefs: [{name: edge}, {name: anonymous}, {name: missing}, {name: grant}]
rules: [{to: tls-a}, {matches: [{path: {value: /plain}}], to: a}]`,
		status: `
			Gateway/edge    Accepted=True/Accepted ResolvedRefs=True/ResolvedRefs
			Gateway/missing Accepted=True/Accepted ResolvedRefs=False/InvalidClientCertificateRef Programmed=True
			Gateway/kind    Accepted=True/Accepted ResolvedRefs=False/InvalidClientCertificateRef
			Gateway/grant   Accepted=True/Accepted ResolvedRefs=False/RefNotPermitted`,
		calls: []call{
			{url: "http://x.test/", want: "tls-a", saw: seen{Client: "client"}},
			{url: "http://x.test/plain", want: "a"},
			{url: "http://x.test:81/", want: "tls-a", saw: seen{Client: "none"}},
			{url: "http://x.test:82/", want: "500"},
			{url: "http://x.test:82/plain", want: "a"},
			{url: "http://x.test:84/", want: "500"},
		},
	}}
}

// TestUnknownHostOnManyListeners checks both sides of the documented limit.
func TestUnknownHostOnManyListeners(t *testing.T) {
	for listeners, unknown := range map[int]string{32: "404", 33: "421"} {
		documents := "--- HTTPRoute app\nrules: [{to: a}]\n--- Gateway edge\nlisteners:"
		for i := range listeners {
			documents += fmt.Sprintf("\n- {name: l%d, hostname: s%[1]d.test, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: site}]}}", i)
		}
		f := newFleet(t, "edge", edge)
		f.change(t, f.replacement(scenario{documents: documents}))
		f.check(t,
			call{url: "https://s0.test/", want: "a"},
			call{url: "https://s0.test/", host: "s1.test", want: "421"},
			call{url: "https://s0.test/", host: "unknown.test", want: unknown},
		)
	}
}
