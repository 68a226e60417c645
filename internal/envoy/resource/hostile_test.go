package resource_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/internal/envoy/resource"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

func TestReferencesBelowLongKeys(t *testing.T) {
	action := `{"action": {"name": "a", "typed_config": {"@type": "type.googleapis.com/envoy.config.route.v3.Route", "match": {"prefix": "/"},
		"route": {"weighted_clusters": {"clusters": [` + strings.Repeat(`{"name": "web", "weight": 1},`, 10_000) + `{"name": "last", "weight": 1}]}}}}}`
	for range 15 {
		action = `{"matcher": {"matcher_tree": {"input": {"name": "a", "typed_config": {
			"@type": "type.googleapis.com/envoy.type.matcher.v3.HttpRequestHeaderMatchInput", "header_name": "a"}},
			"exact_match_map": {"map": {"` + strings.Repeat("\u200b", 100) + `": ` + action + `}}}}}`
	}
	raw := `{"@type": "type.googleapis.com/envoy.config.route.v3.RouteConfiguration", "name": "main",
		"virtual_hosts": [{"name": "a", "domains": ["*"], ` + action[1:] + `]}`
	d := resource.New()
	got := testkit.Allocated(func() {
		res, problems := d.Decode(t.Context(), "", []byte(raw))
		if refs := res.GetReferences(); len(refs) != 10_001 || !strings.HasPrefix(refs[0].GetPath(), "virtual_hosts[0].matcher.") {
			t.Errorf("%d references: %v", len(refs), problems)
		}
	})
	if got > 150*len(raw) {
		t.Errorf("%d KiB allocated %d KiB", len(raw)>>10, got>>10)
	}
}

// TestHostile: what a body costs grows with its size, not with its square.
func TestHostile(t *testing.T) {
	const times = 100_000
	nested := fmt.Sprintf(`{"@type": "type.googleapis.com/google.protobuf.StringValue", "value": %q}`, strings.Repeat("x", 2_000_000))
	for range 40 {
		nested = extension(nested)
	}
	d := resource.New()
	for name, raw := range map[string]string{
		"mistakes and broken rules": cluster(`, "health_checks": [` + strings.Repeat(`{"timeout": 5},`, times) + `{}]`),
		"broken rules":              cluster(`, "health_checks": [` + strings.Repeat(`{},`, times) + `{}]`),
		"one key":                   cluster(strings.Repeat(`, "a": 1`, times)),
		"aliases that are none":     `{"name": "web", "aliases": [` + strings.Repeat(`"",`, times) + `""], "resource": ` + cluster("") + `}`,
		"arrays":                    cluster(`, "metadata": {"filter_metadata": {"a": {"b": [` + strings.Repeat(`[],`, times) + `1]}}}`),
		"text in Any in Any":        nested,
	} {
		start := time.Now()
		_, problems := d.Decode(t.Context(), "", []byte(raw))
		if took := time.Since(start); took > time.Minute {
			t.Errorf("%s: %s for %d bytes", name, took, len(raw))
		} else {
			t.Logf("%s: %s for %d bytes, %d problems", name, took, len(raw), len(problems))
		}
	}
}
