//go:build full

package gateway

import (
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/org/envoy-control-plane/internal/gateway/document"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// costlyValues has values for each field of the policies that generate as much as possible. Fields
// whose output has a fixed size have none.
func costlyValues() map[string][]string {
	name, text := strings.Repeat("a-", 14)+"#", strings.Repeat("t", 1000)
	list := func(n int, item string) string { return "[" + each(n, item) + "]" }
	pages := func(statuses, body string) string {
		return list(32, "{match: {statusCodes: "+statuses+"}, response: {body: "+body+"}}")
	}
	late := "{lateResponseHeaders: {set: " + list(64, "{name: h#, value: '"+strings.Repeat(text+"%", 4)+"'}")
	return map[string][]string{
		"basicAuth":  {"{users: {name: users}, forwardUsernameHeader: a-b-c}"},
		"apiKeyAuth": {"{credentialRefs: " + list(64, "{name: k#}") + ", extractFrom: " + list(16, "{params: "+list(16, text)+"}") + "}"},
		"jwt": {
			"{providers: " + list(16, "{name: p#, remoteJWKS: {uri: 'https://id.test'}, audiences: "+list(8, text+text)+"}") + "}",
			"{providers: " + list(16, "{name: p#, remoteJWKS: {uri: 'https://id.test'}, claimToHeaders: "+list(64, "{claim: c, header: "+name+"}")+"}") + "}",
		},
		"oidc": {"{provider: {issuer: 'https://id.test', authorizationEndpoint: 'https://id.test/a', tokenEndpoint: 'https://id.test/t'}, " +
			"clientID: c, clientSecret: {name: s}, scopes: " + list(64, text[:250]) + "}"},
		"extAuth": {"{headersToExtAuth: " + list(64, text[:250]) + ", http: {backendRefs: [{name: a, port: 80}], headersToBackend: " + list(64, name) + "}}"},
		"authorization": {
			"{rules: " + list(8, "{action: Allow, principal: {clientCIDRs: "+list(4096, "'#::/16'")+"}}") + "}, basicAuth: {users: {name: users}}",
			"{rules: " + list(40, "{action: Allow, principal: {jwt: {provider: p, claims: "+
				list(16, "{name: "+strings.Repeat("a.", 126)+"a, values: "+list(128, "v")+"}")+"}}}") +
				"}, jwt: {providers: [{name: p, remoteJWKS: {uri: 'https://id.test'}}]}",
		},
		"cors": {"{allowOrigins: " + list(128, "'https://*.#.test'") + "}"},

		"rateLimit": {"{local: {rules: " + list(16, "{limit: {requests: 1, unit: Day}, clientSelectors: "+
			list(8, "{headers: "+list(16, "{type: Distinct, name: "+name+"}")+"}")+"}") + "}}"},
		"healthCheck":  {"{active: {type: HTTP, http: {path: /" + text + ", expectedStatuses: " + list(500, "200") + "}}}"},
		"loadBalancer": {"{type: ConsistentHash, consistentHash: {type: Cookie, cookie: {name: c, attributes: {" + each(16, "a#: "+text) + "}}}}"},
		"retry":        {"{retryOn: {httpStatusCodes: " + list(500, "503") + "}}"},
		"responseOverride": {
			pages("[{value: 404}]", "{valueRef: {name: page}}"), pages(list(50, "{range: {start: 101, end: 598}}"), "{inline: x}"),
			pages(list(50, "{value: 404}"), "{inline: x}"),
		},
		"httpUpgrade":    {list(16, "{type: "+text[:250]+"#}")},
		"circuitBreaker": nil, "timeout": nil, "compressor": nil, "compression": nil, "requestBuffer": nil,
		"tcpKeepalive": nil, "connection": nil, "useClientProtocol": nil, "mergeType": nil,

		"clientIPDetection": {"{xForwardedFor: {trustedCIDRs: " + list(4096, "'#::/16'") + "}}"},
		"tls":               {"{alpnProtocols: " + list(16, text[:250]) + "}"},
		"headers":           {late + "}}, http3: {}", late + ", remove: " + list(64, "h#") + "}}"},
		"proxyProtocol":     nil, "enableProxyProtocol": nil, "http2": nil, "http3": nil, "path": nil,
	}
}

// policyLayout multiplies a Gateway's policy. Each route also has a policy of its own.
type policyLayout struct {
	name                           string
	listenerSets, routes, backends int
	path                           string
}

func (l policyLayout) documents(t *testing.T, kind, spec string) (docs []*document.Document, size int) {
	const group = "group: gateway.networking.k8s.io, "
	add := func(n int, kind, name, rest string) {
		template, err := yaml.YAMLToJSON(fmt.Appendf(nil, "{metadata: {namespace: default, name: %s}, %s}", name, rest))
		if err != nil {
			t.Fatal(err)
		}
		for i := range n {
			number := strings.NewReplacer("NUMBER", fmt.Sprint(i))
			doc, err := document.Load(kind+"/default/"+number.Replace(name), []byte(number.Replace(string(template))))
			if err != nil {
				t.Fatal(err)
			}
			docs, size = append(docs, doc), size+len(doc.JSON)
		}
	}
	add(1, "ConfigMap", "page", "data: {response.body: "+strings.Repeat("x", 250_000)+"}")
	add(1, "Gateway", "edge", "spec: {allowedListeners: {namespaces: {from: All}}, listeners: [{name: http, protocol: HTTP, port: 80}]}")
	add(l.listenerSets, "ListenerSet", "setNUMBER", "spec: {parentRef: {"+group+"name: edge}, listeners: ["+
		each(64, "{name: l#, protocol: HTTPS, port: 443, hostname: l#.sNUMBER.test, tls: {certificateRefs: [{name: cert}]}}")+"]}")
	add(l.routes, "HTTPRoute", "rNUMBER", "spec: {parentRefs: [{"+group+"name: edge},"+each(l.listenerSets, "{"+group+"kind: ListenerSet, name: set#}")+
		"], rules: [{matches: [{method: GET, path: "+l.path+"}], backendRefs: ["+
		each(l.backends, "{name: b#, port: 80, filters: [{type: CORS, cors: {}}]}")+"]}]}")
	add(1, kind, "costly", "spec: {targetRefs: [{"+group+"kind: Gateway, name: edge}], "+spec+"}")
	own, ownSpec := policyapi.KindBackendTrafficPolicy, "responseOverride: [{match: {statusCodes: [{value: 404}]}, response: {}}]"
	if kind == own {
		own, ownSpec = policyapi.KindSecurityPolicy, "authorization: {}"
	}
	add(l.routes, own, "pNUMBER", "spec: {targetRefs: [{"+group+"kind: HTTPRoute, name: rNUMBER}], "+ownSpec+"}")
	return docs, size
}

func (l policyLayout) check(t *testing.T, kind, spec string) {
	docs, size := l.documents(t, kind, spec)
	var result *Result
	var err error
	got := testkit.Allocated(func() {
		result, err = new(Translator).Translate(t.Context(), Input{Documents: docs, Environment: testEnvironment{}})
	})
	if limit := 50*size + 24*maxGeneratedBytes; got > limit {
		t.Errorf("%d KiB of documents allocated %d MiB, want at most %d", size>>10, got>>20, limit>>20)
	}
	if errors.Is(err, ErrTooLarge) {
		return
	} else if err != nil {
		t.Fatal(err)
	}
	generated := 0
	for _, res := range result.Resources {
		generated += len(res.Body)
	}
	if generated > maxGeneratedBytes {
		t.Errorf("generated %d MiB", generated>>20)
	}
	for _, p := range result.Problems {
		if p.Severity == Error && !strings.HasPrefix(p.Document, "HTTPRoute") {
			t.Fatalf("the policy is not in force: %+v", p)
		}
	}
}

// TestAllocationsOfPolicyFields tries each value in one layout, so that three seeds cover them all.
func TestAllocationsOfPolicyFields(t *testing.T) {
	layouts := []policyLayout{
		{"listeners", 16, 1, 1, "{value: /}"},
		{"invalid matches", 0, 500, 1, "{type: RegularExpression, value: '('}"},
		{"backends", 0, 8, 16, "{value: /NUMBER}"},
	}
	values := costlyValues()
	t.Run("JWT on 1,024 listeners", func(t *testing.T) { layouts[0].check(t, policyapi.KindSecurityPolicy, "jwt: "+values["jwt"][0]) })
	t.Run("unused error pages", func(t *testing.T) {
		l := layouts[1]
		l.routes = 75
		l.check(t, policyapi.KindBackendTrafficPolicy, "responseOverride: "+values["responseOverride"][0])
	})
	for seed := range testkit.Seeds(t, 1) {
		for _, spec := range []any{policyapi.SecurityPolicySpec{}, policyapi.BackendTrafficPolicySpec{}, clientSpec{}} {
			kind := strings.TrimSuffix(reflect.TypeOf(spec).Name(), "Spec")
			for field := range reflect.TypeOf(spec).Fields() {
				name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
				if _, listed := values[name]; !listed && !field.Anonymous {
					t.Errorf("costlyValues lacks %s", name)
				}
				for _, value := range values[name] {
					seed++
					l := layouts[seed%uint64(len(layouts))]
					t.Run(name+" with "+l.name, func(t *testing.T) { l.check(t, kind, name+": "+value) })
				}
			}
		}
	}
}
