package impact

import (
	"slices"
	"testing"
)

func TestMaintenanceHidesRules(t *testing.T) {
	// The policy takes the allow list from the rules of the site, but not from the maintenance page.
	site := []string{
		`a.test targets: ["10.0.0.5:80"], allow: [10.0.0.0/8], path: ["/open=web"]` + plain,
		object("SecurityPolicy", "open", `targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: a.test}]`),
	}
	closed := append(slices.Clone(site), "a.test maintenance: Soon")
	checkLosses(t, closed, site, "")
	checkLosses(t, site, closed, "")

	hidden := 0
	for _, c := range Compare(revisionOf(t, site...), revisionOf(t, closed...)).Changes {
		if c.Old != nil && !c.Old.Hidden && c.New.Hidden && c.Detail == "maintenance starts" {
			hidden++
		} else if c.Old != nil {
			t.Errorf("unexpected change: %+v", c)
		}
	}
	if hidden != 2 {
		t.Errorf("maintenance hides %d rules, want 2", hidden)
	}
}

func TestSplitCanBeRolledBack(t *testing.T) {
	for _, options := range []string{"", ", sticky: true"} {
		site := `a.test targets: ["10.0.0.5:80"]` + plain + options
		diff := Compare(revisionOf(t, site), revisionOf(t, site, `a.test split: "25%=10.0.0.9:80"`))
		if len(diff.Changes) != 1 || diff.Changes[0].New.SmallestShare != 0.25 || diff.Unsafe != "" {
			t.Errorf("with %q, the difference is %+v", options, diff)
		}
	}
}

func TestProxyHeadersCanBeRolledBack(t *testing.T) {
	site := `a.test targets: ["10.0.0.5:80"]` + plain
	diff := Compare(revisionOf(t, site), revisionOf(t, site, "a.test proxy_headers: remove"))
	if len(diff.Changes) != 1 || diff.Changes[0].Aspects != Rewrite || diff.Unsafe != "" {
		t.Errorf("the difference is %+v", diff)
	}
	if diff := Compare(revisionOf(t, site), revisionOf(t, site, `a.test request_header: ["X-Real-IP: 10.0.0.1"]`)); diff.Unsafe == "" {
		t.Errorf("a header of the user can be rolled back: %+v", diff)
	}
}

// The route replaces the virtual host's retry of reads with a header on the site's own rule.
func TestRetryHeaderIsNoFilter(t *testing.T) {
	site := `a.test targets: ["10.0.0.5:80"]` + plain
	own := object("HTTPRoute", "own", `parentRefs: [{kind: ListenerSet, name: a.test}], hostnames: [a.test], `+
		`rules: [{matches: [{path: {value: /own}}], backendRefs: [{name: web, port: 80}]}]`)
	if diff := Compare(revisionOf(t, site), revisionOf(t, site, own)); len(diff.Changes) != 1 || diff.Changes[0].Old != nil {
		t.Errorf("the difference is %+v", diff)
	}
}

func TestAddressFallbackCanBeRolledBack(t *testing.T) {
	site := `a.test targets: ["app.test:80"]` + plain
	if diff := Compare(revisionOf(t, site), revisionOf(t, site, `a.test targets: ["https://app.test"]`)); diff.Unsafe != "" {
		t.Errorf("the difference is %+v", diff)
	}
}
