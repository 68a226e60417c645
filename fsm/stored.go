package fsm

import (
	"fmt"
	"hash/crc32"
	"iter"
	"slices"
	"strings"
	"sync" //nolint:depguard // it guards a cache, which affects no result
	"weak"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// storedResource is a resource as revisions and events hold it. A change to one document replaces a
// whole route configuration or listener, so from LevelChunks on, large generated resources are stored
// in chunks, which their versions share. Other packages only ever get the result of whole.
//
// A resource keeps its form for life, also in snapshots, so raising the level changes no usage.
type storedResource struct {
	// head lacks the body and the references if large is set.
	head  *fsmpb.Resource
	large *chunked
}

// chunked is the body and the references of a large resource.
type chunked struct {
	chunks   []chunk
	checksum uint32
	size     sizes                  // of the whole resource
	kinds    []fsmpb.Reference_Kind // of its references

	// joined lets readers share one copy of the whole resource for as long as any of them holds it.
	mu     sync.Mutex
	joined weak.Pointer[fsmpb.Resource]
}

// storedForm returns a resource in the form in which the state's level stores it.
func (s *State) storedForm(res *fsmpb.Resource) *storedResource {
	generated := strings.HasPrefix(res.Name, GeneratedPrefix) || res.TypeUrl == TypeTranslationInputs
	if s.level < LevelChunks || !generated || len(res.Body) <= largeBytes {
		return &storedResource{head: res}
	}
	data, err := proto.MarshalOptions{Deterministic: true}.Marshal(&fsmpb.Resource{Body: res.Body, References: res.References})
	if err != nil { // invalid UTF-8, which no log entry can contain
		return &storedResource{head: res}
	}
	return newChunked(res, split(data), crc32.ChecksumIEEE(data))
}

func newChunked(whole *fsmpb.Resource, chunks []chunk, checksum uint32) *storedResource {
	large := &chunked{chunks: chunks, checksum: checksum, size: sizesOf(whole), joined: weak.Make(whole)}
	for _, ref := range whole.References {
		if !slices.Contains(large.kinds, ref.GetKind()) {
			large.kinds = append(large.kinds, ref.GetKind())
		}
	}
	head := shallowCopy(whole)
	head.Body, head.References = nil, nil
	return &storedResource{head, large}
}

// withContent returns a copy of a resource with the body and the references of an encoded one.
func withContent(head *fsmpb.Resource, data []byte) (*fsmpb.Resource, error) {
	body, _ := firstField(data) // Unmarshal would copy it
	var rest fsmpb.Resource
	if err := proto.Unmarshal(data[len(body.raw):], &rest); err != nil {
		return nil, fmt.Errorf("decode chunks: %w", err)
	}
	res := shallowCopy(head)
	res.Body, res.References, res.Chunks = slices.Clip(body.bytes), rest.References, nil
	return res, nil
}

// whole returns the resource with its body and references, or nil for nil.
func (r *storedResource) whole() *fsmpb.Resource {
	if r == nil || r.large == nil {
		return r.getHead()
	}
	r.large.mu.Lock()
	defer r.large.mu.Unlock()
	res := r.large.joined.Value()
	if res == nil {
		res, _ = withContent(r.head, joinChunks(r.large.chunks)) // this process has encoded or decoded them before
		r.large.joined = weak.Make(res)
	}
	return res
}

func (r *storedResource) getHead() *fsmpb.Resource {
	if r == nil {
		return nil
	}
	return r.head
}

func (r *storedResource) isChunked() bool { return r != nil && r.large != nil }

// mayRefer lets a search for references of one kind skip a resource without joining it.
func (r *storedResource) mayRefer(kind fsmpb.Reference_Kind) bool {
	return r.large == nil || slices.Contains(r.large.kinds, kind)
}

func wholeResources(rows iter.Seq[*storedResource]) iter.Seq[*fsmpb.Resource] {
	return func(yield func(*fsmpb.Resource) bool) {
		rows(func(row *storedResource) bool { return yield(row.whole()) })
	}
}

// shallowCopy returns a message that shares the values of its fields with m.
func shallowCopy[M proto.Message](m M) M {
	to := m.ProtoReflect().New()
	m.ProtoReflect().Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		to.Set(f, v)
		return true
	})
	to.SetUnknown(m.ProtoReflect().GetUnknown())
	out, _ := to.Interface().(M)
	return out
}
