package wire

import (
	"encoding/json"
	"time"
)

// HistoryQuery selects events of one tenant. Empty fields select all.
type HistoryQuery struct {
	Fleet, Kind, By string
	// Since is inclusive, Until exclusive.
	Since, Until time.Time
	// Limit of the page, at most MaxLimit; 0 means DefaultLimit.
	Limit int
	// Cursor is the Next of the page before.
	Cursor string
	// Proxy selects the events that concern the proxy with this ID, alone or in a batch.
	Proxy string
}

// Selects reports whether an event is asked for. It ignores Proxy, which needs the event's data.
func (q HistoryQuery) Selects(fleet, kind, by string, at time.Time) bool {
	return (q.Fleet == "" || q.Fleet == fleet) && (q.Kind == "" || q.Kind == kind) && (q.By == "" || q.By == by) &&
		(q.Since.IsZero() || !at.Before(q.Since)) && (q.Until.IsZero() || at.Before(q.Until))
}

// Where History comes from.
const (
	// SourceArchive: Postgres, complete.
	SourceArchive = "archive"
	// SourceMemory: the recent events that the nodes keep.
	SourceMemory = "memory"
)

// History is one page of events, newest first.
type History struct {
	Items []Event `json:"items"`
	Next  string  `json:"next,omitempty"`
	// Source is SourceArchive or SourceMemory.
	Source string `json:"source"`
	// CompleteSince: memory has all events since then, and maybe older ones. Nil
	// from the archive.
	CompleteSince *time.Time `json:"complete_since,omitempty"`
	// Archive is ArchiveDown if the archive did not answer, so that memory had to.
	Archive string `json:"archive,omitempty"`
}

// Event is one committed change.
type Event struct {
	// Seq is contiguous over the cluster, TenantSeq within the tenant.
	Seq       uint64          `json:"seq"`
	TenantSeq uint64          `json:"tenant_seq"`
	Index     uint64          `json:"index"`
	At        time.Time       `json:"at"`
	Tenant    string          `json:"tenant"`
	Fleet     string          `json:"fleet"`
	Kind      string          `json:"kind"`
	By        string          `json:"by"`
	Data      json.RawMessage `json:"data"`
}

// EventPosition is a message of a WebSocket with the position of the stream, which may be
// past events that a filter has left out.
type EventPosition struct {
	// Position is a value for "since", "<epoch>/<number>".
	Position string `json:"position"`
}
