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

// randomFleet builds a fleet from a list of choices, so that changing one choice is a small edit.
func randomFleet(t *testing.T, choices []int) *fsm.Revision {
	pick := func(options ...string) string {
		choice := choices[0]
		choices = choices[1:]
		return options[choice%len(options)]
	}
	steps := []string{twoPorts, script("--")}
	for _, name := range []string{"one", "two", "three"} {
		var rules []string
		for range 2 {
			rules = append(rules, ruleFor(pick("/", "/a", "/a/b"), pick("web", "api", "app", "db", "v2", "web, namespace: other"),
				pick("", "", rewrite, rewrite, "timeouts: {request: 1s}", useScript)))
		}
		steps = append(steps, pick("", httpRoute(name, pick("a.test", "x.a.test", "*.a.test", "*.test", "b.example"), rules...)),
			pick("", "", "", jwt(name, "keys.test")))
	}
	return revisionOf(t, steps...)
}

// If a change counts as safe, every request that a route handled before it must meet the same
// outcome, policies and filters afterwards. Only a site without any routes may begin to serve.
func TestSafeChangesKeepAccess(t *testing.T) {
	random, safe := rand.New(rand.NewPCG(testkit.Seed(t), 0)), 0
	ask := func(revision *fsm.Revision, url string) wire.Explanation {
		req, _ := explain.ParseRequest(wire.ExplainRequest{URL: url})
		return explain.Explain(explain.Fleet{Revision: revision, HasSecret: environment{}.HasSecret, Endpoints: func(string) []byte { return nil }}, req)
	}
	access := func(e wire.Explanation) string { return fmt.Sprint(e.Outcome, e.Status, e.PolicyFeatures, e.Filters) }
	for range 300 {
		choices := random.Perm(300)[:27]
		edited := slices.Clone(choices)
		for range 1 + random.IntN(3) {
			edited[random.IntN(len(edited))]++
		}
		before, after := randomFleet(t, choices), randomFleet(t, edited)
		d := Compare(before, after)
		if d.Unsafe == "" && d.Changes != nil {
			safe++
		}
		for _, host := range []string{"a.test", "x.a.test", "y.a.test", "c.test", "b.example"} {
			served, problem := false, ""
			for _, path := range []string{"/", "/a", "/a/b"} {
				old, now := ask(before, "https://"+host+path), ask(after, "https://"+host+path)
				if old.Outcome == wire.ExplainUnknown {
					t.Fatal(old.Detail)
				}
				served = served || old.Route != ""
				if access(old) != access(now) {
					problem = fmt.Sprint(host, path, ": ", access(old), " -> ", access(now))
				}
				if d.Changes == nil && (problem != "" || fmt.Sprint(old.Backends, old.Path) != fmt.Sprint(now.Backends, now.Path)) {
					t.Fatalf("%v -> %v has no changes, but %s%s differs", choices, edited, host, path)
				}
			}
			if served && problem != "" && d.Unsafe == "" {
				t.Fatalf("%v -> %v counts as safe: %s", choices, edited, problem)
			}
		}
	}
	if safe < 15 {
		t.Errorf("only %d changes were safe", safe)
	}
}
