package gateway

import (
	"encoding/pem"
	"fmt"
	"math/rand/v2"
	"net/http/httptest"
	"reflect"
	"slices"
	"strings"
	"testing"

	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/gateway/document"
	"github.com/org/envoy-control-plane/internal/gateway/generated"
	"github.com/org/envoy-control-plane/internal/gateway/ingress"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// ingressGatewayYAML returns a Gateway for the Ingresses without a class, from the namespaces All or Same.
func ingressGatewayYAML(annotations, routes, listeners string) string {
	return fmt.Sprintf(`{kind: Gateway, metadata: {name: edge, annotations: {ecp.internal/ingress-classes: _, %s}}, spec: {gatewayClassName: any,
allowedListeners: {namespaces: {from: %s}}, listeners: [
{name: http, protocol: HTTP, port: 80, allowedRoutes: {namespaces: {from: %s}}},
{name: https, protocol: HTTPS, port: 443, allowedRoutes: {namespaces: {from: %[3]s}}, tls: {certificateRefs: [{name: site}]}}]}}`,
		strings.ReplaceAll(annotations, "~", "nginx.ingress.kubernetes.io/"), listeners, routes)
}

// ingressYAML returns an Ingress with one Prefix path. In annotations, "~" stands for the prefix of
// ingress-nginx. A secret of "-" means no tls section.
func ingressYAML(id string, age int, annotations, host, path, secret string) string {
	namespace, name, _ := strings.Cut(id, "/")
	tls := ""
	if secret != "-" {
		tls = fmt.Sprintf("tls: [{hosts: [%q], secretName: %q}],", host, secret)
	}
	return fmt.Sprintf(`{kind: Ingress, metadata: {namespace: %s, name: %s, creationTimestamp: "%d-01-01T00:00:00Z", annotations: {%s}},
spec: {%s rules: [{host: %q, http: {paths: [{path: %q, pathType: Prefix, backend: {service: {name: %[2]s, port: {number: 80}}}}]}}]}}`,
		namespace, name, 2020-age, strings.ReplaceAll(annotations, "~", "nginx.ingress.kubernetes.io/"), tls, host, path)
}

// describeIngressRoutes returns "TABLE NAME ACTION POLICIES" for each named route of the host x.test.
func describeIngressRoutes(t *testing.T, r *Result) (lines []string) {
	t.Helper()
	for _, res := range r.Resources {
		var table routev3.RouteConfiguration
		if res.TypeUrl != fsm.TypeRoute || proto.Unmarshal(res.Body, &table) != nil {
			continue
		}
		for _, host := range table.VirtualHosts {
			for i := 0; slices.Equal(host.Domains, []string{"x.test"}) && i < len(host.Routes); i++ {
				e := host.Routes[i]
				action := "forward"
				if e.GetRedirect() != nil {
					action = "redirect"
				} else if e.GetDirectResponse() != nil {
					action = fmt.Sprint(e.GetDirectResponse().GetStatus())
				}
				lines = append(lines, fmt.Sprint(strings.TrimPrefix(res.Name, fsm.GeneratedPrefix), " ", e.Name, " ", action, " ", generated.PoliciesOf(e.Metadata).Policies))
			}
		}
	}
	return lines
}

func TestIngressesAreExpanded(t *testing.T) {
	open, app := ingressGatewayYAML("", "All", "All"), ingressYAML("default/app", 9, "", "x.test", "/", "-")
	withWildcard := strings.Replace(open, "listeners: [\n", "listeners: [{name: wild, protocol: HTTPS, port: 443, hostname: '*.test', tls: {certificateRefs: [{name: site}]}},", 1)
	const allowList = "~whitelist-source-range: 10.0.0.0/8"
	admin := func(annotations, path string) string {
		return ingressYAML("default/admin", 1, annotations, "x.test", path, "-")
	}
	policy := func(spec string) string { return "{kind: SecurityPolicy, metadata: {name: p}, spec: {" + spec + "}}" }
	mutual := func(ca, certificate string) string {
		return ingressYAML("default/app", 9, "~auth-tls-secret: "+ca, "x.test", "/", certificate)
	}
	ca := func(namespace, text string) string {
		return fmt.Sprintf("{kind: ConfigMap, metadata: {namespace: %s, name: ca}, data: {ca.crt: %q}}", namespace, text)
	}
	server := httptest.NewTLSServer(nil)
	server.Close()
	bundle := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}))
	for name, c := range map[string]struct {
		documents []string
		// verdict and finding are those of the last Ingress. A route that starts with "!" must not exist.
		verdict, finding string
		routes           []string
	}{
		"plain": {[]string{open, app}, "ready", "", []string{"tcp-80 Ingress/default/app/0/0 forward []"}},
		"protected": {
			[]string{open, app, admin(allowList+", ~proxy-body-size: 1m", "/admin")},
			"ready", "",
			[]string{"tcp-80 Ingress/default/admin/0/0 forward [Ingress/default/admin]", "tcp-80 Ingress/default/app/0/0 forward []"},
		},
		"unmatched paths":    {[]string{open, admin("", "/admin")}, "ready", "", []string{"tcp-80 Ingress/default/admin/default 404"}},
		"no Gateway opts in": {[]string{plainGateway, app}, "blocked", "No Gateway in the fleet serves the class _", []string{"!Ingress"}},
		"a namespace that is not allowed claims nothing": {
			[]string{ingressGatewayYAML("", "Same", "All"), app, ingressYAML("team/old", 10, "", "x.test", "/", "-")},
			"blocked", "allowedRoutes",
			[]string{"tcp-80 Ingress/default/app/0/0 forward", "!Ingress/team"},
		},
		"a namespace without listeners": {
			[]string{ingressGatewayYAML("", "All", "Same"), ingressYAML("team/app", 1, "", "x.test", "/", "own")},
			"partial", "allowedListeners",
			[]string{"Ingress/team/app/0/0 forward", "tcp-80 Ingress/team/app/0/0 redirect"},
		},
		"a missing certificate": {
			[]string{open, ingressYAML("default/app", 1, "", "x.test", "/", "missing")}, "ready", "the default one", []string{"Ingress/default/app/0/0 forward"},
		},
		"another namespace's certificate": {
			[]string{open, ingressYAML("default/app", 1, "", "x.test", "/", "team/own")}, "partial", "name is invalid", nil,
		},
		"missing passwords": {
			[]string{open, app, admin("~auth-type: basic, ~auth-secret: missing", "/admin")},
			"blocked", "or in .htpasswd",
			[]string{"Ingress/default/admin/0/0 500", "!Ingress/default/admin/0/0 forward", "Ingress/default/app/0/0 forward"},
		},
		"client certificates": {
			[]string{open, ca("default", bundle), mutual("ca", "own")},
			"ready", "",
			[]string{"tcp-443/x.test/mtls Ingress/default/app/0/0 forward", "!tcp-80 Ingress/default/app/0/0 forward"},
		},
		"a missing CA":      {[]string{open, mutual("ca", "own"), admin("", "/admin")}, "blocked", "blocks all paths", []string{" 500", "!forward"}},
		"a revocation list": {[]string{open, ca("default", "ca.crl"), mutual("ca", "own")}, "blocked", "revocation list", []string{" 500", "!forward"}},
		"a CA without a grant": {
			[]string{open, ca("team", bundle), mutual("team/ca", "own")}, "blocked", "ReferenceGrant", []string{" 500", "!forward"},
		},
		"a CA with a grant": {
			[]string{open, ca("team", bundle), `{kind: ReferenceGrant, metadata: {namespace: team, name: ca}, spec: {to: [{group: "", kind: ConfigMap}],
from: [{group: gateway.envoyproxy.io, kind: ClientTrafficPolicy, namespace: default}]}}`, mutual("team/ca", "own")},
			"ready", "",
			[]string{"mtls Ingress/default/app/0/0 forward"},
		},
		"client certificates before the host has its own": {
			[]string{open, ca("default", bundle), admin("", "/.well-known/acme-challenge/a"), mutual("ca", "missing")},
			"partial", "Until x.test",
			[]string{"tcp-80 Ingress/default/admin/0/0 forward", "Ingress/default/app/0/0 500", "!Ingress/default/app/0/0 forward"},
		},
		"client certificates before the controller finds the Secret": {
			[]string{open, ca("default", bundle), admin("", "/.well-known/acme-challenge/a"), mutual("ca", "")},
			"partial", "Until x.test",
			[]string{"tcp-80 Ingress/default/admin/0/0 forward", "!Ingress/default/app/0/0 forward"},
		},
		"client certificates do not replace the Gateway's": {
			[]string{open, ca("default", bundle), `{kind: ClientTrafficPolicy, metadata: {name: p}, spec: {targetRefs: [{group: gateway.networking.k8s.io,
kind: Gateway, name: edge}], tls: {clientValidation: {caCertificateRefs: [{kind: ConfigMap, name: ca}]}}}}`, mutual("ca", "own")},
			"blocked", "already validates",
			[]string{" 500", "!forward"},
		},
		"refused by the controller": {
			[]string{open, app, admin("ecp.internal/invalid: held, ecp.internal/ignore: invalid", "/admin")},
			"blocked", "held",
			[]string{"Ingress/default/admin/0/0 500", "!Ingress/default/admin/0/0 forward"},
		},
		"an invalid policy blocks": {
			[]string{open, app, admin(allowList+`, ~enable-cors: "true", ~cors-allow-methods: "not a method"`, "/admin")},
			"blocked", "invalid SecurityPolicy",
			[]string{"Ingress/default/admin/0/0 500", "!Ingress/default/admin/0/0 forward", "Ingress/default/app/0/0 forward"},
		},
		"an unusable regular expression closes the host": {
			[]string{open, app, admin(allowList+`, ~use-regex: "true"`, "/admin(x{30}y){30}")}, "blocked", "", []string{" 500", "!forward"},
		},
		"a blocked setting blocks all": {
			[]string{ingressGatewayYAML("~block-cidrs: 10.0.0.0/8", "All", "All"), app}, "blocked", "annotation of the Gateway", []string{" 500", "!forward"},
		},
		"a blocked key of the ConfigMap blocks all": {
			[]string{ingressGatewayYAML("~http-snippet: x", "All", "All"), app}, "blocked", "annotation of the Gateway", []string{" 500", "!forward"},
		},
		"the Gateway has the global login": {
			[]string{ingressGatewayYAML(`~global-auth-url: "http://auth.test/"`, "All", "All"), app}, "ready", "", []string{"forward [Ingress/default/app]", "!forward []"},
		},
		"the Gateway has defaults": {
			[]string{ingressGatewayYAML(allowList, "All", "All"), app}, "ready", "", []string{"forward [Ingress/default/app]", "!forward []"},
		},
		"a newcomer does not take an alias": {
			[]string{open, ingressYAML("default/app", 9, "~server-alias: x.test", "y.test", "/", "-"), ingressYAML("team/new", 1, "", "x.test", "/", "-")},
			"blocked", "another name",
			[]string{"Ingress/default/app/0/0 forward", "!Ingress/team"},
		},
		"a newcomer's wildcard does not replace the certificate": {
			[]string{open, app, ingressYAML("team/new", 1, "", "*.test", "/", "own")}, "partial", "would also apply", []string{"!Ingress/default/app/0/0 redirect"},
		},
		"a newcomer's regular expression does not take a path": {
			[]string{open, admin(`~use-regex: "true"`, "/admin"), ingressYAML("team/new", 0, "", "x.test", "/(longer)?", "-")},
			"blocked", "could take all requests",
			[]string{"Ingress/default/admin/0/0 forward", "!Ingress/team"},
		},
		"a newcomer's blocked regular expression does not close a path": {
			[]string{open, app, ingressYAML("team/new", 0, `~use-regex: "true"`, "x.test", "/(longer)?", "-")},
			"blocked", "could take all requests",
			[]string{"Ingress/default/app/0/0 forward", "!Ingress/team"},
		},
		"a newcomer does not become the authentication server": {
			[]string{
				open, ingressYAML("default/auth", 9, "", "x.test", "/oauth2", "-"), ingressYAML("team/new", 0, "", "x.test", "/oauth2/auth", "-"),
				admin(`~auth-url: "https://$host/oauth2/auth"`, "/"),
			},
			"ready", "the server is the Service auth of", nil,
		},
		"a stored route keeps its path when an Ingress has a certificate": {
			[]string{
				open, "{kind: HTTPRoute, metadata: {name: r}, spec: {parentRefs: [{name: edge}], hostnames: [x.test], rules: [{matches: [{path: {value: /r}}]}]}}",
				ingressYAML("default/app", 1, "", "x.test", "/", "own"),
			},
			"ready", "",
			[]string{"tcp-443/x.test HTTPRoute/default/r/0/0"},
		},
		"a wildcard listener serves the host": {[]string{withWildcard, app}, "ready", "", []string{"tcp-443/*.test Ingress/default/app/0/0 forward"}},
		"a wildcard listener refuses the namespace": {
			[]string{withWildcard, ingressYAML("team/app", 1, "", "x.test", "/", "-")}, "blocked", "does not allow HTTPRoutes", nil,
		},
		"a third namespace's listener does not get the Ingress": {
			[]string{
				open, "{kind: ListenerSet, metadata: {namespace: team, name: s}, spec: {parentRef: {namespace: default, name: edge}, listeners: [" +
					"{name: s, protocol: HTTPS, port: 443, hostname: '*.test', allowedRoutes: {namespaces: {from: All}}, tls: {certificateRefs: [{name: s}]}}]}}",
				app,
			},
			"blocked", "belongs to another namespace",
			[]string{"!tcp-443"},
		},
		"a selector does not replace the policy": {
			[]string{open, policy("targetSelectors: [{kind: HTTPRoute, matchExpressions: [{key: a, operator: DoesNotExist}]}]"), admin(allowList, "/")},
			"ready", "",
			[]string{"forward [Ingress/default/admin]", "!SecurityPolicy"},
		},
		"a certificate does not escape the listener's policy": {
			[]string{
				open, policy("targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: edge, sectionName: https}], authorization: {defaultAction: Deny}"),
				ingressYAML("team/app", 1, "", "x.test", "/", "own"),
			},
			"ready", "",
			[]string{"forward [SecurityPolicy/default/p]", "!forward []"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			docs := admit(t, strings.Join(c.documents, "\n---\n"))
			id, written := docs[len(docs)-1].ID, map[string]bool{}
			for _, doc := range docs {
				written[doc.ID] = true
			}
			r := translate(t, Input{Documents: docs, Written: written, Validator: validator()})
			status, _ := r.Status(id).(ingress.Status)
			if status.Verdict != c.verdict || !strings.Contains(fmt.Sprint(status.Findings), c.finding) {
				t.Errorf("the status is %+v, want %s with %q", status, c.verdict, c.finding)
			}
			refused := slices.ContainsFunc(r.Problems, func(p Problem) bool { return p.Document == id && p.Severity == Error })
			if refused != (c.verdict == "blocked") || slices.ContainsFunc(r.Problems, func(p Problem) bool { return !written[p.Document] }) {
				t.Errorf("the problems are %+v", r.Problems)
			}
			routes := strings.Join(describeIngressRoutes(t, r), "\n")
			for _, want := range c.routes {
				if text, absent := strings.CutPrefix(want, "!"); strings.Contains(routes, text) == absent {
					t.Errorf("want %q in the routes:\n%s", want, routes)
				}
			}
		})
	}
}

// With Kubernetes semantics, errors are stored, and the verdict must say whether the paths still work.
func TestIngressVerdictAfterErrors(t *testing.T) {
	gateway := ingressGatewayYAML("", "All", "All") + "\n---\n{kind: SecurityPolicy, metadata: {name: p}, spec: {authorization: {}, " +
		"targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: edge}]}}\n---\n"
	for annotations, want := range map[string]string{
		"": "partial", "ecp.internal/unknown: x": "partial", "~whitelist-source-range: 10.0.0.0/8": "blocked",
	} {
		docs := admit(t, gateway+ingressYAML("default/app", 1, annotations, "x.test", "/", "-")) // its Service is missing
		r := translate(t, Input{Documents: docs, KubernetesSemantics: true, Validator: validator()})
		if status, _ := r.Status("Ingress/default/app").(ingress.Status); status.Verdict != want {
			t.Errorf("%q: the status is %+v, want %s", annotations, status, want)
		}
	}
}

func TestPassthroughDoesNotEscapeTheGateway(t *testing.T) {
	const policy = "{kind: SecurityPolicy, metadata: {name: p}, spec: {targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: edge}], %s}}"
	for spec, want := range map[string]string{
		"authorization: {defaultAction: Deny}":                                  ingress.Ready,
		"extAuth: {http: {path: /auth, backendRefs: [{name: auth, port: 80}]}}": "blocked",
	} {
		documents := []string{ingressGatewayYAML("", "All", "All"), fmt.Sprintf(policy, spec), ingressYAML("team/app", 1, `~ssl-passthrough: "true"`, "x.test", "/", "-")}
		r := translate(t, Input{Documents: admit(t, strings.Join(documents, "\n---\n")), Validator: validator()})
		has := func(text string) bool {
			return slices.ContainsFunc(r.Resources, func(res *fsmpb.Resource) bool { return strings.Contains(string(res.Body), text) })
		}
		status, _ := r.Status("Ingress/team/app").(ingress.Status)
		if open := want == ingress.Ready; status.Verdict != want || has("tcp_proxy") != open || has("network.rbac") != open {
			t.Errorf("%s: the status is %+v; passes connections: %t", spec, status, has("tcp_proxy"))
		}
	}
}

func TestIngressSettingsFollowATLSListener(t *testing.T) {
	gateway := strings.Replace(ingressGatewayYAML(`~use-proxy-protocol: "true"`, "All", "All"), "listeners: [",
		"listeners: [{name: db, protocol: TLS, port: 443, hostname: db.test, tls: {mode: Passthrough}},", 1)
	r := translate(t, Input{Documents: admit(t, gateway), Validator: validator()})
	i := slices.IndexFunc(r.Resources, func(res *fsmpb.Resource) bool { return res.Name == fsm.GeneratedPrefix+"tcp-443" })
	for _, want := range []string{"Strict-Transport-Security", "proxy_protocol"} {
		if i < 0 || !strings.Contains(string(r.Resources[i].Body), want) {
			t.Errorf("the listener lacks %s", want)
		}
	}
}

func TestIngressMustNotOutrankProtectedRoute(t *testing.T) {
	const route = `{kind: HTTPRoute, metadata: {name: r}, spec: {parentRefs: [{name: edge}], hostnames: [x.test], rules: [{matches: [{path: {value: /api/admin}}]}]}}
---
{kind: SecurityPolicy, metadata: {name: p}, spec: {authorization: {}, targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: r}]}}`
	for annotations, want := range map[string]bool{"": false, `~use-regex: "true"`: true} {
		text := strings.Join([]string{ingressGatewayYAML("", "All", "All"), route, ingressYAML("default/app", 1, annotations, "x.test", "/api", "-")}, "\n---\n")
		r := translate(t, Input{Documents: admit(t, text), Validator: validator()})
		routes, status := strings.Join(describeIngressRoutes(t, r), "\n"), fmt.Sprint(r.Status("Ingress/default/app"))
		if strings.Contains(status, "blocked this path would take requests from HTTPRoute/default/r") != want || strings.Contains(routes, "app/0/0 forward") == want {
			t.Errorf("with %q, the status is %s, and the routes are\n%s", annotations, status, routes)
		}
	}
}

// Anyone can put the label on a route, and users can add policies to converted ones.
func TestAccessLabelIsVerified(t *testing.T) {
	route := func(name, label, hostname, path string) string {
		return fmt.Sprintf(`{kind: HTTPRoute, metadata: {name: %s, labels: {%s}}, spec: {parentRefs: [{name: edge}], hostnames: [%q],
rules: [{matches: [{path: {value: %s}}], backendRefs: [{name: app, port: 80}]}]}}`, name, label, hostname, path)
	}
	const uniform = kinds.LabelIngressAccess + ": " + kinds.UniformAccess
	const policy = "{kind: SecurityPolicy, metadata: {name: p}, spec: {authorization: {defaultAction: Deny}, " +
		"targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: admin}]}}"
	for _, routes := range [][]string{
		{route("admin", uniform, "x.test", "/admin"), route("app", uniform, "x.test", "/")},
		{route("admin", "", "*.test", "/admin"), route("app", "", "*.test", "/"), route("other", uniform, "x.test", "/b")},
	} {
		documents := append(routes, ingressGatewayYAML("", "All", "All"), policy)
		r := translate(t, Input{Documents: admit(t, strings.Join(documents, "\n---\n"))})
		const refusal = " gateway/ambiguous-path 400"
		// One is for dot segments, and the other for slashes.
		if lines := strings.Join(describeIngressRoutes(t, r), "\n"); strings.Count(lines, "tcp-80"+refusal) != 2 {
			t.Errorf("//admin may reach the backend:\n%s", lines)
		}
	}
}

func TestUnknownAuthServerIsNotResolvedByName(t *testing.T) {
	documents := []string{
		ingressGatewayYAML("", "All", "All"), ingressYAML("default/auth", 1, "~backend-protocol: HTTPS", "x.test", "/auth", "-"),
		ingressYAML("default/app", 1, `~auth-url: "https://$host/auth"`, "x.test", "/", "-"),
	}
	r := translate(t, Input{Documents: admit(t, strings.Join(documents, "\n---\n")), Validator: validator(), KubernetesSemantics: true})
	status, _ := r.Status("Ingress/default/app").(ingress.Status)
	if status.Verdict != "blocked" || slices.ContainsFunc(r.Resources, func(res *fsmpb.Resource) bool { return res.TypeUrl == fsm.TypeCluster }) {
		t.Errorf("the server has a cluster, or the Ingress is not blocked: %+v", status)
	}
}

func TestIngressWarnsOfLostProtection(t *testing.T) {
	result := func(annotations, secret string) *Result {
		text := ingressGatewayYAML("", "All", "All") + "\n---\n" + ingressYAML("default/app", 1, annotations, "x.test", "/", secret)
		return translate(t, Input{Documents: admit(t, text), Validator: validator()})
	}
	const allowList = "~whitelist-source-range: 10.0.0.0/8"
	before := result(allowList, "-")
	if lost := result("", "-").LostProtection(before); len(lost) != 1 || lost[0].Document != "Ingress/default/app" {
		t.Errorf("the warnings are %+v", lost)
	}
	for _, after := range []*Result{result(allowList, "own"), result(allowList+", ecp.internal/invalid: held", "-")} {
		if lost := after.LostProtection(before); lost != nil {
			t.Errorf("the warnings are %+v, although nobody new is admitted", lost)
		}
	}
}

func TestIngressWarnsOfExposedPaths(t *testing.T) {
	const allowList, cors = "~whitelist-source-range: 10.0.0.0/8", `~enable-cors: "true"`
	at := func(name, path, annotations string) string {
		return "\n---\n" + ingressYAML("default/"+name, 1, annotations, "x.test", path, "own")
	}
	app, admin := at("app", "/", ""), at("admin", "/a/admin", allowList)
	server := httptest.NewTLSServer(nil)
	server.Close()
	ca := fmt.Sprintf("\n---\n{kind: ConfigMap, metadata: {name: ca}, data: {ca.crt: %q}}",
		pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}))
	twins := strings.ReplaceAll(admin+at("app", "/a/admin/", ""), "Prefix", "Exact")
	// want is the Ingress that gets the warning, if any.
	for name, c := range map[string]struct{ before, after, want string }{
		"removed":             {app + admin, app, "app"},
		"moved":               {app + admin, app + at("admin", "/other", allowList), "app"},
		"renamed and opened":  {admin, at("new", "/a/admin", ""), "new"},
		"only CORS remains":   {at("app", "/", allowList+", "+cors), at("app", "/", cors), "app"},
		"client certificates": {ca + at("app", "/", "~auth-tls-secret: ca"), app, "app"},
		"renamed":             {app + admin, app + at("new", "/a/admin", allowList), ""},
		"unchanged":           {twins, twins, ""},
		"no longer served":    {at("app", "/a/ad", "") + admin, at("app", "/a/ad", ""), ""},
		"widened":             {app + admin, app + at("admin", "/a", allowList), ""},
		"redirected":          {app + admin, app + at("admin", "/a/admin", "~permanent-redirect: 'https://y.test'"), ""},
		"exact root":          {app + admin, strings.Replace(app, "Prefix", "Exact", 1), ""},
	} {
		result := func(text string) *Result {
			return translate(t, Input{Documents: admit(t, ingressGatewayYAML("", "All", "All")+text), Validator: validator()})
		}
		got := ""
		for _, p := range result(c.after).LostProtection(result(c.before)) {
			got += strings.TrimPrefix(p.Document, "Ingress/default/")
		}
		if got != c.want {
			t.Errorf("%s: the warnings are for %q, want %q", name, got, c.want)
		}
	}
}

// withoutSecret is an environment that lacks one more secret.
type withoutSecret struct {
	testEnvironment

	name string
}

func (e withoutSecret) HasSecret(name string) bool { return name != e.name }

// TestIngressCache compares a translator that has seen earlier versions with a new one and with a replay.
func TestIngressCache(t *testing.T) {
	random := rand.New(rand.NewPCG(testkit.Seed(t), 0))
	pick := func(items ...string) string { return items[random.IntN(len(items))] }
	gateways := admit(t, ingressGatewayYAML("", "All", "All")+"\n---\n"+ingressGatewayYAML(`~ssl-redirect: "false"`, "All", "Same"))
	services := admit(t, "{kind: Service, metadata: {name: i0}, spec: {ports: [{port: 80}]}}\n---\n{kind: Service, metadata: {name: i0}, spec: {ports: [{port: 81}]}}")
	var cached Translator
	docs := []*document.Document{gateways[0], services[0]}
	var got *Result
	for step := range 40 {
		n := random.IntN(6)
		changed := admit(t, ingressYAML(fmt.Sprintf("%s/i%d", []string{"default", "team"}[n%2], n), n,
			pick("", "", `~use-regex: "true"`, "~server-alias: b.test", `~from-to-www-redirect: "true"`, "~auth-type: basic, ~auth-secret: users", "~server-snippet: x",
				"~whitelist-source-range: 10.0.0.0/8", `~auth-url: "https://$host/a"`),
			pick("x.test", "www.x.test", "b.test", "c.x.test", "*.x.test", "d.other"), pick("/", "/a"), pick("-", "one", "two")))[0]
		docs = slices.DeleteFunc(docs, func(d *document.Document) bool { return d.ID == changed.ID })
		switch random.IntN(10) {
		case 0:
			docs[0] = gateways[random.IntN(2)]
		case 1:
			docs[1] = services[random.IntN(2)]
		default:
			docs = append(docs, changed)
		}
		in := Input{Documents: docs, Environment: withoutSecret{name: pick("one", "", "", "")}, Validator: validator()}
		if random.IntN(5) > 0 {
			in.IngressHistory = got.IngressHistory()
		}
		var err error
		if got, err = cached.Translate(t.Context(), in); err != nil {
			t.Fatal(err)
		}
		for _, x := range cached.ingresses.groups {
			for _, d := range x.documents {
				if _, errs := validator().Admit(t.Context(), d.JSON); errs != nil { // with the rules that the translator skips
					t.Fatalf("step %d: %s: %v", step, d.JSON, errs)
				}
			}
		}
		replay := Replay(docs, got.Inputs)
		replay.Validator = validator()
		unchanged := in
		unchanged.IngressHistory = got.IngressHistory()
		for _, want := range []*Result{translate(t, in), translate(t, replay), translate(t, unchanged)} {
			if !slices.EqualFunc(got.Resources, want.Resources, func(a, b *fsmpb.Resource) bool { return proto.Equal(a, b) }) ||
				!proto.Equal(got.Inputs, want.Inputs) || !reflect.DeepEqual(got.Problems, want.Problems) {
				t.Fatalf("step %d: got\n%s\nwant\n%s", step, describe(t, docs, got), describe(t, docs, want))
			}
		}
	}
}

// BenchmarkIngresses compares Ingresses with the equivalent HTTPRoutes, for a first translation and for a change.
func BenchmarkIngresses(b *testing.B) {
	const n = 3000
	for _, kind := range []string{"HTTPRoute", "Ingress"} {
		texts := []string{ingressGatewayYAML("", "All", "All")}
		for i := range n + 1 {
			text := ingressYAML(fmt.Sprint("default/i", i), 1, "", fmt.Sprintf("h%d.test", i), "/", "-")
			if kind == "HTTPRoute" {
				text = fmt.Sprintf("{kind: HTTPRoute, metadata: {name: i%d}, spec: {parentRefs: [{name: edge}], hostnames: [h%[1]d.test], "+
					"rules: [{backendRefs: [{name: i%[1]d, port: 80}]}]}}", i)
			}
			texts = append(texts, text)
		}
		docs := admit(b, strings.Join(texts, "\n---\n"))
		for _, work := range []string{"first", "change"} {
			b.Run(kind+"/"+work, func(b *testing.B) {
				var t Translator
				run := func(i int) {
					if _, err := t.Translate(b.Context(), Input{Documents: docs[:n+1+i%2], Environment: testEnvironment{}, Validator: validator()}); err != nil {
						b.Fatal(err)
					}
				}
				run(1)
				for i := 0; b.Loop(); i++ {
					if work == "first" {
						t = Translator{}
					}
					run(i)
				}
			})
		}
	}
}
