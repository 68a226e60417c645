//go:build full

package gateway

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	apiextensionsv1 "k8s.io/apiextensions-api/pkg/apis/apiextensions/v1"
	"k8s.io/apiextensions-apiserver/pkg/apis/apiextensions"
	conversionv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	"k8s.io/apiextensions-apiserver/pkg/apiserver/schema"
	"k8s.io/apiextensions-apiserver/pkg/apiserver/schema/cel"
	"k8s.io/apiextensions-apiserver/pkg/apiserver/schema/defaulting"
	"k8s.io/apiextensions-apiserver/pkg/apiserver/schema/pruning"
	"k8s.io/apiextensions-apiserver/pkg/apiserver/validation"
	celconfig "k8s.io/apiserver/pkg/apis/cel"
	kjson "sigs.k8s.io/json"
	"sigs.k8s.io/yaml"

	"github.com/org/envoy-control-plane/internal/gateway/kinds"
	"github.com/org/envoy-control-plane/internal/test/local"
)

// TestExamplesMatchEnvoyGateway checks that Kubernetes, with Envoy Gateway's CRDs, would accept the
// documents of the scenarios, the manual and the examples.
func TestExamplesMatchEnvoyGateway(t *testing.T) {
	dir, err := local.Make(t.Context(), "policy-crds")
	if err != nil {
		t.Fatal(err)
	}
	examples := policyExamples(t)
	for _, k := range kinds.All() {
		if k.Group != kinds.EnvoyGatewayGroup {
			continue
		}
		props := crdSchema(t, filepath.Join(dir[0], k.Group+"_"+k.Plural+".yaml"))
		structural := must(schema.NewStructural(props))
		openAPI, rules := validation.NewSchemaValidatorFromOpenAPI(structural.ToKubeOpenAPI()), cel.NewValidator(structural, true, celconfig.PerCallLimit)
		if len(examples[k.Name]) == 0 {
			t.Errorf("there is no example of a %s", k.Name)
		}
		for where, document := range examples[k.Name] {
			unknown := pruning.PruneWithOptions(document, structural, true, schema.UnknownFieldPathOptions{TrackUnknownFieldPaths: true})
			defaulting.Default(document, structural)
			errs, _ := rules.Validate(t.Context(), nil, structural, document, nil, celconfig.RuntimeCELCostBudget)
			if errs = append(errs, validation.ValidateCustomResource(nil, document, openAPI)...); len(errs)+len(unknown) > 0 {
				t.Errorf("%s: unknown fields %v, errors %v", where, unknown, errs)
			}
		}
	}
}

func crdSchema(t *testing.T, file string) *apiextensions.JSONSchemaProps {
	var crd apiextensionsv1.CustomResourceDefinition
	if err := yaml.Unmarshal(must(os.ReadFile(file)), &crd); err != nil {
		t.Fatal(err)
	}
	var props apiextensions.JSONSchemaProps
	err := conversionv1.Convert_v1_JSONSchemaProps_To_apiextensions_JSONSchemaProps(crd.Spec.Versions[0].Schema.OpenAPIV3Schema, &props, nil)
	if err != nil {
		t.Fatal(err)
	}
	return &props
}

// policyExamples returns documents by kind and origin.
func policyExamples(t *testing.T) map[string]map[string]object {
	examples := map[string]map[string]object{}
	add := func(where string, text []byte) {
		var document object
		if err := kjson.UnmarshalCaseSensitivePreserveInts(text, &document); err != nil {
			t.Fatalf("%s: %v", where, err)
		}
		kind := fmt.Sprint(document["kind"])
		if examples[kind] == nil {
			examples[kind] = map[string]object{}
		}
		examples[kind][fmt.Sprint(where, ": ", kind, " ", document["metadata"])] = document
	}
	ports := regexp.MustCompile(`<port of [\w-]+>`)
	for feature, scenarios := range policyScenarios() {
		for _, s := range scenarios {
			if s.kubernetes { // these have invalid documents on purpose
				continue
			}
			documents, _ := parse(ports.ReplaceAllString(s.documents, "8080"), "")
			for _, document := range documents {
				add(feature+"/"+s.name, must(json.Marshal(document)))
			}
		}
	}
	separator, start := regexp.MustCompile("(?m)^(---|```.*|EOF)$"), regexp.MustCompile("(?m)^apiVersion: "+envoyGatewayVersion)
	for _, pattern := range []string{"../../../docs/*/*.md", "../../../deploy/examples/*/*.yaml"} {
		for _, file := range must(filepath.Glob(pattern)) {
			for _, part := range separator.Split(string(must(os.ReadFile(file))), -1) {
				if at := start.FindStringIndex(part); at != nil {
					add(strings.TrimLeft(file, "./"), must(yaml.YAMLToJSON([]byte(part[at[0]:]))))
				}
			}
		}
	}
	return examples
}
