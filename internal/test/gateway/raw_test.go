package gateway

import (
	"fmt"
	"strings"
	"testing"
)

func TestRawReferences(t *testing.T) { run(t, rawScenarios()) }

// luaFilter returns a raw filter that appends its name to the request header X-Filters.
func luaFilter(name string) string {
	return fmt.Sprintf(`
--- raw
"@type": type.googleapis.com/envoy.config.core.v3.TypedExtensionConfig
name: %[1]s
typed_config:
  "@type": type.googleapis.com/envoy.extensions.filters.http.lua.v3.Lua
  default_source_code: {inline_string: 'function envoy_on_request(h) h:headers():add("x-filters", "%[1]s") end'}
`, name)
}

const denyFilter = `
--- raw
"@type": type.googleapis.com/envoy.config.core.v3.TypedExtensionConfig
name: deny
typed_config: {"@type": type.googleapis.com/envoy.extensions.filters.http.rbac.v3.RBAC, rules: {}}
`

func rawScenarios() []scenario {
	filter := func(name string) string {
		return "{type: ExtensionRef, extensionRef: {group: ecp.internal, kind: Filter, name: " + name + "}}"
	}
	return []scenario{{
		name: "clusters",
		documents: `
--- raw
"@type": type.googleapis.com/envoy.config.cluster.v3.Cluster
name: legacy
load_assignment:
  cluster_name: legacy
  endpoints: [{lb_endpoints: [{endpoint: {address: {socket_address: {address: 127.0.0.1, port_value: <port of c>}}}}]}]
--- Gateway edge
listeners: [{name: http, port: 80, protocol: HTTP}, {name: tcp, port: 81, protocol: TCP}, {name: udp, port: 53, protocol: UDP}]
--- HTTPRoute app
rules:
- backendRefs: [{group: ecp.internal, kind: Cluster, name: legacy}]
- matches: [{path: {value: /mirror}}]
  to: a
  filters: [{type: RequestMirror, requestMirror: {backendRef: {group: ecp.internal, kind: Cluster, name: legacy}}}]
--- TCPRoute app
rules: [{backendRefs: [{group: ecp.internal, kind: Cluster, name: legacy}]}]
--- UDPRoute app
rules: [{backendRefs: [{group: ecp.internal, kind: Cluster, name: legacy}]}]`,
		calls: []call{
			{url: "http://x.test/", want: "c"},
			{url: "http://x.test/mirror", header: headers{"Test-Id: raw mirror"}, want: "a"},
			{url: "http://x.test:81/", want: "c"},
		},
		then: func(t *testing.T, f *fleet) {
			awaitRequest(t, "c", "raw mirror")
			f.checkUDP(t, 53, "c")
		},
	}, {
		name: "filters run per route, in name order",
		documents: webGateway + luaFilter("one") + luaFilter("two") + denyFilter + `
--- HTTPRoute app
hostnames: [x.test]
rules:
- to: a
- {matches: [{path: {value: /one}}], to: a, filters: [` + filter("one") + `]}
- {matches: [{path: {value: /both}}], to: a, filters: [` + filter("two") + `, ` + filter("one") + `]}
- {matches: [{path: {value: /deny}}], to: a, filters: [` + filter("deny") + `]}
- {matches: [{path: {value: /redirect}}], filters: [` + filter("deny") + `, {type: RequestRedirect, requestRedirect: {port: 81}}]}
- matches: [{path: {value: /backend}}]
  backendRefs: [{name: a, port: 80}, {name: b, port: 80, filters: [` + filter("deny") + `]}]
--- GRPCRoute app
hostnames: [grpc.test]
rules:
- {to: a, filters: [` + filter("deny") + `]}
- {matches: [{method: {service: backend}}], backendRefs: [{name: a, port: 80, filters: [` + filter("two") + `]}]}`,
		calls: []call{
			{url: "http://x.test/", want: "a", sawHeader: headers{"X-Filters"}},
			{url: "http://x.test/one", want: "a", sawHeader: headers{"X-Filters: one"}},
			{url: "https://x.test/both", want: "a", sawHeader: headers{"X-Filters: one,two"}},
			{url: "ws://x.test/one", want: "a", sawHeader: headers{"X-Filters: one"}},
			{url: "http://x.test/deny", want: "403"},
			{url: "ws://x.test/deny", want: "403"},
			{url: "http://x.test/redirect", want: "403"},
			{url: "http://x.test/backend", shares: map[string]int{"a": 50, "403": 50}},
			{url: "grpc://grpc.test/s/M", want: "PermissionDenied"},
			{url: "grpc://grpc.test/backend/M", want: "a", sawHeader: headers{"X-Filters: two"}},
		},
	}, {
		name: "the suggested alternative to sessionPersistence",
		documents: httpGateway + `
--- raw
"@type": type.googleapis.com/envoy.config.core.v3.TypedExtensionConfig
name: sticky
typed_config:
  "@type": type.googleapis.com/envoy.extensions.filters.http.stateful_session.v3.StatefulSession
  session_state:
    name: envoy.http.stateful_session.cookie
    typed_config: {"@type": type.googleapis.com/envoy.extensions.http.stateful_session.cookie.v3.CookieBasedSessionState, cookie: {name: s}}
--- Service both
metadata: {annotations: {ecp.internal/addresses: "127.0.0.1:<port of a>,127.0.0.1:<port of b>"}}
--- HTTPRoute app
rules: [{to: both, filters: [` + filter("sticky") + `]}]`,
		then: func(t *testing.T, f *fleet) {
			first := f.send(t.Context(), call{url: "http://x.test/"})
			cookie, _, _ := strings.Cut(first.header.Get("Set-Cookie"), ";")
			if cookie == "" {
				t.Fatalf("the response has no cookie: %+v", first)
			}
			for range 10 {
				f.check(t, call{url: "http://x.test/", header: headers{"Cookie: " + cookie}, want: first.outcome})
			}
		},
	}, {
		name: "missing resources fail closed", kubernetes: true,
		documents: httpGateway + services("a") + `
--- HTTPRoute cluster
rules: [{matches: [{path: {value: /cluster}}], backendRefs: [{group: ecp.internal, kind: Cluster, name: missing}]}]
--- HTTPRoute filter
rules:
- to: a
- {matches: [{path: {value: /rule}}], to: a, filters: [` + filter("deny") + `]}
- {matches: [{path: {value: /backend}}], backendRefs: [{name: a, port: 80, filters: [` + filter("deny") + `]}]}`,
		status: `
			HTTPRoute/cluster#0 ResolvedRefs=False
			HTTPRoute/filter#0 ResolvedRefs=False`,
		calls: []call{
			{url: "http://x.test/", want: "a"},
			{url: "http://x.test/cluster", want: "500"},
			{url: "http://x.test/rule", want: "500"},
			{url: "http://x.test/backend", want: "500"},
		},
	}}
}
