package wire

import (
	"encoding/json"
	"time"
)

// ReportQuery bounds a report about one tenant. Empty fields select all, and the
// usual time.
type ReportQuery struct {
	Fleet string
	// Kind and By select changes. Interval is how proxies and availability ("day" or "month") and
	// metrics ("minute", "hour" or "day") are summed.
	Kind, By, Interval string
	// Name of the metric, which a report of metrics needs. Proxy and Labels
	// ("a=1,b=2") select its rows, Group ("fleet" or "proxy") sums them.
	Name, Proxy, Labels, Group string
	// Since is inclusive, Until exclusive.
	Since, Until time.Time
	// Limit of the page, at most MaxLimit; 0 means DefaultLimit.
	Limit int
	// Cursor is the Next of the page before.
	Cursor string
}

// Report is one page of a report of the archive.
type Report[T any] struct {
	Items []T    `json:"items"`
	Next  string `json:"next,omitempty"`
	// Since (inclusive) and Until (exclusive) are what it covers.
	Since time.Time `json:"since"`
	Until time.Time `json:"until"`
	// AsOf is the time up to which the report is complete; absent while it has nothing.
	AsOf time.Time `json:"as_of,omitzero"`
	// Restores has the restores among the page's items, newest first. Only the report of changes has
	// them. They do not count against the limit, and no filter except the time range applies to them.
	Restores []ReportedRestore `json:"restores,omitempty"`
}

// ReportedRestore is a restore of a backup, after which revision numbers may repeat.
type ReportedRestore struct {
	// Seq places the restore among the changes: those with a higher Seq came after it.
	Seq   uint64    `json:"seq"`
	Index uint64    `json:"index"`
	At    time.Time `json:"at"`
	By    string    `json:"by"`
}

// ReportedChange is one event that is not a transition of a proxy.
type ReportedChange struct {
	Seq   uint64    `json:"seq"`
	Index uint64    `json:"index"`
	At    time.Time `json:"at"`
	By    string    `json:"by"`
	Kind  string    `json:"kind"`
	Fleet string    `json:"fleet"`
	// Changes is how many resources changed, Changed the first 100 of them.
	Changes int      `json:"changes"`
	Changed []Change `json:"changed"`
	// DocumentChanges is how many documents changed, Documents the first 100 of them.
	DocumentChanges int      `json:"document_changes,omitempty"`
	Documents       []Change `json:"documents,omitempty"`
	// Data is the rest of the event's data.
	Data json.RawMessage `json:"data"`
}

// ReportedConvergence shows how a revision reached the proxies that were connected when it was
// committed. The numbers are streams; a proxy with aggregated discovery has one.
type ReportedConvergence struct {
	Revision uint64    `json:"revision"`
	Index    uint64    `json:"index"`
	At       time.Time `json:"at"`
	By       string    `json:"by"`
	Fleet    string    `json:"fleet"`
	Message  string    `json:"message"`
	Changes  int       `json:"changes"`
	// Expected is the sum of the others.
	Expected int `json:"expected"`
	Synced   int `json:"synced"`
	Rejected int `json:"rejected"`
	Departed int `json:"departed"`
	Pending  int `json:"pending"`
	// Converged: all streams that did not end have the revision.
	Converged bool `json:"converged"`
	// Milliseconds from the commit until streams were synced. The percentiles are at most a
	// sixteenth too high.
	P50MS int64 `json:"p50_ms"`
	P99MS int64 `json:"p99_ms"`
	MaxMS int64 `json:"max_ms"`
	// Slowest are the slowest proxies, Waiting some of the pending ones.
	Slowest []SlowProxy `json:"slowest"`
	Waiting []string    `json:"waiting"`
}

// SlowProxy is one of the slowest proxies of a revision.
type SlowProxy struct {
	Proxy   string `json:"proxy"`
	Node    string `json:"node"`
	AfterMS int64  `json:"after_ms"`
}

// ReportedRejections are the rejections with the same text, fleet and type.
type ReportedRejections struct {
	Fleet  string `json:"fleet"`
	Type   string `json:"type"`
	Detail string `json:"detail"`
	// Count is the number of rejections, Proxies that of the proxies; Proxy is one of them.
	Count         int       `json:"count"`
	Proxies       int       `json:"proxies"`
	Proxy         string    `json:"proxy"`
	FirstAt       time.Time `json:"first_at"`
	LastAt        time.Time `json:"last_at"`
	FirstRevision uint64    `json:"first_revision"`
	LastRevision  uint64    `json:"last_revision"`
}

// ReportedProxies is the average number of proxies of one build over a period.
type ReportedProxies struct {
	// From and To bound the part of the period that is counted.
	From         time.Time `json:"from"`
	To           time.Time `json:"to"`
	Build        string    `json:"build"`
	Connected    float64   `json:"connected"`
	Disconnected float64   `json:"disconnected"`
}

// ReportedMetric is one metric of a fleet's proxies, or of one proxy, over an interval.
type ReportedMetric struct {
	// From and To bound the part of the interval that is reported.
	From  time.Time `json:"from"`
	To    time.Time `json:"to"`
	Fleet string    `json:"fleet"`
	// Proxy is empty in rows of fleets.
	Proxy  string            `json:"proxy,omitempty"`
	Name   string            `json:"name"`
	Labels map[string]string `json:"labels"`
	// Kind is "counter", "gauge" or "histogram".
	Kind string `json:"kind"`
	// Proxies that have measured it.
	Proxies int `json:"proxies"`
	// Count of samples, of a histogram's observations.
	Count int64 `json:"count"`
	// Value is the increase of a counter, the sum of the proxies' averages of a gauge, or the
	// average observation of a histogram.
	Value float64 `json:"value"`
	// Min and Max are those of the samples of a gauge.
	Min *float64 `json:"min,omitempty"`
	Max *float64 `json:"max,omitempty"`
	// Percentiles of a histogram, estimated within its buckets.
	P50 *float64 `json:"p50,omitempty"`
	P90 *float64 `json:"p90,omitempty"`
	P99 *float64 `json:"p99,omitempty"`
}

// PerSecond is the rate of a counter.
func (m ReportedMetric) PerSecond() float64 {
	if length := m.To.Sub(m.From).Seconds(); length > 0 {
		return m.Value / length
	}
	return 0
}

// ReportedAvailability is the availability of a fleet in a month or a day.
type ReportedAvailability struct {
	From  time.Time `json:"from"`
	To    time.Time `json:"to"`
	Fleet string    `json:"fleet"`
	// Availability is the share of the proxies' time in which they were connected, from 0 to
	// 1. Connected and Disconnected are average numbers of proxies.
	Availability float64 `json:"availability"`
	Connected    float64 `json:"connected"`
	Disconnected float64 `json:"disconnected"`
}
