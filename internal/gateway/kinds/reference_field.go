package kinds

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
)

// Relation says why an object refers to another.
type Relation int

const (
	// AttachesTo is the relation of a route or a ListenerSet to its parent.
	AttachesTo Relation = iota
	// DependsOn is the relation to a backend, a filter, a Secret or a ConfigMap.
	DependsOn
	// AppliesTo is the relation of a policy to its target.
	AppliesTo
)

// referenceField describes a field that holds a reference, or a list of them.
type referenceField struct {
	relation Relation
	// defaultKind is empty if the reference must name a kind.
	defaultKind string
	// onlyIn is the one kind in which the field is a reference. It is empty for most fields, because
	// the Gateway API and the policies of its implementations use the same names in all kinds.
	onlyIn string
}

// referenceFields has every field by which a document refers to another object, at any depth of its spec.
var referenceFields = map[string]referenceField{
	"parentRef":  {AttachesTo, "Gateway", ""},
	"parentRefs": {AttachesTo, "Gateway", ""},

	"targetRef":       {AppliesTo, "", ""},
	"targetRefs":      {AppliesTo, "", ""},
	"targetSelectors": {AppliesTo, "", ""},

	"backendRef":           {DependsOn, "Service", ""},
	"backendRefs":          {DependsOn, "Service", ""},
	"service":              {DependsOn, "Service", Ingress},
	"extensionRef":         {DependsOn, "HTTPRouteFilter", ""},
	"caCertificateRefs":    {DependsOn, "ConfigMap", ""},
	"valueRef":             {DependsOn, "ConfigMap", ""},
	"certificateRefs":      {DependsOn, "Secret", ""},
	"clientCertificateRef": {DependsOn, "Secret", ""},

	"users":          {DependsOn, "Secret", securityPolicy},
	"credentialRefs": {DependsOn, "Secret", securityPolicy},
	"clientSecret":   {DependsOn, "Secret", securityPolicy},
	"clientIDRef":    {DependsOn, "Secret", securityPolicy},
}

const securityPolicy = "SecurityPolicy"

// Reference is a part of a spec that refers to another object. A target selector has no name.
type Reference struct {
	Relation Relation
	// Field is the name of the field, such as "backendRefs".
	Field string
	// Path locates the reference in its document, as in "spec.rules[0].backendRefs[1]".
	Path string
	// DefaultKind applies if the reference names no kind. It is empty if the field has no default.
	DefaultKind string
	// Credential is set for the Secrets of a SecurityPolicy, which hold passwords or keys instead of
	// a certificate.
	Credential bool
	// Value is the reference itself. Changing it changes the spec.
	Value map[string]any
}

// Text returns a field of the reference, such as "name". It is empty if the field is not a string.
func (r Reference) Text(field string) string {
	text, _ := r.Value[field].(string)
	return text
}

// Kind returns the kind of the object that the reference names.
func (r Reference) Kind() string { return cmp.Or(r.Text("kind"), r.DefaultKind) }

// References returns the references in the spec of an object, in the order of their field names. The
// spec is decoded JSON, and need not be valid. Of an Ingress, it returns only the backends: its Gateway,
// certificates and annotations depend on other documents.
func References(kind string, spec any) []Reference {
	finder := referenceFinder{kind: kind}
	finder.visit("spec", "spec", spec)
	return finder.found
}

// referenceFinder collects the references of one object.
type referenceFinder struct {
	kind  string
	found []Reference
}

// visit searches a value. The items of a list belong to the list's field.
func (f *referenceFinder) visit(path, field string, value any) {
	switch value := value.(type) {
	case []any:
		for i, item := range value {
			f.visit(path+"["+strconv.Itoa(i)+"]", field, item)
		}
	case map[string]any:
		known, isReference := referenceFields[field]
		if isReference && (known.onlyIn == "" || known.onlyIn == f.kind) {
			f.found = append(f.found, Reference{
				Relation: known.relation, Field: field, Path: path, DefaultKind: known.defaultKind,
				Credential: known.onlyIn == securityPolicy, Value: value,
			})
		}
		// A reference can contain others, as a backend with a mirror does.
		for _, name := range slices.Sorted(maps.Keys(value)) {
			f.visit(path+"."+name, name, value[name])
		}
	}
}
