package gateway

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/org/envoy-control-plane/internal/gateway/document"
)

// writing returns the input for a change that writes all of the documents.
func writing(docs []*document.Document) Input {
	in := Input{Documents: docs, Written: map[string]bool{}}
	for _, doc := range docs {
		in.Written[doc.ID] = true
	}
	return in
}

func TestUnreachable(t *testing.T) {
	const gateway = `{kind: Gateway, metadata: {name: edge}, spec: {gatewayClassName: any, allowedListeners: {namespaces: {from: All}},
  listeners: [{name: http, protocol: HTTP, port: 80}, {name: https, protocol: HTTPS, port: 443, tls: {certificateRefs: [{name: c}]}},
    {name: own, protocol: HTTP, port: 80, hostname: own.test}, {name: tls, protocol: TLS, port: 444, tls: {mode: Passthrough}}]}}
---
{kind: ListenerSet, metadata: {name: set}, spec: {parentRef: {name: edge}, listeners: [{name: http, protocol: HTTP, port: 80,
  hostname: set.test}, {name: tls, protocol: TLS, port: 444, hostname: "*.set.test", tls: {mode: Passthrough}}]}}`
	const (
		edge, http, own, set = "{name: edge}", "{name: edge, sectionName: http}", "{name: edge, sectionName: own}", "{kind: ListenerSet, name: set}"

		admin    = "{matches: [{path: {value: /admin}}]}"
		login    = "{matches: [{path: {value: /admin/}}], filters: [{type: ExtensionRef, extensionRef: {group: ecp.internal, kind: Filter, name: login}}]}"
		redirect = "{matches: [{path: {value: /admin}}], filters: [{type: RequestRedirect, requestRedirect: {scheme: https}}]}"
		call     = "{matches: [{method: {service: shop.Cart}}]}"
	)
	kind := func(kind string) func(name, parents, hostnames, rules string) string {
		return func(name, parents, hostnames, rules string) string {
			return fmt.Sprintf("\n---\n{kind: %s, metadata: {name: %s}, spec: {parentRefs: [%s], hostnames: [%s], rules: [%s]}}",
				kind, name, parents, hostnames, rules)
		}
	}
	route, grpc, tls := kind("HTTPRoute"), kind("GRPCRoute"), kind("TLSRoute")
	header := func(list string) string { return "{matches: [{headers: [" + list + "]}]}" }
	for name, c := range map[string]struct{ routes, loser, winner string }{
		"two routes": {route("a", edge, "a.test", admin) + route("b", edge, "a.test", login), "b spec.rules[0]", "a spec.rules[0]"},
		"two rules":  {route("a", edge, "a.test, b.test", admin+","+login), "a spec.rules[1]", "a spec.rules[0]"},
		"no matches": {route("a", edge, "", "{}") + route("b", edge, "", "{}"), "b spec.rules[0]", "a spec.rules[0]"},
		"age": {
			route("a", edge, "", admin) + route("b, creationTimestamp: '2020-01-01T00:00:00Z'", edge, "", admin),
			"a spec.rules[0]", "b spec.rules[0]",
		},
		"one of several": {
			route("a", edge, "a.test", admin) + route("b", edge, "a.test, b.test", "{matches: [{}, {path: {value: /%61dmin}}]}"),
			"b spec.rules[0].matches[1]", "a spec.rules[0]",
		},
		"headers": {
			route("a", edge, "", header("{name: A, value: x}, {name: b, value: z}")+","+header("{name: b, value: z}, {name: a, value: x}")),
			"a spec.rules[1]", "a spec.rules[0]",
		},
		"regex": {
			route("a", edge, "", login+", {matches: [{path: {type: RegularExpression, value: '/.*'}}]}"), "a spec.rules[0]", "a spec.rules[1]",
		},
		"gRPC":          {grpc("a", edge, "", call) + grpc("b", edge, "", call), "b spec.rules[0]", "a spec.rules[0]"},
		"wildcard":      {route("a", own, "'*.test'", login) + route("b", own, "own.test", "{}"), "a spec.rules[0]", "b spec.rules[0]"},
		"one listener":  {route("a", http, "a.test", admin) + route("b", edge, "a.test", login), "b spec.rules[0]", "a spec.rules[0]"},
		"late redirect": {route("a", edge, "a.test", admin) + route("b", http, "a.test", redirect), "b spec.rules[0]", "a spec.rules[0]"},
		"ListenerSet":   {route("a", edge, "a.test, set.test", login), "a spec.hostnames[1]", "set spec.listeners[0].hostname"},
		"listener":      {route("a", http, "own.test", admin), "a spec.hostnames[0]", "edge spec.listeners[2].hostname"},
		"TLS":           {tls("a", edge, "a.set.test", "{backendRefs: [{name: web, port: 80}]}"), "a spec.hostnames[0]", "set spec.listeners[1].hostname"},

		"redirect to HTTPS": {routes: route("a", http, "", redirect) + route("b", edge, "", login)},
		"override":          {routes: route("a", own, "", admin) + route("b", edge, "", admin) + route("c", edge, "'*.test'", admin)},
		"other hostnames":   {routes: route("a", edge, "a.test", "{}") + route("b", edge, "b.test", "{}") + route("c", edge, "'*.test'", login)},
		"narrower":          {routes: route("a", edge, "", "{},"+admin+", {matches: [{method: GET}, {path: {type: Exact, value: /admin}}]}")},
		"one rule":          {routes: route("a", edge, "", "{matches: [{path: {value: /a}}, {path: {value: /a/}}]}")},
		"both parents":      {routes: route("a", edge+","+set, "set.test, own.test", admin)},
		"both hostnames":    {routes: route("a", own, "own.test, '*.test'", admin)},
		"gRPC beside HTTP":  {routes: grpc("a", edge, "", "{}") + route("b", edge, "", "{}")},
	} {
		t.Run(name, func(t *testing.T) {
			short := func(l Location) string { return l.Document[strings.LastIndex(l.Document, "/")+1:] + " " + l.Path }
			var got, want []string
			for _, p := range translate(t, writing(admit(t, gateway+c.routes))).Problems {
				if p.Severity == Notice && p.Reason == ReasonHostnameTaken { // from a wildcard with the login
					continue
				}
				if p.Converse == nil || p.Severity != Warning || !strings.Contains(p.Detail, p.Converse.Document) {
					t.Fatalf("unexpected problem: %+v", p)
				}
				got = append(got, short(p.Location), short(p.Converse.Location))
			}
			if c.loser != "" {
				want = []string{c.loser, c.winner}
			}
			if !slices.Equal(got, want) {
				t.Errorf("the loser and the winner are %q, want %q", got, want)
			}
		})
	}
}

// The matches of other hostnames are not compared, and those of one hostname not in pairs.
func TestUnreachableCost(t *testing.T) {
	const n = 2000
	docs := sites(t, n)
	allocations := func(in Input) float64 { return testing.AllocsPerRun(1, func() { translate(t, in) }) }
	one := Input{Documents: docs, Written: map[string]bool{docs[1].ID: true}}
	if extra := allocations(one) - allocations(Input{Documents: docs}); extra > n/10 {
		t.Errorf("checking one of %d sites takes %v allocations", n, extra)
	}
	for i, doc := range docs[1:] {
		route, _ := doc.Object.(*gatewayv1.HTTPRoute)
		route.Spec.Hostnames = nil
		route.Spec.Rules[0].Matches[0].Path.Value = new(fmt.Sprint("/", i%(n-1)))
	}
	if extra := allocations(one) - allocations(Input{Documents: docs}); extra > 20*n {
		t.Errorf("checking %d routes of one hostname takes %v allocations", n, extra)
	}
	if problems := translate(t, one).Problems; len(problems) != 1 {
		t.Errorf("the problems are %+v", problems)
	}
}
