package site

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
)

// limitedJSON returns a set with a comma-separated field only. shared has further top-level fields.
func limitedJSON(only, shared string, entries ...string) string {
	items, _ := json.Marshal(strings.Split(only, ","))
	if shared != "" {
		shared += ","
	}
	return `{"only":` + string(items) + "," + shared + setJSON(entries...)[1:]
}

func (f *setFleet) hosts() string {
	return strings.Join(Hosts(maps.Keys(f.stored), func(id string) []byte { return f.stored[id] }), " ")
}

// refuses checks the start of a set's refusal, and a text in it.
func (f *setFleet) refuses(body, start, text string) {
	f.t.Helper()
	if got := f.try(body); !strings.HasPrefix(got, start) || !strings.Contains(got, text) {
		f.t.Errorf("%s gives %q, want %q with %q", body, got, start, text)
	}
}

func TestOnlyCovers(t *testing.T) {
	only, errs := ParseOnly([]string{"Shop.Test.", "*.BÜCHER.test", ":08080"})
	if errs != nil {
		t.Fatal(errs)
	}
	for name, want := range map[string]bool{
		"shop.test": true, "SHOP.test.": true, "a.shop.test": false, "*.shop.test": false, "myshop.test": false, "*.test": false,
		"a.bücher.test": true, "a.b.xn--bcher-kva.test": true, "*.bücher.test": true, "*.a.bücher.test": true,
		"bücher.test": false, "axn--bcher-kva.test": false, ":8080": true, ":80": false,
	} {
		host, err := ParseHost(name)
		if err != nil || only.covers(host) != want {
			t.Errorf("%s is covered: %t, %v", name, !want, err)
		}
	}
	for _, items := range [][]string{nil, {""}, {"*"}, {"a.test:443"}, {"a.*.test"}, slices.Repeat([]string{"a.test"}, MaxSites+1)} {
		if _, errs := ParseOnly(items); errs == nil {
			t.Errorf("%.40q is accepted", items)
		}
	}
}

func TestOnlyLeavesOtherSitesAlone(t *testing.T) {
	const red = "red.test,*.red.test,wildcard.blue.test"
	home, api := entryJSON("red.test"), entryJSON("api.eu.red.test")
	f := newSetFleet(t, home, api, entryJSON("blue.test", `"alias":["b.red.test"]`), entryJSON("*.blue.test"), `{"host":":80","service":"web"}`)
	f.prune = true
	f.force = true
	for _, c := range []struct{ entry, start, text string }{
		{entryJSON("BLUE.test."), "outside_only sites[2].host", "blue.test"},
		{entryJSON("new.test"), "outside_only sites[2].host", "new.test"},
		{entryJSON("*.test"), "outside_only sites[2].host", "*.test"},
		{`{"host":":80","service":"db"}`, "outside_only sites[2].host", ":80"},
		{`{"host":"blue.test","delete":true}`, "outside_only sites[2].host", "blue.test"},
		{`{"host":"missing.test","delete":true}`, "outside_only sites[2].host", "missing.test"},
		{entryJSON("x.red.test", `"alias":["y.red.test","WWW.blue.test"]`), "outside_only sites[2].alias", "www.blue.test"},
		{entryJSON("b.red.test"), "host_in_use sites[2].host", "blue.test"},
		{entryJSON("wildcard.blue.test"), "host_in_use sites[2].host", "belongs to another site"},
	} {
		f.refuses(limitedJSON(red, "", home, api, c.entry), c.start, c.text)
	}
	f.refuses(limitedJSON(red, ""), "would_prune prune", "all of them: api.eu.red.test, red.test;")
	f.refuses(limitedJSON(red, "", home, entryJSON("apj.eu.red.test")), "would_prune prune", "pruning api.eu.red.test looks")
	f.refuses(setJSON(entryJSON("green.test")), "would_prune prune", `key "only"`)

	f.apply(limitedJSON("green.test", ""))
	f.apply(limitedJSON("green.test", "", entryJSON("green.test")))
	f.apply(limitedJSON(red, "", home))
	if got := f.hosts(); got != "*.blue.test :80 blue.test green.test red.test" {
		t.Errorf("the sites are %s", got)
	}
}

func TestOnlyRefusesAStoredAliasOutside(t *testing.T) {
	other := entryJSON("b.red.test")
	f := newSetFleet(t, other, entryJSON("a.red.test", `"alias":["blue.test"]`))
	f.apply(limitedJSON("*.red.test", "", other))
	f.refuses(limitedJSON("*.red.test", "", entryJSON("a.red.test")), "outside_only sites[0]", "blue.test")
	f.refuses(limitedJSON("*.red.test", "", `{"host":"a.red.test","delete":true}`), "outside_only sites[0]", "blue.test")
	f.prune = true
	f.refuses(limitedJSON("*.red.test", "", other), "outside_only prune", "blue.test")
	f.apply(limitedJSON("*.red.test,blue.test", "", other))
	if got := f.hosts(); got != "b.red.test" {
		t.Errorf("the sites are %s", got)
	}
}

func TestOnlyChangesNoSharedSetting(t *testing.T) {
	const shared = `"bind":"127.0.0.1","access_log":["stdout"],"trusted_proxies":["10.0.0.0/8","192.168.0.1"]`
	f := &setFleet{t: t, stored: map[string][]byte{}, force: true}
	red := entryJSON("red.test")
	f.apply(limitedJSON("red.test", shared, red))
	for field, value := range map[string]string{
		"bind": `"0.0.0.0"`, "access_log": `["none"]`, "trusted_proxies": `["10.0.0.0/8"]`,
	} {
		f.refuses(limitedJSON("red.test", `"`+field+`":`+value, red), "outside_only "+field, "current value")
	}
	gateway := f.stored[defaultGateway]
	f.apply(limitedJSON("blue.test", `"trusted_proxies":["192.168.0.1/32","10.0.0.0/8"],"bind":"127.0.0.1"`, entryJSON("blue.test")))
	f.apply(limitedJSON("green.test", `"access_log":["json"]`, entryJSON("green.test", `"gateway":"own","http_port":81`)))
	f.apply(limitedJSON("green.test", `"trusted_proxies":["none"],"bind":"0.0.0.0"`, entryJSON("green.test", `"gateway":"own","http_port":81`)))
	if !sameDocument(gateway, f.stored[defaultGateway]) || len(f.read("blue.test").TrustedProxies) != 2 {
		t.Errorf("the Gateway has become %s", f.stored[defaultGateway])
	}
	if got := f.read("green.test").AccessLog; !slices.Equal(got, []string{"json"}) {
		t.Errorf("the new Gateway has the logs %q", got)
	}
}

func FuzzParseOnly(f *testing.F) {
	f.Add("Shop.test.,*.bücher.test,:80")
	f.Fuzz(func(t *testing.T, text string) {
		only, errs := ParseOnly(strings.Split(text, ","))
		if errs != nil {
			return
		}
		if only == nil || len(only.outside(only)) > 0 {
			t.Errorf("%q gives %q, which does not cover itself", text, only)
		}
	})
}

func TestPolicySites(t *testing.T) {
	f := newSetFleet(t, entryJSON("a.test", `"alias":["b.test"]`))
	f.stored["HTTPRoute/default/own"] = []byte(`{"kind":"HTTPRoute","spec":{"hostnames":["c.test"]}}`)
	id := wire.DocumentID(security, "", "p")
	for targets, want := range map[string]string{
		`"targetRefs":[{"kind":"ListenerSet","name":"a.test"},{"kind":"HTTPRoute","name":"own"}]`: "a.test b.test c.test",
		`"targetRef":{"kind":"ListenerSet","name":"a.test","sectionName":"http"}`:                 "a.test",
		`"targetRefs":[{"kind":"Gateway","name":"expose"}]`:                                       id,
		`"targetSelectors":[{"kind":"HTTPRoute"}]`:                                                id,
	} {
		f.stored[id] = []byte(`{"kind":"SecurityPolicy","metadata":{"namespace":"default","name":"p"},"spec":{` + targets + `}}`)
		if got := strings.Join(PolicySites(id, func(id string) []byte { return f.stored[id] }), " "); got != want {
			t.Errorf("%s gives %q, want %q", targets, got, want)
		}
	}
}
