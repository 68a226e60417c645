package review

import (
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// visitor receives a message, and the name of the field that holds it.
type visitor func(field protoreflect.Name, m proto.Message)

// visitMessages visits all messages in an Envoy resource, including those in extensions of known types.
func visitMessages(res *fsmpb.Resource, visit visitor) {
	visit.walk("", &anypb.Any{TypeUrl: res.GetTypeUrl(), Value: res.GetBody()})
}

func (visit visitor) walk(field protoreflect.Name, m proto.Message) {
	if packed, ok := m.(*anypb.Any); ok {
		if content, err := packed.UnmarshalNew(); err == nil {
			visit.walk(field, content)
		}
		return
	}
	visit(field, m)
	for f, value := range m.ProtoReflect().Range {
		switch {
		case f.Message() == nil, f.IsMap() && f.MapValue().Message() == nil:
		case f.IsMap():
			for _, item := range value.Map().Range {
				visit.walk(f.Name(), item.Message().Interface())
			}
		case f.IsList():
			for i := range value.List().Len() {
				visit.walk(f.Name(), value.List().Get(i).Message().Interface())
			}
		default:
			visit.walk(f.Name(), value.Message().Interface())
		}
	}
}
