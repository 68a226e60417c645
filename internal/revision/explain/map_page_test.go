package explain

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/gateway/document"
	"github.com/org/envoy-control-plane/internal/test/short"
)

// backendProblems is the last argument of [SiteList.Map], without a cache.
func backendProblems(t *testing.T, fleet Fleet, list *SiteList) func(int) bool {
	describe := Backends(t.Context(), fleet)
	return func(i int) bool {
		return slices.ContainsFunc(list.Sites[i].Clusters, func(name string) bool { return describe(name).Problem != "" })
	}
}

// checkPages compares pages from a list, which may be from other endpoints and secrets, with those of Map.
func checkPages(t *testing.T, fleet Fleet, list *SiteList, first ...string) {
	t.Helper()
	hasProblem := backendProblems(t, fleet, list)
	for _, page := range [][2]int{{0, 1}, {2, 4}, {17, 20}} {
		query := MapQuery{First: first, Offset: page[0], Limit: page[1], Describe: true}
		want, err := Map(t.Context(), fleet, query)
		must(t, err)
		got, err := list.Map(t.Context(), fleet, query, hasProblem)
		must(t, err)
		gotText, _ := json.Marshal(got)
		wantText, _ := json.Marshal(want)
		if string(gotText) != string(wantText) {
			t.Fatalf("%+v:\n got %s\nwant %s", query, gotText, wantText)
		}
	}
}

// namedSites returns documents for some names on the Gateway "gw", in the ways that tie sites together.
func (g *generator) namedSites() (documents, listeners []string) {
	for i := range 10 {
		host := fmt.Sprintf("s%d.%s", i, g.pick("test", "shop.test", "example", "example"))
		if g.chance(80) {
			listeners = append(listeners, fmt.Sprintf(
				"{name: s%d, protocol: HTTPS, port: %s, hostname: %s, tls: {certificateRefs: [{name: cert}]}}",
				i, g.pick("443", "443", "8443"), host))
		}
		if g.chance(15) { // a chain with the site's name, but without its routes
			listeners = append(listeners, fmt.Sprintf(
				"{name: t%d, protocol: TLS, port: 9443, hostname: %s, tls: {mode: Passthrough}}", i, host))
			documents = append(documents, object("TLSRoute", fmt.Sprint("t", i), "",
				"parentRefs: [{name: gw}], hostnames: ["+host+"], rules: [{backendRefs: [{name: a, port: 80}]}]"))
		}
		if g.chance(10) {
			continue
		}
		rule := g.pick(g.httpRule(), "{backendRefs: [{name: a, port: 80}]}", "{backendRefs: [{name: b, port: 80}]}")
		hostnames := g.maybe(10, "other.example") + host
		documents = append(documents, object("HTTPRoute", fmt.Sprint("s", i), "",
			"parentRefs: [{name: gw}], hostnames: ["+hostnames+"], rules: ["+rule+"]"))
	}
	return documents, listeners
}

func TestPageFromListEqualsMap(t *testing.T) {
	t.Parallel()
	validator := document.NewValidator()
	skippable := 0
	for seed := range short.Seeds(t, 12) {
		g := newGenerator(seed)
		documents := g.documents(80, 443, 5432)
		if g.chance(60) { // the routes without hostnames would give most sites a problem
			documents = documents[:1]
		}
		routes, listeners := g.namedSites()
		added := strings.Join(append(listeners, ""), ", ")
		documents[0] = strings.Replace(documents[0], "listeners: [", "listeners: ["+added, 1)
		fleet := translate(t, validator, append(documents, routes...)...)
		list, err := Sites(t.Context(), fleet)
		must(t, err)
		for _, site := range list.Sites {
			if site.share.hosts > 0 {
				skippable++
			}
		}
		checkPages(t, fleet, list)
		checkPages(t, fleet, list, "gateway/default/b/80/http")
		fleet.Discrepancy = func(_, name string) string { return map[string]string{"cert": "rejected"}[name] }
		checkPages(t, fleet, list)
		fleet.Discrepancy = nil
		fleet.HasSecret = func(string) bool { return false }
		checkPages(t, fleet, list)
	}
	if skippable == 0 {
		t.Error("no site can be skipped")
	}
}

// ingressSites is like httpsSites. The listener without a hostname comes first, and repeats every site.
func ingressSites(t *testing.T, n int) Fleet {
	t.Helper()
	texts := []string{object("Gateway", "gw", "ecp.internal/ingress-classes: nginx",
		`gatewayClassName: any, allowedListeners: {namespaces: {from: All}},
		listeners: [{name: http, protocol: HTTP, port: 80},
			{name: https, protocol: HTTPS, port: 443, tls: {certificateRefs: [{name: cert}]}}]`)}
	for i := range n {
		texts = append(texts, fmt.Sprintf(`{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {name: s%d},
			spec: {ingressClassName: nginx, tls: [{hosts: [s%[1]d.test], secretName: cert}], rules: [{host: s%[1]d.test,
				http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: a, port: {number: 80}}}}]}}]}}`, i))
	}
	return translate(t, document.NewValidator(), texts...)
}

func TestPageFromListDecodesNoLaterSite(t *testing.T) {
	t.Parallel()
	steps := func(fleet Fleet, sites int) (n int) {
		list, err := Sites(t.Context(), fleet)
		must(t, err)
		if len(list.Sites) < sites {
			t.Fatalf("the fleet has only %d sites", len(list.Sites))
		}
		checkPages(t, fleet, list)
		hasProblem := backendProblems(t, fleet, list)
		fleet.Reserve = func(int) error {
			n++
			return nil
		}
		_, err = list.Map(t.Context(), fleet, MapQuery{Limit: 3, Describe: true}, hasProblem)
		must(t, err)
		return n
	}
	for name, fleetOf := range map[string]func(*testing.T, int) Fleet{"routes": httpsSites, "Ingresses": ingressSites} {
		if few, many := steps(fleetOf(t, 10), 10), steps(fleetOf(t, 40), 40); many > few {
			t.Errorf("%s: a page takes %d steps among 40 sites, and %d among 10", name, many, few)
		}
	}
}
