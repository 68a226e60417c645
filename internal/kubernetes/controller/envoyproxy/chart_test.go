package envoyproxy

import (
	"encoding/json"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
)

type valuesSchema struct{ Properties map[string]valuesSchema }

// paths returns the paths of the schema's leaves. A patch counts as one field.
func (s valuesSchema) paths(prefix string) (paths []string) {
	if s.Properties == nil || strings.HasSuffix(prefix, ".patch") {
		return []string{prefix}
	}
	for name, property := range s.Properties {
		paths = append(paths, property.paths(prefix+"."+name)...)
	}
	return paths
}

// TestChartSchema checks that Helm accepts the same fields in proxyDefaults as the controller, which
// would otherwise fail to start.
func TestChartSchema(t *testing.T) {
	text, err := os.ReadFile("../../../../deploy/helm/envoy-control/values.schema.json")
	if err != nil {
		t.Fatal(err)
	}
	var values valuesSchema
	if err := json.Unmarshal(text, &values); err != nil {
		t.Fatal(err)
	}
	var p parser
	p.define(&Spec{})
	got := values.Properties["gatewayController"].Properties["proxyDefaults"].paths("spec")
	slices.Sort(got)
	if want := slices.Sorted(maps.Keys(p.fields)); !slices.Equal(got, want) {
		t.Errorf("values.schema.json has the fields\n%v\nwant\n%v", got, want)
	}
}
