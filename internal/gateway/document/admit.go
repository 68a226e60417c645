package document

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"sync"

	apivalidation "k8s.io/apimachinery/pkg/api/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"
	kjson "sigs.k8s.io/json"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

const (
	// maxDocumentBytes is the size of a Gateway API document as JSON. A larger one gets
	// invalid_document.
	maxDocumentBytes = 1 << 20
	// maxDocumentValues is the number of values (objects, arrays, strings and numbers) in a Gateway
	// API document, including defaults. A document with more gets invalid_document.
	//
	// It bounds the time of the steps that cannot be cancelled, which are all but the CEL rules.
	maxDocumentValues = 10_000
)

// configMapKeys returns the keys of a ConfigMap that are stored.
func configMapKeys() []string { return []string{"ca.crt", policyapi.BodyKey} }

// Validator admits incoming objects as the Kubernetes API server would. It is safe for concurrent use.
type Validator struct {
	schemas map[string]func() (*schema, error)
}

// NewValidator returns a Validator. The schema of each kind is compiled on its first use in the process.
func NewValidator() *Validator { return &Validator{schemas: compiledSchemas()} }

// compiledSchemas is shared by all validators, because compiling the CEL rules is expensive.
//
//nolint:gochecknoglobals // derived from embedded files, and never modified
var compiledSchemas = sync.OnceValue(func() map[string]func() (*schema, error) {
	schemas := map[string]func() (*schema, error){}
	for _, kind := range kinds.Names() {
		schemas[kind] = sync.OnceValues(func() (*schema, error) { return compileSchema(kind) })
	}
	return schemas
})

// Admit returns the stored form of a JSON object, or nil and its errors. Their paths are relative to
// the object. Admitting a stored form returns the same bytes. A typical route takes a millisecond,
// mostly for the CEL rules, so callers that see the same text repeatedly should cache the result.
//
// If the context ends, Admit returns an error although the object may be valid, so callers should
// check the context before they report errors.
func (v *Validator) Admit(ctx context.Context, raw []byte) (*Document, []wire.FieldError) {
	return v.admitUnlessDone(ctx, raw, true)
}

// AdmitGenerated is like Admit, but skips the CEL rules of the Gateway API's kinds. They take most of the
// time, and check a structure that the converter of Ingresses guarantees.
func (v *Validator) AdmitGenerated(ctx context.Context, raw []byte) (*Document, []wire.FieldError) {
	return v.admitUnlessDone(ctx, raw, false)
}

func (v *Validator) admitUnlessDone(ctx context.Context, raw []byte, allRules bool) (*Document, []wire.FieldError) {
	if ctx.Err() == nil {
		doc, errs := v.admit(ctx, raw, allRules)
		if errs == nil {
			return doc, nil
		}
		if ctx.Err() == nil {
			return nil, firstErrors(errs)
		}
	}
	return nil, refuse("", "validation was interrupted: %v", ctx.Err())
}

func (v *Validator) admit(ctx context.Context, raw []byte, allRules bool) (*Document, []wire.FieldError) {
	object, errs := decode(raw)
	if errs != nil {
		return nil, errs
	}
	version, _ := object["apiVersion"].(string)
	kind, errs := convertToV1(object)
	if errs != nil {
		return nil, errs
	}
	trim(kind, object)
	for _, key := range configMapKeys() {
		if text, _ := child(object, "data")[key].(string); strings.Contains(text, "PRIVATE KEY") {
			return nil, refuse("data."+key, "contains a private key, but documents are not encrypted; keep only the certificates")
		}
	}
	s, err := v.schemas[kind]()
	if err != nil {
		return nil, refuse("", "load the schema of %s: %v", kind, err)
	}
	if errs = s.normalize(object); errs == nil {
		errs = s.validate(ctx, object, allRules || s.extension != nil)
	}
	if errs != nil {
		for i := range errs {
			errs[i].Detail += versionHint(kind, version, errs[i].Path)
		}
		return nil, errs
	}
	return newDocument(kind, object)
}

// decode parses an object as the API server does: integers become int64, and duplicate keys are errors.
func decode(raw []byte) (map[string]any, []wire.FieldError) {
	if errs := checkSize(raw); errs != nil {
		return nil, errs
	}
	var value any
	duplicates, err := kjson.UnmarshalStrict(raw, &value, kjson.DisallowDuplicateFields)
	if err != nil {
		return nil, refuse("", "invalid JSON: %s", shorten(err.Error()))
	}
	object, ok := value.(map[string]any)
	if !ok {
		return nil, refuse("", "a document must be an object with apiVersion, kind and metadata")
	}
	var errs []wire.FieldError
	for _, err := range duplicates {
		path := ""
		if duplicate, ok := errors.AsType[kjson.FieldError](err); ok {
			path = duplicate.FieldPath()
		}
		errs = append(errs, refuse(path, "duplicate field")...)
	}
	return object, errs
}

// newDocument encodes an object that matches its schema, and validates its metadata.
func newDocument(kind string, object map[string]any) (*Document, []wire.FieldError) {
	stored, err := json.Marshal(object)
	if err != nil {
		return nil, refuse("", "encode the document: %v", err)
	}
	if errs := checkSize(stored); errs != nil {
		return nil, errs
	}
	typed := newObject(kind)
	if err := json.Unmarshal(stored, typed); err != nil {
		return nil, refuse("", "%s", shorten(err.Error()))
	}
	errs := apivalidation.ValidateObjectMetaAccessor(typed, kind != "Namespace", nameRule(kind), field.NewPath("metadata"))
	if len(errs) > 0 {
		return nil, fieldErrors(errs)
	}
	return &Document{ID: wire.DocumentID(kind, typed.GetNamespace(), typed.GetName()), JSON: stored, Object: typed}, nil
}

func checkSize(text []byte) []wire.FieldError {
	if len(text) > maxDocumentBytes {
		return refuse("", "the document has %d bytes as JSON, and the limit is %d; split it", len(text), maxDocumentBytes)
	}
	return nil
}

func checkValueCount(object map[string]any) []wire.FieldError {
	if n := countValues(object); n > maxDocumentValues {
		return refuse("", "the document has %d values, and the limit is %d; split it", n, maxDocumentValues)
	}
	return nil
}

func countValues(value any) int {
	n := 1
	switch value := value.(type) {
	case map[string]any:
		for _, v := range value {
			n += countValues(v)
		}
	case []any:
		for _, v := range value {
			n += countValues(v)
		}
	}
	return n
}
