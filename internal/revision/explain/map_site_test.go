package explain

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/gateway/document"
	"github.com/org/envoy-control-plane/internal/test/short"
)

// The map of one site skips the others early. That must not change its rows.
func TestMapOfOneSiteIsPartOfTheWhole(t *testing.T) {
	t.Parallel()
	validator := document.NewValidator()
	rows := 0
	for seed := range short.Seeds(t, 40) {
		fleet := translate(t, validator, newGenerator(seed).documents(80, 443, 5432)...)
		// A page groups its rows by listener, so another site's problem can change their order.
		rowsOf := func(host string) []string {
			return slices.Sorted(slices.Values(mapLines(t, fleet, MapQuery{Host: host, Limit: 1000})))
		}
		whole := rowsOf("")
		for _, host := range []string{"shop.test", "a.shop.test", "*.shop.test", "*.test", "*", "shop.example", "other.test"} {
			isOther := func(line string) bool { return !slices.Contains(hostnamesOf(line), host) }
			want := slices.DeleteFunc(slices.Clone(whole), isOther)
			checkLines(t, rowsOf(host), want...)
			rows += len(want)
		}
	}
	if rows == 0 {
		t.Error("no site has a route")
	}
}

// hostnamesOf returns the hostnames in a line of mapLines. They follow the protocol.
func hostnamesOf(line string) []string {
	words := strings.Fields(line)[1:]
	isNoName := func(word string) bool { return word != "*" && !strings.Contains(word, ".") }
	return words[:slices.IndexFunc(words, isNoName)]
}

// httpsSites returns a fleet with the sites s0.test, s1.test..., which each have a filter chain.
func httpsSites(t *testing.T, n int) Fleet {
	t.Helper()
	texts := []string{object("Gateway", "gw", "", `gatewayClassName: any, allowedListeners: {namespaces: {from: All}},
		listeners: [{name: http, protocol: HTTP, port: 80}]`)}
	for i := range n {
		name := fmt.Sprint("s", i)
		listener := fmt.Sprintf("{name: https, protocol: HTTPS, port: 443, hostname: %s.test, tls: {certificateRefs: [{name: cert}]}}", name)
		texts = append(texts,
			object("ListenerSet", name, "", "parentRef: {name: gw}, listeners: ["+listener+"]"),
			object("HTTPRoute", name, "", "parentRefs: [{kind: ListenerSet, name: "+name+"}], rules: [{backendRefs: [{name: a, port: 80}]}]"))
	}
	return translate(t, document.NewValidator(), texts...)
}

func TestMapOfOneSiteDescribesNoOther(t *testing.T) {
	t.Parallel()
	fleet := httpsSites(t, 30)
	certificates := 0
	fleet.HasSecret = func(string) bool {
		certificates++
		return true
	}
	checkLines(t, mapLines(t, fleet, MapQuery{Host: "s7.test", Limit: 10}),
		"https s7.test | prefix '/' | forward gateway/default/a/80/http*1[10.0.0.5:8080]")
	if certificates != 1 {
		t.Errorf("the map has looked up %d certificates for one site", certificates)
	}
}
