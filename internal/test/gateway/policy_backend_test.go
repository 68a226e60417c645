//go:build full

package gateway

import (
	"fmt"
	"testing"
)

// toBackend is a backendRef to the Backend whose name follows it.
const toBackend = "group: gateway.envoyproxy.io, kind: Backend, name: "

// backendRoute returns a Backend, and a route to it for the host NAME.test.
func backendRoute(name, spec string) string {
	return fmt.Sprintf(`
--- HTTPRoute %[1]s
hostnames: [%[1]s.test]
rules: [{backendRefs: [{`+toBackend+`%[1]s}]}]
--- Backend %[1]s
%[2]s
`, name, spec)
}

func endpointOf(backend string) string {
	return "endpoints: [{ip: {address: 127.0.0.1, port: <port of " + backend + ">}}]\n"
}

func (policies) Backend() []scenario {
	const ca = `caCertificateRefs: [{group: "", kind: ConfigMap, name: ca}]`
	const named = "endpoints: [{fqdn: {hostname: localhost, port: <port of tls-a>}}]\n"
	secure := endpointOf("tls-a")
	return []scenario{{
		name: "endpoints, protocols and TLS",
		documents: httpGateway + caBundles + backendRoute("ip", endpointOf("a")) +
			backendRoute("h2c", endpointOf("a")+"appProtocols: [gateway.envoyproxy.io/h2c]") +
			backendRoute("insecure", named+"tls: {insecureSkipVerify: true}\nappProtocols: [gateway.envoyproxy.io/wss]") +
			backendRoute("sni", secure+"tls: {sni: backend.test, "+ca+"}") +
			backendRoute("own-address", secure+"tls: {"+ca+"}") +
			backendRoute("wrong-name", named+"tls: {"+ca+"}") +
			backendRoute("wrong-sni", secure+"tls: {sni: other.test, "+ca+"}") +
			backendRoute("system", secure+"tls: {sni: backend.test, wellKnownCACertificates: System}") +
			backendRoute("policy", secure) + `
--- BackendTLSPolicy policy
targetRefs: [{` + toBackend + `policy}]
validation: {hostname: one.pool.test, ` + ca + `}
--- Backend team/b
` + endpointOf("b") + `
--- ReferenceGrant team/routes
from: [{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: default}]
to: [{group: gateway.envoyproxy.io, kind: Backend}]
--- HTTPRoute mirror
hostnames: [mirror.test]
rules: [{to: a, filters: [{type: RequestMirror, requestMirror: {backendRef: {namespace: team, ` + toBackend + `b}}}]}]
--- GRPCRoute grpc
hostnames: [grpc.test]
rules: [{backendRefs: [{port: 1234, ` + toBackend + `ip}]}]
--- Gateway streams
listeners:
- {name: tcp, port: 81, protocol: TCP}
- {name: udp, port: 81, protocol: UDP}
- {name: tls, port: 443, protocol: TLS, tls: {mode: Passthrough}}
--- TCPRoute tcp
parentRefs: [{name: streams}]
rules: [{backendRefs: [{` + toBackend + `ip}]}]
--- UDPRoute udp
parentRefs: [{name: streams}]
rules: [{backendRefs: [{` + toBackend + `ip}]}]
--- TLSRoute tls
parentRefs: [{name: streams}]
hostnames: [backend.test]
rules: [{backendRefs: [{` + toBackend + `sni}]}]`,
		calls: []call{
			{url: "http://ip.test/", want: "a", saw: seen{Proto: "HTTP/1.1", Host: "ip.test"}},
			{url: "http://h2c.test/", want: "a", saw: seen{Proto: "HTTP/2.0"}},
			{url: "ws://insecure.test/", want: "tls-a", saw: seen{SNI: "localhost"}},
			{url: "http://sni.test/", want: "tls-a", saw: seen{SNI: "backend.test"}},
			{url: "http://own-address.test/", want: "tls-a", saw: seen{SNI: "none"}},
			{url: "http://wrong-name.test/", want: "503"},
			{url: "http://wrong-sni.test/", want: "503"},
			{url: "http://system.test/", want: "503"},
			{url: "http://policy.test/", want: "tls-a", saw: seen{SNI: "one.pool.test"}},
			{url: "http://mirror.test/", header: headers{"Test-Id: Backend mirror"}, want: "a"},
			{url: "grpc://grpc.test/s/M", want: "a"},
			{url: "http://x.test:81/", want: "a"},
			{url: "https://backend.test/", want: "tls-a", serverCert: "backend"},
		},
		refused: []refusal{
			{"--- Backend x\nendpoints: [{ip: {address: a.test, port: 1}}]", "is not an IP address"},
			{"--- Backend x\nendpoints: [{fqdn: {hostname: 10.0.0.1, port: 1}}]", "is not a DNS name"},
			{"--- Backend 80\n" + secure, "cannot be a number"},
			{backendRoute("x", secure+"appProtocols: [gateway.envoyproxy.io/wss]"), "BackendTLSPolicy"},
			{"--- HTTPRoute x\nrules: [{backendRefs: [{" + toBackend + "missing}]}]", "Backend/default/missing"},
			{"--- GRPCRoute x\nrules: [{backendRefs: [{namespace: team, " + toBackend + "b}]}]", "RefNotPermitted"},
		},
		then: func(t *testing.T, f *fleet) {
			awaitRequest(t, "b", "Backend mirror")
			f.checkUDP(t, 81, "a")
			if f.generated(t, "cluster")["cluster gateway/backend/default/ip/http"] == "" {
				t.Errorf("the clusters are %v", f.generated(t, "cluster"))
			}
		},
	}, {
		name: "a missing CA fails closed", kubernetes: true,
		documents: httpGateway + backendRoute("x", secure+"tls: {sni: backend.test, "+ca+"}"),
		status:    "HTTPRoute/x#0 ResolvedRefs=False/BackendNotFound",
		calls:     []call{{url: "http://x.test/", want: "500"}},
	}}
}
