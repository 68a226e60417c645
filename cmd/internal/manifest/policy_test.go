package manifest

import (
	"encoding/json"
	"strings"
	"testing"
)

func TestOmittedFiles(t *testing.T) {
	shop, admin := route("shop", "name: edge", "name: web"), route("admin", "name: edge", "name: web")
	const both, skipped = "HTTPRoute/admin HTTPRoute/shop", "notice: skipped"
	all := Input{Recursive: true}
	checkLoad(t, map[string]loadCase{
		"file": {
			files: files{
				"a.yaml": shop, "b.yaml": admin + kube("v1", "Service", "web", ""), "c.yaml": kube("apps/v1", "Deployment", "web", ""),
				"d.yaml": envoyCluster, "kustomization.yaml": "resources:\r\n- ./a.yaml\r\n# - b.yaml\r\n",
			},
			sent:     both + " Service/web envoy:raw",
			messages: []string{"warning: b.yaml:1: this file is applied, although kustomization.yaml does not include it", skipped},
		},
		"file name without extension": {
			files: files{"a.yaml": shop, "b.yaml": admin, "Kustomization": "resources: [a.yaml]"},
			sent:  both, messages: []string{"warning: b.yaml:1:", skipped},
		},
		"file in a base": {
			in: all, sent: both, messages: []string{"warning: x/b.yaml:1:", skipped},
			files: files{"x/a.yaml": shop, "x/b.yaml": admin, "x/kustomization.yml": "resources: [a.yaml]", "kustomization.yaml": "bases: [x/]"},
		},
		"directory": {
			in: all, sent: both, messages: []string{"warning: x/b.yaml:1: ...although kustomization.yaml", skipped},
			files: files{"a.yaml": shop, "x/b.yaml": admin, "x/kustomization.yaml": "resources: [b.yaml]", "kustomization.yaml": "resources: [a.yaml, .]"},
		},
		"all included": {
			in: all, sent: both, messages: []string{skipped},
			files: files{
				"base/a.yaml": shop, "base/kustomization.yaml": "resources: [a.yaml]", "prod/kustomization.yaml": "resources: [../base]", "b.yaml": admin,
			},
		},
		"ignored": {
			in:    Input{SkipKinds: []string{"Kustomization"}},
			files: files{"a.yaml": shop, "b.yaml": admin, "kustomization.yaml": "resources: [a.yaml]"}, sent: both,
		},
		"standard input": {
			in:    Input{Paths: []string{".", "-"}, Stdin: strings.NewReader(admin)},
			files: files{"a.yaml": shop, "kustomization.yaml": "resources: [a.yaml]"}, sent: both, messages: []string{skipped},
		},
	})
}

func TestPoliciesWithoutReferences(t *testing.T) {
	site := gatewayAPI("Gateway", "infra/edge", "{gatewayClassName: istio, infrastructure: {labels: {tier: public}}}") +
		route("shop/shop", "name: edge, namespace: infra", "name: web") + kube("v1", "Service", "shop/web", "spec: {selector: {app: web}}") +
		kube("apps/v1", "Deployment", "shop/web", "spec: {selector: {matchLabels: {app: web}}, template: {metadata: {labels: {app: web, team: a}}}}") +
		kube("v1", "Service", "shop/db", "spec: {selector: {app: db}}")
	istio := func(name, labels string) string {
		return kube("security.istio.io/v1", "AuthorizationPolicy", name, "spec: {selector: {matchLabels: {"+labels+"}}}")
	}
	other := func(group, kind, spec string) string { return kube(group+"/v1", kind, "shop/p", "spec: "+spec) }
	cases := map[string]loadCase{}
	for name, c := range map[string]struct{ policy, target string }{
		"pods of a Service":  {istio("shop/p", "app: web"), "Service web"},
		"some of the pods":   {istio("shop/p", "app: web, version: v2"), "Service web"},
		"label of the pods":  {istio("shop/p", "team: a"), "Service web"},
		"name of a Gateway":  {istio("infra/p", "gateway.networking.k8s.io/gateway-name: edge"), "Gateway edge"},
		"label of a Gateway": {istio("infra/p", "tier: public"), "Gateway edge"},
		"ingress gateway":    {istio("istio-system/p", "istio: ingressgateway"), "Gateway edge"},
		"whole namespace":    {other("security.istio.io", "RequestAuthentication", "{}"), "HTTPRoute shop"},
		"EnvoyFilter":        {other("networking.istio.io", "EnvoyFilter", "{workloadSelector: {labels: {app: web}}}"), "Service web"},
		"another product":    {other("example.com", "AccessPolicy", "{selector: {matchLabels: {app: web}}}"), "Service web"},
		"Namespace":          {other("policy.linkerd.io", "AuthorizationPolicy", "{targetRef: {kind: Namespace, name: shop}}"), "Namespace shop"},
		"global plugin":      {kube("configuration.konghq.com/v1", "KongClusterPlugin", "p, labels: {global: 'true'}", ""), "Gateway edge"},

		"unselected Service": {policy: istio("shop/p", "app: db")},
		"other namespace":    {policy: istio("other/p", "app: web")},
		"other Gateway":      {policy: other("security.istio.io", "AuthorizationPolicy", "{targetRefs: [{kind: Gateway, name: inner}]}")},
		"no access policy":   {policy: other("monitoring.coreos.com", "PodMonitor", "{selector: {matchLabels: {app: web}}}")},
	} {
		x := loadCase{in: Input{Gateway: "infra/edge"}, files: files{"a.yaml": site, "p.yaml": c.policy}, messages: []string{"notice:"}}
		if c.target == "" {
			x.sent = "Gateway/infra/edge HTTPRoute/shop/shop Service/shop/web"
		} else {
			x.messages = append(x.messages, "error: p.yaml:...so the "+c.target+" would be served without this policy")
		}
		cases[name] = x
	}
	checkLoad(t, cases)
}

func TestPoliciesInAnnotations(t *testing.T) {
	shop := func(annotation string) string {
		return route("default/shop, annotations: {"+annotation+"}", "name: edge", "name: web")
	}
	plugin := kube("configuration.konghq.com/v1", "KongClusterPlugin", "login", "")
	checkLoad(t, map[string]loadCase{
		"plugin elsewhere": {
			files:    files{"a.yaml": shop("konghq.com/plugins: login")},
			messages: []string{"error: a.yaml:3: metadata.annotations.konghq.com/plugins: ...--skip-kind KongPlugin"},
		},
		"second plugin": {
			in: Input{SkipKinds: []string{"KongPlugin"}}, files: files{"a.yaml": shop("konghq.com/plugins: 'cors, login'") + plugin},
			messages: []string{"notice:", "error: ...--skip-kind KongClusterPlugin"},
		},
		"Service": {
			files:    files{"a.yaml": kube("v1", "Service", "default/web, annotations: {example.com/auth-policy: auth}", "") + policy("")},
			messages: []string{"notice:", "error: ...so the Service web would"},
		},
		"skipped":   {in: Input{SkipKinds: []string{"kongplugin"}}, files: files{"a.yaml": shop("konghq.com/plugins: login")}, sent: "HTTPRoute/shop"},
		"no policy": {files: files{"a.yaml": shop("konghq.com/plugins: '', konghq.com/strip-path: 'true', auth: shop")}, sent: "HTTPRoute/shop"},
		"author": {
			files: files{"a.yaml": shop("author: shop, example.com/authored-by: shop") + kube("cert-manager.io/v1", "Certificate", "shop", "")},
			sent:  "HTTPRoute/shop", messages: []string{"notice:"},
		},
	})
}

func TestKustomizedPolicies(t *testing.T) {
	cases := map[string]loadCase{}
	for name, c := range map[string]struct{ route, policy, settings string }{
		"namespace of the policy": {"shop/shop", policy("targetRef: {kind: HTTPRoute, name: shop}"), "namespace: shop"},
		"namespace of the route":  {"shop", policy("targetRef: {kind: HTTPRoute, name: shop, namespace: shop}"), "namespace: shop"},
		"name":                    {"shop", policy("targetRef: {kind: HTTPRoute, name: prod-shop}"), "namePrefix: prod-"},
		"label":                   {"shop", policy("selector: {matchLabels: {env: prod}}"), "labels: [{pairs: {env: prod}}]"},
	} {
		in := Input{Gateway: "infra/edge", Recursive: true, SkipKinds: []string{"Kustomization"}}
		cases[name] = loadCase{in: in, messages: []string{"error: base/p.yaml:4: ...--skip-kind AuthPolicy"}, files: files{
			"base/a.yaml": route(c.route, "name: edge, namespace: infra", "name: web"), "base/p.yaml": c.policy,
			"base/kustomization.yaml": "resources: [a.yaml, p.yaml]", "prod/kustomization.yaml": "resources: [../base]\n" + c.settings,
		}}
	}
	checkLoad(t, cases)
}

func TestOneNameInKustomizedNamespaces(t *testing.T) {
	in := Input{Recursive: true, SkipKinds: []string{"Kustomization"}}
	both := func(object, namespace string) files {
		return files{
			"a/x.yaml": object, "a/kustomization.yaml": "resources: [x.yaml]\nnamespace: a",
			"b/x.yaml": object, "b/kustomization.yaml": "resources: [x.yaml]\nnamespace: " + namespace, "kustomization.yaml": "resources: [a, b]",
		}
	}
	web, build := kube("v1", "Service", "web", ""), []string{`error: b/x.yaml:1: a/x.yaml:1 already defines ..."kustomize build ."`}
	checkLoad(t, map[string]loadCase{
		"documents":      {in: in, files: both(web, "b"), messages: build},
		"secrets":        {in: in, files: both(tlsSecret("cert"), "b"), messages: build},
		"same namespace": {in: in, files: both(web, "a"), messages: []string{"error: ...rename or remove"}},
	})
}

func TestFilesOfOtherTools(t *testing.T) {
	shop, foreign := route("shop", "name: edge", "name: web"), []string{"error: b.yaml:1: this is neither a Kubernetes object"}
	checkLoad(t, map[string]loadCase{
		"Compose":  {files: files{"a.yaml": shop, "b.yaml": "name: shop\nservices: {web: {image: web}}"}, messages: foreign},
		"Ansible":  {files: files{"a.yaml": shop, "b.yaml": "- {name: deploy, hosts: all, tasks: []}"}, messages: foreign},
		"alone":    {files: files{"b.yaml": "scrape_configs: []"}, messages: foreign},
		"cluster":  {files: files{"b.yaml": "name: web\nload_assignment: {}"}, messages: []string{"error: b.yaml:1: @type is missing"}},
		"listener": {files: files{"b.yaml": "name: web\naddress: {}"}, messages: []string{"error: b.yaml:1: @type is missing"}},
	})
}

func TestGatewayReportsObjectsThatAttachOnlyWhenKustomized(t *testing.T) {
	site := gatewayAPI("Gateway", "ops/g", "{}") + route("ops/shop", "name: g", "name: web")
	const refused, warned = "error: p.yaml:...kustomize build", "warning: p.yaml:...kustomize build"
	cases := map[string]loadCase{}
	for name, c := range map[string]struct{ object, want string }{
		"Gateway":        {extension("SecurityPolicy", "p", "targetRef: {kind: Gateway, name: g}"), refused},
		"route":          {extension("SecurityPolicy", "p", "targetRefs: [{kind: HTTPRoute, name: shop}]"), refused},
		"selector":       {extension("SecurityPolicy", "p", "targetSelectors: [{kind: HTTPRoute}]"), refused},
		"added label":    {extension("SecurityPolicy", "ops/p", "targetSelectors: [{kind: Gateway, matchLabels: {env: prod}}]"), refused},
		"traffic policy": {extension("BackendTrafficPolicy", "p", "targetRef: {kind: Gateway, name: g}"), warned},
		"another route":  {route("admin", "name: g", "name: web"), warned},
		"other Gateway":  {object: extension("SecurityPolicy", "p", "targetRef: {kind: Gateway, name: inner}")},
		"other label":    {object: extension("SecurityPolicy", "p", "targetSelectors: [{kind: Gateway, matchLabels: {env: dev}}]")},
		"other parent":   {object: route("admin", "name: g, namespace: default", "name: web")},
	} {
		x := loadCase{in: Input{Gateway: "ops/g"}, messages: []string{"notice: skipped"}, files: files{
			"a.yaml": site, "p.yaml": c.object, "kustomization.yaml": "resources: [a.yaml, p.yaml]\nnamespace: ops\ncommonLabels: {env: prod}",
		}}
		switch x.sent = "Gateway/ops/g HTTPRoute/ops/shop"; c.want {
		case refused:
			x.sent, x.messages = "", append(x.messages, refused)
		case warned:
			x.messages = []string{warned, "notice: skipped"}
		}
		cases[name] = x
	}
	checkLoad(t, cases)
}

func TestPoliciesOfStoredGateways(t *testing.T) {
	stored := func() ([]json.RawMessage, error) {
		return []json.RawMessage{[]byte(`{"apiVersion": "gateway.networking.k8s.io/v1", "kind": "Gateway",
			"metadata": {"name": "edge", "labels": {"tier": "public"}}}`)}, nil
	}
	shop := route("shop", "name: edge", "name: web")
	selecting := func(label string) files {
		return files{"a.yaml": shop, "p.yaml": policy("selector: {matchLabels: {" + label + "}}")}
	}
	refused := []string{"error: p.yaml:...so the Gateway edge would be served without this policy"}
	checkLoad(t, map[string]loadCase{
		"whole input": {in: Input{FleetDocuments: stored}, files: selecting("tier: public"), messages: refused},
		"one Gateway": {in: Input{Gateway: "edge", FleetDocuments: stored}, files: selecting("tier: public"), messages: refused},
		"other label": {in: Input{FleetDocuments: stored}, files: selecting("tier: inner"), sent: "HTTPRoute/shop", messages: []string{"notice:"}},
		"no fleet":    {in: Input{Gateway: "edge"}, files: selecting("gateway.networking.k8s.io/gateway-name: edge"), messages: refused},
	})
}
