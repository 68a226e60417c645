package controller

import (
	"encoding/base64"
	"fmt"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/gateway/kinds"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

const (
	edge         = "Gateway/infra/edge"
	adminIngress = "Ingress/shop/admin"
	allowOffice  = "~allowlist-source-range: 192.0.2.0/24"
	fromAll      = "namespaces: {from: All}"
)

// withNginx expands ~ to the prefix of ingress-nginx's annotations.
func withNginx(text string) string {
	return strings.ReplaceAll(text, "~", "nginx.ingress.kubernetes.io/")
}

// edgeFor returns a Gateway for the class nginx.
func edgeFor(allowedRoutes, annotations string) string {
	return withNginx(fmt.Sprintf(edge+" metadata: {annotations: {ecp.internal/ingress-classes: nginx, %s}}, spec: {gatewayClassName: any, listeners: ["+
		"{name: http, protocol: HTTP, port: 80, allowedRoutes: {%[2]s}}, "+
		"{name: https, protocol: HTTPS, port: 443, allowedRoutes: {%[2]s}, tls: {certificateRefs: [{name: default}]}}]}", annotations, allowedRoutes))
}

// ingressAt returns an Ingress with one path of shop.test, for the Service web.
func ingressAt(id, path, annotations string) string {
	return withNginx(fmt.Sprintf("%s metadata: {creationTimestamp: '2020-01-01T00:00:00Z', annotations: {%s}}, spec: {ingressClassName: nginx, rules: [{host: shop.test, "+
		"http: {paths: [{path: '%s', pathType: ImplementationSpecific, backend: {service: {name: web, port: {number: 80}}}}]}}]}", id, annotations, path))
}

func wantMarker(t *testing.T, o *object, message string) {
	t.Helper()
	if got := ingressOf(o).Annotations[policyapi.AnnotationInvalid]; o == nil || !strings.Contains(got, message) || (got == "") != (message == "") {
		t.Errorf("got the Ingress %v with the message %q, want %q", o != nil, got, message)
	}
}

// holdNow holds the current version of an object, and returns the documents with all other changes.
func (f *fleet) holdNow(id string) documents {
	p := f.replan()
	f.holds.current = map[string]heldObject{id: {p.postponed[id], hold{reasonRolloutFailed, "it failed"}}}
	f.stubHeldPolicies()
	return selectDocuments(p.view, p.gateway, p.previous, func(other string) bool { return other != id }).documents
}

func TestIngressAdmission(t *testing.T) {
	const selector = "namespaces: {from: Selector, selector: {matchLabels: {team: %s}}}"
	for allowed, want := range map[string]bool{
		fromAll: true, "": false, fromAll + ", kinds: [{kind: GRPCRoute}]": false,
		fmt.Sprintf(selector, "shop"): true, fmt.Sprintf(selector, "other"): false,
	} {
		f := policyFleet(t, edgeFor(fromAll, ""), "Namespace/shop metadata: {labels: {team: shop}}",
			ingressAt(adminIngress, "/", "~auth-type: basic, ~auth-secret: users"))
		put(t, f.objects, edgeFor(allowed, ""))
		p := f.replan() // the Gateway's edit is still postponed
		hasPasswords := p.view.neededCredentials(p.previous)["shop/users"] != nil
		if (p.documents[adminIngress] != nil) != want || hasPasswords != want || !want && !p.urgent {
			t.Errorf("%q: got the Ingress %t and its passwords %t, want %t", allowed, p.documents[adminIngress] != nil, hasPasswords, want)
		}
	}
}

func TestIngressesNeedPermission(t *testing.T) {
	const reason = "NotPermitted"
	f := policyFleet(t, edgeFor(fromAll, allowOffice+", ecp.internal/ingress-status: 'true'"), ingressAt(adminIngress, "/", ""))
	f.IngressGateways = []string{"infra/other"}
	got := f.replan().acceptAll()
	wantKeys(t, reason, got, edge+" "+webRoute+" Service/shop/web")
	if annotations := annotationsOf(got[edge]); annotations != nil || f.ingressRefusal(got[edge]).reason != reason {
		t.Errorf("the Gateway has the annotations %v", annotations)
	}
}

func TestIngressAnnotationsInTheDocument(t *testing.T) {
	o := put(t, newCache(t), ingressAt(adminIngress, "/", "~unknown: a, ecp.internal/ignore: b, kubernetes.io/ingress.class: c, "+
		"konghq.com/plugins: login, cert-manager.io/issuer: d, kubectl.kubernetes.io/last-applied-configuration: e"))
	wantKeys(t, "annotations", ingressOf(o).Annotations, withNginx("ecp.internal/ignore konghq.com/plugins kubernetes.io/ingress.class ~unknown"))
}

func TestIngressAuthHosts(t *testing.T) {
	const local = "~auth-url: 'http://localhost:9901/'"
	for _, c := range []struct{ gateway, ingress, problem string }{
		{"", "~auth-url: 'https://LOGIN.test./check'", ""},
		{"", "~auth-url: 'https://$host/oauth2/auth'", ""},
		{"", "~auth-url: 'https://other.test/'", "other.test"},
		{"", local + ", ecp.internal/invalid: ''", "localhost"},
		{local, "", "localhost"},
		{local, "~enable-global-auth: 'false'", ""},
	} {
		f := policyFleet(t, edgeFor(fromAll, c.gateway), ingressAt(adminIngress, "/", c.ingress))
		f.ExternalHosts, _ = ParseExternalHosts([]string{"login.test"})
		wantMarker(t, f.replan().acceptAll()[adminIngress], c.problem)
	}

	// The marker precedes the Gateway's edit, and outlasts it.
	f := policyFleet(t, edgeFor(fromAll, ""), ingressAt(adminIngress, "/", ""))
	put(t, f.objects, edgeFor(fromAll, local))
	wantMarker(t, f.replan().documents[adminIngress], "localhost")
	f.base = f.plan.acceptAll()
	put(t, f.objects, edgeFor(fromAll, ""))
	wantMarker(t, f.holdNow(edge)[adminIngress], "localhost")
}

func TestIngressCA(t *testing.T) {
	const grant = "ReferenceGrant/pki/shop spec: {from: [{group: gateway.envoyproxy.io, kind: ClientTrafficPolicy, namespace: shop}], " +
		"to: [{group: '', kind: ConfigMap}]}"
	secret := func(ca, crl string) string {
		encode := func(text string) string { return base64.StdEncoding.EncodeToString([]byte(text)) }
		return fmt.Sprintf("Secret/pki/clients data: {ca.crt: '%s', ca.crl: '%s', tls.key: '%s'}", encode(ca), encode(crl), encode("private"))
	}
	for _, c := range []struct {
		objects     []string
		ca, problem string
	}{
		{[]string{grant, secret("roots", "")}, "roots", ""},
		{[]string{grant, secret("roots", "revoked")}, kinds.RevocationMarker, ""},
		{[]string{grant, secret("roots and a PRIVATE KEY", "")}, "", "ca.crt"},
		{[]string{grant, "ConfigMap/pki/clients data: {ca.crt: unrelated}"}, "", "does not exist"},
		{[]string{secret("roots", "")}, "", "ReferenceGrant"},
	} {
		f := policyFleet(t, append(c.objects, edgeFor(fromAll, ""), ingressAt(adminIngress, "/", "~auth-tls-secret: pki/clients"))...)
		wantMarker(t, f.base[adminIngress], c.problem)
		got := f.base["ConfigMap/pki/clients"]
		if (got == nil) != (c.ca == "") ||
			got != nil && (!strings.Contains(string(got.document), `"data":{"ca.crt":"`+c.ca+`"}`) || f.base["ReferenceGrant/pki/shop"] == nil) {
			t.Errorf("%v: got %+v, want the CA %q and its grant", c.objects, got, c.ca)
		}
	}
}

func TestIngressAuthCA(t *testing.T) {
	const url, named = "~auth-url: 'https://auth.example.com/'", "~auth-url-ca-secret: sso"
	secret := func(namespace string) string {
		return "Secret/" + namespace + "/sso data: {ca.crt: '" + base64.StdEncoding.EncodeToString([]byte("roots")) + "'}"
	}
	gatewayNamespace := strings.Split(edge, "/")[1]
	for _, c := range []struct{ defaults, annotations, namespace, problem string }{
		{"", url + ", " + named, "shop", ""},
		{named, url, gatewayNamespace, ""},
		{named, url, "shop", "does not exist"},
		{"", url + ", " + named, gatewayNamespace, "does not exist"},
	} {
		f := policyFleet(t, secret(c.namespace), edgeFor(fromAll, c.defaults), ingressAt(adminIngress, "/", c.annotations))
		f.ExternalHosts, _ = ParseExternalHosts([]string{"auth.example.com"})
		documents := f.replan().acceptAll()
		wantMarker(t, documents[adminIngress], c.problem)
		if got := documents["ConfigMap/"+c.namespace+"/sso"]; (got != nil) != (c.problem == "") {
			t.Errorf("%+v: the fleet has the CA %+v", c, got)
		}
	}
}

func TestHeldIngress(t *testing.T) {
	const open, closed = "open", "500"
	for name, c := range map[string]struct {
		defaults, path, annotations string
		// want has the responses for /, /old, /new and /NEW.
		want [4]string
	}{
		"unprotected":        {"", "/new", "", [4]string{open, open, open, open}},
		"protected":          {"", "/new", allowOffice, [4]string{open, closed, closed, open}},
		"inherited":          {allowOffice, "/new", "", [4]string{"403", closed, closed, "403"}},
		"case-insensitive":   {"", "/new", allowOffice + ", ~use-regex: 'true'", [4]string{open, closed, closed, closed}},
		"regular expression": {"", "/(new|x)", allowOffice + ", ~use-regex: 'true'", [4]string{closed, closed, closed, closed}},
		"whole host":         {"", "/new", "~ssl-passthrough: 'true'", [4]string{closed, closed, closed, closed}},
		"canary":             {allowOffice, "/", "~canary: 'true'", [4]string{"403", "403", "403", "403"}},
	} {
		f := policyFleet(t, edgeFor(fromAll, c.defaults), "HTTPRoute/shop/web spec: {}",
			ingressAt("Ingress/shop/app", "/", ""), ingressAt(adminIngress, "/old", ""))
		put(t, f.objects, ingressAt(adminIngress, c.path, c.annotations))
		f.base = f.holdNow(adminIngress)
		for i, path := range []string{"", "old", "new", "NEW"} {
			url := "http://shop.test/" + path
			got := model{}.responses(t, f.base, url)[url]
			if strings.HasPrefix(got, "checked") {
				got = "403"
			}
			if !strings.HasPrefix(got, c.want[i]) {
				t.Errorf("%s: %s gets %s, want %s", name, url, got, c.want[i])
			}
		}

		// A stub that changed with each plan, or with a restart, would be written forever.
		for id, o := range f.base {
			f.base[id], _ = parseDocument(admit(t, o).JSON)
		}
		if again := f.holdNow(adminIngress); !same(again[adminIngress], f.base[adminIngress]) {
			t.Errorf("%s: the stub has changed from %s to %s", name, f.base[adminIngress].document, again[adminIngress].document)
		}
	}
}

func TestFailedIngressStubIsReduced(t *testing.T) {
	f := policyFleet(t, edgeFor(fromAll, ""))
	put(t, f.objects, ingressAt(adminIngress, "/admin", allowOffice+", ~server-alias: other.test"))
	f.holdNow(adminIngress)
	f.setBack(f.newTrial(progress{}, nil), nil, nil)
	stub := f.holdNow(adminIngress)[adminIngress]
	in := ingressOf(stub)
	if len(stub.refs) > 0 || in.Spec.Rules[0].HTTP.Paths != nil || kinds.AccessRules(in.Annotations) == "" {
		t.Errorf("got %s, want access rules, and neither backends nor paths", stub.document)
	}
	for url, got := range (model{}).responses(t, f.plan.documents, "http://shop.test/admin", "http://other.test/admin") {
		if got != "500" {
			t.Errorf("%s gets %s", url, got)
		}
	}
}

func TestNewAccessRulesOfIngressesDoNotWait(t *testing.T) {
	for id, edit := range map[string]string{adminIngress: ingressAt(adminIngress, "/", allowOffice), edge: edgeFor(fromAll, allowOffice)} {
		f := policyFleet(t, edgeFor(fromAll, ""), ingressAt(adminIngress, "/", ""))
		if put(t, f.objects, edit); !f.replan().urgent {
			t.Errorf("%s waits for the current rollout", id)
		}
		f.base = f.holdNow(id)
		wantMarker(t, f.base[adminIngress], "it failed")
		if f.holdNow(id); f.plan.urgent || len(f.nextChanges()) > 0 {
			t.Errorf("%s: the fleet does not settle; it has the changes %v", id, f.plan.changes())
		}
	}
}

func TestNewlyProtectedIngressIsClosedAndTriedFirstInASearch(t *testing.T) {
	const app = "Ingress/shop/app"
	f := policyFleet(t, edgeFor(fromAll, ""), ingressAt(adminIngress, "/admin", ""))
	put(t, f.objects, ingressAt(adminIngress, "/admin", allowOffice))
	put(t, f.objects, ingressAt(app, "/", ""))
	f.searching, f.groups = true, [][]string{{app}}
	f.replan()
	f.stubHeldPolicies()
	wantMarker(t, f.plan.documents[adminIngress], "waits")
	if next := f.nextChanges(); len(next) != 1 || next[0] != adminIngress {
		t.Errorf("the search continues with %v", next)
	}
}

func TestIngressesAreClosedIfTheGatewaysPolicyCannotBeStored(t *testing.T) {
	const id = "SecurityPolicy/infra/all"
	f := policyFleet(t, edgeFor(fromAll, ""), ingressAt(adminIngress, "/", ""))
	put(t, f.objects, id+" spec: {targetRef: {kind: Gateway, name: edge}}")
	f.replan()
	f.refuseStubs([]string{id}, "over quota")
	wantMarker(t, f.replan().documents[adminIngress], "over quota")
}

// The nodes give a host to the first namespace that they see, also if the changes need several revisions.
func TestOwnerOfAHostIsWrittenFirst(t *testing.T) {
	const guest, owner = "Ingress/auth/login", "Ingress/shop/web"
	f := policyFleet(t, edgeFor(fromAll, ""))
	put(t, f.objects, ingressAt(guest, "/oauth2", allowOffice))
	put(t, f.objects, ingressAt(owner, "/", "~use-regex: 'true'"))
	if got := strings.Join(f.replan().changes(), " "); got != owner+" "+guest {
		t.Errorf("the changes are %s", got)
	}
	f.groups = [][]string{{owner}, {guest}}
	if got := strings.Join(f.nextChanges(), " "); got != owner {
		t.Errorf("a search starts with %s", got)
	}
}

// Without the label, a converted host would lose the policies of the HTTPS listener.
func TestConvertedLabelReachesTheNodes(t *testing.T) {
	for _, id := range []string{edge, "ListenerSet/shop/host"} {
		o := put(t, newCache(t), id+" metadata: {labels: {team: shop, "+kinds.LabelConverted+": 'true'}}, spec: {}")
		wantKeys(t, id, metadataOf(o).Labels, kinds.LabelConverted)
	}
}
