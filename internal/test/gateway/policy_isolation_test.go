//go:build full

package gateway

import (
	"fmt"
	"strings"
	"testing"
)

func (policies) BrokenTargets() []scenario {
	return []scenario{{
		name: "listeners", kubernetes: true,
		documents: services("a") + `
--- Gateway edge
listeners:
- {name: wild, port: 443, hostname: "*.x.test", protocol: ` + httpsProtocol + `}
- {name: admin, port: 443, hostname: admin.x.test, protocol: HTTPS, tls: {certificateRefs: [{name: missing}]}}
- {name: open, port: 443, hostname: open.x.test, protocol: HTTPS, tls: {certificateRefs: [{name: missing}]}}
--- HTTPRoute all
hostnames: ["*.x.test", admin.x.test]
rules: [{to: a}]
--- SecurityPolicy admin
target: Gateway/edge#admin
authorization: {defaultAction: Deny}`,
		calls: []call{
			{url: "https://admin.x.test/", want: "refused"},
			{url: "https://www.x.test/", host: "admin.x.test", want: "421"},
			{url: "https://www.x.test/", want: "a"},
			{url: "https://open.x.test/", want: "a"},
		},
	}, {
		name: "regular expressions and error pages", kubernetes: true,
		documents: services("a") + httpGateway + `
--- HTTPRoute all
rules: [{to: a}]
--- HTTPRoute admin
rules: [{matches: [{path: {type: RegularExpression, value: "/admin/(?!public).*"}}], to: a}]
--- GRPCRoute admin
rules: [{matches: [{method: {type: RegularExpression, service: "Admin(?!x)"}}], to: a}]
--- SecurityPolicy admin
target: admin GRPCRoute/admin
authorization: {defaultAction: Deny}` + routeWith("BackendTrafficPolicy", "limited", `requestBuffer: {limit: 1Ki}
responseOverride:
- match: {statusCodes: [{value: 413}]}
  response: {body: {type: ValueRef, valueRef: {group: "", kind: ConfigMap, name: missing}}}`),
		status: "HTTPRoute/admin#0 Accepted=False\nBackendTrafficPolicy/limited#0 Accepted=False/Invalid",
		calls: []call{
			{url: "http://x.test/admin/users", want: "403"},
			{url: "http://x.test/Admin/Get", header: headers{"Content-Type: application/grpc-web"}, want: "403"},
			{url: "http://x.test/other", want: "a"},
			{url: "http://limited.test/", method: "POST", body: 2 << 10, want: "413"},
		},
	}}
}

func (policies) Newcomers() []scenario {
	const owner = `
--- Gateway edge
allowedListeners: {namespaces: {from: All}}
listeners:
- {name: http, port: 80, protocol: HTTP, allowedRoutes: {namespaces: {from: All}}}
- {name: https, port: 443, protocol: ` + httpsProtocol + `}
`
	// The second policy would use whatever the first one leaves of the limit on credentials.
	greedy := func(name string) string {
		return fmt.Sprintf("\n--- HTTPRoute alien/%s\nhostnames: [%[1]s.test]\nrules: [{}]\n--- SecurityPolicy alien/%[1]s\ntarget: %[1]s\n"+
			"apiKeyAuth: {extractFrom: [{headers: [Key]}], credentialRefs: [%s]}", name, strings.Repeat("{name: "+name+"}, ", 64))
	}
	return []scenario{{
		name: "ports", kubernetes: true,
		documents: services("a") + owner + `
--- HTTPRoute shop
hostnames: [shop.test]
rules: [{to: a}]
--- ClientTrafficPolicy clients
target: Gateway/edge#http Gateway/edge#https
clientIPDetection: {xForwardedFor: {numTrustedHops: 1}}
http3: {}
--- ListenerSet team/web
parentRef: {name: edge, namespace: default}
listeners: [{name: http, port: 80, protocol: HTTP, hostname: team.test}]
--- ListenerSet team/udp
parentRef: {name: edge, namespace: default}
listeners: [{name: quic, port: 443, protocol: UDP}, {name: dns, port: 53, protocol: UDP}]` + onlyOffice,
		status: `
			ClientTrafficPolicy/clients#0 Accepted=True
			Gateway/edge listenerSets=1
			Gateway/edge#https ecp.internal/HTTP3=True
			ListenerSet/team/web Accepted=False/ListenersNotValid
			ListenerSet/team/web#http Accepted=False Conflicted=True/ProtocolConflict
			ListenerSet/team/udp#quic Accepted=False Conflicted=True/ProtocolConflict
			ListenerSet/team/udp#dns Accepted=True`,
		calls: []call{
			{url: "http://shop.test/", header: headers{"X-Forwarded-For: 192.0.2.7"}, want: "a"},
			{url: "https://shop.test/", header: headers{"X-Forwarded-For: 192.0.2.7"}, want: "a", gotHeader: headers{`Alt-Svc: h3=":443"; ma=86400`}},
			{url: "http://shop.test/", want: "403"},
		},
	}, {
		name: "credentials", kubernetes: true,
		setup: func(t *testing.T, _ *fleet) {
			putKeyed(t, "alien/large", "a", strings.Repeat("k", 520<<10))
			putKeyed(t, "alien/small", "a", "key", "b", strings.Repeat("k", 9<<10))
			putKeyed(t, "shop-users", ".htpasswd", htpasswdLine("ann", "one")+strings.Repeat("# comment\n", 1<<10))
		},
		documents: services("a") + owner + routeWith("SecurityPolicy", "shop", "basicAuth: {users: {name: shop-users}}") + greedy("large") + greedy("small"),
		calls: []call{
			{url: "http://shop.test/", header: basicLogin("ann", "one"), want: "a"},
			{url: "http://small.test/", header: headers{"Key: key"}, want: "500"}, // admitted, to a rule without backends
			{url: "http://small.test/", header: headers{"Key: wrong"}, want: "401"},
		},
	}}
}
