//go:build full

package document

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	apiextensionsv1 "k8s.io/apiextensions-api/pkg/apis/apiextensions/v1"
	"sigs.k8s.io/yaml"

	"github.com/org/envoy-control-plane/internal/gateway/kinds"
	"github.com/org/envoy-control-plane/internal/test/local"
)

// TestSchemasMatchEnvoyGateway checks that Envoy Gateway has each of our fields, and that we accept
// each field that Kubernetes adds to an object because of a default in its CRD.
func TestSchemasMatchEnvoyGateway(t *testing.T) {
	dir, err := local.Make(t.Context(), "policy-crds")
	if err != nil {
		t.Fatal(err)
	}
	for _, k := range kinds.All() {
		if !IsExtension(k.Name) {
			continue
		}
		var crd apiextensionsv1.CustomResourceDefinition
		text, err := os.ReadFile(filepath.Join(dir[0], k.Group+"_"+k.Plural+".yaml"))
		if err == nil {
			err = yaml.Unmarshal(text, &crd)
		}
		file, fileErr := readSchema(k.Name)
		if err != nil || fileErr != nil {
			t.Fatal(err, fileErr)
		}
		var compare func(prefix string, ours, theirs apiextensionsv1.JSONSchemaProps)
		compare = func(prefix string, ours, theirs apiextensionsv1.JSONSchemaProps) {
			if ours.Type != theirs.Type {
				t.Errorf("%s: %s has the type %q, but %q in Envoy Gateway", k.Name, prefix, ours.Type, theirs.Type)
			} else if ours.Items != nil {
				compare(prefix, *ours.Items.Schema, *theirs.Items.Schema)
			}
			for name, field := range ours.Properties {
				compare(prefix+name+".", field, theirs.Properties[name])
			}
			for name, field := range theirs.Properties {
				if _, known := ours.Properties[name]; !known && field.Default != nil {
					if ignored := fmt.Sprintf("%#v", file.IgnoredDefaults[prefix+name]); ignored != string(field.Default.Raw) {
						t.Errorf("%s: Kubernetes sets %s%s to %s, which would be refused", k.Name, prefix, name, field.Default.Raw)
					}
				}
			}
		}
		compare("", file.Properties["spec"], crd.Spec.Versions[0].Schema.OpenAPIV3Schema.Properties["spec"])
	}
}
