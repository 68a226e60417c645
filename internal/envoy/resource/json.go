package resource

import (
	"context"
	"encoding/json"
	"iter"
	"reflect"
	"unicode/utf8"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/org/envoy-control-plane/api/wire"
)

// maxDepth is the nesting depth of JSON and of the messages in it. Deeper nesting gets
// invalid_resource. Envoy has the same limit for messages.
const maxDepth = 100

// usualDepth is the initial capacity of the stacks that grow with the nesting depth.
const usualDepth = 12

// text is parsed JSON: the spans of all values and keys, in the order in which they begin. So the input is
// parsed once, and each value takes 24 bytes.
type text struct {
	raw   []byte
	spans []span
	// Who walks through the text sees no more values after the end of ctx, or when stopped.
	ctx     context.Context //nolint:containedctx // it lives as long as the call that decodes
	steps   int
	stopped bool
	// memory is what the messages take that were made of the text.
	memory int
}

// Bounds of text.memory. Messages of ordinary configurations take up to 100 bytes for each span.
const (
	freeMemory = 1 << 20
	spanMemory = 256
)

// goesOn reports whether the walk through the text goes on.
func (t *text) goesOn() bool {
	const often = 256
	if t.steps++; t.steps%often == 0 && t.ctx.Err() != nil {
		t.stopped = true
	}
	return !t.stopped
}

// holds counts the memory of a new message. It returns false when that is too much: a list of {} may be a
// list of large messages.
func (t *text) holds(m protoreflect.Message) bool {
	t.memory += int(reflect.TypeOf(m.Interface()).Elem().Size())
	return t.memory <= freeMemory+spanMemory*len(t.spans)
}

// span is the position of a value or a key. next is the first span after it and its content.
type span struct{ start, end, next int }

// value is one value of a text.
type value struct {
	of *text
	at int
}

// parse parses a JSON object.
func (ps *problems) parse(ctx context.Context, path string, raw []byte) (v value, ok bool) {
	if !json.Valid(raw) {
		// Unmarshal gives the reason, but would read valid input twice and copy it.
		ps.add(path, wire.CodeMalformedJSON, "%v", json.Unmarshal(raw, new(json.RawMessage)))
		return value{}, false
	}
	if !utf8.Valid(raw) {
		ps.add(path, wire.CodeMalformedJSON, "the input is not valid UTF-8")
		return value{}, false
	}
	t := &text{ctx: ctx, raw: raw, spans: make([]span, 0, len(raw)/12+usualDepth)}
	if !t.split() {
		ps.add(path, wire.CodeInvalidResource, "nested deeper than %d levels", maxDepth)
		return value{}, false
	}
	if v = (value{of: t}); v.kind() != '{' {
		ps.add(path, wire.CodeInvalidResource, "expected an object, got %s", v.kindName())
		return value{}, false
	}
	return v, true
}

// split finds the spans of valid JSON. It returns false when it is nested too deep.
func (t *text) split() bool {
	open := make([]int, 0, usualDepth)
	for i := 0; i < len(t.raw); {
		switch c := t.raw[i]; c {
		case ' ', '\t', '\r', '\n', ',', ':':
			i++
		case ']', '}':
			i++
			top := &t.spans[open[len(open)-1]]
			top.end, top.next = i, len(t.spans)
			open = open[:len(open)-1]
		case '[', '{':
			if open = append(open, len(t.spans)); len(open) > maxDepth {
				return false
			}
			t.spans = append(t.spans, span{start: i})
			i++
		default:
			end := t.scalar(i)
			t.spans = append(t.spans, span{start: i, end: end, next: len(t.spans) + 1})
			i = end
		}
	}
	return true
}

// scalar returns the end of the scalar that begins at i.
func (t *text) scalar(i int) int {
	quoted := t.raw[i] == '"'
	for i++; i < len(t.raw); i++ {
		switch c := t.raw[i]; {
		case quoted && c == '\\':
			i++
		case quoted && c == '"':
			return i + 1
		case !quoted && (c <= ' ' || c == ',' || c == ']' || c == '}'):
			return i
		}
	}
	return i
}

// raw returns the value as in the input.
func (v value) raw() []byte {
	s := v.of.spans[v.at]
	return v.of.raw[s.start:s.end]
}

// kind returns the first character: "{" for an object, "n" for null.
func (v value) kind() byte { return v.of.raw[v.of.spans[v.at].start] }

// text returns a string; ok is false for any other value.
func (v value) text() (s string, ok bool) {
	if v.kind() != '"' {
		return "", false
	}
	return unquoted(v.raw()), true
}

func unquoted(raw []byte) string {
	for _, c := range raw {
		if c == '\\' {
			var s string
			_ = json.Unmarshal(raw, &s) // it is valid
			return s
		}
	}
	return string(raw[1 : len(raw)-1])
}

// members yields the keys and values of an object in order.
func (v value) members() iter.Seq2[string, value] {
	return func(yield func(string, value) bool) {
		for at := v.at + 1; at < v.of.spans[v.at].next && v.of.goesOn(); at = v.of.spans[at+1].next {
			if !yield(unquoted(value{v.of, at}.raw()), value{v.of, at + 1}) {
				return
			}
		}
	}
}

// elements yields the values of an array.
func (v value) elements() iter.Seq[value] {
	return func(yield func(value) bool) {
		for at := v.at + 1; at < v.of.spans[v.at].next && v.of.goesOn(); at = v.of.spans[at].next {
			if !yield(value{v.of, at}) {
				return
			}
		}
	}
}

// member returns the first member with a name.
func (v value) member(name string) (value, bool) {
	if v.kind() == '{' {
		for key, m := range v.members() {
			if key == name {
				return m, true
			}
		}
	}
	return value{}, false
}

// size counts the members of an object.
func (v value) size() (n int) {
	for range v.members() {
		n++
	}
	return n
}

// kindName names the kind of a value.
func (v value) kindName() string {
	switch v.kind() {
	case 'n':
		return "null"
	case 't', 'f':
		return "a boolean"
	case '"':
		return "a string"
	case '[':
		return "an array"
	case '{':
		return "an object"
	}
	return "a number"
}
