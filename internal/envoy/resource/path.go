package resource

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/anypb"
)

// path leads to a value in a message. It becomes text only when there is a mistake.
type path struct {
	top   string
	steps []step
}

// step is a field by its name, an element by its index, or an entry of a map by
// its key.
type step struct {
	name  string
	index int
}

// Values of index for steps without one.
const (
	aField = -1
	aKey   = -2
)

func (p *path) enter(s step) { p.steps = append(p.steps, s) }

func (p *path) leave() { p.steps = p.steps[:len(p.steps)-1] }

func (p *path) String() string {
	text := p.top
	for _, s := range p.steps {
		text = s.below(text)
	}
	return text
}

// maxStoredPath is the length of a reference's path. Each of thousands of references can be below the
// same long keys.
const maxStoredPath = 400

// stored returns the path of a field below p or, if that is too long, the path of an ancestor.
func (p *path) stored(field string) string {
	text := append(make([]byte, 0, 4*maxStoredPath), p.top...)
	for _, s := range p.steps {
		end := len(text)
		switch s.index {
		case aField:
			text = append(append(text, '.'), s.name...)
		case aKey:
			text = append(strconv.AppendQuote(append(text, '['), cut(s.name)), ']')
		default:
			text = append(strconv.AppendInt(append(text, '['), int64(s.index), 10), ']')
		}
		if len(text) > maxStoredPath {
			return strings.TrimPrefix(string(text[:end]), ".")
		}
	}
	return join(strings.TrimPrefix(string(text), "."), field)
}

// below appends the step to the text of a path.
func (s step) below(top string) string {
	switch s.index {
	case aField:
		return join(top, s.name)
	case aKey:
		return keyPath(top, s.name)
	}
	return indexed(top, s.index)
}

// join appends to a path; an index begins with its bracket.
func join(path, name string) string {
	if path == "" || strings.HasPrefix(name, "[") {
		return path + name
	}
	return path + "." + name
}

// member returns the step to a key of the input. A key that does not look like a field name is quoted.
func member(key string) step {
	odd := func(r rune) bool {
		return r != '_' && (r > unicode.MaxASCII || !unicode.IsLetter(r) && !unicode.IsDigit(r))
	}
	if key != keyType && (key == "" || len(key) > maxShownBytes || strings.ContainsFunc(key, odd)) {
		return step{key, aKey}
	}
	return step{key, aField}
}

func keyPath(path, key string) string { return path + "[" + strconv.Quote(cut(key)) + "]" }

func indexed(path string, i int) string { return path + "[" + strconv.Itoa(i) + "]" }

// below reports whether a path is equal to another one or below it.
func below(path, top string) bool {
	rest, ok := strings.CutPrefix(path, top)
	return ok && (rest == "" || rest[0] == '.' || rest[0] == '[')
}

// visit calls f with a message and every message below it, also within every Any of a known type. While
// f runs, at is the path of its message.
func (r resolver) visit(at *path, m protoreflect.Message, f func(m protoreflect.Message)) {
	a, ok := m.Interface().(*anypb.Any)
	if !ok {
		f(m)
		eachMessage(m, func(s []step, sub protoreflect.Message) {
			at.steps = append(at.steps, s...)
			r.visit(at, sub, f)
			at.steps = at.steps[:len(at.steps)-len(s)]
		})
		return
	}
	mt, known := r.known(a.TypeUrl)
	if !known {
		f(m)
		return
	}
	inner := mt.New()
	if proto.Unmarshal(a.Value, inner.Interface()) != nil { // it was marshalled here
		return
	}
	if wellKnown(mt.Descriptor()) != "" {
		at.enter(step{keyValue, aField})
		defer at.leave()
	}
	r.visit(at, inner, f)
}

// eachMessage calls f with the messages directly below m and the steps to them. It does not look into
// values of free form.
func eachMessage(m protoreflect.Message, f func(s []step, sub protoreflect.Message)) {
	if wellKnown(m.Descriptor()) != "" {
		return
	}
	m.Range(func(fd protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		steps := []step{{fd.TextName(), aField}, {}}
		switch {
		case fd.IsMap() && fd.MapValue().Message() != nil:
			for _, k := range mapKeys(v.Map()) {
				steps[1] = step{k.String(), aKey}
				f(steps, v.Map().Get(k).Message())
			}
		case fd.IsMap() || fd.Message() == nil:
		case fd.IsList():
			for i := range v.List().Len() {
				steps[1] = step{index: i}
				f(steps, v.List().Get(i).Message())
			}
		default:
			f(steps[:1], v.Message())
		}
		return true
	})
}

func mapKeys(m protoreflect.Map) []protoreflect.MapKey {
	keys := make([]protoreflect.MapKey, 0, m.Len())
	m.Range(func(k protoreflect.MapKey, _ protoreflect.Value) bool {
		keys = append(keys, k)
		return true
	})
	slices.SortFunc(keys, func(a, b protoreflect.MapKey) int { return cmp.Compare(a.String(), b.String()) })
	return keys
}
