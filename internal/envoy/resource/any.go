package resource

import (
	"slices"
	"strings"

	xdsv3 "github.com/cncf/xds/go/xds/type/v3"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
)

// any reads a message with its @type. An empty object is an empty Any.
func (r *reader) any(to *anypb.Any, v value, depth int) bool {
	if v.kind() != '{' {
		r.fail(wire.CodeInvalidResource, "expected an object with @type, got %s", v.kindName())
		return false
	}
	given, there := v.member(keyType)
	if !there {
		if v.size() > 0 && !r.leftOut(r.at.String()) {
			r.failType("required field is missing")
		}
		return v.size() == 0
	}
	url, ok := given.text()
	if !ok || !typeURLFits(url) {
		r.failType("%s is not a type URL; expected the form type.googleapis.com/a.b.Message", r.ps.shown(given))
		return false
	}
	mt, known := r.types.known(url)
	if !known {
		return r.unknown(to, url, v)
	}
	m := mt.New()
	if !r.content(m, v, depth+1) {
		return false
	}
	r.rules(m)
	return r.pack(to, url, m)
}

// failType reports a mistake in the @type of the present value.
func (r *reader) failType(format string, args ...any) {
	r.at.enter(step{keyType, aField})
	r.fail(wire.CodeUnknownType, format, args...)
	r.at.leave()
}

func (r *reader) pack(to *anypb.Any, url string, m protoreflect.Message) bool {
	if len(r.ps.list) > 0 {
		return true // later mistakes are not listed
	}
	raw, err := marshal(m)
	if err != nil {
		r.fail(wire.CodeInvalidResource, "%v", err)
		return false
	}
	to.TypeUrl, to.Value = url, raw
	return true
}

// content reads the keys beside an @type: the fields, or the key "value" for a message with a
// special JSON form.
func (r *reader) content(m protoreflect.Message, v value, depth int) bool {
	md := m.Descriptor()
	if inner, ok := v.member(keyValue); ok && md.FullName() == nameEmpty && inner.kind() == '{' && inner.size() == 0 {
		r.fields(m, v, depth, keyType, keyValue) // some files have this form
		return true
	}
	if wellKnown(md) == "" {
		r.fields(m, v, depth, keyType)
		r.lookInto(m, v, depth)
		return true
	}
	above := len(r.chosen)
	defer func() { r.chosen = r.chosen[:above] }()
	fits := true
	for key, inner := range v.members() {
		if key != keyType && key != keyValue {
			r.fail(wire.CodeInvalidResource, "the content of %s must be under the key %q", md.FullName(), keyValue)
			return false
		}
		r.at.enter(step{key, aField})
		if r.choose(above, protoreflect.FullName(key), key) && key == keyValue && (inner.kind() != 'n' || md.Name() == "Value") {
			fits = r.message(m, inner, depth)
		}
		r.at.leave()
	}
	return fits
}

// unknown accepts a type that this build does not know: its bytes, or its fields as a
// TypedStruct. An unknown type with a name of Envoy's is a mistake.
func (r *reader) unknown(to *anypb.Any, url string, v value) bool {
	name := url[strings.LastIndexByte(url, '/')+1:]
	if inner, ok := v.member(keyValue); ok && inner.kind() == '"' && v.size() == 2 {
		r.at.enter(step{keyValue, aField})
		defer r.at.leave()
		text, _ := inner.text()
		raw, ok := fromBase64(text)
		if !ok {
			r.fail(wire.CodeInvalidResource, "the value is not valid base64")
		} else if !r.ps.material && isPrivateKey(string(raw)) {
			r.refuse()
		}
		to.TypeUrl, to.Value = url, raw
		return ok
	}
	if isEnvoys(name) {
		if r.ps.full() {
			r.ps.dropped++ // a suggestion takes time
		} else {
			r.failType("%s", r.unknownType(name))
		}
		return false
	}
	content := r.free(v).GetStructValue()
	delete(content.Fields, keyType)
	if r.ps.material {
		name = "..."
	}
	r.warn("", "type %q is unknown to this build and will be sent as a TypedStruct without validation", cut(name))
	return r.pack(to, fsm.TypePrefix+"xds.type.v3.TypedStruct", (&xdsv3.TypedStruct{TypeUrl: url, Value: content}).ProtoReflect())
}

func (r *reader) unknownType(name string) string {
	if r.ps.material {
		return "the type is unknown to this build"
	}
	return r.types.suggest(name)
}

// lookInto finds secrets in a TypedStruct for a message that this build knows. They are only
// warnings, because nothing in a TypedStruct is checked.
func (r *reader) lookInto(m protoreflect.Message, v value, depth int) {
	s, ok := m.Interface().(interface {
		GetTypeUrl() string
		GetValue() *structpb.Struct
	})
	if !ok {
		return
	}
	mt, known := r.types.known(s.GetTypeUrl())
	inner, there := v.member(keyValue)
	if !known || !there || inner.kind() != '{' {
		return
	}
	look := &reader{
		types: r.types, suspects: r.suspects, ps: &problems{material: r.ps.material}, at: path{top: join(r.at.String(), keyValue)},
	}
	look.content(mt.New(), inner, depth)
	if look.ps.ended {
		r.ps.list, r.ps.ended = look.ps.list, true
		return
	}
	for _, e := range slices.Concat(look.ps.warnings, look.ps.list) {
		if e.Code == wire.CodeInlineSecret {
			r.ps.warn(e.Path, e.Code, inlineWarning)
		}
	}
}
