package gateway

import "testing"

func TestGRPCRoute(t *testing.T) { run(t, grpcScenarios()) }

func grpcScenarios() []scenario {
	return []scenario{{
		name: "matches",
		documents: webGateway + `
--- GRPCRoute app
parentRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: edge, sectionName: http, port: 80}, {name: edge, sectionName: https}]
hostnames: [api.test, "*.api.test"]
rules:
- {name: add, matches: [{method: {type: Exact, service: shop.Cart, method: Add}}], to: a}
- {matches: [{method: {service: shop.Stock}}, {method: {method: Ping}}], to: b}
- {matches: [{method: {type: RegularExpression, service: 'shop\.v[0-9]\.Pay|bank', method: Get.*|List}}], to: c}
- {matches: [{method: {type: RegularExpression, method: "^Watch$"}}], to: c}
- {matches: [{headers: [{type: Exact, name: X-Plan, value: gold}, {name: x-zone, value: eu}]}], to: a}
- {matches: [{headers: [{type: RegularExpression, name: x-plan, value: "tier-[0-9]"}]}], to: b}`,
		calls: []call{
			{url: "grpc://api.test/shop.Cart/Add", want: "a", saw: seen{Proto: "HTTP/2.0"}},
			{url: "grpcs://api.test/shop.Cart/Add", want: "a"},
			{url: "grpc://eu.west.api.test:80/shop.Cart/Add", want: "a"},
			{url: "grpc://other.test/shop.Cart/Add", want: "Unimplemented"},
			{url: "grpc://api.test/shop.Cart/AddAll", want: "Unimplemented"},
			{url: "grpc://api.test/shopXCart/Add", want: "Unimplemented"},
			{url: "grpc://api.test/shop.Stock/Any", want: "b"},
			{url: "grpc://api.test/shop.Stocks/Any", want: "Unimplemented"},
			{url: "grpc://api.test/any.Service/Ping", want: "b"},
			{url: "grpc://api.test/any.Service/Pings", want: "Unimplemented"},
			{url: "grpc://api.test/shop.v2.Pay/GetBill", want: "c"},
			{url: "grpc://api.test/bank/List", want: "c"},
			{url: "grpc://api.test/shop.v2.Pay/Refund", want: "Unimplemented"},
			{url: "grpc://api.test/any.Service/Watch", want: "c"},
			{url: "grpc://api.test/s/M", header: headers{"x-plan: gold", "x-zone: eu"}, want: "a"},
			{url: "grpc://api.test/s/M", header: headers{"x-plan: gold"}, want: "Unimplemented"},
			{url: "grpc://api.test/s/M", header: headers{"x-plan: tier-2"}, want: "b"},
		},
	}, {
		// The rules are listed from the lowest precedence to the highest.
		name: "precedence",
		documents: httpGateway + `
--- GRPCRoute app
rules:
- to: a
- {matches: [{headers: [{name: h, value: "1"}]}], to: b}
- {matches: [{method: {method: AVeryLongMethodName}}], to: c}
- {matches: [{method: {service: s}}], to: a}
- {matches: [{method: {service: s}, headers: [{name: h, value: "1"}]}], to: b}
- {matches: [{method: {service: s, method: M}}], to: c}`,
		calls: []call{
			{url: "grpc://x.test/t/M", want: "a"},
			{url: "grpc://x.test/t/M", header: headers{"h: 1"}, want: "b"},
			{url: "grpc://x.test/t/AVeryLongMethodName", header: headers{"h: 1"}, want: "c"},
			{url: "grpc://x.test/s/AVeryLongMethodName", want: "a"},
			{url: "grpc://x.test/s/N", header: headers{"h: 1"}, want: "b"},
			{url: "grpc://x.test/s/M", header: headers{"h: 1"}, want: "c"},
		},
	}, {
		name: "filters",
		documents: httpGateway + `
--- GRPCRoute app
rules:
- to: a
  filters:
  - type: RequestHeaderModifier
    requestHeaderModifier: {set: [{name: x-set, value: 100%}], add: [{name: x-add, value: added}], remove: [x-remove]}
  - {type: ResponseHeaderModifier, responseHeaderModifier: {set: [{name: x-out, value: rule}]}}
  - {type: RequestMirror, requestMirror: {backendRef: {name: b, port: 80}, percent: 100}}
- matches: [{method: {service: backend}}]
  backendRefs:
  - name: a
    port: 80
    filters:
    - {type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: x-set, value: backend}]}}
    - {type: ResponseHeaderModifier, responseHeaderModifier: {set: [{name: x-out, value: backend}]}}
    - {type: RequestMirror, requestMirror: {backendRef: {name: c, port: 80}, fraction: {numerator: 7, denominator: 7}}}`,
		calls: []call{
			{
				url: "grpc://x.test/s/M", header: headers{"x-set: own", "x-add: own", "x-remove: 1", "Test-Id: grpc mirror"}, want: "a",
				sawHeader: headers{"X-Set: 100%", "X-Add: own,added", "X-Remove"}, gotHeader: headers{"X-Out: rule"},
			},
			{
				url: "grpc://x.test/backend/M", header: headers{"Test-Id: grpc mirror"}, want: "a",
				sawHeader: headers{"X-Set: backend"}, gotHeader: headers{"X-Out: backend"},
			},
		},
		then: func(t *testing.T, _ *fleet) {
			awaitRequest(t, "b", "grpc mirror")
			awaitRequest(t, "c", "grpc mirror")
		},
	}, {
		name: "weights and invalid backends", kubernetes: true,
		documents: httpGateway + services("a", "b", "c") + `
--- GRPCRoute app
rules:
- backendRefs: [{name: a, port: 80, weight: 2}, {name: b, port: 80}, {name: c, port: 80, weight: 0}, {name: missing, port: 80}]
- {matches: [{method: {service: missing}}], to: missing}
- {matches: [{method: {service: none}}]}`,
		status: "GRPCRoute/app#0 Accepted=True ResolvedRefs=False/BackendNotFound",
		calls: []call{
			{url: "grpc://x.test/s/M", shares: map[string]int{"a": 50, "b": 25, "Unavailable": 25}},
			{url: "grpc://x.test/missing/M", want: "Unavailable"},
			{url: "grpc://x.test/none/M", want: "Unavailable"},
		},
	}, {
		name: "only gRPC and gRPC-Web match",
		documents: `
--- Gateway edge
listeners: [{name: http, port: 80, protocol: HTTP, allowedRoutes: {namespaces: {from: All}}}]
--- HTTPRoute rest
metadata: {creationTimestamp: "2020-01-01T00:00:00Z"}
rules: [{to: a}]
--- GRPCRoute team/rpc
rules:
- to: a
  matches:
  - method: {service: api}
  - method: {service: shop, method: Add}
  - method: {method: Ping}
  - method: {type: RegularExpression, service: "v[0-9]"}
  - headers: [{name: x-plan, value: gold}]
--- GRPCRoute team/all
hostnames: [all.test]
rules: [{to: a}]`,
		then: func(t *testing.T, f *fleet) {
			const plan = "X-Plan: gold"
			for target, extra := range map[string]headers{
				"x.test/api/users": nil, "x.test/shop/Add": nil, "x.test/s/Ping": nil, "x.test/v1/M": nil, "x.test/s/M": {plan}, "all.test/s/M": nil,
			} {
				send := func(method, want string, header ...string) {
					f.check(t, call{url: "http://" + target, method: method, header: append(header, extra...), want: want})
				}
				f.check(t, call{url: "grpc://" + target, header: extra, want: "b"}) // the endpoints team/a
				for _, suffix := range []string{"+proto", "-web", "-web+proto", "-web-text"} {
					send("POST", "b", "Content-Type: application/grpc"+suffix)
				}
				send("GET", "a")
				send("POST", "a", "Content-Type: application/json")
				extra = headers{"Origin: https://app.test", "Access-Control-Request-Method: POST"}
				send("OPTIONS", "b", "Access-Control-Request-Headers: content-type,x-grpc-web,x-plan")
				send("OPTIONS", "a", "Access-Control-Request-Headers: content-type,x-plan")
			}
			f.configured(t, "dynamic_route_configs", `"idle_timeout": "3600s"`)
		},
	}, {
		name: "one Service behind both kinds of route",
		documents: httpGateway + `
--- GRPCRoute api
hostnames: [api.test]
rules: [{to: a}]
--- HTTPRoute web
hostnames: [web.test]
rules: [{to: a}]`,
		status: "Gateway/edge#http routes=2",
		calls: []call{
			{url: "grpc://api.test/s/M", want: "a"},
			{url: "http://web.test/", want: "a", saw: seen{Proto: "HTTP/1.1"}},
		},
	}}
}
