package proxyevent_test

import (
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/proxyevent"
)

// eventWithText returns an event of a kind, with the text in every field that can hold it.
func eventWithText(kind protoreflect.FieldDescriptor, text string) *fsmpb.Event {
	ev := &fsmpb.Event{Tenant: text, Fleet: text, By: text}
	data := ev.ProtoReflect().Mutable(kind).Message()
	fields := data.Descriptor().Fields()
	for i := range fields.Len() {
		switch field := fields.Get(i); {
		case field.Kind() != protoreflect.StringKind:
		case field.IsList():
			data.Mutable(field).List().Append(protoreflect.ValueOfString("other"))
			data.Mutable(field).List().Append(protoreflect.ValueOfString(text))
		default:
			data.Set(field, protoreflect.ValueOfString(text))
		}
	}
	return ev
}

func TestEveryKind(t *testing.T) {
	t.Parallel()
	others := []string{"agent_drained", "agent_joined", "agent_removed", "join_token_put"}
	kinds := (&fsmpb.Event{}).ProtoReflect().Descriptor().Oneofs().ByName("data").Fields()
	for i := range kinds.Len() {
		kind := string(kinds.Get(i).Name())
		ev := eventWithText(kinds.Get(i), "p10")
		want := strings.HasPrefix(kind, "prox") || slices.Contains(others, kind)
		if got := proxyevent.Selects("p10", ev); got != want {
			t.Errorf("%s concerns its proxy: %v, want %v", kind, got, want)
		}
		if proxyevent.Selects("p1", ev) || !proxyevent.Selects("", ev) {
			t.Errorf("%s is selected for another proxy, or omitted without a filter", kind)
		}
	}
	if proxyevent.Selects("p10", &fsmpb.Event{}) {
		t.Error("an event of an unknown kind is selected")
	}
}
