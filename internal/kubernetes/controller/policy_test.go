package controller

import (
	"bytes"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/util/workqueue"

	"github.com/org/envoy-control-plane/api/wire"
)

const (
	login    = "SecurityPolicy/shop/login"
	webRoute = "HTTPRoute/shop/web"
	forWeb   = "targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: web}]"
)

// policyFleet returns a fleet whose base has the Gateway, the route shop/web and the given objects.
func policyFleet(t *testing.T, manifests ...string) *fleet {
	all := newCache(t, append([]string{testGateway, routeTo("name: web"), "Service/shop/web" + httpPorts}, manifests...)...)
	f := &fleet{leader: &leader{Controller: &Controller{Config: Config{Log: slog.New(slog.DiscardHandler)}, objects: all}}}
	waits := workqueue.NewTypedRateLimitingQueue(workqueue.DefaultTypedItemBasedRateLimiter[string]())
	t.Cleanup(waits.ShutDown)
	f.discovery.queue = &queue{TypedRateLimitingInterface: waits}
	f.credentials = &mirror[storedCredentials]{entries: map[string]*mirrored[storedCredentials]{}}
	f.secrets = &mirror[storedSecret]{entries: map[string]*mirrored[storedSecret]{}}
	f.IngressGateways = []string{"infra/edge"}
	f.base = f.replan().acceptAll()
	return f
}

func (f *fleet) replan() *plan {
	gateway, previous := f.withoutRefusedIngresses(f.objects.get("Gateway/infra/edge")), maps.Clone(f.base)
	v := f.policyView(gateway, previous)
	f.checkPolicies(v)
	f.markIngresses(v, previous)
	f.setPlan(v, gateway, previous)
	return f.plan
}

func (p *plan) acceptAll() documents {
	return selectDocuments(p.view, p.gateway, p.previous, func(string) bool { return true }).documents
}

func wantStub(t *testing.T, o *object, message string) {
	t.Helper()
	if got := policyOf(o).invalid; o == nil || !strings.Contains(got, message) || (got == "") != (message == "") {
		t.Errorf("got the policy %v with the message %q, want %q", o != nil, got, message)
	}
}

func TestPolicyReferences(t *testing.T) {
	f := policyFleet(t,
		"HTTPRoute/shop/page spec: {parentRefs: [{namespace: infra, name: edge}], rules: [{filters: "+
			"[{extensionRef: {group: gateway.envoyproxy.io, kind: HTTPRouteFilter, name: page}}]}]}",
		"HTTPRouteFilter/shop/page spec: {directResponse: {body: {valueRef: {group: '', kind: ConfigMap, name: page}}}}",
		"ConfigMap/shop/page data: {response.body: closed}",
		login+" spec: {"+forWeb+", extAuth: {http: {backendRefs: [{group: gateway.envoyproxy.io, kind: Backend, namespace: db, name: auth}]}}, "+
			"basicAuth: {users: {namespace: db, name: users}}, apiKeyAuth: {credentialRefs: [{name: keys}, {namespace: db, name: private}]}}",
		"Backend/db/auth spec: {endpoints: []}", "Backend/db/unused spec: {endpoints: []}",
		"ReferenceGrant/db/login spec: {from: [{group: gateway.envoyproxy.io, kind: SecurityPolicy, namespace: shop}], "+
			"to: [{group: gateway.envoyproxy.io, kind: Backend}, {group: '', kind: Secret, name: users}]}",
		"SecurityPolicy/db/elsewhere spec: {"+forWeb+"}")
	wantKeys(t, "documents", f.base, "Backend/db/auth ConfigMap/shop/page Gateway/infra/edge HTTPRoute/shop/page "+webRoute+
		" HTTPRouteFilter/shop/page ReferenceGrant/db/login "+login+" Service/shop/web")
	needed := f.plan.view.neededCredentials(nil)
	if wantKeys(t, "secrets", needed, "db/users shop/keys"); !slices.Equal(needed["db/users"], []string{".htpasswd"}) {
		t.Errorf("got the keys %q", needed)
	}
}

func TestAccessPolicyNeverFallsBack(t *testing.T) {
	const limit = "BackendTrafficPolicy/shop/limit"
	f := policyFleet(t, limit+" spec: {"+forWeb+"}")
	put(t, f.objects, login+" spec: {"+forWeb+", cors: {}}")
	if wantStub(t, f.replan().documents[login], "waiting"); !f.plan.urgent {
		t.Error("a new login waits for the current rollout")
	}
	f.base = f.plan.acceptAll()
	put(t, f.objects, login+" spec: {"+forWeb+", authorization: {}}")
	put(t, f.objects, limit+" spec: {"+forWeb+", retry: {}}")
	if !f.replan().documents.equal(f.base) {
		t.Error("a waiting edit has replaced the previous version")
	}
	f.holds.current = map[string]heldObject{}
	for id, o := range f.plan.postponed {
		f.holds.current[id] = heldObject{o, hold{reasonRefused, "over quota"}}
	}
	f.stubHeldPolicies()
	if wantStub(t, f.plan.documents[login], "over quota"); !f.plan.urgent || !same(f.plan.documents[limit], f.base[limit]) {
		t.Error("the stub must be urgent, and the other policy must keep its previous version")
	}
}

func TestSearchTriesNoRouteBeforeItsPolicy(t *testing.T) {
	f := policyFleet(t, login+" spec: {"+forWeb+", cors: {}}")
	put(t, f.objects, routeTo("name: admin"))
	put(t, f.objects, login+" spec: {"+forWeb+", authorization: {}}")
	f.replan()
	if f.groups = [][]string{{webRoute}}; !slices.Equal(f.nextChanges(), []string{login}) || len(f.groups) != 2 {
		t.Errorf("got the groups %v, want the policy and then the route", f.groups)
	}
}

func TestPolicyCoversARenamedRuleUntilItIsGone(t *testing.T) {
	withRule := func(name string) []string {
		return []string{
			"HTTPRoute/shop/admin spec: {parentRefs: [{namespace: infra, name: edge}], rules: [{name: " + name + "}]}",
			login + " spec: {authorization: {}, targetRef: {kind: HTTPRoute, name: admin, sectionName: " + name + "}}",
		}
	}
	f := policyFleet(t, withRule("old")...)
	for _, manifest := range withRule("new") {
		put(t, f.objects, manifest)
	}
	for i, step := range []struct{ accepted, want string }{
		{login, "new old"}, {login, "new old"}, {"HTTPRoute/shop/admin", "new old"}, {login, "new"},
	} {
		p := f.replan()
		f.base = selectDocuments(p.view, p.gateway, p.previous, func(id string) bool { return id == step.accepted }).documents
		var sections []string
		for _, ref := range policyOf(f.base[login]).Refs() {
			sections = append(sections, ref.SectionName)
		}
		if strings.Join(sections, " ") != step.want || f.replan().postponed[step.accepted] != nil {
			t.Errorf("step %d: the policy targets %q, want %q; waiting: %v", i, sections, step.want, f.plan.changes())
		}
	}
}

func TestRoutesAreClosedIfNoStubCanBeStored(t *testing.T) {
	f := policyFleet(t)
	put(t, f.objects, "SecurityPolicy/infra/all spec: {targetRef: {kind: Gateway, name: edge}}")
	f.replan()
	f.refuseStubs([]string{"SecurityPolicy/infra/all"}, "over quota")
	p := f.replan()
	wantKeys(t, "documents", p.documents, "Gateway/infra/edge "+webRoute)
	wantKeys(t, "omitted", p.view.omitted, webRoute+" SecurityPolicy/infra/all")
	if !bytes.Contains(p.documents[webRoute].document, []byte(closedGroup)) || !p.urgent || len(p.postponed) > 0 {
		t.Errorf("got %s and the changes %v", p.documents[webRoute].document, p.changes())
	}
}

func TestPolicyURLs(t *testing.T) {
	hosts, _ := ParseExternalHosts([]string{"keys.internal"})
	for jwks, problem := range map[string]string{
		"uri: 'https://id.example/keys'": "", "uri: 'http://KEYS.internal:81/'": "", "uri: 'http://localhost:9901/'": "not allowed",
		"uri: 'http://keys/', backendRefs: [{name: web, port: 80}]": "",
	} {
		f := policyFleet(t, login+" spec: {"+forWeb+", jwt: {providers: [{remoteJWKS: {"+jwks+"}}]}}")
		f.ExternalHosts = hosts
		wantStub(t, f.replan().acceptAll()[login], problem)
	}
	for host, want := range map[string]bool{"keys.internal": true, "localhost": false} {
		u := &unstructured.Unstructured{Object: decode[fields]([]byte(`{"kind":"Backend","spec":{"endpoints":[{"fqdn":{"hostname":"` + host + `"}}]}}`))}
		if got := asObject(convert("Backend", hosts.restrict(u))).document != nil; got != want {
			t.Errorf("a Backend for %s is usable: %t", host, got)
		}
	}
}

func TestDiscoveredEndpoints(t *testing.T) {
	const issuer = "https://id.example"
	f := policyFleet(t, login+" spec: {"+forWeb+", oidc: {provider: {issuer: '"+issuer+"'}}}")
	wantStub(t, f.base[login], "not finished")
	after := func(result discovered) documents {
		f.discovery.results.Store(issuer, result)
		return f.replan().acceptAll()
	}
	wantStub(t, after(discovered{problem: "no response"})[login], "no response")
	provider := wire.OIDCProvider{AuthorizationEndpoint: issuer, TokenEndpoint: "http://localhost:9901/"}
	wantStub(t, after(discovered{provider: provider, fetched: time.Now()})[login], "not allowed")

	provider.TokenEndpoint = issuer
	f.base = after(discovered{provider: provider, fetched: time.Now()})
	wantKeys(t, "providers", f.unsentProviders(f.base), issuer)
	f.markProvidersSent()
	f.stored = f.base
	wantKeys(t, "providers after the write", f.unsentProviders(f.base), "")
	wantStub(t, after(discovered{problem: "no response"})[login], "") // as after a restart
}
