package wire

import "time"

// States of an archive.
const (
	// ArchiveOff: without a database.
	ArchiveOff = "off"
	ArchiveOK  = "ok"
	// ArchiveLagging: an event has waited for long.
	ArchiveLagging = "lagging"
	// ArchiveDown: the leader cannot write.
	ArchiveDown = "down"
)

// ArchiveStatus shows how far the archive is. It has everything when LastSeq and
// ArchivedSeq are equal.
type ArchiveStatus struct {
	// State is ArchiveOff, ArchiveOK, ArchiveLagging or ArchiveDown.
	State       string `json:"state"`
	LastSeq     uint64 `json:"last_seq"`
	ArchivedSeq uint64 `json:"archived_seq"`
	OutboxBytes uint64 `json:"outbox_bytes"`
	// Reason says why the archive is down. In other states, it reports a recent revert of the
	// nodes' data.
	Reason string `json:"reason,omitempty"`
}

// Archive describes the archive in detail: the replicated state, the leader's writer, and
// the database, if it answers.
type Archive struct {
	// State and Reason are as in ArchiveStatus.
	State       string `json:"state"`
	Reason      string `json:"reason,omitempty"`
	LastSeq     uint64 `json:"last_seq"`
	ArchivedSeq uint64 `json:"archived_seq"`
	// LagSeconds is the age of the oldest event that waits.
	LagSeconds float64       `json:"lag_seconds"`
	Outbox     ArchiveOutbox `json:"outbox"`
	// LastError is the newest failure of the leader's writer, even if it has recovered.
	LastError *ArchiveError `json:"last_error,omitempty"`
	// RetentionSeconds is how long a month stays after its end; 0: for ever. MonthsAhead
	// is how many months are made in advance. Both are the leader's settings.
	RetentionSeconds uint64 `json:"retention_seconds"`
	MonthsAhead      uint32 `json:"months_ahead"`
	// NextMade and NextDropped are the next months whose partitions are made and dropped.
	NextMade    *ArchiveMonth `json:"next_made,omitempty"`
	NextDropped *ArchiveMonth `json:"next_dropped,omitempty"`
	// Database is absent when there is none or it does not answer; DatabaseError says why.
	Database      *ArchiveDatabase `json:"database,omitempty"`
	DatabaseError string           `json:"database_error,omitempty"`
	// Alarms are problems that need attention.
	Alarms []string `json:"alarms"`
}

// ArchiveOutbox describes the events that wait for the database, and their bounds.
type ArchiveOutbox struct {
	Bytes uint64 `json:"bytes"`
	// MaxBytes is the bound of all events, MaxProxyBytes that of transitions of proxies.
	// Both are 0 while the archive is off.
	MaxBytes      uint64 `json:"max_bytes"`
	ProxyBytes    uint64 `json:"proxy_bytes"`
	MaxProxyBytes uint64 `json:"max_proxy_bytes"`
	// CollapsedProxies is the number of proxies with transitions that did not fit.
	CollapsedProxies int `json:"collapsed_proxies"`
	// Overflow is what happens at the bound: "block" or "gap".
	Overflow string `json:"overflow"`
	// ReplayWindowSeconds is how long stored events stay, FirstSeq the oldest.
	ReplayWindowSeconds float64 `json:"replay_window_seconds"`
	FirstSeq            uint64  `json:"first_seq"`
}

// ArchiveError is a failure of the archive's writer.
type ArchiveError struct {
	At    time.Time `json:"at"`
	Error string    `json:"error"`
}

// ArchiveMonth is a month, and when its partitions are made or dropped.
type ArchiveMonth struct {
	// Month as "2026-11".
	Month string    `json:"month"`
	At    time.Time `json:"at"`
}

// ArchiveDatabase describes the content of the database.
type ArchiveDatabase struct {
	// Cursor is absent until the cluster's present epoch has one.
	Cursor *ArchiveCursor `json:"cursor,omitempty"`
	// Gaps is the number of gaps of all clusters and epochs, GapEvents that of the events
	// in them.
	Gaps      uint64 `json:"gaps"`
	GapEvents uint64 `json:"gap_events"`
	// LastGapAt is when the newest was noticed.
	LastGapAt *time.Time `json:"last_gap_at,omitempty"`
	// Quarantined is the number of events in archive_quarantine, of all clusters and epochs:
	// Postgres refuses them.
	Quarantined uint64 `json:"quarantined"`
	// ReportsAsOf is the log time up to which reports are complete.
	ReportsAsOf *time.Time     `json:"reports_as_of,omitempty"`
	Tables      []ArchiveTable `json:"tables"`
	// MissingIndexes are the indexes for the history and audit filters that are not built yet.
	MissingIndexes []string `json:"missing_indexes,omitempty"`
	// ReplayedRevocations is the number of tokens, role bindings, certificates and agents that lost
	// access when a new cluster replayed the changes made after its backup. It is 0 after a day.
	ReplayedRevocations uint64 `json:"replayed_revocations,omitempty"`
}

// ArchiveCursor shows how far events are stored, and which node wrote last.
type ArchiveCursor struct {
	Seq       uint64    `json:"seq"`
	Term      uint64    `json:"term"`
	Node      string    `json:"node"`
	UpdatedAt time.Time `json:"updated_at"`
}

// ArchiveTable is a table with monthly partitions.
type ArchiveTable struct {
	Name string `json:"name"`
	// DefaultRows are rows without a partition, counted up to 10,000.
	DefaultRows uint64             `json:"default_rows"`
	Partitions  []ArchivePartition `json:"partitions"`
}

// ArchivePartition is one part of a table.
type ArchivePartition struct {
	Name string `json:"name"`
	// From is inclusive, To exclusive; absent for the default partition.
	From *time.Time `json:"from,omitempty"`
	To   *time.Time `json:"to,omitempty"`
	// Rows is an estimate of Postgres; Bytes includes indexes.
	Rows  uint64 `json:"rows"`
	Bytes uint64 `json:"bytes"`
}
