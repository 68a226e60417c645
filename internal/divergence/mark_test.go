package divergence

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math"
	"testing"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// filledEvent returns an event in whose data every top-level string and count has a value.
func filledEvent(kind string) *fsmpb.Event {
	values := map[protoreflect.Kind]any{
		protoreflect.StringKind: fsm.TypeCluster,
		protoreflect.Uint32Kind: uint32(math.MaxUint32),
		protoreflect.Uint64Kind: uint64(math.MaxUint64),
	}
	ev := &fsmpb.Event{}
	event := ev.ProtoReflect()
	data := event.Mutable(event.Descriptor().Fields().ByName(protoreflect.Name(kind))).Message()
	fields := data.Descriptor().Fields()
	for i := range fields.Len() {
		field := fields.Get(i)
		if value, ok := values[field.Kind()]; ok && !field.IsList() {
			data.Set(field, protoreflect.ValueOf(value))
		}
	}
	return ev
}

// If the stored data spelled a field differently, an ordinary election would start an epoch.
func TestEveryEventMatchesItsStoredData(t *testing.T) {
	t.Parallel()
	for _, kind := range fsm.EventKinds() {
		ev := filledEvent(kind)
		text, err := fsm.EventData(ev)
		if err != nil {
			t.Fatal(err)
		}
		decoder := json.NewDecoder(bytes.NewReader(text))
		decoder.UseNumber()
		var data map[string]any
		if err := decoder.Decode(&data); err != nil {
			t.Fatal(err)
		}
		stored := MarkOf(ev)
		stored.Fields = map[string]string{"text": "the archive's fallback for data that Postgres refuses"}
		for name, value := range data {
			stored.Fields[name] = fmt.Sprint(value)
		}
		stored.Fields["tenant"] = ev.Tenant
		stored.Fields["fleet"] = ev.Fleet
		if !stored.matches(ev) {
			t.Errorf("%s is stored as %s, but compared as %v", kind, text, fieldsOf(ev))
		}
	}
}
