package explain

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/gateway"
	"github.com/org/envoy-control-plane/internal/gateway/document"
)

func TestAgreesWithEnvoyOnDocuments(t *testing.T) {
	t.Parallel()
	validator := document.NewValidator()
	outcomes := compareSeeds(t, 20, 3, func(seed uint64, ports []int) scenario {
		g := newGenerator(seed)
		documents := g.documents(ports[0], ports[1], ports[2])
		s := scenario{seed: seed, source: strings.Join(documents, "\n---\n"), fleet: translate(t, validator, documents...)}
		for range 50 {
			which := []int{0, 0, 0, 0, 0, 1, 1, 1, 1, 2}[g.IntN(10)]
			in := g.request(which == 1 != g.chance(3), ports[which])
			if g.chance(5) {
				in.URL = fmt.Sprintf("http://shop.test:%d/.well-known/acme-challenge/%s", ports[0], g.pick("a-B_1", "a.b", "a?b", ""))
			}
			if g.chance(5) {
				in.Method = "LIST"
			}
			if g.chance(10) {
				in.Headers["x_real_ip"] = "one"
			}
			if in.Method == http.MethodOptions && g.chance(50) {
				in.Headers["access-control-request-headers"] = "x-grpc-web"
			}
			delete(in.Headers, "x-forwarded-proto") // behind a trusted hop, it would make the scheme depend on the client
			s.requests = append(s.requests, in)
		}
		return s
	})
	if outcomes[wire.ExplainUnknown] > 0 || outcomes[wire.ExplainForward] == 0 {
		t.Errorf("generated resources must be explainable: %v", outcomes)
	}
}

// TestGeneratedWeights checks the shares that the comparison with Envoy cannot observe.
func TestGeneratedWeights(t *testing.T) {
	t.Parallel()
	const rules = `parentRefs: [{name: gw}], rules: [{backendRefs: [
		{name: a, port: 80, weight: 5}, {name: x, namespace: closed, port: 80, weight: 1}, {name: b, port: 80, weight: 2}]}]`
	fleet := translate(t, document.NewValidator(),
		object("Gateway", "gw", `ecp.internal/port-offset: "10000", ecp.internal/proxy-protocol: "true", ecp.internal/access-log: stdout`,
			`gatewayClassName: any, listeners: [{name: http, protocol: HTTP, port: 80}, {name: tcp, protocol: TCP, port: 53},
				{name: udp, protocol: UDP, port: 53}]`),
		object("HTTPRoute", "r", "", rules), object("TCPRoute", "r", "", rules), object("UDPRoute", "r", "", rules))
	for url, want := range map[string]string{
		"http://a":      "HTTPRoute/default/r 0 [5 2] [{12.5 500 }]",
		"tcp://a:53":    "TCPRoute/default/r 0 [5 1 2] []",
		"udp://a:10053": "UDPRoute/default/r 0 [5 1 2] []",
	} {
		x := explainURL(t, fleet, wire.ExplainRequest{URL: url})
		var weights []uint32
		for _, b := range x.Backends {
			weights = append(weights, b.Weight)
		}
		if x.Rule == nil || fmt.Sprintf("%s %d %v %v", x.Document, *x.Rule, weights, x.OtherResponses) != want {
			t.Errorf("%s: got %+v, want %s", url, x, want)
		}
	}
}

// environment has the secret "cert" with an ACME name, and the raw filter "script".
type environment struct{}

func (environment) KeyedSecret(string) *gateway.KeyedSecret { return nil }

func (environment) HasSecret(name string) bool       { return name == "cert" }
func (environment) CertificateNames(string) []string { return nil }
func (environment) ChallengeNames(string) []string   { return []string{"shop.test"} }
func (environment) Thumbprint() string               { return "thumbprint" }
func (environment) HasCluster(string) bool           { return false }

func (environment) FilterType(name string) string {
	return map[string]string{"script": fsm.TypePrefix + "envoy.extensions.filters.http.lua.v3.Lua"}[name]
}

func translate(t *testing.T, validator *document.Validator, texts ...string) Fleet {
	t.Helper()
	in := gateway.Input{Environment: environment{}}
	resources := decodeResources(t, typed("config.core.v3.TypedExtensionConfig",
		"name: script, typed_config: "+typed("extensions.filters.http.lua.v3.Lua", "")))
	for _, text := range texts {
		raw, err := yaml.YAMLToJSON([]byte(text))
		must(t, err)
		doc, errs := validator.Admit(t.Context(), raw)
		if doc == nil {
			t.Fatalf("%v in %s", errs, text)
		}
		in.Documents = append(in.Documents, doc)
		resources = append(resources, &fsmpb.Resource{TypeUrl: fsm.TypeDocument, Name: doc.ID})
	}
	result, err := new(gateway.Translator).Translate(t.Context(), in)
	must(t, err)
	return fleetOf(t, slices.Concat(resources, result.Resources))
}

func object(kind, name, annotations, spec string) string {
	return fmt.Sprintf(`{apiVersion: gateway.networking.k8s.io/v1, kind: %s, metadata: {name: %s, annotations: {%s}}, spec: {%s}}`,
		kind, name, annotations, spec)
}

func (g *generator) documents(httpPort, tlsPort, tcpPort int) []string {
	listeners := []string{fmt.Sprintf("{name: tcp, protocol: TCP, port: %d}", tcpPort)}
	hostnames := func() []string {
		return g.some(1, 3, "", "", "hostname: shop.test, ", `hostname: "*.shop.test", `, `hostname: "*.test", `)
	}
	for _, hostname := range slices.Compact(slices.Sorted(slices.Values(hostnames()))) {
		listeners = append(listeners, fmt.Sprintf("{name: %s, %sprotocol: HTTP, port: %d}", g.name("l"), hostname, httpPort))
	}
	for _, hostname := range slices.Compact(slices.Sorted(slices.Values(hostnames()))) {
		listeners = append(listeners, fmt.Sprintf("{name: %s, %sprotocol: HTTPS, port: %d, tls: {certificateRefs: [{name: cert}]}}", g.name("l"), hostname, tlsPort))
	}
	listeners = append(listeners, fmt.Sprintf("{name: tls, hostname: shop.example, protocol: TLS, port: %d, tls: {%s}}",
		tlsPort, g.pick("mode: Passthrough", "mode: Terminate, certificateRefs: [{name: cert}]")))
	annotations := "ecp.internal/bind: 127.0.0.1, " + g.maybe(20, `ecp.internal/trusted-hops: "1"`) +
		g.maybe(30, `ecp.internal/allow: "escaped-slashes,repeated-slashes,underscores"`)
	documents := []string{object("Gateway", "gw", annotations, "gatewayClassName: any, listeners: ["+strings.Join(listeners, ", ")+"]")}
	if g.chance(40) {
		documents[0] = strings.Replace(documents[0], "metadata: {", `metadata: {labels: {ecp.internal/pass-through: "true"}, `, 1)
	}
	add := func(kind, hostnames, rules string) {
		documents = append(documents, object(kind, g.name("r"), "", "parentRefs: [{name: gw}], "+hostnames+"rules: ["+rules+"]"))
	}
	for range 2 + g.IntN(4) {
		add("HTTPRoute", g.maybe(50, "hostnames: [shop.test]", `hostnames: ["*.shop.test", blog.test]`, `hostnames: ["*.test"]`), g.repeat(1, 4, g.httpRule))
	}
	if g.chance(40) {
		add("GRPCRoute", "", "{"+g.maybe(80, "matches: [{method: {service: api}}]", "matches: [{method: {method: v1}}]",
			"matches: [{method: {type: RegularExpression, service: 'a.*', method: 'v[0-9]'}}]")+g.backendRefs(nil)+"}")
	}
	if g.chance(80) {
		add("TCPRoute", "", "{"+g.backendRefs(nil)+"}")
	}
	if g.chance(80) {
		add("TLSRoute", "hostnames: [shop.example], ", "{"+g.backendRefs(nil)+"}")
	}
	return documents
}

// backendRefs includes invalid backends, for which there is no ReferenceGrant.
func (g *generator) backendRefs(filters func() string) string {
	return "backendRefs: [" + g.repeat(1, 3, func() string {
		ref := "{port: 80, " + g.maybe(50, "weight: 0", "weight: 2", "weight: 7") + g.pick("name: a", "name: b", "name: c", "name: empty", "name: x, namespace: closed")
		if filters != nil && g.chance(15) {
			ref += ", filters: [" + filters() + "]"
		}
		return ref + "}"
	}) + "]"
}

func (g *generator) httpRule() string {
	conditions := func() string {
		return g.maybe(15, "method: POST") + g.maybe(15, "queryParams: [{name: q, value: one}]", "queryParams: [{name: q, type: RegularExpression, value: '(?i)one'}]") +
			g.maybe(25, "headers: [{name: X-A, value: one}]", "headers: [{name: x-a, type: RegularExpression, value: '[0-9]+'}]",
				"headers: [{name: Upgrade, value: websocket}]", "headers: [{name: Host, value: shop.test}]",
				"headers: [{name: x_real_ip, value: one}]")
	}
	prefix := func() string { return "path: {value: " + g.pick("/", "/", "/api", "/api/", "/api/v1", "/v1") + "}" }
	newPath := "{type: ReplaceFullPath, replaceFullPath: " + g.pick("/", "/full", "/$1") + "}"
	matches := "{" + conditions() + prefix() + "}"
	if g.chance(40) {
		matches = g.repeat(1, 2, func() string {
			return "{" + conditions() + g.pick(prefix(), "path: {type: Exact, value: /api}", `path: {type: RegularExpression, value: '/[a-z]+/(v1|\d+)'}`) + "}"
		})
	} else if g.chance(70) {
		newPath = "{type: ReplacePrefixMatch, replacePrefixMatch: " + g.pick("/", `""`, "/new", "/new/") + "}"
	}
	rule := "{matches: [" + matches + "], "
	redirect := "{type: RequestRedirect, requestRedirect: {" + g.maybe(50, "scheme: https", "scheme: http") + g.maybe(30, "hostname: to.test") +
		g.maybe(30, "port: 443", "port: 8080") + g.maybe(50, "path: "+newPath) + g.maybe(50, "statusCode: 301", "statusCode: 308") + "}}"
	if g.chance(20) {
		return rule + "filters: [" + redirect + "]}"
	}
	rewrite := "{type: URLRewrite, urlRewrite: {" + g.maybe(30, "hostname: inner.test") + "path: " + newPath + "}}"
	allow := `{type: CORS, cors: {allowOrigins: [` + g.pick(`"https://one.test"`, `"https://*.test"`, `"*"`) + "]}}"
	filters := g.maybe(30, rewrite) + g.maybe(30, allow) +
		g.maybe(15, "{type: ExtensionRef, extensionRef: {group: ecp.internal, kind: Filter, name: "+g.pick("script", "script", "lost")+"}}") +
		g.maybe(10, "{type: RequestMirror, requestMirror: {percent: 10, backendRef: {name: c, port: 80}}}")
	own := g.some(3, 3, rewrite, redirect, allow)
	return rule + "filters: [" + filters + "], " + g.maybe(10, "timeouts: {request: 1h}", "retry: {attempts: 1}") +
		g.backendRefs(func() string {
			filter := own[0]
			own = own[1:]
			return filter
		}) + "}"
}
