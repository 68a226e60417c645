package controller

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/gateway/kinds"
)

const (
	script      = "lua: [{inline: x}]"
	forEdge     = "targetRef: {kind: Gateway, name: edge}, "
	edgeWithTwo = "spec: {listeners: [{name: a, protocol: HTTP, port: 80, hostname: '*.a.test'}, {name: b, protocol: HTTP, port: 81}]}"
	onEdge      = "parentRefs: [{namespace: infra, name: edge}]"
)

// extensionFleet returns a fleet of this release with routes on several listeners.
func extensionFleet(t *testing.T) *fleet {
	f := policyFleet(t, "Gateway/infra/edge "+edgeWithTwo,
		webRoute+" metadata: {labels: {app: web}}, spec: {"+onEdge+", rules: [{}, {name: admin}]}",
		"GRPCRoute/shop/api spec: {"+onEdge+", hostnames: [api.b.test], rules: [{}]}",
		"ListenerSet/team/set spec: {parentRef: {namespace: infra, name: edge}, listeners: [{name: a, protocol: HTTP, port: 82}]}",
		"HTTPRoute/team/blog spec: {parentRefs: [{kind: ListenerSet, name: set}], rules: [{}]}",
		"TCPRoute/shop/db spec: {"+onEdge+", rules: [{}]}")
	f.exempted = map[string]bool{}
	return f
}

// closedIn returns the closed rules of some documents, as NAME#INDEX.
func closedIn(docs documents) string {
	var closed []string
	for _, o := range docs {
		rules, _ := specOf(o)["rules"].([]any)
		for i, rule := range rules {
			if bytes.Contains(encode(rule), []byte(closedGroup)) {
				closed = append(closed, fmt.Sprint(o.Name, "#", i))
			}
		}
	}
	slices.Sort(closed)
	return strings.Join(closed, " ")
}

func TestExtensionPolicyClosesItsRules(t *testing.T) {
	const (
		inInfra, inShop = "EnvoyExtensionPolicy/infra/waf ", "EnvoyExtensionPolicy/shop/waf "
		all             = inInfra + "spec: {" + forEdge + script + "}"
		web             = inShop + "spec: {" + forWeb + ", " + script + "}"
	)
	ignoring := func(names string) string { return "metadata: {annotations: {ecp.internal/ignore: '" + names + "'}}, " }
	selecting := func(selector, rest string) string {
		return "spec: {targetSelectors: [{kind: HTTPRoute, " + selector + "}], " + rest + "}"
	}
	foreign := inInfra + selecting("namespaces: {from: All}", script)
	for name, c := range map[string]struct {
		manifests []string
		want      string
	}{
		"Gateway":     {[]string{all}, "api#0 blog#0 web#0 web#1"},
		"listener":    {[]string{inInfra + "spec: {targetRef: {kind: Gateway, name: edge, sectionName: a}, " + script + "}"}, "web#0 web#1"},
		"ListenerSet": {[]string{"EnvoyExtensionPolicy/team/waf spec: {targetRef: {kind: ListenerSet, name: set}, " + script + "}"}, "blog#0"},
		"rule":        {[]string{inShop + "spec: {targetRef: {kind: HTTPRoute, name: web, sectionName: admin}, " + script + "}"}, "web#1"},
		"selector":    {[]string{inShop + selecting("matchLabels: {app: web}", script)}, "web#0 web#1"},
		"no match":    {[]string{inShop + selecting("matchLabels: {app: other}", script)}, ""},
		"no grant":    {[]string{foreign}, ""},
		"grant": {[]string{foreign, "ReferenceGrant/team/g spec: {from: [{group: gateway.envoyproxy.io, kind: EnvoyExtensionPolicy, " +
			"namespace: infra}], to: [{group: gateway.networking.k8s.io, kind: HTTPRoute}]}"}, "blog#0"},
		"other namespace": {[]string{inShop + "spec: {" + forEdge + script + "}"}, ""},
		"fail open":       {[]string{inInfra + "spec: {" + forEdge + "extProc: [{failOpen: true}]}"}, ""},
		"replaced":        {[]string{all, inShop + "spec: {" + forWeb + "}"}, "api#0 blog#0"},
		"merged":          {[]string{all, inShop + "spec: {" + forWeb + ", mergeType: StrategicMerge}"}, "api#0 blog#0 web#0 web#1"},
		"invalid selector replaces nothing": {
			[]string{all, inShop + selecting("matchExpressions: [{key: a, operator: Is}]", "")}, "api#0 blog#0 web#0 web#1",
		},
		"ignored by itself":  {[]string{inInfra + ignoring("waf") + "spec: {" + forEdge + script + "}"}, ""},
		"ignored by a route": {[]string{all, webRoute + " " + ignoring("x, waf") + "spec: {" + onEdge + ", rules: [{}]}"}, "api#0 blog#0"},
		"ignored by name":    {[]string{all, web, "Gateway/infra/edge " + ignoring("waf") + edgeWithTwo}, "web#0 web#1"},
		"ignored in full":    {[]string{web, "Gateway/infra/edge " + ignoring("shop/waf") + edgeWithTwo}, ""},
	} {
		f := extensionFleet(t)
		for _, manifest := range c.manifests {
			put(t, f.objects, manifest)
		}
		p := f.replan()
		if got := closedIn(p.documents); got != c.want || c.want != "" && !p.urgent {
			t.Errorf("%s: closed %q, want %q; urgent: %t", name, got, c.want, p.urgent)
		}
		if f.base = p.acceptAll(); closedIn(f.base) != c.want || !f.replan().acceptAll().equal(f.base) {
			t.Errorf("%s: the next plan differs, with the changes %v", name, f.plan.changes())
		}
		if bytes.Contains(f.base["Gateway/infra/edge"].document, []byte("ignore")) {
			t.Errorf("%s: the nodes would refuse the annotation", name)
		}
	}
}

// extensionFor returns an EnvoyExtensionPolicy for a listener of the object with an ID.
func extensionFor(id, listener string) string {
	parts := strings.Split(id, "/")
	return fmt.Sprintf("EnvoyExtensionPolicy/%s/waf spec: {targetRef: {kind: %s, name: %s, sectionName: %s}, %s}",
		parts[1], parts[0], parts[2], listener, script)
}

func TestExtensionPolicyOnTheListenerOfAnIngress(t *testing.T) {
	const wildcard = "port: 80, hostname: '*.test'"
	for name, c := range map[string]struct {
		owner, listener, annotations string
		closed                       bool
	}{
		"wildcard":                  {edge, wildcard, "", true},
		"exact":                     {edge, "port: 80, hostname: shop.test", "", true},
		"alias":                     {edge, "port: 80, hostname: '*.corp.test'", "~server-alias: shop.corp.test", true},
		"its own ListenerSet":       {"ListenerSet/shop/set", wildcard, "", true},
		"the Gateway's ListenerSet": {"ListenerSet/infra/set", wildcard, "", true},
		"a third namespace":         {"ListenerSet/team/set", wildcard, "", false},
		"another host":              {edge, "port: 80, hostname: '*.corp.test'", "", false},
		"another port":              {edge, "port: 81, hostname: '*.test'", "", false},
		"ignored":                   {edge, wildcard, "ecp.internal/ignore: waf", false},
	} {
		t.Run(name, func(t *testing.T) {
			listeners := "listeners: [{name: corp, protocol: HTTP, " + c.listener + "}"
			manifests := []string{edgeFor(fromAll, ""), ingressAt(adminIngress, "/", c.annotations)}
			if c.owner == edge {
				manifests[0] = strings.Replace(manifests[0], "listeners: [", listeners+", ", 1)
			} else {
				manifests = append(manifests, c.owner+" spec: {parentRef: {namespace: infra, name: edge}, "+listeners+"]}")
			}
			f := policyFleet(t, manifests...)
			f.exempted = map[string]bool{}
			put(t, f.objects, extensionFor(c.owner, "corp"))
			if !c.closed {
				wantMarker(t, f.replan().documents[adminIngress], "")
				return
			}
			wantMarker(t, f.replan().documents[adminIngress], "/waf")

			// The previous version keeps its host while the edit waits.
			put(t, f.objects, strings.Replace(ingressAt(adminIngress, "/", ""), "shop.test", "shop.example", 1))
			wantMarker(t, f.replan().documents[adminIngress], "/waf")
		})
	}
}

func TestExtensionPolicyCoversConvertedListeners(t *testing.T) {
	const converted = kinds.LabelConverted + ": 'true'"
	for name, c := range map[string]struct{ before, after, port, target, want string }{
		"converted":           {converted, converted, "443", "https", "blog#0"},
		"the label's removal": {converted, "", "443", "https", "blog#0"},
		"not converted":       {"", "", "443", "https", ""},
		"another port":        {converted, converted, "8443", "https", ""},
		"the HTTP listener":   {converted, converted, "443", "http", ""},
	} {
		set := func(labels string) string {
			return "ListenerSet/team/set metadata: {labels: {" + labels + "}}, spec: {parentRef: {namespace: infra, name: edge}, " +
				"listeners: [{name: a, protocol: HTTPS, hostname: blog.test, port: " + c.port + "}]}"
		}
		f := policyFleet(t, edgeFor(fromAll, ""), set(c.before),
			"HTTPRoute/team/blog spec: {parentRefs: [{kind: ListenerSet, name: set}], rules: [{}]}")
		f.exempted = map[string]bool{}
		put(t, f.objects, set(c.after))
		put(t, f.objects, extensionFor(edge, c.target))
		docs := f.replan().documents
		delete(docs, webRoute)
		if got := closedIn(docs); got != c.want {
			t.Errorf("%s: closed %q, want %q", name, got, c.want)
		}
	}
}

func TestExtensionPolicyCoversHeldRoutes(t *testing.T) {
	f := extensionFleet(t)
	put(t, f.objects, webRoute+" spec: {"+onEdge+", rules: [{name: renamed}]}")
	put(t, f.objects, "HTTPRoute/shop/new spec: {"+onEdge+", rules: [{name: renamed}]}")
	put(t, f.objects, "EnvoyExtensionPolicy/shop/waf spec: {"+script+", targetRefs: [{kind: HTTPRoute, name: web, sectionName: renamed}, "+
		"{kind: HTTPRoute, name: new}]}")
	if got := closedIn(f.replan().documents); got != "web#0 web#1" {
		t.Errorf("while the edit waits, %q are closed", got)
	}
	const id = "HTTPRoute/shop/new"
	f.holds.current = map[string]heldObject{id: {f.plan.postponed[id], hold{reasonUnsupported, "refused"}}}
	if f.stubHeldPolicies(); f.plan.documents[placeholderID(id)] == nil {
		t.Error("another route would serve the requests of the held one")
	}
}

func TestMissingPermissionStopsOnlyFleetsWithClosedRoutes(t *testing.T) {
	f := extensionFleet(t)
	f.objects[kindExtensionPolicy].forbidden.Store(true)
	f.stored = f.replan().acceptAll()
	if err := f.permitted(); err != nil {
		t.Error(err)
	}
	put(t, f.objects, "EnvoyExtensionPolicy/infra/waf spec: {"+forEdge+script+"}")
	f.stored = f.replan().acceptAll()
	if f.permitted() == nil {
		t.Error("the closed routes would open")
	}
}

func TestServedPairsAreExempt(t *testing.T) {
	for _, more := range []int{0, maxExemptLabels * keysPerLabel} {
		f, labels := extensionFleet(t), map[string]string{}
		addRoute := func(name string) { put(t, f.objects, "HTTPRoute/shop/"+name+" spec: {"+onEdge+", rules: [{}]}") }
		for i := range more {
			addRoute(fmt.Sprint("r", i))
		}
		f.base = f.replan().acceptAll()
		step := func(want string) {
			t.Helper()
			f.exempted = readExemptions(labels)
			f.base = f.replan().acceptAll()
			f.plan.view.unlisted = nil // the informers of this cache never run
			if f.recordExemptions(labels); closedIn(f.base) != want || len(labels) > maxExemptLabels {
				t.Fatalf("with %d more routes: closed %.100q, want %q; %d labels", more, closedIn(f.base), want, len(labels))
			}
		}
		old := put(t, f.objects, "EnvoyExtensionPolicy/infra/old spec: {"+forEdge+script+"}")
		addRoute("during")
		step("during#0")
		addRoute("later")
		step("during#0 later#0")
		put(t, f.objects, "EnvoyExtensionPolicy/team/new spec: {targetRef: {kind: HTTPRoute, name: blog}, "+script+"}")
		step("blog#0 during#0 later#0")

		_ = f.objects[old.kind].GetIndexer().Delete(old)
		before := maps.Clone(labels)
		f.replan()
		if f.recordExemptions(labels); !maps.Equal(labels, before) {
			t.Error("the exemptions ended while the policies could not be listed")
		}
		if step("blog#0"); labels[labelExempt+"0"] != noExemptions {
			t.Errorf("got the labels %v", labels)
		}
	}
}
