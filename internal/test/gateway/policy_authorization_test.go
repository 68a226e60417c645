//go:build full

package gateway

import (
	"testing"

	"github.com/golang-jwt/jwt/v5"
)

// allowOnly returns the spec of a SecurityPolicy that admits one client address.
func allowOnly(address string) string {
	return "authorization: {rules: [{action: Allow, principal: {clientCIDRs: [" + address + "/32]}}]}"
}

func (policies) Authorization() []scenario {
	return []scenario{{
		name: "addresses",
		documents: webGateway + routeWith("SecurityPolicy", "allow", `authorization:
  rules:
  - {name: printer, action: Deny, principal: {clientCIDRs: [127.0.0.9/32]}}
  - {action: Allow, principal: {clientCIDRs: ["2001:db8::/32", 127.0.0.9/29]}}`) +
			routeWith("SecurityPolicy", "deny", "authorization: {defaultAction: Allow, rules: [{action: Deny, principal: {clientCIDRs: [127.0.0.9/32]}}]}") +
			routeWith("SecurityPolicy", "closed", "authorization: {}"),
		calls: []call{
			{url: "http://allow.test/", want: "403"},
			{url: "http://allow.test/", header: headers{"X-Forwarded-For: 127.0.0.10"}, want: "403"},
			{url: "http://allow.test/", from: "127.0.0.9", want: "403"},
			{url: "https://allow.test/", from: "127.0.0.10", want: "a"},
			{url: "wss://allow.test/", want: "403"},
			{url: "http://deny.test/", want: "a"},
			{url: "http://deny.test/", from: "127.0.0.9", want: "403"},
			{url: "http://closed.test/", want: "403"},
		},
		refused: []refusal{
			{routeWith("SecurityPolicy", "x", allowOnly("example.com")), "clientCIDRs[0]"},
			{routeWith("SecurityPolicy", "x", "authorization: {rules: [{action: Deny, principal: {jwt: {provider: p, scopes: [s]}}}]}"), "no provider named"},
		},
	}, {
		name: "tokens", setup: serveJWKS,
		documents: httpGateway + routeWith("SecurityPolicy", "api", `jwt:
  providers: [{name: corp, remoteJWKS: {uri: "https://jwks.test/", backendRefs: [{name: jwks, port: 80}]}}]
authorization:
  rules:
  - {action: Allow, principal: {jwt: {provider: corp, claims: [{name: org.role, values: [admin, owner]}]}}}
  - {action: Allow, principal: {jwt: {provider: corp, scopes: [read, write]}}}
  - action: Allow
    principal: {clientCIDRs: [127.0.0.9/32], jwt: {provider: corp, claims: [{name: groups, valueType: StringArray, values: [ops]}]}}`),
		await: []call{{url: "http://api.test/", header: bearer(jwt.MapClaims{"org": map[string]any{"role": "owner"}}), want: "a"}},
		calls: []call{
			{url: "http://api.test/", want: "401"},
			{url: "http://api.test/", header: bearer(jwt.MapClaims{"org": map[string]any{"role": "guest"}}), want: "403"},
			{url: "http://api.test/", header: bearer(jwt.MapClaims{"scope": "write other read"}), want: "a"},
			{url: "http://api.test/", header: bearer(jwt.MapClaims{"scp": []string{"write", "read"}}), want: "a"},
			{url: "http://api.test/", header: bearer(jwt.MapClaims{"scope": "read"}), want: "403"},
			{url: "http://api.test/", header: bearer(jwt.MapClaims{"groups": []string{"dev", "ops"}}), from: "127.0.0.9", want: "a"},
			{url: "http://api.test/", header: bearer(jwt.MapClaims{"groups": []string{"dev", "ops"}}), want: "403"},
		},
	}, {
		name: "connections", kubernetes: true,
		documents: services("a") + `
--- Gateway edge
listeners:
- {name: inherits, port: 81, protocol: TCP}
- {name: own, port: 82, protocol: TCP}
- {name: invalid, port: 83, protocol: TCP}
- {name: tls, port: 443, protocol: TLS, tls: {mode: Terminate, certificateRefs: [{name: site}]}}
--- TCPRoute inherits
parentRefs: [{name: edge, sectionName: inherits}, {name: edge, sectionName: invalid}]
rules: [{to: a}]
--- TCPRoute own
parentRefs: [{name: edge, sectionName: own}]
rules: [{name: only, to: a}]
--- TLSRoute tls
hostnames: [x.test]
rules: [{to: a}]
--- SecurityPolicy all
` + allowOnly("127.0.0.9") + `
--- SecurityPolicy own
target: TCPRoute/own#only TLSRoute/tls
` + allowOnly("127.0.0.10") + `
--- SecurityPolicy invalid
target: Gateway/edge#invalid
` + allowOnly("nobody"),
		calls: []call{
			{url: "http://x.test:81/", from: "127.0.0.9", want: "a"},
			{url: "http://x.test:81/", want: "refused"},
			{url: "http://x.test:82/", from: "127.0.0.9", want: "refused"},
			{url: "http://x.test:82/", from: "127.0.0.10", want: "a"},
			{url: "http://x.test:83/", from: "127.0.0.9", want: "refused"},
			{url: "https://x.test/", from: "127.0.0.10", want: "a"},
			{url: "https://x.test/", want: "refused"},
		},
	}, {
		name:  "logins cannot protect connections",
		setup: func(t *testing.T, _ *fleet) { putKeyed(t, "tcp-users", ".htpasswd", htpasswdLine("ann", "one")) },
		documents: `
--- Gateway edge
listeners: [{name: tcp, port: 81, protocol: TCP}]
--- TCPRoute db
rules: [{to: a}]
--- SecurityPolicy all
basicAuth: {users: {name: tcp-users}}`,
		warnings: []string{"does not protect listener tcp"},
		calls:    []call{{url: "http://x.test:81/", want: "a"}},
		refused:  []refusal{{"--- SecurityPolicy db\ntarget: TCPRoute/db\nbasicAuth: {users: {name: tcp-users}}", "cannot protect a TCPRoute"}},
	}}
}

func (policies) CORS() []scenario {
	preflight := func(origin string) headers { return headers{"Origin: " + origin, "Access-Control-Request-Method: PUT"} }
	return []scenario{{
		name: "preflight requests need no login",
		documents: httpGateway + `
--- HTTPRoute api
rules:
- {matches: [{method: PUT}], to: a}
- {matches: [{path: {value: /own}}], to: b, filters: [{type: CORS, cors: {allowOrigins: ["https://own.test"]}}]}
--- SecurityPolicy api
` + allowOnly("127.0.0.9") + `
cors:
  allowOrigins: ["https://*.app.test"]
  allowMethods: [PUT]
  allowHeaders: [X-In]
  exposeHeaders: [X-Out]
  maxAge: 2m
  allowCredentials: true`,
		calls: []call{
			{url: "http://x.test/", method: "OPTIONS", header: preflight("https://a.app.test"), want: "200", gotHeader: headers{
				"Access-Control-Allow-Origin: https://a.app.test", "Access-Control-Allow-Methods: PUT", "Access-Control-Allow-Headers: X-In",
				"Access-Control-Max-Age: 120", "Access-Control-Allow-Credentials: true",
			}},
			{url: "http://x.test/", method: "OPTIONS", header: preflight("https://other.test"), want: "200", gotHeader: headers{"Access-Control-Allow-Origin"}},
			{url: "http://x.test/", method: "PUT", header: preflight("https://a.app.test"), want: "403"},
			{url: "http://x.test/", method: "PUT", header: headers{"Origin: https://a.app.test"}, from: "127.0.0.9", want: "a", gotHeader: headers{
				"Access-Control-Expose-Headers: X-Out", "Vary: Origin",
			}},
			{url: "http://x.test/own", header: headers{"Origin: https://own.test"}, from: "127.0.0.9", want: "b", gotHeader: headers{
				"Access-Control-Allow-Origin: https://own.test", "Vary: Origin",
			}},
		},
	}}
}
