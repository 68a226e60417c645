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
	// Fields has the tenant, the fleet and the top-level strings and numbers in the data of an event
	// without a request ID.
	Fields map[string]string
}

// MarkOf returns the mark of an event.
func MarkOf(ev *fsmpb.Event) Mark {
	m := Mark{
		Seq: ev.Seq, Index: ev.Index, Kind: fsm.EventKind(ev), RequestID: ev.Origin.GetRequestId(),
		At: time.Unix(0, ev.At).Truncate(time.Microsecond), // the precision of Postgres
	}
	if m.RequestID == "" {
		m.Fields = fieldsOf(ev)
	}
	return m
}

func (m Mark) matches(ev *fsmpb.Event) bool {
	own := MarkOf(ev)
	sameEntry := m.Index == own.Index && m.At.Equal(own.At)
	sameRequest := m.RequestID == "" || m.RequestID == own.RequestID
	sameContent := m.Kind == own.Kind && !conflict(m.Fields, own.Fields)
	return sameEntry && sameRequest && sameContent
}

// fieldsOf returns the tenant and the fleet of an event, and the top-level strings and counts in its data.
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
// difference would start an epoch, so it ignores everything that can vary for the same event: another
// version may add a field or reword a message, and the database may replace characters.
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
