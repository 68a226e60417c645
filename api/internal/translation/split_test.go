package translation

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// splitRoutes is enough for a fleet to be translated in parts.
const splitRoutes = 150

// redirectRoute returns the route of the nth hostname, which redirects the paths that match an expression.
func redirectRoute(n int, expression string) json.RawMessage {
	return fmt.Appendf(nil, `{"apiVersion":"gateway.networking.k8s.io/v1","kind":"HTTPRoute","metadata":{"name":"r%d"},
		"spec":{"parentRefs":[{"name":"edge"}],"hostnames":["r%[1]d.example.com"],"rules":[{
		"matches":[{"path":{"type":"RegularExpression","value":%q}}],
		"filters":[{"type":"RequestRedirect","requestRedirect":{"scheme":"https"}}]}]}}`, n, expression)
}

func (f *fixture) planWith(cache *Cache, objects ...json.RawMessage) (*Plan, error) {
	docs, _ := cache.Admit(f.t.Context(), objects)
	return cache.Plan(f.t.Context(), f.st, &Request{Tenant: "default", Fleet: "edge", Documents: docs, With: &wire.LiveNames{}})
}

func (f *fixture) writeObjects(objects ...json.RawMessage) {
	f.t.Helper()
	plan, err := f.planWith(f.Cache, objects...)
	if err != nil {
		f.t.Fatal(err)
	}
	f.apply(&fsmpb.Command{Op: &fsmpb.Command_ChangeFleet{ChangeFleet: &fsmpb.ChangeFleet{
		Tenant: "default", Fleet: "edge", Upsert: plan.Upsert, Delete: plan.Delete, Translated: true, TranslatedFrom: &plan.From,
	}}})
}

func newSplitFixture(t *testing.T, routes int) *fixture {
	t.Helper()
	objects := []json.RawMessage{[]byte(`{"apiVersion":"gateway.networking.k8s.io/v1","kind":"Gateway","metadata":{"name":"edge"},
		"spec":{"gatewayClassName":"any","listeners":[{"name":"http","protocol":"HTTP","port":80}]}}`)}
	for n := range routes {
		objects = append(objects, redirectRoute(n, "/"))
	}
	f := newFixture(t)
	f.apply(&fsmpb.Command{Op: &fsmpb.Command_PutFleet{PutFleet: &fsmpb.PutFleet{Tenant: "default", Name: "edge"}}})
	f.writeObjects(objects...)
	return f
}

// describePlan returns everything that a plan would store or report.
func describePlan(plan *Plan) string {
	var lines []string
	for _, res := range plan.Upsert {
		lines = append(lines, fmt.Sprintf("%s %s %x", fsm.ShortType(res.GetTypeUrl()), res.GetName(), res.GetHash()))
	}
	for _, key := range plan.Delete {
		lines = append(lines, fmt.Sprintf("delete %s %s", fsm.ShortType(key.GetTypeUrl()), key.GetName()))
	}
	slices.Sort(lines)
	return fmt.Sprint(strings.Join(lines, "\n"), plan.Warnings, plan.Notices, len(plan.Drift), len(plan.Obsolete))
}

// A new cache stands for a restart, and for another node.
func TestSplitFleetGivesThePlansOfANewCache(t *testing.T) {
	t.Parallel()
	f := newSplitFixture(t, splitRoutes)
	steps := []struct {
		name string
		run  func()
	}{
		{"a write", func() { f.writeObjects(redirectRoute(1, "/written")) }},
		{"a dry run", func() {
			if _, err := f.planWith(f.Cache, redirectRoute(2, "/previewed"), redirectRoute(splitRoutes+1, "/")); err != nil {
				t.Fatal(err)
			}
		}},
		{"a refused change", func() {
			if _, err := f.planWith(f.Cache, redirectRoute(3, "/("), redirectRoute(4, "/beside")); err == nil {
				t.Fatal("an invalid expression was accepted")
			}
		}},
		{"a compaction", func() {
			f.compact()
			f.compact()
		}},
		{"an eviction", func() {
			f.limit = 0
			f.write("other", "a")
		}},
	}
	change := []json.RawMessage{redirectRoute(5, "/changed"), redirectRoute(splitRoutes, "/new")}
	for _, step := range steps {
		step.run()
		got, err := f.planWith(f.Cache, change...)
		if err != nil {
			t.Fatal(err)
		}
		want, err := f.planWith(NewCache(func(time.Duration) {}), change...)
		if err != nil {
			t.Fatal(err)
		}
		if describePlan(got) != describePlan(want) || len(got.Drift) > 0 {
			t.Errorf("after %s, the plan is\n%s\nwant\n%s", step.name, describePlan(got), describePlan(want))
		}
	}
}
