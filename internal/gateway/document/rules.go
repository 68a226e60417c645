package document

import (
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync"

	"k8s.io/apiextensions-apiserver/pkg/apiserver/schema/cel"
	"k8s.io/apimachinery/pkg/util/validation/field"
)

// maxValidValues is the number of values that a [ruleTree] remembers for one field.
const maxValidValues = 256

// ruleTree evaluates the CEL rules of a field and its descendants, with the same results as Kubernetes'
// validator. The rules are the most expensive part of admission, and documents repeat their matches and
// filters, so it remembers valid values. That is sound because a rule sees only its own field.
type ruleTree struct {
	// own has the rules that items and properties lack. It is nil if there are none.
	own        *cel.Validator
	items      *ruleTree
	properties map[string]*ruleTree

	mu sync.Mutex
	// costs has the cost of own for valid values, so that a remembered one uses the same budget.
	costs map[[sha256.Size]byte]int64
}

// newRuleTree returns nil for nil.
func newRuleTree(v *cel.Validator) *ruleTree {
	if v == nil {
		return nil
	}
	t := &ruleTree{items: newRuleTree(v.Items), properties: map[string]*ruleTree{}, costs: map[[sha256.Size]byte]int64{}}
	for name, property := range v.Properties {
		t.properties[name] = newRuleTree(&property)
	}
	if len(v.Schema.XValidations)+len(v.AllOfValidators) > 0 || v.AdditionalProperties != nil {
		t.own = new(*v)
		t.own.Items, t.own.Properties = nil, nil
	}
	return t
}

// validate also returns the remaining budget, which is negative if validation has ended early.
func (t *ruleTree) validate(ctx context.Context, path *field.Path, value any, budget int64) (errs field.ErrorList, _ int64) {
	if t == nil || budget < 0 {
		return nil, budget
	}
	if t.own != nil {
		errs, budget = t.validateOwn(ctx, path, value, budget)
	}
	var more field.ErrorList
	switch value := value.(type) {
	case []any:
		for i, item := range value {
			more, budget = t.items.validate(ctx, path.Index(i), item, budget)
			errs = append(errs, more...)
		}
	case map[string]any:
		for name, property := range value {
			more, budget = t.properties[name].validate(ctx, path.Child(name), property, budget)
			errs = append(errs, more...)
		}
	}
	return errs, budget
}

func (t *ruleTree) validateOwn(ctx context.Context, path *field.Path, value any, budget int64) (field.ErrorList, int64) {
	key := sha256.Sum256(appendCanonical(nil, value))
	t.mu.Lock()
	cost, isValid := t.costs[key]
	t.mu.Unlock()
	if isValid && cost < budget {
		return nil, budget - cost
	}
	errs, remaining := t.own.Validate(ctx, path, nil, value, nil, budget)
	if len(errs) > 0 {
		return errs, remaining
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.costs) >= maxValidValues {
		clear(t.costs)
	}
	t.costs[key] = budget - remaining
	return nil, remaining
}

// appendCanonical encodes a decoded JSON value. Unlike JSON, it distinguishes integers from floats, as CEL does.
func appendCanonical(to []byte, value any) []byte {
	switch value := value.(type) {
	case string:
		return strconv.AppendQuote(to, value)
	case []any:
		to = append(to, '[')
		for _, item := range value {
			to = appendCanonical(to, item)
		}
		return append(to, ']')
	case map[string]any:
		to = append(to, '{')
		for _, name := range slices.Sorted(maps.Keys(value)) {
			to = appendCanonical(strconv.AppendQuote(to, name), value[name])
		}
		return append(to, '}')
	}
	return fmt.Appendf(to, "%T(%v)", value, value)
}
