package gateway

import (
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
)

func TestReferenceGrant(t *testing.T) { run(t, grantScenarios()) }

func grantScenarios() []scenario {
	return []scenario{{
		name: "backends", kubernetes: true,
		documents: services("a", "team/a", "team/b") + `
--- Gateway edge
listeners:
- {name: http, port: 80, protocol: HTTP}
- {name: tcp, port: 81, protocol: TCP}
- {name: tls, port: 443, protocol: TLS, tls: {certificateRefs: [{name: site}], mode: Terminate}}
- {name: udp, port: 53, protocol: UDP}
--- Service team/udp
metadata: {annotations: {ecp.internal/endpoints: 53=c}}
ports: [{port: 53, protocol: UDP}]
--- ReferenceGrant team/routes
from:
- {group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: default}
- {group: gateway.networking.k8s.io, kind: GRPCRoute, namespace: default}
- {group: gateway.networking.k8s.io, kind: TCPRoute, namespace: default}
- {group: gateway.networking.k8s.io, kind: TLSRoute, namespace: default}
- {group: gateway.networking.k8s.io, kind: UDPRoute, namespace: default}
to: [{group: "", kind: Service, name: a}, {group: "", kind: Service, name: udp}]
--- HTTPRoute granted
hostnames: [granted.test]
rules: [{backendRefs: [{group: "", kind: Service, name: a, namespace: team, port: 80}]}]
--- HTTPRoute partly
hostnames: [partly.test]
rules:
- backendRefs: [{name: a, namespace: team, port: 80}]
- {matches: [{path: {value: /b}}], backendRefs: [{name: b, namespace: team, port: 80}]}
--- HTTPRoute mirror
hostnames: [mirror.test]
rules: [{to: a, filters: [{type: RequestMirror, requestMirror: {backendRef: {name: b, namespace: team, port: 80}}}]}]
--- GRPCRoute granted
hostnames: [grpc.test]
rules: [{backendRefs: [{group: "", kind: Service, name: a, namespace: team, port: 80}]}]
--- TCPRoute granted
rules: [{backendRefs: [{group: "", kind: Service, name: a, namespace: team, port: 80}]}]
--- TLSRoute granted
hostnames: [shop.test]
rules: [{backendRefs: [{group: "", kind: Service, name: a, namespace: team, port: 80}]}]
--- UDPRoute granted
rules: [{backendRefs: [{group: "", kind: Service, name: udp, namespace: team, port: 53}]}]`,
		status: `
			HTTPRoute/granted#0 ResolvedRefs=True
			HTTPRoute/partly#0 Accepted=True ResolvedRefs=False/RefNotPermitted
			HTTPRoute/mirror#0 Accepted=True ResolvedRefs=False/RefNotPermitted
			UDPRoute/granted#0 ResolvedRefs=True/ResolvedRefs`,
		calls: []call{
			{url: "http://granted.test/", want: "b"},
			{url: "http://partly.test/", want: "b"},
			{url: "http://partly.test/b", want: "500"},
			{url: "grpc://grpc.test/shop.Cart/Add", want: "b"},
			{url: "http://tcp.test:81/", want: "b"},
			{url: "https://shop.test/", want: "b"},
		},
		then: func(t *testing.T, f *fleet) {
			f.checkMirror(t, call{url: "http://mirror.test/", want: "a"}, map[string]int{"c": 0})
			f.checkUDP(t, 53, "c")
			f.change(t, wire.ChangeSet{DeleteDocuments: []string{"ReferenceGrant/team/routes"}})
			f.checkStatus(t, `
				HTTPRoute/granted#0 Accepted=True ResolvedRefs=False/RefNotPermitted
				GRPCRoute/granted#0 Accepted=True ResolvedRefs=False/RefNotPermitted
				TCPRoute/granted#0  Accepted=True ResolvedRefs=False/RefNotPermitted
				TLSRoute/granted#0  Accepted=True ResolvedRefs=False/RefNotPermitted
				UDPRoute/granted#0  Accepted=True ResolvedRefs=False/RefNotPermitted`)
			f.check(t,
				call{url: "http://granted.test/", want: "500"},
				call{url: "grpc://grpc.test/shop.Cart/Add", want: "Unavailable"},
			)
			f.eventually(t, call{url: "http://tcp.test:81/", want: "refused"}, call{url: "https://shop.test/", want: "refused"})
		},
	}, {
		name: "every field of a grant must match", kubernetes: true,
		documents: httpGateway + services("team/a") + `
--- ReferenceGrant in-another-namespace
from: [{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: default}]
to: [{group: "", kind: Service}]
--- ReferenceGrant team/other-sources
from:
- {group: example.test, kind: HTTPRoute, namespace: default}
- {group: gateway.networking.k8s.io, kind: GRPCRoute, namespace: default}
- {group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: other}
to: [{group: "", kind: Service}]
--- ReferenceGrant team/other-targets
from: [{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: default}]
to: [{group: example.test, kind: Service}, {group: "", kind: Secret}, {group: "", kind: Service, name: b}]
--- HTTPRoute app
rules: [{backendRefs: [{name: a, namespace: team, port: 80}]}]`,
		status: "HTTPRoute/app#0 ResolvedRefs=False/RefNotPermitted",
		calls:  []call{{url: "http://x.test/", want: "500"}},
	}, {
		name: "certificates", kubernetes: true,
		documents: services("tls-a") + caBundles + `
--- ConfigMap team/ca
data: {ca.crt: <other-ca>}
--- ReferenceGrant team/gateways
from: [{group: gateway.networking.k8s.io, kind: Gateway, namespace: default}]
to: [{group: "", kind: Secret}, {group: "", kind: ConfigMap, name: ca}]
--- Gateway edge
allowedListeners: {namespaces: {from: Same}}
tls:
  backend: {clientCertificateRef: {name: client, namespace: team}}
  frontend: {default: {validation: {caCertificateRefs: [{group: "", kind: ConfigMap, name: ca, namespace: team}]}}}
listeners: [{name: https, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: site, namespace: team}]}}]
--- ListenerSet more
parentRef: {name: edge}
listeners: [{name: https, port: 444, protocol: HTTPS, tls: {certificateRefs: [{name: site, namespace: team}]}}]
--- BackendTLSPolicy tls-a
targetRefs: [{group: "", kind: Service, name: tls-a}]
validation: {hostname: backend.test, caCertificateRefs: [{group: "", kind: ConfigMap, name: ca}]}
--- HTTPRoute app
parentRefs: [{name: edge}, {kind: ListenerSet, name: more}]
rules: [{to: tls-a}]`,
		status: `
			Gateway/edge#https ResolvedRefs=True Programmed=True/Programmed
			ListenerSet/more Accepted=False/ListenersNotValid Programmed=False/ListenersNotValid
			ListenerSet/more#https ResolvedRefs=False/RefNotPermitted`,
		calls: []call{
			{url: "https://x.test/", cert: "other-client", want: "tls-a", serverCert: "second", saw: seen{Client: "client"}},
			{url: "https://x.test:444/", cert: "other-client", want: "refused"},
		},
		then: func(t *testing.T, f *fleet) {
			f.change(t, f.update(`
--- ReferenceGrant team/gateways
from: [{group: gateway.networking.k8s.io, kind: Gateway, namespace: default}]
to: [{group: "", kind: Secret, name: client}, {group: "", kind: ConfigMap}]
--- ReferenceGrant team/sets
from: [{group: gateway.networking.k8s.io, kind: ListenerSet, namespace: default}]
to: [{group: "", kind: Secret, name: site}]`))
			f.checkStatus(t, `
				Gateway/edge Accepted=True/ListenersNotValid Programmed=True listenerSets=1
				Gateway/edge#https ResolvedRefs=False/RefNotPermitted
				ListenerSet/more Accepted=True Programmed=True`)
			f.check(t, call{url: "https://x.test:444/", cert: "other-client", want: "tls-a"})
		},
	}}
}
