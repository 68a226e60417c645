package gateway

import (
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
)

func TestGateway(t *testing.T) { run(t, gatewayScenarios()) }

func gatewayScenarios() []scenario {
	return []scenario{{
		name: "no routes", documents: webGateway,
		status: `
			Gateway/edge       Accepted=True/Accepted Programmed=True/Programmed ResolvedRefs=True/ResolvedRefs listenerSets=0
			Gateway/edge#http  Accepted=True/Accepted Programmed=True/Programmed ResolvedRefs=True/ResolvedRefs routes=0
			Gateway/edge#https Accepted=True/Accepted Programmed=True/Programmed kinds=GRPCRoute,HTTPRoute`,
		calls: []call{{url: "http://shop.test/", want: "404"}, {url: "https://shop.test/", want: "404", serverCert: "site"}},
	}, {
		name: "a request uses only the most specific listener",
		documents: `
--- Gateway edge
listeners:
- {name: any, port: 80, protocol: HTTP}
- {name: wide, port: 80, protocol: HTTP, hostname: "*.shop.test"}
- {name: narrow, port: 80, protocol: HTTP, hostname: "*.eu.shop.test"}
- {name: exact, port: 80, protocol: HTTP, hostname: www.eu.shop.test}
- {name: unused, port: 80, protocol: HTTP, hostname: unused.shop.test}
--- HTTPRoute any
parentRefs: [{name: edge, sectionName: any}]
rules: [{matches: [{path: {value: /any}}], to: a}]
--- HTTPRoute intruder
parentRefs: [{name: edge, sectionName: any}]
hostnames: [own.test, "*.shop.test", www.eu.shop.test, x.eu.shop.test]
rules: [{matches: [{path: {value: /intruder}}], to: a}]
--- HTTPRoute wide
parentRefs: [{name: edge, sectionName: wide}]
rules: [{matches: [{path: {value: /wide}}], to: b}]
--- HTTPRoute narrow
parentRefs: [{name: edge, sectionName: narrow}]
hostnames: ["*.shop.test", www.eu.shop.test]
rules: [{matches: [{path: {value: /narrow}}], to: c}]
--- HTTPRoute exact
parentRefs: [{name: edge, sectionName: exact}]
rules: [{matches: [{path: {value: /exact}}], to: a}]`,
		warnings: []string{"*.shop.test on port 80, because listener wide", "www.eu.shop.test", "x.eu.shop.test", "narrow: the route gets no traffic"},
		calls: []call{
			{url: "http://shop.test/any", want: "a"},
			{url: "http://shop.test/wide", want: "404"},
			{url: "http://own.test/intruder", want: "a"},
			{url: "http://own.test/any", want: "a"},
			{url: "http://us.shop.test/wide", want: "b"},
			{url: "http://x.us.shop.test/wide", want: "b"},
			{url: "http://us.shop.test/any", want: "404"},
			{url: "http://us.shop.test/intruder", want: "404"},
			{url: "http://us.shop.test/narrow", want: "404"},
			{url: "http://x.eu.shop.test/narrow", want: "c"},
			{url: "http://x.eu.shop.test/wide", want: "404"},
			{url: "http://x.eu.shop.test/intruder", want: "404"},
			{url: "http://www.eu.shop.test/exact", want: "a"},
			{url: "http://www.eu.shop.test/narrow", want: "404"},
			{url: "http://www.eu.shop.test/intruder", want: "404"},
			{url: "http://unused.shop.test/wide", want: "404"},
			{url: "http://unused.shop.test/any", want: "404"},
		},
	}, {
		name: "parentRefs select listeners", kubernetes: true,
		documents: services("a", "b", "c") + `
--- Gateway edge
listeners:
- {name: one, port: 80, protocol: HTTP, hostname: one.test}
- {name: two, port: 8080, protocol: HTTP, hostname: one.test}
- {name: three, port: 8080, protocol: HTTP, hostname: three.test}
--- Gateway internal
listeners: [{name: http, port: 81, protocol: HTTP}]
--- HTTPRoute by-port
parentRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: edge, port: 8080}]
rules: [{matches: [{path: {value: /port}}], to: a}]
--- HTTPRoute by-both
parentRefs: [{name: edge, port: 8080, sectionName: three}]
rules: [{matches: [{path: {value: /both}}], to: b}]
--- HTTPRoute two-gateways
parentRefs: [{name: edge, sectionName: one}, {name: internal}]
rules: [{matches: [{path: {value: /shared}}], to: c}]
--- HTTPRoute wrong-port
parentRefs: [{name: edge, port: 82}]
rules: [{to: a}]
--- HTTPRoute wrong-section
parentRefs: [{name: edge, sectionName: four}]
rules: [{to: a}]
--- HTTPRoute section-on-another-port
parentRefs: [{name: edge, sectionName: one, port: 8080}]
rules: [{to: a}]
--- HTTPRoute wrong-host
hostnames: [four.test, "*.one.test"]
rules: [{to: a}]
--- HTTPRoute foreign-parent
parentRefs: [{group: example.test, kind: Gateway, name: edge}, {group: "", kind: Service, name: edge}]
rules: [{to: a}]`,
		status: `
			Gateway/edge#one routes=1
			Gateway/edge#two routes=1
			Gateway/edge#three routes=2
			HTTPRoute/two-gateways parents=2
			HTTPRoute/two-gateways#1 Accepted=True/Accepted ResolvedRefs=True/ResolvedRefs
			HTTPRoute/wrong-port#0 Accepted=False/NoMatchingParent ResolvedRefs=True
			HTTPRoute/wrong-section#0 Accepted=False/NoMatchingParent
			HTTPRoute/section-on-another-port#0 Accepted=False/NoMatchingParent
			HTTPRoute/wrong-host#0 Accepted=False/NoMatchingListenerHostname
			HTTPRoute/foreign-parent#0 !Accepted=True`,
		calls: []call{
			{url: "http://one.test:8080/port", want: "a"},
			{url: "http://three.test:8080/port", want: "a"},
			{url: "http://one.test/port", want: "404"},
			{url: "http://three.test:8080/both", want: "b"},
			{url: "http://one.test:8080/both", want: "404"},
			{url: "http://one.test/shared", want: "c"},
			{url: "http://any.test:81/shared", want: "c"},
			{url: "http://one.test:81/port", want: "404"},
			{url: "http://four.test/", want: "404"},
		},
	}, {
		name: "allowedRoutes", kubernetes: true,
		documents: services("a", "team/a") + `
--- Gateway edge
listeners:
- {name: same, port: 80, protocol: HTTP}
- {name: all, port: 81, protocol: HTTP, allowedRoutes: {namespaces: {from: All}}}
- {name: label, port: 82, protocol: HTTP, allowedRoutes: {namespaces: {from: Selector, selector: {matchLabels: {tier: web}}}}}
- name: by-name
  port: 83
  protocol: HTTP
  allowedRoutes:
    namespaces:
      from: Selector
      selector: {matchExpressions: [{key: kubernetes.io/metadata.name, operator: In, values: [default]}]}
- {name: grpc, port: 84, protocol: HTTP, allowedRoutes: {kinds: [{group: gateway.networking.k8s.io, kind: GRPCRoute}]}}
- {name: unknown, port: 85, protocol: HTTP, allowedRoutes: {kinds: [{kind: FTPRoute}, {group: example.test, kind: HTTPRoute}]}}
- {name: partly, port: 86, protocol: HTTP, allowedRoutes: {kinds: [{kind: TCPRoute}, {kind: HTTPRoute}]}}
--- Namespace team
metadata: {labels: {tier: web}}
--- HTTPRoute own
rules: [{matches: [{path: {value: /own}}], to: a}]
--- HTTPRoute team/guest
rules: [{matches: [{path: {value: /guest}}], to: a}]
--- HTTPRoute team/uninvited
parentRefs: [{name: edge, namespace: default, sectionName: same}]
rules: [{to: a}]
--- HTTPRoute wrong-kind
parentRefs: [{name: edge, sectionName: grpc}]
rules: [{to: a}]`,
		status: `
			Gateway/edge#same routes=1
			Gateway/edge#all routes=2
			Gateway/edge#label routes=1
			Gateway/edge#by-name routes=1
			Gateway/edge#grpc routes=0 kinds=GRPCRoute
			Gateway/edge#unknown routes=0 kinds= ResolvedRefs=False/InvalidRouteKinds
			Gateway/edge#partly routes=1 kinds=HTTPRoute ResolvedRefs=False/InvalidRouteKinds
			HTTPRoute/team/uninvited#0 Accepted=False/NotAllowedByListeners ResolvedRefs=True
			HTTPRoute/wrong-kind#0 Accepted=False/NotAllowedByListeners ResolvedRefs=True`,
		calls: []call{
			{url: "http://x.test/own", want: "a"},
			{url: "http://x.test/guest", want: "404"},
			{url: "http://x.test:81/guest", want: "b"},
			{url: "http://x.test:82/guest", want: "b"},
			{url: "http://x.test:82/own", want: "404"},
			{url: "http://x.test:83/own", want: "a"},
			{url: "http://x.test:83/guest", want: "404"},
			{url: "http://x.test:84/own", want: "404"},
			{url: "http://x.test:86/own", want: "a"},
		},
		then: func(t *testing.T, f *fleet) {
			f.change(t, f.update("--- Namespace team\nmetadata: {labels: {tier: batch}}"))
			f.check(t, call{url: "http://x.test:82/guest", want: "404"})
		},
	}, {
		name: "invalid listeners", kubernetes: true,
		documents: services("a") + `
--- Gateway edge
listeners:
- {name: good, port: 80, protocol: HTTP}
- {name: odd, port: 81, protocol: example.test/gopher}
- {name: http, port: 82, protocol: HTTP}
- {name: tcp, port: 82, protocol: TCP}
--- Gateway hopeless
listeners: [{name: odd, port: 83, protocol: GOPHER}]
--- Gateway parameters
infrastructure: {parametersRef: {group: example.test, kind: Tuning, name: fast}}
listeners: [{name: http, port: 84, protocol: HTTP}]
--- Gateway odd-address
addresses: [{type: example.test/pigeon, value: loft}]
listeners: [{name: http, port: 85, protocol: HTTP}]
--- Gateway any-address
addresses: [{type: IPAddress}]
infrastructure: {labels: {team: web}, annotations: {note: text}}
listeners: [{name: http, port: 86, protocol: HTTP}]
--- HTTPRoute app
parentRefs: [{name: edge}, {name: parameters}, {name: any-address}]
rules: [{to: a}]`,
		status: `
			Gateway/edge Accepted=True/ListenersNotValid Programmed=True
			Gateway/edge#good Accepted=True/Accepted !Conflicted=True
			Gateway/edge#odd Accepted=False/UnsupportedProtocol Programmed=False kinds= routes=0
			Gateway/edge#http Accepted=False Conflicted=True/ProtocolConflict
			Gateway/edge#tcp Accepted=False Conflicted=True/ProtocolConflict
			Gateway/hopeless Accepted=False/ListenersNotValid Programmed=False
			Gateway/parameters Accepted=False/InvalidParameters Programmed=False
			Gateway/odd-address Accepted=False/UnsupportedAddress
			Gateway/any-address Accepted=True/Accepted`,
		calls: []call{
			{url: "http://x.test/", want: "a"},
			{url: "http://x.test:82/", want: "refused"},
			{url: "http://x.test:84/", want: "refused"},
			{url: "http://x.test:86/", want: "a"},
		},
	}, {
		name: "the older of two Gateways keeps a port", kubernetes: true,
		documents: services("a", "b") + `
--- Gateway edge
metadata: {creationTimestamp: "2024-01-01T00:00:00Z"}
listeners: [{name: http, port: 80, protocol: HTTP, hostname: public.test}]
--- Gateway backoffice
metadata: {creationTimestamp: "2025-01-01T00:00:00Z"}
listeners: [{name: http, port: 80, protocol: HTTP, hostname: internal.test}]
--- HTTPRoute public
rules: [{to: a}]
--- HTTPRoute internal
parentRefs: [{name: backoffice}]
rules: [{to: b}]`,
		status: `
			Gateway/edge#http Accepted=True
			Gateway/backoffice#http Accepted=False/PortUnavailable`,
		calls: []call{{url: "http://public.test/", want: "a"}, {url: "http://internal.test/", want: "404"}},
	}, {
		name:      "listeners are added and removed",
		documents: httpGateway + "--- HTTPRoute app\nrules: [{to: a}]",
		then: func(t *testing.T, f *fleet) {
			f.change(t, f.update(webGateway))
			f.checkStatus(t, "Gateway/edge#https routes=1")
			f.check(t, call{url: "https://shop.test/", want: "a"}, call{url: "http://shop.test/", want: "a"})
			f.change(t, f.update(httpGateway))
			f.checkStatus(t, "Gateway/edge#https !routes=1")
			f.change(t, wire.ChangeSet{DeleteDocuments: []string{"HTTPRoute/default/app"}})
			f.check(t, call{url: "http://shop.test/", want: "404"})
		},
	}}
}
