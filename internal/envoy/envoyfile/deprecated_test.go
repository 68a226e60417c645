package envoyfile_test

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/envoy/envoyfile"
)

// TestDeprecatedImport checks that Import still works for programs written against an earlier
// release.
func TestDeprecatedImport(t *testing.T) {
	const (
		web  = `"name": "web", "eds_cluster_config": {"eds_config": ` + oldServer + `}`
		want = `{` + typeOf + `cluster.v3.Cluster", "name": "web", "eds_cluster_config": {"eds_config": ` + ads + `}}`
	)
	for name, file := range map[string]string{
		"bootstrap": `{` + dynamic + `, "static_resources": {"clusters": [{"name": "old"}, {` + web + `}]}}`,
		"config dump": `{"configs": [{"bootstrap": {` + dynamic + `}}, {"dynamic_active_clusters": [
			{"version_info": "1", "cluster": {` + typeOf + `cluster.v3.Cluster", ` + web + `}}]}]}`,
	} {
		t.Run(name, func(t *testing.T) {
			got, err := envoyfile.Import([]byte(file))
			if err != nil {
				t.Fatal(err)
			}
			if len(got.Resources) != 1 {
				t.Fatalf("got %d resources, want 1", len(got.Resources))
			}
			r := got.Resources[0]
			if r.What != `cluster "web"` || !reflect.DeepEqual(value(t, string(r.Raw)), value(t, want)) {
				t.Errorf("got %s: %s, want %s", r.What, r.Raw, want)
			}
			if !slices.ContainsFunc(got.Remarks, func(s string) bool { return strings.Contains(s, `endpoints of "web"`) }) {
				t.Errorf("no remark about the missing endpoints: %q", got.Remarks)
			}
		})
	}
	if got, err := envoyfile.Import([]byte(`{"name": "web"}`)); got != nil || err == nil {
		t.Errorf("importing a single resource returned %v, %v, want an error", got, err)
	}
}
