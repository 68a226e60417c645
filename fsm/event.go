package fsm

import (
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// EventKind returns what happened, "revision_created": the name of the field
// that holds the event's data.
func EventKind(ev *fsmpb.Event) string {
	if f := eventField(ev); f != nil {
		return string(f.Name())
	}
	return ""
}

// EventKinds lists the kinds of events that there are.
func EventKinds() []string {
	fields := (&fsmpb.Event{}).ProtoReflect().Descriptor().Oneofs().ByName("data").Fields()
	kinds := make([]string, fields.Len())
	for i := range kinds {
		kinds[i] = string(fields.Get(i).Name())
	}
	return kinds
}

func eventField(ev *fsmpb.Event) protoreflect.FieldDescriptor {
	m := ev.ProtoReflect()
	return m.WhichOneof(m.Descriptor().Oneofs().ByName("data"))
}

// EventData returns an event's data as a JSON object with the names of the
// protocol's fields. Type URLs appear as "type" in their short form, times in
// RFC 3339, enums in lower case. This is what clients see. The content that only the archive
// stores is in other fields of the event. A revision's changed documents are listed in "documents".
func EventData(ev *fsmpb.Event) ([]byte, error) {
	f := eventField(ev)
	if f == nil {
		return []byte("{}"), nil
	}
	object := plain(ev.ProtoReflect().Get(f).Message())
	splitDocuments(object, ev.GetRevisionCreated().GetChanged())
	data, err := json.Marshal(object)
	if err != nil {
		return nil, fmt.Errorf("event %d: %w", ev.Seq, err)
	}
	return data, nil
}

// splitDocuments moves documents out of an event's list "changed", where older clients would take
// them for Envoy resources, and drops the translation inputs.
func splitDocuments(object map[string]any, changed []*fsmpb.Change) {
	items, _ := object["changed"].([]any)
	var resources, documents []any
	for i, c := range changed {
		if IsServed(c.TypeUrl) {
			resources = append(resources, items[i])
		} else if c.TypeUrl == TypeDocument {
			item := plain(c.ProtoReflect())
			item["type"] = "document"
			documents = append(documents, item)
		}
	}
	if len(resources) == len(changed) {
		return
	}
	delete(object, "changed")
	if resources != nil {
		object["changed"] = resources
	}
	if documents != nil {
		object["documents"] = documents
	}
}

// timeFields hold nanoseconds since the Unix epoch.
var timeFields = map[protoreflect.Name]bool{
	"at": true, "since": true, "node_start": true, "first_seen": true, "changed_at": true,
	"not_before": true, "not_after": true, "committed_at": true, "expires_at": true, "previous_time": true,
	"opened_at": true, "ended_at": true, "retired_at": true,
}

// plain returns a message as a map for encoding/json, without the fields that have no
// value.
func plain(m protoreflect.Message) map[string]any {
	out := map[string]any{}
	m.Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		name := string(f.Name())
		if name == "type_url" {
			out["type"] = ShortType(v.String())
			return true
		}
		switch {
		case f.IsMap():
			labels := map[string]any{}
			v.Map().Range(func(k protoreflect.MapKey, v protoreflect.Value) bool {
				labels[k.String()] = plainValue(f.MapValue(), v)
				return true
			})
			out[name] = labels
		case f.IsList():
			items := make([]any, v.List().Len())
			for i := range items {
				items[i] = plainValue(f, v.List().Get(i))
			}
			out[name] = items
		default:
			out[name] = plainValue(f, v)
		}
		return true
	})
	return out
}

func plainValue(f protoreflect.FieldDescriptor, v protoreflect.Value) any {
	switch {
	case f.Message() != nil:
		return plain(v.Message())
	case f.Enum() != nil:
		return enumName(f.Enum(), v.Enum())
	case timeFields[f.Name()]:
		return time.Unix(0, v.Int()).UTC().Format(time.RFC3339Nano)
	}
	return v.Interface()
}

func enumName(e protoreflect.EnumDescriptor, n protoreflect.EnumNumber) any {
	v := e.Values().ByNumber(n)
	if v == nil {
		return int32(n)
	}
	// The probe modes have a prefix only to keep their protobuf names unique.
	return strings.ToLower(strings.TrimPrefix(string(v.Name()), "PROBE_"))
}
