package resource

import (
	"errors"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/org/envoy-control-plane/api/wire"
)

// rules checks a message against the rules of its definition. This includes the messages below it,
// but not those in an Any.
func (r *reader) rules(m protoreflect.Message) {
	if v, ok := m.Interface().(validator); ok && !r.ps.full() {
		if err := v.ValidateAll(); err != nil {
			r.violations(r.at.String(), m.Descriptor(), err)
		}
	}
}

// validator is implemented by the messages of protoc-gen-validate.
type validator interface{ ValidateAll() error }

// violation is one of protoc-gen-validate's errors.
type violation interface {
	Field() string
	Reason() string
	Cause() error
}

// violations reports the leaves of a tree of errors. md is the message that they are about, nil when
// it is not known.
//
// It ends when the answer is full: each error is compared with all paths that were left out, and a
// hostile body may have a million of both.
func (r *reader) violations(path string, md protoreflect.MessageDescriptor, err error) {
	if r.ps.full() {
		return
	}
	if many, ok := err.(interface{ AllErrors() []error }); ok {
		for _, e := range many.AllErrors() {
			r.violations(path, md, e)
		}
		return
	}
	v, ok := err.(violation)
	if !ok {
		if err != nil && r.ps.material {
			err = errors.New("the value has an invalid format") // err may quote the value
		}
		if err != nil {
			r.ps.add(path, wire.CodeInvalidResource, "%v", err)
		}
		return
	}
	name, sub := jsonField(md, v.Field())
	at := join(path, name)
	switch {
	case r.leftOut(at): // the mistake is known
	case v.Cause() != nil:
		r.violations(at, sub, v.Cause())
	default:
		r.ps.add(at, wire.CodeInvalidResource, "%s", v.Reason())
	}
}

func (r *reader) leftOut(path string) bool {
	for _, out := range r.out {
		if below(path, out) {
			return true
		}
	}
	return false
}

// jsonField turns the Go name of a field, "FilterChains[0]", into the name in
// JSON, "filter_chains[0]", and returns the message of the field.
func jsonField(md protoreflect.MessageDescriptor, field string) (string, protoreflect.MessageDescriptor) {
	name, index, subscripted := strings.Cut(field, "[")
	if subscripted {
		index = "[" + index
	}
	if md == nil {
		return name + index, nil
	}
	for i := range md.Fields().Len() {
		f := md.Fields().Get(i)
		switch {
		case !sameName(f.Name(), name):
		case f.IsMap() && subscripted:
			return keyPath(f.TextName(), index[1:len(index)-1]), f.MapValue().Message()
		default:
			return f.TextName() + index, f.Message()
		}
	}
	for i := range md.Oneofs().Len() {
		if one := md.Oneofs().Get(i); sameName(one.Name(), name) {
			return string(one.Name()), nil
		}
	}
	return name + index, nil
}

func sameName(proto protoreflect.Name, goName string) bool {
	return strings.EqualFold(strings.ReplaceAll(string(proto), "_", ""), strings.ReplaceAll(goName, "_", ""))
}
