package gateway

import (
	"encoding/json"
	"fmt"
	"regexp/syntax"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/org/envoy-control-plane/internal/gateway/kinds"
)

// A document whose kind has no processor would be accepted and then have no effect.
func TestEveryKindHasAProcessor(t *testing.T) {
	var processed []string
	for _, p := range new(builder).processors() {
		processed = append(processed, p.kind)
	}
	slices.Sort(processed)
	if want := slices.Sorted(slices.Values(kinds.Names())); !slices.Equal(processed, want) {
		t.Errorf("there are processors for %v, want %v", processed, want)
	}
}

func TestProblems(t *testing.T) {
	gateway := func(name, annotations, spec string) string {
		return fmt.Sprintf("{kind: Gateway, metadata: {name: %s, annotations: {%s}}, spec: {gatewayClassName: any, %s}}", name, annotations, spec)
	}
	route := func(spec string) string {
		return plainGateway + "\n---\n{kind: HTTPRoute, metadata: {name: r}, spec: {" + spec + "}}"
	}
	rule := func(rules string) string { return route("parentRefs: [{name: edge}], rules: [" + rules + "]") }
	const http, r = "listeners: [{name: http, protocol: HTTP, port: 80}]", "HTTPRoute/default/r "
	for _, c := range []struct{ want, text string }{
		{"Gateway/default/g metadata.annotations.ecp.internal/bnd InvalidParameters", gateway("g", "ecp.internal/bnd: x", http)},
		{"Gateway/default/g metadata.annotations.ecp.internal/bind InvalidParameters", gateway("g", "ecp.internal/bind: localhost", http)},
		{"Gateway/default/g spec.listeners[0].port UnsupportedValue", gateway("g", `ecp.internal/port-offset: "65500"`, http)},
		{"Gateway/default/g spec.listeners[0].port PortUnavailable", plainGateway + "\n---\n" + gateway("g", "", http)},
		{
			"Gateway/default/g spec.listeners[0].port PortUnavailable",
			plainGateway + "\n---\n" + gateway("g", `ecp.internal/port-offset: "10"`, "listeners: [{name: http, protocol: HTTP, port: 70}]"),
		},
		{
			"Gateway/default/g spec.listeners[0].tls.certificateRefs[0] InvalidCertificateRef",
			gateway("g", "", "listeners: [{name: a, protocol: HTTPS, port: 443, tls: {certificateRefs: [{name: missing}]}}]"),
		},
		{
			"Gateway/default/g spec.listeners[0].tls.certificateRefs[0] InvalidCertificateRef",
			gateway("g", "", "listeners: [{name: a, protocol: HTTPS, port: 443, tls: {certificateRefs: [{name: other/key}]}}]"),
		},
		{"Gateway/default/g spec.addresses ", gateway("g", "", "addresses: [{value: 192.0.2.1}], "+http)},
		{
			"ListenerSet/default/s spec.parentRef NotAllowed",
			plainGateway + "\n---\n{kind: ListenerSet, metadata: {name: s}, spec: {parentRef: {name: edge}, " + http + "}}",
		},
		{r + "spec NoMatchingParent", route("")},
		{r + "spec.parentRefs[0] NoMatchingParent", route("parentRefs: [{name: egde}]")},
		{r + "spec.parentRefs[1] ", route("parentRefs: [{name: edge}, {name: elsewhere}]")},
		{r + "spec.parentRefs[0] NoMatchingParent", route("parentRefs: [{name: edge, port: 81}]")},
		{r + "spec.rules[0].backendRefs[0] RefNotPermitted", rule("{backendRefs: [{name: web, namespace: other, port: 80}]}")},
		{r + "spec.rules[0].backendRefs[0] BackendNotFound", rule("{backendRefs: [{name: other/web, port: 80}]}")},
		{r + "spec.rules[0].backendRefs[1] BackendNotFound", rule("{backendRefs: [{name: web, port: 80}, {name: web, port: 81}]}")},
		{r + "spec.rules[0].backendRefs[0] BackendNotFound", rule("{backendRefs: [{group: ecp.internal, kind: Cluster, name: missing}]}")},
		{r + "spec.rules[0].matches[0].path.value UnsupportedValue", rule(`{matches: [{path: {type: RegularExpression, value: "/(?!a)"}}]}`)},
		{r + "spec.rules[0].matches[0].path.value UnsupportedValue", rule(`{matches: [{path: {type: RegularExpression, value: ".{500}"}}]}`)},
		{
			r + "spec.rules[0].filters[0].requestHeaderModifier.set[0].name UnsupportedValue",
			rule("{filters: [{type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: Host, value: a}]}}]}"),
		},
		{
			r + "spec.rules[0].filters[0].responseHeaderModifier.add[0].value UnsupportedValue",
			rule(`{filters: [{type: ResponseHeaderModifier, responseHeaderModifier: {add: [{name: a, value: "a\r\nb: c"}]}}]}`),
		},
		{
			r + "spec.rules[0].filters[0].urlRewrite.path.replaceFullPath UnsupportedValue",
			rule("{filters: [{type: URLRewrite, urlRewrite: {path: {type: ReplaceFullPath, replaceFullPath: /a b}}}]}"),
		},
		{
			r + "spec.rules[0].filters[0].extensionRef BackendNotFound",
			rule("{filters: [{type: ExtensionRef, extensionRef: {group: ecp.internal, kind: Filter, name: missing}}]}"),
		},
	} {
		var got []string
		for _, p := range translate(t, Input{Documents: admit(t, c.text)}).Problems {
			got = append(got, p.Document+" "+p.Path+" "+p.Reason)
		}
		if !slices.Equal(got, []string{c.want}) {
			t.Errorf("%s\ngot %q, want %q", c.text, got, c.want)
		}
	}
}

// The controller copies these messages into conditions, so they must make sense on Kubernetes.
func TestMessagesForKubernetes(t *testing.T) {
	backend := func(ref string) string {
		return plainGateway + "\n---\n{kind: HTTPRoute, metadata: {name: r}, spec: {parentRefs: [{name: edge}], rules: [{backendRefs: [{" + ref + "}]}]}}"
	}
	https := func(secret, tls string) string {
		return "{kind: Gateway, metadata: {name: g}, spec: {gatewayClassName: any, tls: {" + tls +
			"}, listeners: [{name: a, protocol: HTTPS, port: 443, tls: {certificateRefs: [{name: '" + secret + "'}]}}]}}"
	}
	long := `Secret/a/b cannot be used: "` + strings.Repeat("x", 200)
	for text, want := range map[string]string{
		backend("name: web, port: 80"): "Service/default/web does not exist, has no ports, " +
			"or has an ExternalName that the controller's --external-hosts does not allow",
		backend("name: web, kind: Backend, group: gateway.envoyproxy.io"): "Backend/default/web does not exist, " +
			"or has an endpoint that the controller's --external-hosts does not allow",
		backend("name: raw, kind: Cluster, group: " + kinds.ForbiddenGroup): "a backend must be a Service, " +
			"or a Backend in group gateway.envoyproxy.io, not a Cluster.ecp.internal",
		https(kinds.UnusablePrefix+long, ""): long,
		https("site", "frontend: {default: {validation: {caCertificateRefs: [{group: '', kind: ConfigMap, name: ca}]}}}"): "ConfigMap/default/ca " +
			"does not exist, or its key ca.crt is empty or contains a private key",
	} {
		if got := translate(t, Input{Documents: admit(t, text), KubernetesSemantics: true}).Problems; len(got) != 1 || got[0].Detail != want {
			t.Errorf("got %+v, want %q", got, want)
		}
	}
}

func TestCovering(t *testing.T) {
	for hostname, want := range map[string]string{
		"*": "*", "a": "a *", "*.com": "*.com *", "a.b.com": "a.b.com *.b.com *.com *", "*.b.com": "*.b.com *.com *",
	} {
		if got := strings.Join(slices.Collect(covering(hostname)), " "); got != want {
			t.Errorf("%s: got %s, want %s", hostname, got, want)
		}
	}
}

// FuzzFreeText puts one text into every field whose syntax the schemas leave open. Whatever is
// generated must be valid.
func FuzzFreeText(f *testing.F) {
	for _, seed := range []string{"80=web", "10.0.0.5:80,[::1]:81", "::", "100%", `/a\1`, "a\nb", "(a|b)*", `\pL{9}`, "underscores", "7"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		text = strings.ToValidUTF8(text, "?")
		if text == "" || len(text) > 1024 {
			return
		}
		for variant := range 8 {
			docs := append(sites(t, 1), admit(t, "{kind: Service, metadata: {name: web}}")...)
			gateway, _ := docs[0].Object.(*gatewayv1.Gateway)
			route, _ := docs[1].Object.(*gatewayv1.HTTPRoute)
			service, _ := docs[2].Object.(*corev1.Service)
			rule := &route.Spec.Rules[0]
			switch variant {
			case 0:
				service.Annotations = map[string]string{kinds.AnnotationAddresses: text}
			case 1:
				service.Annotations = map[string]string{kinds.AnnotationEndpoints: text}
			case 2:
				known := kinds.Annotations("Gateway")
				gateway.Annotations = map[string]string{known[len(text)%len(known)]: text}
			case 3:
				rule.Matches[0].Path = &gatewayv1.HTTPPathMatch{Type: ptr.To(gatewayv1.PathMatchRegularExpression), Value: &text}
			case 4:
				headers := &gatewayv1.HTTPHeaderFilter{Set: []gatewayv1.HTTPHeader{{Name: "a", Value: text}}}
				rule.Filters = []gatewayv1.HTTPRouteFilter{{RequestHeaderModifier: headers}}
			case 5:
				rule.Filters = []gatewayv1.HTTPRouteFilter{{ResponseHeaderModifier: &gatewayv1.HTTPHeaderFilter{Remove: []string{text}}}}
			case 6:
				rewrite := &gatewayv1.HTTPURLRewriteFilter{Path: &gatewayv1.HTTPPathModifier{ReplaceFullPath: &text}}
				rule.Filters = []gatewayv1.HTTPRouteFilter{{URLRewrite: rewrite}}
			case 7:
				rule.BackendRefs[0].Name = gatewayv1.ObjectName(text[:min(len(text), 253)])
			}
			r := translate(t, Input{Documents: docs})
			for _, res := range r.Resources {
				checkLikeRaw(t, res)
			}
			if _, err := json.Marshal(r.Status(docs[1].ID)); err != nil {
				t.Error(err)
			}
		}
		if re, err := syntax.Parse(text, syntax.Perl); err == nil && programSize(re) < 0 {
			t.Error("the size of the program overflows")
		}
	})
}
