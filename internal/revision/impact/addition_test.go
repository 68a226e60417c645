package impact

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/gateway"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// A new site must not cost a comparison of all sites.
func TestNewSiteRemovesNothing(t *testing.T) {
	in := gateway.Input{Features: []string{wire.FeatureDiscoveredManagers, wire.FeaturePolicies}}
	for _, tls := range []string{plain, secure} {
		var sites []string
		for i := range 40 {
			sites = append(sites, fmt.Sprintf(`s%d.test targets: ["10.0.0.5:80"]`, i)+tls)
		}
		sites = append(sites, `*.other.test targets: ["10.0.0.5:80"], allow: [10.0.0.0/8]`+tls)
		before := revisionWith(t, in, sites...)
		after := revisionWith(t, in, append(sites, `s8a.test targets: ["10.0.0.6:80"]`+tls)...)
		if MayRemove(before, after) || !MayRemove(after, before) {
			t.Errorf("%s: only the reverse change removes a rule", tls)
		}
		shadowing := revisionWith(t, in, append(sites, `z.other.test targets: ["10.0.0.6:80"]`+tls)...)
		if !MayRemove(before, shadowing) {
			t.Errorf("%s: a site that takes requests from a wildcard may remove its protection", tls)
		}
	}
}

// The shortcut for new sites must agree with the full comparison.
func TestRandomAdditionsHideNoRemoval(t *testing.T) {
	random := rand.New(rand.NewPCG(testkit.Seed(t), 2))
	hosts := []string{"a.test", "b.test", "x.a.test", "y.a.test", "*.a.test", "*.test", "c.example", "d.example"}
	site := func(host string) string {
		options := []string{"", "", ", allow: [10.0.0.0/8]", `, path: ["/a=10.0.0.7:80"]`}
		return host + ` targets: ["10.0.0.5:80"]` + []string{plain, secure}[random.IntN(2)] + options[random.IntN(len(options))]
	}
	// With fewer HTTPS sites, a new one changes the route tables of all others.
	var many []string
	for i := range 33 {
		many = append(many, fmt.Sprintf(`s%d.invalid targets: ["10.0.0.5:80"]`, i)+secure)
	}
	shortcuts, removals := 0, 0
	for round := range 30 {
		random.Shuffle(len(hosts), func(i, j int) { hosts[i], hosts[j] = hosts[j], hosts[i] })
		sites := append(slices.Clip(many), site(hosts[0]), site(hosts[1]), site(hosts[2]))
		added := site(hosts[3])
		in := gateway.Input{Features: []string{wire.FeatureDiscoveredManagers, wire.FeaturePolicies}[round%2:]}
		before, after := revisionWith(t, in, sites...), revisionWith(t, in, append(slices.Clip(sites), added)...)

		diff, losses := CompareWithLosses(before, after)
		removes := losses.Items != nil || slices.ContainsFunc(diff.Changes, func(c Change) bool { return c.New == nil })
		mayRemove := MayRemove(before, after)
		if removes && !mayRemove {
			t.Fatalf("adding %q to %q removes something: %+v, %+v", added, sites[len(many):], diff, losses)
		}
		if removes {
			removals++
		} else if !mayRemove {
			shortcuts++
		}
	}
	t.Logf("%d additions took the shortcut, and %d removed something", shortcuts, removals)
	if shortcuts == 0 {
		t.Error("no addition took the shortcut")
	}
}
