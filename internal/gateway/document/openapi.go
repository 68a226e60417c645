package document

import (
	"k8s.io/apiextensions-apiserver/pkg/apiserver/validation"
	"k8s.io/kube-openapi/pkg/validation/spec"
	"k8s.io/kube-openapi/pkg/validation/strfmt"
	"k8s.io/kube-openapi/pkg/validation/validate"
)

// maxInvalidValues is the number of invalid fields and list items after which the rest are skipped.
// It is larger than maxErrors because an invalid value makes its parents invalid too.
const maxInvalidValues = 10 * maxErrors

// openAPIValidator is Kubernetes' OpenAPI validator with a limit on errors. The library compares
// each error with all earlier ones, so 30 kB of invalid list items would take many seconds.
type openAPIValidator struct{ schema *spec.Schema }

func (v openAPIValidator) Validate(value any, _ ...validation.ValidationOption) *validate.Result {
	return new(validationRun).validator(v.schema, "").Validate(value)
}

// validationRun counts the invalid values of one document.
type validationRun struct{ invalid int }

func (r *validationRun) validator(s *spec.Schema, path string) validate.ValueValidator {
	return limitedValidator{validate.NewSchemaValidator(s, nil, path, strfmt.Default, r.intercept), r}
}

func (r *validationRun) intercept(o *validate.SchemaValidatorOptions) {
	o.NewValidatorForField = func(_ string, s *spec.Schema, _ any, path string, _ strfmt.Registry, _ ...validate.Option) validate.ValueValidator {
		return r.validator(s, path)
	}
	o.NewValidatorForIndex = func(_ int, s *spec.Schema, _ any, path string, _ strfmt.Registry, _ ...validate.Option) validate.ValueValidator {
		return r.validator(s, path)
	}
}

type limitedValidator struct {
	*validate.SchemaValidator
	run *validationRun
}

func (v limitedValidator) Validate(value any) *validate.Result {
	if v.run.invalid >= maxInvalidValues {
		return &validate.Result{}
	}
	result := v.SchemaValidator.Validate(value)
	if result.HasErrors() {
		v.run.invalid++
	}
	return result
}
