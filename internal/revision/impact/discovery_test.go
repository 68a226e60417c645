package impact

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/envoy/lint"
	"github.com/org/envoy-control-plane/internal/gateway"
	"github.com/org/envoy-control-plane/internal/revision"
	"github.com/org/envoy-control-plane/internal/revision/explain"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

var siteHosts = []string{"a.test", "b.test", "x.a.test", "*.a.test"}

// randomSites returns the steps for a Gateway with a listener for each site. Changing one choice is a
// small edit.
func randomSites(choices []int) []string {
	pick := func(options ...string) string {
		choice := choices[0]
		choices = choices[1:]
		return options[choice%len(options)]
	}
	steps := []string{script("--")}
	listeners := []string{"{name: http, protocol: HTTP, port: 80}"}
	for i, host := range siteHosts {
		name := fmt.Sprint("site", i)
		listener := fmt.Sprintf("{name: %s, hostname: %q, protocol: HTTPS, port: %s, tls: {certificateRefs: [{name: %s}]}}",
			name, host, pick("443", "443", "443", "8443"), pick("cert", "other"))
		if pick("absent", "", "", "", "") == "" {
			listeners = append(listeners, listener)
		}
		rule := ruleFor(pick("/", "/a"), pick("web", "api"), pick("", "", "", rewrite, useScript))
		steps = append(steps, httpRoute(name, host, rule), pick("", "", "", jwt(name, "keys.test")))
	}
	annotations := pick("", "", `ecp.internal/trusted-hops: "1"`, "ecp.internal/access-log: otlp, ecp.internal/otlp: "+
		pick(`"10.0.0.5:4317"`, `"10.0.0.6:4317"`))
	gw := object("Gateway", "gw", "gatewayClassName: any, listeners: ["+strings.Join(listeners, ", ")+"]")
	for _, service := range []string{"web", "api"} {
		steps = append(steps, fmt.Sprintf(`{apiVersion: v1, kind: Service, metadata: {name: %s},
			spec: {type: ExternalName, externalName: %[1]s.test, ports: [{port: 80}]}}`, service))
	}
	return append(steps, strings.Replace(gw, "name: gw", "name: gw, annotations: {"+annotations+"}", 1))
}

// describeChange returns all that the readers of two revisions say about them.
func describeChange(t *testing.T, before, after *fsm.Revision) map[string]any {
	t.Helper()
	diff, losses := CompareWithLosses(before, after)
	sites, err := explain.Sites(t.Context(), explained(after))
	must(t, err)
	routes, err := explain.Map(t.Context(), explained(after), explain.MapQuery{})
	must(t, err)
	out := map[string]any{
		"diff": diff, "losses": losses, "compared": Compare(before, after), "lost": LostProtections(before, after),
		"may remove": MayRemove(before, after), "sites": sites, "map": routes,
		"new access rules": new(revision.Fallbacks).HasNewAccessRules(after, before),
	}
	for _, host := range []string{"a.test", "b.test", "x.a.test", "y.a.test", "unknown.test", "10.0.0.1"} {
		for _, url := range []string{"https://" + host + "/a", "https://" + host + ":8443/", "http://" + host + ":443/"} {
			req, _ := explain.ParseRequest(wire.ExplainRequest{URL: url})
			out[url] = explain.Explain(explained(after), req)
		}
	}
	for now := range after.Resources(fsm.TypeListener) {
		old, _ := before.Resource(fsm.TypeListener, now.GetName())
		out["drains "+now.GetName()] = lint.Drains(old, now)
		out["body of "+now.GetName()] = revision.ListenerBody(after, now)
	}
	return out
}

// RandomChange is one change of a fleet, with inline managers and with discovered ones.
type RandomChange struct {
	Seed                      uint64
	InlineBefore, InlineAfter *fsm.Revision
	Before, After             *fsm.Revision
}

// RandomChanges is exported for the test of package preflight, which imports this one.
func RandomChanges(t *testing.T, count uint64) (changes []RandomChange) {
	inline := gateway.Input{Features: []string{wire.FeaturePolicies, wire.FeatureRequests}}
	discovering := gateway.Input{
		Features:    append([]string{wire.FeatureDiscoveredManagers}, inline.Features...),
		InlineSites: append(slices.Repeat([]string{"-"}, 100), "gateway/tcp-443/b.test"), // a full list
	}
	for seed := range testkit.Seeds(t, count) {
		random := rand.New(rand.NewPCG(seed, 0))
		choices := random.Perm(300)[:30]
		edited := slices.Clone(choices)
		for range 1 + random.IntN(4) {
			edited[random.IntN(len(edited))]++
		}
		old, now := randomSites(choices), randomSites(edited)
		changes = append(changes, RandomChange{
			Seed: seed, InlineBefore: revisionWith(t, inline, old...), InlineAfter: revisionWith(t, inline, now...),
			Before: revisionWith(t, discovering, old...), After: revisionWith(t, discovering, now...),
		})
	}
	return changes
}

// Nothing that reads a revision may tell discovered managers from inline ones.
func TestDiscoveredManagersReadLikeInlineOnes(t *testing.T) {
	discovered := 0
	for _, c := range RandomChanges(t, 40) {
		got, want := describeChange(t, c.Before, c.After), describeChange(t, c.InlineBefore, c.InlineAfter)
		for subject := range want {
			if a, b := asJSON(t, got[subject]), asJSON(t, want[subject]); !bytes.Equal(a, b) {
				t.Fatalf("seed %d, %s:\ndiscovered %s\n    inline %s", c.Seed, subject, a, b)
			}
		}
		if diff := Compare(c.InlineAfter, c.After); diff.Changes != nil || diff.Unsafe != "" {
			t.Fatalf("seed %d: turning the feature on changes sites: %+v", c.Seed, diff)
		}
		discovered += c.After.Len(fsm.TypeExtension) - c.InlineAfter.Len(fsm.TypeExtension)
	}
	if discovered < 10 {
		t.Errorf("only %d managers were discovered", discovered)
	}
}

func asJSON(t *testing.T, value any) []byte {
	t.Helper()
	text, err := json.Marshal(value)
	must(t, err)
	return text
}
