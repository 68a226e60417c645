package gateway

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/gateway/document"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// protectedSites returns HTTPS sites that each have a ListenerSet, a route and a policy with a selector.
func protectedSites(tb testing.TB, n int) []*document.Document {
	tb.Helper()
	docs := admit(tb, `{kind: Gateway, metadata: {name: edge}, spec: {gatewayClassName: any, allowedListeners: {namespaces: {from: Same}},
  listeners: [{name: http, protocol: HTTP, port: 80}]}}
---
{kind: ListenerSet, metadata: {name: site-x}, spec: {parentRef: {name: edge},
  listeners: [{name: https, protocol: HTTPS, port: 443, hostname: site-x.test, tls: {certificateRefs: [{name: site-x}]}}]}}
---
{kind: HTTPRoute, metadata: {name: site-x, labels: {site: site-x}}, spec: {parentRefs: [{name: edge}, {kind: ListenerSet, name: site-x}],
  hostnames: [site-x.test], rules: [{backendRefs: [{name: site-x, port: 80}]}]}}
---
{kind: SecurityPolicy, metadata: {name: site-x}, spec: {targetSelectors: [{kind: HTTPRoute, matchLabels: {site: site-x}}],
  authorization: {rules: [{action: Allow, principal: {clientCIDRs: [10.0.0.0/8]}}]}}}`)
	templates := slices.Clone(docs[1:])
	docs = docs[:1]
	for i := range n {
		name := fmt.Sprintf("site-%05d", i)
		for _, template := range templates {
			doc, err := document.Load(kindOf(template.ID)+"/default/"+name, bytes.ReplaceAll(template.JSON, []byte("site-x"), []byte(name)))
			if err != nil {
				tb.Fatal(err)
			}
			docs = append(docs, doc)
		}
	}
	return docs
}

// policyChanger returns a function that translates a change to one of n protected sites.
func policyChanger(tb testing.TB, n int) func() {
	tb.Helper()
	translator := &Translator{}
	in := Input{Documents: protectedSites(tb, n), Environment: testEnvironment{}, Features: []string{wire.FeaturePolicies}}
	change := func() {
		last := &in.Documents[len(in.Documents)-1]
		*last, _ = document.Load((*last).ID, (*last).JSON)
		in.Written = map[string]bool{(*last).ID: true}
		if r, err := translator.Translate(tb.Context(), in); err != nil || len(r.Problems) > 0 {
			tb.Fatal(err, r)
		}
	}
	change()
	return change
}

func TestPolicyChangeCostsLinearMemory(t *testing.T) {
	few, many := testkit.Allocated(policyChanger(t, 40)), testkit.Allocated(policyChanger(t, 400))
	if many > 12*few {
		t.Errorf("a change allocates %d bytes with 40 sites, and %d with 400", few, many)
	}
}

func TestHTTPSSiteWithoutPoliciesIsUnchanged(t *testing.T) {
	docs := slices.DeleteFunc(protectedSites(t, 2), func(doc *document.Document) bool { return kindOf(doc.ID) == "SecurityPolicy" })
	before := translate(t, Input{Documents: docs})
	after := translate(t, Input{Documents: docs, Features: []string{wire.FeaturePolicies}})
	for _, res := range before.Resources {
		same := slices.ContainsFunc(after.Resources, func(x *fsmpb.Resource) bool { return bytes.Equal(x.Hash, res.Hash) })
		if shared := res.TypeUrl == fsm.TypeListener && res.Name == "gateway/tcp-80"; same == shared {
			t.Errorf("%s %s is unchanged: %v", res.TypeUrl, res.Name, same)
		}
	}
}

func TestProblemsOfRulePolicies(t *testing.T) {
	const site = `{kind: Gateway, metadata: {name: edge}, spec: {gatewayClassName: any, listeners: [{name: http, protocol: HTTP, port: 80}]}}
---
{kind: HTTPRoute, metadata: {name: app}, spec: {parentRefs: [{name: edge}], rules: [{name: admin, backendRefs: [{name: app, port: 80}]}]}}
---
{kind: SecurityPolicy, metadata: {name: wide}, spec: {targetSelectors: [%s], authorization: {defaultAction: Allow},
  jwt: {providers: [{name: a, remoteJWKS: {uri: "https://login.test/keys"}}]}}}
---
{kind: SecurityPolicy, metadata: {name: admin}, spec: {mergeType: JSONMerge, %s
  targetRef: {group: gateway.networking.k8s.io, kind: HTTPRoute, name: app, sectionName: admin}}}`
	for _, c := range []struct{ wideTargets, fields, want string }{
		{"{kind: HTTPRoute}, {kind: Gateway}", "authorization: {defaultAction: Deny},", "cannot be merged"},
		{"{kind: HTTPRoute}", "", "inherits only from the policies of listeners"},
		{"{kind: HTTPRoute}", `jwt: {providers: [{name: b, remoteJWKS: {uri: "https://login.test/keys"}}]},
  authorization: {rules: [{action: Allow, principal: {jwt: {provider: b, claims: [{name: .roles, values: [admin]}]}}}]},`, "a name on each side"},
	} {
		problems := translate(t, Input{Documents: admit(t, fmt.Sprintf(site, c.wideTargets, c.fields))}).Problems
		if !slices.ContainsFunc(problems, func(p Problem) bool { return strings.Contains(p.Detail, c.want) }) {
			t.Errorf("no problem says %q: %v", c.want, problems)
		}
	}
}

func TestRejectedClientPolicyOverridesNothing(t *testing.T) {
	r := translate(t, Input{KubernetesSemantics: true, Documents: admit(t, `{kind: Gateway, metadata: {name: edge}, spec: {gatewayClassName: any,
  listeners: [{name: any, protocol: HTTP, port: 80}, {name: one, protocol: HTTP, port: 80, hostname: one.test}]}}
---
{kind: ClientTrafficPolicy, metadata: {name: all}, spec: {targetSelectors: [{kind: Gateway}]}}
---
{kind: ClientTrafficPolicy, metadata: {name: one}, spec: {path: {disableMergeSlashes: true},
  targetRef: {group: gateway.networking.k8s.io, kind: Gateway, name: edge, sectionName: one}}}`)})
	status := func(name string) string { return fmt.Sprint(r.Status("ClientTrafficPolicy/default/" + name)) }
	if !strings.Contains(status("one"), "must agree") || strings.Contains(status("all"), "Overridden") {
		t.Errorf("the statuses are %s and %s", status("one"), status("all"))
	}
}

func BenchmarkPolicyChange(b *testing.B) {
	for _, n := range []int{100, 1000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			change := policyChanger(b, n)
			b.ReportAllocs()
			for b.Loop() {
				change()
			}
		})
	}
}
