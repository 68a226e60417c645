package manifest

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

func extension(kind, name, spec string) string {
	return kube("gateway.envoyproxy.io/v1alpha1", kind, name, "spec: {"+spec+"}")
}

const forShop = "targetRefs: [{kind: HTTPRoute, name: shop}], "

func TestLoadEnvoyGatewayKinds(t *testing.T) {
	shop := route("shop", "name: edge", "name: web")
	login := shop + extension("SecurityPolicy", "login", forShop+"basicAuth: {users: {name: users}}")
	users := func(rest string) string { return kube("v1", "Secret", "users", rest) }
	const ignore, script = "annotations: {ecp.internal/ignore: lua}", "lua: [{inline: x}]"
	ignoring := func(name, metadata string) string {
		return "apiVersion: gateway.networking.k8s.io/v1\nkind: HTTPRoute\nspec: {}\nmetadata: {name: " + name + ", " + metadata + "}\n---\n"
	}
	selecting := extension("EnvoyExtensionPolicy", "lua", "targetSelectors: [{kind: HTTPRoute, matchLabels: {a: b}}], "+script)
	checkLoad(t, map[string]loadCase{
		"extension that may fail open": {
			files: files{"a.yaml": shop + extension("EnvoyExtensionPolicy", "waf", forShop+"wasm: [{failOpen: true}]")},
			sent:  "HTTPRoute/shop", messages: []string{"notice: ...may fail open", "notice: ...EnvoyExtensionPolicy (1)"},
		},
		"ignored extension": {
			files: files{"a.yaml": shop + ignoring("wiki", "labels: {a: b}, "+ignore) + selecting},
			sent:  "HTTPRoute/shop HTTPRoute/wiki", messages: []string{"notice: ...names it", "notice: ...EnvoyExtensionPolicy (1)"},
		},
		"extension that one target needs": {
			files:    files{"a.yaml": ignoring("blog", "labels: {a: b}") + ignoring("wiki", "labels: {a: b}, "+ignore) + selecting},
			messages: []string{"error: ...may control access"},
		},
		"extension for a stored Gateway": {
			files:    files{"a.yaml": ignoring("wiki", ignore) + extension("EnvoyExtensionPolicy", "lua", "targetRef: {kind: Gateway, name: edge}, "+script)},
			messages: []string{"error: ...may control access"},
		},
		"referenced Secret": {
			files: files{"a.yaml": login + users("stringData: {.htpasswd: hunter2}") + kube("v1", "Secret", "db", "stringData: {a: hunter2}")},
			sent:  "HTTPRoute/shop SecurityPolicy/login secret:users", messages: []string{"notice: ...Secret (1)"},
		},
		"encrypted Secret": {
			files: files{"a.yaml": login + users("stringData: {.htpasswd: hunter2}\nsops: {version: '3'}")},
			sent:  "HTTPRoute/shop SecurityPolicy/login", messages: []string{"notice: ...secrets put users --from-file .htpasswd=FILE"},
		},
		"missing key":          {files: files{"a.yaml": users("stringData: {auth: hunter2}") + login}, messages: []string{"error: a.yaml:1...has no .htpasswd"}},
		"key of ingress-nginx": {files: files{"a.yaml": users("stringData: {auth: 'ann:hash'}") + login}, sent: "HTTPRoute/shop SecurityPolicy/login secret:users"},
		"skipped login": {
			in: Input{SkipKinds: []string{"SecurityPolicy"}}, files: files{"a.yaml": login},
			sent: "HTTPRoute/shop", messages: []string{"notice: a.yaml:6...may control access"},
		},
		"other kind": {
			files:    files{"a.yaml": shop + extension("EnvoyExtensionPolicy", "lua", forShop+script)},
			messages: []string{"error: ...may control access; to apply the rest anyway, add --skip-kind EnvoyExtensionPolicy"},
		},
		"--gateway": {
			in: Input{Gateway: "edge"},
			files: files{"a.yaml": route("other", "name: inner", "name: web") +
				gatewayAPI("HTTPRoute", "shop", "{parentRefs: [{name: edge}], rules: [{filters: [{extensionRef: {kind: HTTPRouteFilter, name: page}}]}]}") +
				extension("HTTPRouteFilter", "page", "directResponse: {body: {valueRef: {kind: ConfigMap, name: page}}}") +
				kube("v1", "ConfigMap", "page", "data: {response.body: closed}") + kube("v1", "ConfigMap", "ca", "data: {ca.crt: pem}") +
				extension("SecurityPolicy", "auth", "targetSelectors: [{kind: HTTPRoute, matchExpressions: [{key: open, operator: DoesNotExist}]}], "+
					"extAuth: {http: {backendRefs: [{kind: Backend, name: auth}]}}") +
				extension("Backend", "auth", "tls: {caCertificateRefs: [{name: ca}]}") + extension("Backend", "unused", "") +
				extension("SecurityPolicy", "labelled", "targetSelectors: [{kind: HTTPRoute, matchLabels: {a: b}}]") +
				extension("BackendTrafficPolicy", "other", "targetRef: {kind: HTTPRoute, name: other}") +
				extension("ClientTrafficPolicy", "edge", "targetRef: {kind: Gateway, name: edge}")},
			sent: "Backend/auth ClientTrafficPolicy/edge ConfigMap/ca ConfigMap/page HTTPRoute/shop HTTPRouteFilter/page SecurityPolicy/auth",
		},
	})
}

func TestGatewayKeepsThePoliciesOfStoredRoutes(t *testing.T) {
	stored := func() (documents []json.RawMessage, _ error) {
		for name, parent := range map[string]string{"wiki": "edge", "moved": "edge", "foreign": "inner"} {
			documents = append(documents, fmt.Appendf(nil, `{"apiVersion": "gateway.networking.k8s.io/v1", "kind": "HTTPRoute",
				"metadata": {"name": %q, "labels": {"app": %[1]q}}, "spec": {"parentRefs": [{"name": %q}]}}`, name, parent))
		}
		return documents, nil
	}
	policy := func(route string) string {
		return extension("SecurityPolicy", route, "targetRef: {kind: HTTPRoute, name: "+route+"}")
	}
	shop := route("shop", "name: edge", "name: web")
	checkLoad(t, map[string]loadCase{
		"with a fleet": {
			in: Input{Gateway: "edge", FleetDocuments: stored},
			files: files{"a.yaml": shop + route("moved", "name: inner", "name: web") + policy("wiki") + policy("moved") + policy("foreign") +
				extension("BackendTrafficPolicy", "label", "targetSelectors: [{kind: HTTPRoute, matchLabels: {app: wiki}}]")},
			sent: "BackendTrafficPolicy/label HTTPRoute/shop SecurityPolicy/wiki",
		},
		"only a policy": {in: Input{Gateway: "edge", FleetDocuments: stored}, files: files{"a.yaml": policy("wiki")}, sent: "SecurityPolicy/wiki"},
		"unknown route": {
			in: Input{Gateway: "edge"}, files: files{"a.yaml": shop + policy("wiki")},
			sent: "HTTPRoute/shop", messages: []string{"notice: a.yaml:9...HTTPRoute/default/wiki"},
		},
	})
}

func TestOnlyNeededKeysAreSent(t *testing.T) {
	encoded := func(text string) string { return base64.StdEncoding.EncodeToString([]byte(text)) }
	secret := kube("v1", "Secret", "s", "data: {client-id: "+encoded("shop")+"}\nstringData: {client-secret: hunter2, other: private}")
	for spec, all := range map[string]bool{
		"oidc: {clientIDRef: {name: s}, clientSecret: {name: s}}": false, "apiKeyAuth: {credentialRefs: [{name: s}]}": true,
	} {
		p, err := load(t, Input{}, files{"a.yaml": extension("SecurityPolicy", "login", forShop+spec) + secret})
		if err != nil || len(p.Secrets) != 1 || !p.FleetSecrets["s"] {
			t.Fatalf("%s: got %+v, %v", spec, p, err)
		}
		has := func(value string) bool { return strings.Contains(string(p.Secrets[0].Raw), encoded(value)) }
		if !has("shop") || !has("hunter2") || has("private") != all {
			t.Errorf("%s: got %s", spec, p.Secrets[0].Raw)
		}
	}
}
