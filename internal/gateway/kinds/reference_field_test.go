package kinds

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"
)

func TestReferences(t *testing.T) {
	for _, c := range []struct {
		kind, spec string
		want       []string
	}{
		{
			"HTTPRoute",
			`{"rules": [{"backendRefs": [{"name": "a", "filters": [{"requestMirror": {"backendRef": {"name": "b", "kind": "Backend"}}}]}]}],
			  "parentRefs": [{"name": "web"}]}`,
			[]string{
				"spec.parentRefs[0] Gateway/web",
				"spec.rules[0].backendRefs[0] Service/a",
				"spec.rules[0].backendRefs[0].filters[0].requestMirror.backendRef Backend/b",
			},
		},
		{"SecurityPolicy", `{"basicAuth": {"users": {"name": "a"}}}`, []string{"spec.basicAuth.users Secret/a"}},
		{"HTTPRoute", `{"users": {"name": "a"}, "service": {"name": "a"}}`, nil},
		{"HTTPRoute", `{"parentRefs": ["web", null, 1]}`, nil},
	} {
		var spec any
		if err := json.Unmarshal([]byte(c.spec), &spec); err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, r := range References(c.kind, spec) {
			got = append(got, r.Path+" "+r.Kind()+"/"+r.Text("name"))
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s %s: got %q, want %q", c.kind, c.spec, got, c.want)
		}
	}
}

// If the table lacks a field, an object can be deleted or left out while that field refers to it.
func TestReferenceFieldsCoverSchemas(t *testing.T) {
	schemas, err := filepath.Glob("../document/schemas/*.yaml")
	if err != nil || len(schemas) == 0 {
		t.Fatalf("found no schemas: %v", err)
	}
	property := regexp.MustCompile(`(?m)^ +(\w+Refs?):`)
	for _, file := range schemas {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, match := range property.FindAllStringSubmatch(string(text), -1) {
			field := match[1]
			// A Gateway's parameters are for the Kubernetes controller, and are not a document.
			if _, known := referenceFields[field]; !known && field != "parametersRef" {
				t.Errorf("%s: add %s to referenceFields", file, field)
			}
		}
	}
}
