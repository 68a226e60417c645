package translation

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/api/internal/decode"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/gateway/document"
)

// version identifies the content of a document.
type version struct {
	id   string
	hash []byte // of its resource
}

// Admitted is a valid document in a request.
type Admitted struct {
	version
	raw []byte
	// doc is nil if the same text was validated before. Such a document is usually stored already,
	// so it is decoded only when it is needed.
	doc *document.Document
}

// ID returns the document's ID.
func (a Admitted) ID() string { return a.id }

// Admit validates the objects in a request. For each it returns either a document or errors, whose
// paths are relative to the object. The results mean nothing once the context is done, and are empty
// for the objects that follow too many errors.
func (c *Cache) Admit(ctx context.Context, objects []json.RawMessage) ([]Admitted, [][]wire.FieldError) {
	docs, errs := make([]Admitted, len(objects)), make([][]wire.FieldError, len(objects))
	var next, failures atomic.Int64
	var workers sync.WaitGroup
	// Half of the CPUs stay free for xDS and for other requests.
	for range min(len(objects), max(1, runtime.GOMAXPROCS(0)/2)) {
		workers.Go(func() {
			for ctx.Err() == nil && failures.Load() < decode.MaxErrors {
				i := int(next.Add(1)) - 1
				if i >= len(objects) {
					return
				}
				docs[i], errs[i] = c.admit(ctx, objects[i])
				failures.Add(int64(len(errs[i])))
			}
		})
	}
	workers.Wait()
	return docs, errs
}

func (c *Cache) admit(ctx context.Context, raw []byte) (_ Admitted, errs []wire.FieldError) {
	defer func() {
		// The server recovers only from panics on the request's own goroutine.
		if cause := recover(); cause != nil {
			errs = attribute(raw, []wire.FieldError{{Detail: fmt.Sprintf("a bug in the control plane prevented validation: %v", cause)}})
		}
	}()
	sum := sha256.Sum256(raw)
	if v, ok := c.admitted.Get(sum); ok {
		return Admitted{version: v, raw: raw}, nil
	}
	doc, errs := c.validator().Admit(ctx, raw)
	if doc == nil {
		return Admitted{}, attribute(raw, errs)
	}
	v := version{doc.ID, documentResource(doc).GetHash()}
	c.admitted.Add(sum, v)
	return Admitted{version: v, raw: raw, doc: doc}, nil
}

// attribute adds the ID of an invalid object to its errors, if the object has one.
func attribute(raw []byte, errs []wire.FieldError) []wire.FieldError {
	var head struct {
		Kind     string
		Metadata struct{ Namespace, Name string }
	}
	_ = json.Unmarshal(raw, &head) // what cannot be decoded stays empty
	id := wire.DocumentID(head.Kind, head.Metadata.Namespace, head.Metadata.Name)
	prefix := id + ": "
	if document.CheckID(id) != "" {
		prefix = ""
	}
	for i := range errs {
		errs[i].Code, errs[i].Detail = wire.CodeInvalidDocument, prefix+errs[i].Detail
	}
	return errs
}

func documentResource(doc *document.Document) *fsmpb.Resource {
	return newResource(fsm.TypeDocument, doc.ID, &fsmpb.Document{Json: doc.JSON})
}

func newResource(typeURL, name string, m proto.Message) *fsmpb.Resource {
	// Encoding fails only for invalid UTF-8, and all strings come from JSON or from protobuf.
	body, _ := proto.MarshalOptions{Deterministic: true}.Marshal(m)
	return &fsmpb.Resource{TypeUrl: typeURL, Name: name, Body: body, Hash: fsm.ResourceHash(body, nil, 0)}
}
