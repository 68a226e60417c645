package resource

import (
	"cmp"
	"slices"
	"strconv"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/envoy/envoyfile"
)

const (
	nameAny   = "google.protobuf.Any"
	nameEmpty = "google.protobuf.Empty"
	// The keys of an Any in JSON.
	keyType, keyValue = "@type", "value"
)

// reader makes messages from JSON as Envoy 1.40 does, which accepts more than protojson, and finds every
// mistake with its path. It refuses what Envoy ignores silently: a key that is there twice, null in a
// list, a comma at the end.
//
// In fields of free form (metadata) numbers with a fraction are text if the body was YAML, as in Envoy. A
// client that needs them as numbers sends JSON.
type reader struct {
	types    resolver
	suspects *suspects
	ps       *problems
	at       path
	// out has the paths of values that were left out because of a mistake, and of oneofs that
	// are empty because of it. That they are missing is not another mistake.
	out []string
	// chosen has the fields and oneofs that are set in the present message and those above.
	chosen []choice
	// inCluster: the resource is a cluster. Some of its extensions have other types than those of listeners.
	inCluster bool
}

// reader returns a reader whose paths begin with top.
func (d *Decoder) reader(top string, ps *problems) *reader {
	return &reader{
		types: d.types, suspects: d.suspects, ps: ps,
		at: path{top: top, steps: make([]step, 0, usualDepth)}, chosen: make([]choice, 0, usualDepth),
	}
}

// choice is a field or oneof that is set, and the key that has set it.
type choice struct {
	what protoreflect.FullName
	key  string
}

func (r *reader) fail(code wire.Code, format string, args ...any) {
	if r.ps.full() {
		r.ps.dropped++
		return
	}
	r.ps.add(r.at.String(), code, format, args...)
}

func (r *reader) warn(code wire.Code, format string, args ...any) {
	r.ps.warn(r.at.String(), code, format, args...)
}

// leaveOut notes that the present value is left out. When the answer is full, this is not needed.
func (r *reader) leaveOut() {
	if !r.ps.full() {
		r.out = append(r.out, r.at.String())
	}
}

// message reads a value into a message. It returns false when the whole value is wrong.
func (r *reader) message(m protoreflect.Message, v value, depth int) bool {
	if depth > maxDepth {
		r.fail(wire.CodeInvalidResource, "nested deeper than %d levels", maxDepth)
		return false
	}
	switch to := m.Interface().(type) {
	case *anypb.Any:
		return r.any(to, v, depth)
	case *structpb.Value:
		to.Kind = r.free(v).GetKind()
		return true
	case *structpb.Struct:
		if v.kind() == '{' {
			to.Fields = r.free(v).GetStructValue().GetFields()
			return true
		}
	case *structpb.ListValue:
		if v.kind() == '[' {
			to.Values = r.free(v).GetListValue().GetValues()
			return true
		}
	}
	form := wellKnown(m.Descriptor())
	switch {
	case v.kind() == '{':
		r.untyped(m.Descriptor(), v)
		r.fields(m, v, depth)
		return true
	case form == "":
		r.fail(wire.CodeInvalidResource, "expected an object, got %s", v.kindName())
		return false
	case !r.short(m, v):
		if m.Descriptor().Name() == "BytesValue" {
			r.failBytes(v)
		} else {
			r.fail(wire.CodeInvalidResource, "expected %s, got %s", form, r.ps.shown(v))
		}
		return false
	}
	return true
}

// fields reads the members of an object into the fields of a message, except those in passed.
func (r *reader) fields(m protoreflect.Message, v value, depth int, passed ...string) {
	if !v.of.holds(m) && !v.of.stopped {
		r.ps.end(r.at.String(), wire.CodeBodyTooLarge, "decoding this input would use too much memory relative to its size")
		v.of.stopped = true
	}
	above := len(r.chosen)
	for key, e := range v.members() {
		f := fieldOf(m.Descriptor(), key)
		switch {
		case slices.Contains(passed, key):
			r.at.enter(member(key))
			r.choose(above, protoreflect.FullName(key), key)
		case f == nil:
			r.at.enter(r.member(key))
			r.unknownField(m.Descriptor(), key)
		default:
			r.at.enter(step{f.TextName(), aField})
			if (e.kind() != 'n' || takesNull(f)) && r.choose(above, whatOf(f), key) && !r.field(m, f, e, depth) {
				r.leaveOut()
				if one := oneofOf(f); one != nil {
					r.at.leave()
					r.at.enter(step{string(one.Name()), aField})
					r.leaveOut()
				}
			}
		}
		r.at.leave()
	}
	r.chosen = r.chosen[:above]
	r.texts(m)
	if !r.ps.material {
		r.secrets(m)
		r.rateLimit(m)
	}
}

// unknownField reports a field that a message does not have, with its successor if it is of the v2 API.
func (r *reader) unknownField(md protoreflect.MessageDescriptor, key string) {
	if successor := envoyfile.Successor(string(md.FullName()), key); successor != "" {
		r.fail(wire.CodeUnknownField, "%s has no such field (removed after the v2 API): %s", md.FullName(), successor)
		return
	}
	r.fail(wire.CodeUnknownField, "%s has no such field", md.FullName())
}

// member returns the step to a key that is not known to be the name of a field. In a secret it is an odd
// one, which discreet removes.
func (r *reader) member(key string) step {
	if r.ps.material {
		return step{key, aKey}
	}
	return member(key)
}

// choose notes that a field or oneof is set, and refuses a second value.
func (r *reader) choose(above int, what protoreflect.FullName, key string) bool {
	for _, c := range r.chosen[above:] {
		switch {
		case c.what != what:
			continue
		case c.key == key:
			r.fail(wire.CodeInvalidResource, "duplicate key")
		default:
			r.fail(wire.CodeInvalidResource, "only one of %s and %s may be set", c.key, key)
		}
		return false
	}
	r.chosen = append(r.chosen, choice{what, key})
	return true
}

// whatOf returns the oneof of a field, or the field itself.
func whatOf(f protoreflect.FieldDescriptor) protoreflect.FullName {
	if one := oneofOf(f); one != nil {
		return one.FullName()
	}
	return f.FullName()
}

func oneofOf(f protoreflect.FieldDescriptor) protoreflect.OneofDescriptor {
	if one := f.ContainingOneof(); one != nil && !one.IsSynthetic() {
		return one
	}
	return nil
}

func fieldOf(md protoreflect.MessageDescriptor, key string) protoreflect.FieldDescriptor {
	if f := md.Fields().ByJSONName(key); f != nil {
		return f
	}
	return md.Fields().ByTextName(key)
}

// takesNull reports whether null is a value of the field.
func takesNull(f protoreflect.FieldDescriptor) bool {
	return f.Message() != nil && f.Message().FullName() == "google.protobuf.Value" ||
		f.Enum() != nil && f.Enum().FullName() == "google.protobuf.NullValue"
}

func (r *reader) field(m protoreflect.Message, f protoreflect.FieldDescriptor, v value, depth int) bool {
	switch {
	case f.IsMap():
		if v.kind() != '{' {
			r.fail(wire.CodeInvalidResource, "expected an object, got %s", v.kindName())
			return false
		}
		r.entries(m.Mutable(f).Map(), f, v, depth)
		return true
	case f.IsList():
		r.elements(m.Mutable(f).List(), f, v, depth)
		return true
	}
	value, ok := r.single(func() protoreflect.Value { return m.NewField(f) }, f, v, depth)
	if ok {
		m.Set(f, value)
	}
	return ok
}

// entries reads an object into a map. An entry of null has the value of an empty one.
func (r *reader) entries(m protoreflect.Map, f protoreflect.FieldDescriptor, v value, depth int) {
	for key, e := range v.members() {
		r.at.enter(step{key, aKey})
		k, ok := mapKey(f.MapKey(), key)
		switch {
		case !ok:
			r.fail(wire.CodeInvalidResource, "invalid map key: expected %s", f.MapKey().Kind())
		case m.Has(k):
			r.fail(wire.CodeInvalidResource, "duplicate key")
		case f.Name() == "typed_per_filter_config" && (e.kind() == 'n' || e.kind() == '{' && e.size() == 0):
			r.failType(`Envoy looks up filters by type, not by name: add "@type": %s`,
				cmp.Or(envoyfile.SettingsType(key), "<type URL of the filter's per-route configuration>"))
		case e.kind() == 'n' && !takesNull(f.MapValue()):
			m.Set(k, m.NewValue())
		default:
			value, ok := r.single(m.NewValue, f.MapValue(), e, depth)
			if !ok {
				value = m.NewValue()
				r.leaveOut()
			}
			m.Set(k, value)
		}
		r.at.leave()
	}
}

// elements reads a list. As in Envoy, a single value counts as a list, and a list within a list as its
// elements.
func (r *reader) elements(list protoreflect.List, f protoreflect.FieldDescriptor, v value, depth int) {
	if v.kind() != '[' {
		r.element(list, f, v, depth)
		return
	}
	for e := range v.elements() {
		if e.kind() == '[' && !takesList(f) {
			r.elements(list, f, e, depth)
		} else {
			r.element(list, f, e, depth)
		}
	}
}

// takesList reports whether a list is a value of the field.
func takesList(f protoreflect.FieldDescriptor) bool {
	return f.Message() != nil && (f.Message().FullName() == "google.protobuf.Value" || f.Message().FullName() == "google.protobuf.ListValue")
}

// element appends to a list. A wrong element becomes an empty one, so that the others keep their
// indexes.
func (r *reader) element(list protoreflect.List, f protoreflect.FieldDescriptor, v value, depth int) {
	r.at.enter(step{index: list.Len()})
	defer r.at.leave()
	value, ok := r.single(list.NewElement, f, v, depth)
	if !ok {
		value = list.NewElement()
		r.leaveOut()
	}
	list.Append(value)
}

// single reads one value of a field: a scalar, or a message. empty returns a new value.
func (r *reader) single(empty func() protoreflect.Value, f protoreflect.FieldDescriptor, v value, depth int) (protoreflect.Value, bool) {
	if f.Message() != nil {
		value := empty()
		return value, r.message(value.Message(), v, depth+1)
	}
	value, ok := scalar(f, v)
	if ok {
		return value, true
	}
	text, _ := v.text()
	switch {
	case !r.ps.material && envoyfile.Template(text) != "":
		r.fail(wire.CodeInvalidResource, "%s", envoyfile.Template(text))
	case f.Kind() == protoreflect.BytesKind:
		r.failBytes(v)
	case f.Kind() == protoreflect.StringKind && v.kind() != '{' && v.kind() != '[' && v.kind() != 'n':
		r.fail(wire.CodeInvalidResource, "%s is not a string: put it in quotes", r.ps.shown(v))
	default:
		r.fail(wire.CodeInvalidResource, "%s is not a valid value for %s", r.ps.shown(v), kindName(f))
	}
	return value, false
}

// failBytes reports an invalid value of a bytes field. It never quotes the value, which is often a key.
func (r *reader) failBytes(v value) {
	r.fail(wire.CodeInvalidResource, "%s is not a valid value for bytes, which must be encoded in base64", v.kindName())
}

// free reads a value of any form.
func (r *reader) free(v value) *structpb.Value {
	switch v.kind() {
	case 'n':
		return structpb.NewNullValue()
	case 't', 'f':
		return structpb.NewBoolValue(v.kind() == 't')
	case '"':
		s, _ := v.text()
		if !r.ps.material && isPrivateKey(s) {
			r.refuse()
		}
		return structpb.NewStringValue(s)
	case '[':
		list := &structpb.ListValue{}
		for e := range v.elements() {
			r.at.enter(step{index: len(list.Values)})
			list.Values = append(list.Values, r.free(e))
			r.at.leave()
		}
		return structpb.NewListValue(list)
	case '{':
		fields := map[string]*structpb.Value{}
		for key, e := range v.members() {
			r.at.enter(r.member(key))
			if fields[key] != nil {
				r.fail(wire.CodeInvalidResource, "duplicate key")
			}
			fields[key] = r.free(e)
			r.at.leave()
		}
		return structpb.NewStructValue(&structpb.Struct{Fields: fields})
	}
	x, err := strconv.ParseFloat(string(v.raw()), 64)
	if err != nil {
		r.fail(wire.CodeInvalidResource, "the number %s is too large", r.ps.shown(v))
	}
	return structpb.NewNumberValue(x)
}
