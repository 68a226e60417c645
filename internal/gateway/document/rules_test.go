package document

import (
	"reflect"
	"testing"

	"k8s.io/apiextensions-apiserver/pkg/apiserver/schema/cel"
	celconfig "k8s.io/apiserver/pkg/apis/cel"
	"sigs.k8s.io/yaml"
)

func TestRememberedRulesAgreeWithKubernetes(t *testing.T) {
	t.Parallel()
	s, err := compileSchema("HTTPRoute")
	if err != nil {
		t.Fatal(err)
	}
	library := cel.NewValidator(s.structural, false, celconfig.PerCallLimit)
	for _, rule := range []string{
		"{matches: [{path: {type: RegularExpression, value: /a//b}}]}",
		"{matches: [{path: {type: Exact, value: /a//b}}]}",
		"{filters: [{type: URLRewrite, urlRewrite: {}}]}",
		"{filters: [{type: URLRewrite, urlRewrite: {}}, {type: URLRewrite, urlRewrite: {}}]}",
		"{backendRefs: [{name: without-port}]}",
	} {
		var object map[string]any
		if err := yaml.Unmarshal([]byte("spec: {rules: [{}, "+rule+"]}"), &object); err != nil {
			t.Fatal(err)
		}
		if errs := s.normalize(object); errs != nil {
			t.Fatal(errs)
		}
		for _, budget := range []int64{celconfig.RuntimeCELCostBudget, celconfig.RuntimeCELCostBudget, 1} {
			want, wantLeft := library.Validate(t.Context(), nil, nil, object, nil, budget)
			got, left := s.rules.validate(t.Context(), nil, object, budget)
			if left != wantLeft || !reflect.DeepEqual(fieldErrors(got), fieldErrors(want)) {
				t.Errorf("%s: %v with %d left, want %v with %d", rule, got, left, want, wantLeft)
			}
		}
	}
}
