package divergence

import (
	"strings"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// Mark identifies a stored event. The log index and the time suffice unless the log time stands
// still, as it does while the clock is behind it. Events then differ in their request or their
// content.
//
// A mark with only Seq stands for an event that the outbox had dropped before it could be stored.
// It matches no event: a state that still has an event with this number is not a successor of the
// state that dropped it.
type Mark struct {
	Seq, Index uint64
	At         time.Time
	Kind       string
	// RequestID is empty if no request caused the event, or if the archive does not have the ID
	// unchanged.
	RequestID string
	// Fields has the tenant, the fleet and the top-level strings and numbers in the event's data.
	// Any of them may be missing. They are only needed for an event without a request ID.
	Fields map[string]string
}

// MarkOf returns the mark of an event.
func MarkOf(ev *fsmpb.Event) Mark {
	return Mark{
		Seq: ev.Seq, Index: ev.Index, Kind: fsm.EventKind(ev), RequestID: ev.Origin.GetRequestId(),
		At:     time.Unix(0, ev.At).Truncate(time.Microsecond), // the precision of Postgres
		Fields: fieldsOf(ev),
	}
}

func (m Mark) matches(ev *fsmpb.Event) bool {
	own := MarkOf(ev)
	sameEntry := m.Index == own.Index && m.At.Equal(own.At)
	sameRequest := m.RequestID == "" || m.RequestID == own.RequestID
	sameContent := m.Kind == own.Kind && !conflict(m.Fields, own.Fields)
	return sameEntry && sameRequest && sameContent
}

// fieldsOf returns an event's tenant and fleet, and the top-level strings and counts in its data.
func fieldsOf(ev *fsmpb.Event) map[string]string {
	fields := map[string]string{}
	event := ev.ProtoReflect()
	if data := event.WhichOneof(event.Descriptor().Oneofs().ByName("data")); data != nil {
		for field, value := range event.Get(data).Message().Range {
			switch value.Interface().(type) {
			case string, uint32, uint64:
				fields[string(field.Name())] = value.String()
			}
		}
	}
	fields["tenant"] = ev.Tenant
	fields["fleet"] = ev.Fleet
	return fields
}

// conflict reports whether a stored event has another name or number than the state's own. A false
// difference would start an epoch, so it ignores missing fields, which another version may not know,
// and free text, in which the database may replace characters.
func conflict(stored, own map[string]string) bool {
	for name, value := range own {
		other, ok := stored[name]
		differs := ok && value != other
		if differs && isWord(value) {
			return true
		}
	}
	return false
}

// isWord reports whether a text has only printable ASCII characters, and no space.
func isWord(text string) bool {
	return !strings.ContainsFunc(text, func(r rune) bool { return r <= ' ' || r > '~' })
}
