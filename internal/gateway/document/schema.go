package document

import (
	"context"
	"embed"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	apiextensionsv1 "k8s.io/apiextensions-api/pkg/apis/apiextensions/v1"
	"k8s.io/apiextensions-apiserver/pkg/apis/apiextensions"
	conversionv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	structuralschema "k8s.io/apiextensions-apiserver/pkg/apiserver/schema"
	"k8s.io/apiextensions-apiserver/pkg/apiserver/schema/cel"
	"k8s.io/apiextensions-apiserver/pkg/apiserver/schema/defaulting"
	"k8s.io/apiextensions-apiserver/pkg/apiserver/schema/listtype"
	"k8s.io/apiextensions-apiserver/pkg/apiserver/schema/pruning"
	"k8s.io/apiextensions-apiserver/pkg/apiserver/validation"
	celconfig "k8s.io/apiserver/pkg/apis/cel"
	"sigs.k8s.io/yaml"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/envoy/lint"
)

// schemaFiles has an OpenAPI schema per kind. TestGeneratedSchemas writes those of the Gateway API.
//
//go:embed schemas/*.yaml
var schemaFiles embed.FS

type schemaFile struct {
	apiextensionsv1.JSONSchemaProps
	extensionFields

	// Experimental lists the fields that only the experimental channel has, without list indexes.
	Experimental []string `json:"x-experimental-fields"`
}

// schema applies the steps of the Kubernetes API server to objects of one kind. It is safe for
// concurrent use.
type schema struct {
	structural   *structuralschema.Structural
	openAPI      openAPIValidator
	rules        *ruleTree // nil if there are none
	experimental []string
	extension    *extensionFields // nil unless the kind is one of Envoy Gateway's
}

func readSchema(name string) (file schemaFile, err error) {
	text, err := schemaFiles.ReadFile("schemas/" + name + ".yaml")
	if err == nil && IsExtension(name) {
		var definitions []byte
		definitions, err = schemaFiles.ReadFile("schemas/definitions.yaml")
		text = append(definitions, text...)
	}
	if err == nil {
		err = yaml.UnmarshalStrict(text, &file)
	}
	return file, err
}

func compileSchema(kind string) (*schema, error) {
	file, err := readSchema(kind)
	if err != nil {
		return nil, err
	}
	metadata, err := readSchema("metadata")
	if err != nil {
		return nil, err
	}
	file.Properties["apiVersion"] = apiextensionsv1.JSONSchemaProps{Type: "string"}
	file.Properties["kind"] = apiextensionsv1.JSONSchemaProps{Type: "string"}
	file.Properties["metadata"] = metadata.JSONSchemaProps
	file.Required = append(file.Required, "metadata")

	var props apiextensions.JSONSchemaProps
	err = conversionv1.Convert_v1_JSONSchemaProps_To_apiextensions_JSONSchemaProps(&file.JSONSchemaProps, &props, nil)
	if err != nil {
		return nil, err
	}
	structural, err := structuralschema.NewStructural(&props)
	if err != nil {
		return nil, err
	}
	s := &schema{
		structural:   structural,
		openAPI:      openAPIValidator{structural.ToKubeOpenAPI()},
		rules:        newRuleTree(cel.NewValidator(structural, false, celconfig.PerCallLimit)),
		experimental: file.Experimental,
	}
	if IsExtension(kind) {
		s.extension = &file.extensionFields
	}
	return s, nil
}

// normalize adds the defaults to an object and removes its nulls. It reports unknown fields.
func (s *schema) normalize(object map[string]any) []wire.FieldError {
	if errs := checkValueCount(object); errs != nil {
		return errs
	}
	if s.extension != nil {
		s.extension.removeDefaults(object)
	}
	if errs := s.unknownFields(object); errs != nil {
		return errs
	}
	defaulting.PruneNonNullableNullsWithoutDefaults(object, s.structural)
	defaulting.Default(object, s.structural)
	return checkValueCount(object) // defaults count too, or the stored form could not be admitted again
}

// validate checks a normalized object. It returns the errors of the first step that fails, because
// later steps would report their consequences.
func (s *schema) validate(ctx context.Context, object map[string]any, withRules bool) []wire.FieldError {
	errs := validation.ValidateCustomResource(nil, object, s.openAPI)
	if len(errs) == 0 {
		errs = listtype.ValidateListSetsAndMaps(nil, s.structural, object)
	}
	if len(errs) == 0 && withRules {
		errs, _ = s.rules.validate(ctx, nil, object, celconfig.RuntimeCELCostBudget)
	}
	return fieldErrors(errs)
}

var listIndex = regexp.MustCompile(`\[\d+\]`)

// unknownFields removes and reports the fields that are not in the schema.
func (s *schema) unknownFields(object map[string]any) []wire.FieldError {
	var errs []wire.FieldError
	options := structuralschema.UnknownFieldPathOptions{TrackUnknownFieldPaths: true}
	for _, path := range pruning.PruneWithOptions(object, s.structural, false, options) {
		parent, name := s.parentOf(path)
		if parent == nil || parent.Type != "object" {
			continue // validation reports the wrong type
		}
		known := slices.Sorted(maps.Keys(parent.Properties))
		detail := "unknown field; the fields here are " + strings.Join(known, ", ")
		if s.extension != nil {
			detail = s.extension.refusal(path, name, known)
		} else if slices.Contains(s.experimental, listIndex.ReplaceAllString(path, "")) {
			detail = fmt.Sprintf("%s is in the experimental channel of the Gateway API, and is not supported; %s", name, alternative(name))
		} else if closest := lint.ClosestName(name, slices.Values(known)); closest != "" {
			detail = "unknown field" + lint.Suggestion(closest)
		}
		errs = append(errs, wire.FieldError{Path: path, Detail: detail})
	}
	return errs
}

// parentOf returns the name of an unknown field, and the schema of the value that contains it. The
// schema is nil if that value is in a list that should not be a list.
func (s *schema) parentOf(path string) (parent *structuralschema.Structural, name string) {
	parent = s.structural
	for {
		step, rest, nested := strings.Cut(path, ".")
		key, _, _ := strings.Cut(step, "[")
		next, known := parent.Properties[key]
		if !nested || !known {
			if parent.AdditionalProperties != nil {
				return parent.AdditionalProperties.Structural, path
			}
			return parent, path
		}
		parent, path = &next, rest
		for range strings.Count(step, "[") {
			if parent = parent.Items; parent == nil {
				return nil, path
			}
		}
	}
}
