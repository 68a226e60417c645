package site

import (
	"encoding/json"
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
)

// unordered returns the site's rules and responses, without the orders that have no effect.
func (f *fleet) unordered() map[string][]byte {
	all := map[string][]byte{}
	for _, r := range f.site().ruleObjects() {
		if r["backendRefs"] == nil { // it depends on the history whether such a rule removes forged headers
			dropFilters(r, func(filter object) bool { return filter["type"] == "RequestHeaderModifier" })
		}
		filters := list(r, "filters")
		slices.SortFunc(filters, func(a, b object) int { return strings.Compare(a["type"].(string), b["type"].(string)) })
		setList(r, "filters", filters)
		all[get[string](r, "name")], _ = json.Marshal(r)
	}
	for id, raw := range f.stored {
		if strings.HasPrefix(id, routeFilterKind) {
			all[id] = raw
		}
	}
	return all
}

// TestRulesDoNotDependOnHistory compares a site after random changes with a new one that has the same settings.
func TestRulesDoNotDependOnHistory(t *testing.T) {
	prefixes := []string{"/a", "/a/b", "/a/b/c", "/d"}
	items := map[string][]string{
		"path": {"+@=one", "+@=two", "-@"}, "public": {"+@", "-@"}, "strip": {"+@", "-@"},
		"respond":        {"+@=404", "+@=200 ok", "+@=302 /x", "-@", "+/=403", "+/=302 /x", "-/"},
		"header":         {"+@ X-A: a", "+@ X-A:", "+X-A: a", "+X-A: b", "-@ X-A", "-X-A"},
		"request_header": {"+@ Host: a", "+Host: b", "+@ X-Real-IP: a", "+X-Real-IP:", "-@ Host", "-Host", "-X-Real-IP"},
	}
	others := []object{{"service": "web"}, {"service": "new"}, {"redirect": "https://b.test/x"}, {"split": "10%=canary"}}
	random := rand.New(rand.NewPCG(1, 2))
	pick := func(all []string) string { return all[random.IntN(len(all))] }
	for range 8 {
		f := newFleet(t)
		for range 15 {
			fields, reset := object{}, []string{"split"}
			if random.IntN(4) == 0 {
				maps.Copy(fields, others[random.IntN(len(others))])
			}
			if fields["split"] != nil || random.IntN(2) == 0 {
				reset = nil
			}
			for range 3 {
				field := pick(slices.Sorted(maps.Keys(items)))
				fields[field] = []string{strings.Replace(pick(items[field]), "@", pick(prefixes), 1)}
			}
			body, _ := json.Marshal(fields)
			var patch wire.SitePatch
			if json.Unmarshal(body, &patch) != nil || Normalize(&patch) != nil {
				continue
			}
			if e, refused := errors.AsType[*Error](f.try(string(body), false, reset...)); refused {
				if e.Code != wire.CodeInvalid {
					t.Fatalf("%s: %v", body, e)
				}
				continue
			}
			spec, _ := json.Marshal(f.result.Spec)
			fresh := &fleet{t: t, stored: map[string][]byte{}}
			fresh.patch(string(spec))
			fresh.hasSpec(string(spec))
			(&fleet{t: t, stored: f.unordered()}).equals(fresh.unordered())
		}
		f.isStable()
	}
}
