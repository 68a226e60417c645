package envoyfile

import (
	"context"
	"encoding/json"
	"fmt"
	"iter"

	"go.yaml.in/yaml/v3"
)

// documentsKey is the member of a change set that holds Kubernetes objects.
const documentsKey = "documents"

// Requests is like [Documents], but for the bodies of API requests. Values below the top-level key
// "documents" are Kubernetes objects, so they are read as kubectl reads them: 1.10 is a number, and
// "!!str 80" is a string.
func Requests(ctx context.Context, stream []byte, limit int) iter.Seq2[[]byte, error] {
	return withoutDuplicates(readStream(ctx, stream, limit, dialect{request: true}))
}

// Manifests is like [Read], but reads a document as kubectl does if isKubernetes is true for the
// JSON that [Read] would yield. isKubernetes may be nil.
func Manifests(ctx context.Context, stream []byte, limit int, isKubernetes func([]byte) bool) iter.Seq2[Document, error] {
	return readStream(ctx, stream, limit, dialect{isKubernetes: isKubernetes})
}

// dialect says which parts of a stream are Kubernetes objects. The zero value means none.
type dialect struct {
	request      bool              // see Requests
	isKubernetes func([]byte) bool // see Manifests
}

// kubernetesScalar writes a scalar as sigs.k8s.io/yaml does. That library cannot convert just a
// part of a document, and the rest of a request follows Envoy's rules.
func (w *writer) kubernetesScalar(n *yaml.Node) error {
	var value any
	is, isBool := boolean(n.Value)
	switch {
	case isBool && (n.Style == 0 || n.Tag == "!!bool"): // YAML 1.1 also has yes, no, on and off
		value = is
	case n.Tag == "!!str" || n.Tag == "!!timestamp":
		w.text(n.Value)
		return nil
	default:
		if err := n.Decode(&value); err != nil {
			return fmt.Errorf("line %d: the value is not a valid %s", n.Line, n.Tag)
		}
	}
	raw, err := json.Marshal(value)
	if err != nil {
		return fmt.Errorf("line %d: JSON has no number %s: quote it to make it a string", n.Line, n.Value)
	}
	w.out.Write(raw)
	return nil
}
