package controller

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/labels"
)

const adminRoute = "HTTPRoute/shop/admin"

func labelled(id, set, spec string) string {
	return id + " metadata: {labels: {" + set + "}}, spec: {parentRefs: [{namespace: infra, name: edge}], " + spec + "}"
}

func targetNames(o *object) string {
	var names []string
	for _, ref := range policyOf(o).Refs() {
		names = append(names, ref.Name)
	}
	return strings.Join(names, " ")
}

func TestSelectorsBecomeReferences(t *testing.T) {
	for selector, want := range map[string]struct{ targets, problem string }{
		"matchLabels: {login: sso}, namespaces: {from: Same}":              {"admin", ""},
		"matchExpressions: [{key: login, operator: DoesNotExist}]":         {"web", ""},
		"matchExpressions: [{key: login, operator: Exists}]":               {"admin", ""},
		"matchExpressions: [{key: login, operator: In, values: [a, sso]}]": {"admin", ""},
		"matchExpressions: [{key: login, operator: NotIn, values: [sso]}]": {"web", ""},
		"matchExpressions: [{key: login, operator: Near}]":                 {"admin web", "Near"},
		"matchLabels: {login: sso}, namespaces: {from: All}":               {"admin", "namespaces"},
		"matchLabels: {login: sso}, matchAnnotations: {login: basic}":      {"admin", "matchAnnotations"},
	} {
		f := policyFleet(t, login+" spec: {cors: {}, targetSelectors: [{kind: HTTPRoute, "+selector+"}]}",
			labelled(adminRoute, "login: sso", ""))
		if wantStub(t, f.base[login], want.problem); targetNames(f.base[login]) != want.targets {
			t.Errorf("%s selects %q, want %q", selector, targetNames(f.base[login]), want.targets)
		}
	}
}

func TestSelectorForOtherNamespacesClosesTheirRoutes(t *testing.T) {
	const policy = "SecurityPolicy/security/login"
	const grant = "ReferenceGrant/shop/login spec: {from: [{group: gateway.envoyproxy.io, kind: SecurityPolicy, namespace: security}], " +
		"to: [{group: gateway.networking.k8s.io, kind: HTTPRoute}]}"
	for _, c := range []struct {
		namespaces, grant string
		closed            bool
	}{
		{"from: All", grant, true},
		{"from: Selector, selector: {matchLabels: {team: shop}}", grant, true},
		{"from: Selector, selector: {matchLabels: {team: db}}", grant, false},
		{"from: All", testGrant, false}, // or any namespace could take down the others
	} {
		f := policyFleet(t, c.grant, "Namespace/shop metadata: {labels: {team: shop}}", labelled(adminRoute, "login: sso",
			"rules: [{filters: [{extensionRef: {group: gateway.envoyproxy.io, kind: HTTPRouteFilter, name: page}}]}]"))
		dependencies := f.replan().view.seen
		f.dependencies.Store(&dependencies)
		o := put(t, f.objects, policy+" spec: {targetSelectors: [{kind: HTTPRoute, matchLabels: {login: sso}, namespaces: {"+c.namespaces+"}}]}")
		if !f.dependsOn(o.parents) {
			t.Error("the policy does not wake the fleet")
		}
		p := f.replan()
		closed := bytes.Contains(p.documents[adminRoute].document, []byte(closedGroup))
		if closed != c.closed || p.urgent != c.closed || (p.view.omitted[policy].object != nil) != c.closed || !same(p.documents[webRoute], f.base[webRoute]) {
			t.Errorf("%+v: got %s", c, p.documents[adminRoute].document)
		}
	}
}

func TestSelectorCoversThePreviousVersionOfARoute(t *testing.T) {
	f := policyFleet(t, login+" spec: {authorization: {}, targetSelectors: [{kind: HTTPRoute, matchLabels: {login: sso}}]}",
		labelled(adminRoute, "login: sso", "hostnames: [private]"), labelled("HTTPRoute/shop/wiki", "login: sso", ""))
	put(t, f.objects, labelled(adminRoute, "", "hostnames: [public]"))
	put(t, f.objects, labelled("HTTPRoute/shop/wiki", "", ""))
	for i, step := range []struct{ accepted, want string }{{login, "admin"}, {login, "admin"}, {adminRoute, "admin"}, {"", ""}} {
		p := f.replan()
		f.base = selectDocuments(p.view, p.gateway, p.previous, func(id string) bool { return id == step.accepted }).documents
		if got := targetNames(f.base[login]); got != step.want {
			t.Fatalf("step %d: the policy targets %q, want %q", i, got, step.want)
		}
	}
}

// Otherwise, a route that crashes proxies would be tried again with each new route.
func TestOtherTargetsOfASelectorReleaseNoHold(t *testing.T) {
	f := policyFleet(t, login+" spec: {cors: {}, targetSelectors: [{kind: HTTPRoute}]}")
	before := f.plan.view.fingerprint(f.objects.get(webRoute))
	if put(t, f.objects, labelled(adminRoute, "", "")); f.replan().view.fingerprint(f.objects.get(webRoute)) != before {
		t.Error("the fingerprint has changed")
	}
}

func TestSelectorsExamineFewRoutes(t *testing.T) {
	index := labelIndex{}
	for i := range 1000 {
		o := &object{kind: "HTTPRoute"}
		o.Namespace, o.Labels = "shop", map[string]string{"app": "shop", "site": fmt.Sprint(i)}
		index.add(o)
	}
	for text, want := range map[string]int{"app=shop,site=7": 1, "site in (1,2),app": 2, "site=none": 0} {
		selector, err := labels.Parse(text)
		if got := len(index.candidates("HTTPRoute", "shop", selector)); err != nil || got != want {
			t.Errorf("%s: got %d candidates and %v, want %d", text, got, err, want)
		}
	}
}
