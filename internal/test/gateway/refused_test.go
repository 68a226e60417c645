package gateway

import (
	"strings"
	"testing"
)

// TestRefused covers documents that match their schema, but that Envoy would reject or that would
// not do what they say.
func TestRefused(t *testing.T) {
	rule := func(text string) string { return "--- HTTPRoute x\nrules: [{to: a, " + text + "}]" }
	requestHeaders := func(text string) string {
		return rule("filters: [{type: RequestHeaderModifier, requestHeaderModifier: {" + text + "}}]")
	}
	fullPath := func(path string) string {
		return rule("filters: [{type: URLRewrite, urlRewrite: {path: {type: ReplaceFullPath, replaceFullPath: " + path + "}}}]")
	}
	annotated := func(annotation string) string {
		return "--- Gateway x\nmetadata: {annotations: {" + annotation + "}}\nlisteners: [{name: http, port: 81, protocol: HTTP}]"
	}
	f := newFleet(t, "refused", nil)
	for _, c := range []struct{ documents, want string }{
		{requestHeaders("set: [{name: Host, value: y.test}]"), "URLRewrite"},
		{requestHeaders("remove: [host]"), "remove[0]"},
		{requestHeaders(`remove: [":path"]`), "remove[0]"},
		{requestHeaders(`remove: [""]`), "remove[0]"},
		{requestHeaders(`set: [{name: A, value: "b\r\nC: d"}]`), "set[0]"},
		{requestHeaders(`add: [{name: A, value: "b\0"}]`), "add[0]"},
		{rule("filters: [{type: ResponseHeaderModifier, responseHeaderModifier: {set: [{name: Host, value: y}]}}]"), "set[0]"},
		{fullPath(`"/a\r\nB: c"`), "replaceFullPath"},
		{fullPath(`"/a b"`), "replaceFullPath"},
		{fullPath(`relative`), "replaceFullPath"},
		{rule(`matches: [{path: {type: RegularExpression, value: "/("}}]`), "matches[0].path"},
		{rule(`matches: [{headers: [{type: RegularExpression, name: A, value: '.{500}'}]}]`), "too complex"},
		{rule(`matches: [{path: {type: RegularExpression, value: '/\p{ASCII}+'}}]`), "Unicode"},
		{rule(`matches: [{path: {type: RegularExpression, value: '/\\\x{100}'}}]`), "Unicode"},
		{rule(`matches: [{path: {type: RegularExpression, value: '/\400'}}]`), "Unicode"},
		{rule(`matches: [{path: {type: RegularExpression, value: '/[\xe9-ü]'}}]`), "several bytes"},
		{requestHeaders(`set: [{name: A, value: "%PER_REQUEST_STATE(a)%"}]`), "set[0]"},
		{rule(`matches: [{queryParams: [{type: RegularExpression, name: a, value: "(?<=x)"}]}]`), "queryParams[0]"},
		{rule("filters: [{type: ExtensionRef, extensionRef: {group: ecp.internal, kind: Filter, name: missing}}]"), "missing"},
		{"--- HTTPRoute x\nrules: [{backendRefs: [{name: a, port: 80}, {name: a, port: 81}]}]", "ecp.internal/endpoints"},
		{"--- HTTPRoute x\nrules: [{backendRefs: [{name: a, namespace: team, port: 80}]}]", "RefNotPermitted"},
		{"--- HTTPRoute x\nparentRefs: [{name: missing}]\nrules: [{to: a}]", "missing"},
		{"--- ListenerSet x\nparentRef: {name: edge}\nlisteners: [{name: a, port: 81, protocol: HTTP}]", "allowedListeners"},
		{"--- Gateway x\nlisteners: [{name: http, port: 80, protocol: HTTP, hostname: x.test}]", "address_conflict"},
		{"--- Gateway x\nlisteners: [{name: a, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: missing}]}}]", "missing"},
		{"--- Gateway x\nlisteners: [{name: http, port: 65000, protocol: HTTP}]", "65535"},
		{annotated("ecp.internal/port-offset: '11999'"), "address_conflict"},
		{annotated("ecp.internal/bind: localhost"), "ecp.internal/bind"},
		{annotated("ecp.internal/trusted-hops: many"), "ecp.internal/trusted-hops"},
		{annotated("ecp.internal/proxy-protocol: v3"), "ecp.internal/proxy-protocol"},
		{annotated("ecp.internal/access-log: access.log"), "ecp.internal/access-log"},
		{annotated("ecp.internal/access-log: otlp"), "needs a collector"},
		{annotated(`ecp.internal/tracing: "5"`), "needs a collector"},
		{annotated(`ecp.internal/tracing: "5%", ecp.internal/otlp: "a:1"`), "from 0 to 100"},
		{annotated(`ecp.internal/otlp: "http://a:1"`), "without a scheme"},
		{annotated(`ecp.internal/access-log: stdout, ecp.internal/access-log-format: "%STATUS%"`), "%STATUS% is not"},
		{annotated(`ecp.internal/access-log: json, ecp.internal/access-log-format: "%DURATION%"`), "must be a JSON object"},
		{annotated("ecp.internal/request-log: failed"), "ecp.internal/request-log"},
		{annotated("ecp.internal/allow: everything"), "ecp.internal/allow"},
		{annotated("ecp.internal/bnd: 127.0.0.1"), "ecp.internal/bnd"},
		{rule("") + "\nmetadata: {annotations: {ecp.internal/bind: 127.0.0.1}}", "ecp.internal/bind"},
		{rule("") + "\n--- Service a\nmetadata: {annotations: {ecp.internal/addresses: 127.0.0.1}}", "ecp.internal/addresses"},
		{rule("") + "\n--- Service a\nmetadata: {annotations: {ecp.internal/endpoints: web}}", "ecp.internal/endpoints"},
	} {
		if _, refusal := f.dryRun(t, httpGateway+c.documents); !strings.Contains(refusal, c.want) {
			t.Errorf("%s\nrefusal %q does not mention %s", c.documents, refusal, c.want)
		}
	}
}
