package impact

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/revision/explain"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// A change has a loss exactly if explain finds a request that no longer needs its token. MayRemove
// must not hide that, or a removed rule.
func TestLossesAgreeWithExplain(t *testing.T) {
	random := rand.New(rand.NewPCG(testkit.Seed(t), 1))
	ask := func(revision *fsm.Revision, url string) (forwarded, protected bool) {
		req, _ := explain.ParseRequest(wire.ExplainRequest{URL: url})
		e := explain.Explain(explained(revision), req)
		return e.Outcome == wire.ExplainForward, len(e.PolicyFeatures) > 0
	}
	losing := 0
	for range 150 {
		choices := random.Perm(300)[:27]
		edited := slices.Clone(choices)
		for range 1 + random.IntN(6) {
			edited[random.IntN(len(edited))]++
		}
		before, after := randomFleet(t, choices), randomFleet(t, edited)
		opened := ""
		for _, host := range []string{"a.test", "x.a.test", "y.a.test", "c.test", "b.example"} {
			for _, path := range []string{"/", "/a", "/a/b"} {
				_, wasProtected := ask(before, "https://"+host+path)
				if forwarded, protected := ask(after, "https://"+host+path); wasProtected && forwarded && !protected {
					opened = host + path
				}
			}
		}
		diff, losses := CompareWithLosses(before, after)
		if (opened != "") != (losses.Items != nil) {
			t.Fatalf("%v -> %v opens %q, but the losses are %+v", choices, edited, opened, losses)
		}
		removesRule := slices.ContainsFunc(diff.Changes, func(c Change) bool { return c.New == nil })
		if (removesRule || opened != "") && !MayRemove(before, after) {
			t.Fatalf("%v -> %v removes something: %+v", choices, edited, diff)
		}
		if opened != "" {
			losing++
		}
	}
	if losing < 5 {
		t.Errorf("only %d changes lost a protection", losing)
	}
}

// A new option of one site must not cost a comparison of all sites.
func TestMayRemoveSkipsOtherSites(t *testing.T) {
	for _, tls := range []string{plain, secure} {
		sites := []string{fresh + plain + ", allow: [10.0.0.0/8]"} // the first policy changes a shared filter chain
		for i := range 20 {
			sites = append(sites, fmt.Sprintf(`s%d.test targets: ["10.0.0.5:80"]`, i)+tls)
		}
		before := revisionOf(t, sites...)
		after := revisionOf(t, append(sites, "s7.test compress: true, allow: [10.0.0.0/8]")...)
		if MayRemove(before, after) || !MayRemove(after, before) {
			t.Errorf("%s: only the reverse change removes a protection", tls)
		}
		quick := testing.AllocsPerRun(1, func() { MayRemove(before, after) })
		full := testing.AllocsPerRun(1, func() { CompareWithLosses(before, after) })
		t.Log(quick, full)
		if quick > full/3 {
			t.Errorf("%s: %g allocations, compared with %g for a full comparison", tls, quick, full)
		}
	}
}
