package released

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/getkin/kin-openapi/openapi3"
)

// description matches the prose in a schema, which may change between releases.
var description = regexp.MustCompile(`"description":"([^"\\]|\\.)*",|,?"description":"([^"\\]|\\.)*"`)

// OpenAPI returns the facts of a REST API: its operations with their parameters and answers, and the schemas of what is
// sent and answered.
func OpenAPI(doc *openapi3.T) []string {
	a := &apiFacts{seen: map[string]bool{}}
	for path, item := range doc.Paths.Map() {
		for method, op := range item.Operations() {
			a.operation(method+" "+path, slices.Concat(item.Parameters, op.Parameters), op)
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(a.facts)))
}

// Who a schema is for: what clients send may get no stricter, what they are answered may lose nothing.
const (
	request = "request"
	answer  = "answer"
)

type apiFacts struct {
	facts []string
	seen  map[string]bool // schemas that are described, by role and name
}

func (a *apiFacts) add(subject, format string, args ...any) {
	a.facts = append(a.facts, subject+": "+fmt.Sprintf(format, args...))
}

func (a *apiFacts) operation(name string, parameters openapi3.Parameters, op *openapi3.Operation) {
	a.add(name, "is served")
	for _, ref := range parameters {
		p := ref.Value
		if p.Required && p.In != openapi3.ParameterInPath {
			a.add(name, "needs %s %s", p.In, p.Name)
		}
		a.schema(request, name+" "+p.In+" "+p.Name, p.Schema)
	}
	if op.RequestBody != nil {
		if op.RequestBody.Value.Required {
			a.add(name, "needs a body")
		}
		a.content(request, name+" body", op.RequestBody.Value.Content)
	}
	for status, ref := range op.Responses.Map() {
		if shared, ok := strings.CutPrefix(ref.Ref, "#/components/responses/"); ok {
			a.add(name, "answers %s with %s", status, shared)
			a.answer("answer "+shared, ref.Value)
			continue
		}
		a.add(name, "answers %s", status)
		a.answer(name+" "+status, ref.Value)
	}
}

func (a *apiFacts) answer(subject string, r *openapi3.Response) {
	for header := range r.Headers {
		a.add(subject, "has the header %s", header)
	}
	a.content(answer, subject, r.Content)
}

func (a *apiFacts) content(role, subject string, content openapi3.Content) {
	for media, c := range content {
		if c.Schema == nil {
			a.add(subject, "is %s", media)
			continue
		}
		a.schema(role, subject+" "+media, c.Schema)
	}
}

// schema adds the facts about a value.
func (a *apiFacts) schema(role, subject string, ref *openapi3.SchemaRef) {
	s := ref.Value
	a.add(subject, "is %s", a.typeOf(role, subject, ref))
	if ref.Ref != "" {
		return
	}
	for _, v := range s.Enum {
		a.add(subject, "can be %v", v)
	}
	switch {
	case s.Nullable && role == answer:
		a.add(subject, "needs readers that expect null")
	case s.Nullable:
		a.add(subject, "can be null")
	}
	if role == answer {
		return
	}
	if s.Default != nil {
		a.add(subject, "default %v", s.Default)
	}
	a.bounds(subject, s)
}

// bounds adds what a value in a request has to be.
func (a *apiFacts) bounds(subject string, s *openapi3.Schema) {
	if s.Pattern != "" {
		a.add(subject, "needs to match %s", s.Pattern)
	}
	if s.If != nil || s.Not != nil || len(s.AllOf) > 0 || s.PropertyNames != nil {
		rule := compact(&openapi3.Schema{If: s.If, Then: s.Then, Else: s.Else, Not: s.Not, AllOf: s.AllOf, PropertyNames: s.PropertyNames})
		a.add(subject, "needs %s", description.ReplaceAllString(rule, ""))
	}
	if s.Min != nil {
		a.add(subject, "needs to be at least %s", strconv.FormatFloat(*s.Min, 'f', -1, 64))
	}
	if s.Max != nil {
		a.add(subject, "needs to be at most %s", strconv.FormatFloat(*s.Max, 'f', -1, 64))
	}
	for kind, n := range map[string]uint64{"characters": s.MinLength, "items": s.MinItems, "entries": s.MinProps} {
		if n > 0 {
			a.add(subject, "needs %s, at least %d", kind, n)
		}
	}
	for kind, n := range map[string]*uint64{"characters": s.MaxLength, "items": s.MaxItems, "entries": s.MaxProps} {
		if n != nil {
			a.add(subject, "needs %s, at most %d", kind, *n)
		}
	}
}

// typeOf names the type of a value, and describes the schemas in it.
func (a *apiFacts) typeOf(role, subject string, ref *openapi3.SchemaRef) string {
	s := ref.Value
	if name, ok := strings.CutPrefix(ref.Ref, "#/components/schemas/"); ok {
		if key := role + " " + name; !a.seen[key] {
			a.seen[key] = true
			a.schema(role, key, &openapi3.SchemaRef{Value: s})
		}
		return name
	}
	switch {
	case len(s.OneOf) > 0:
		var kinds []string
		for i, one := range s.OneOf {
			kinds = append(kinds, a.typeOf(role, fmt.Sprintf("%s(%d)", subject, i+1), one))
		}
		return strings.Join(kinds, " or ")
	case s.Items != nil:
		return "a list of " + a.typeOf(role, subject+"[]", s.Items)
	case s.AdditionalProperties.Schema != nil:
		return "a map of " + a.typeOf(role, subject+"{}", s.AdditionalProperties.Schema)
	case len(s.Properties) > 0:
		a.properties(role, subject, s)
		return "an object"
	case s.Type == nil:
		return "anything"
	}
	return strings.TrimSpace(strings.Join(s.Type.Slice(), " or ") + " " + s.Format)
}

func (a *apiFacts) properties(role, subject string, s *openapi3.Schema) {
	for name, property := range s.Properties {
		a.schema(role, subject+"."+name, property)
	}
	for _, name := range s.Required {
		if role == request {
			a.add(subject, "needs %s", name)
		} else {
			a.add(subject, "always has %s", name)
		}
	}
}
