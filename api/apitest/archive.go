package apitest

import (
	"context"
	"encoding/json"
	"time"

	"github.com/org/envoy-control-plane/api"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
)

// FakeArchive is an archive with one row in each report, and another on a second
// page. Nothing writes it: its history is what the cluster's state still holds.
type FakeArchive struct{ Cluster *Cluster }

// Status is that of an archive that nothing writes.
func (FakeArchive) Status() wire.ArchiveStatus { return wire.ArchiveStatus{State: wire.ArchiveOff} }

// History has the events of the cluster's state.
func (f FakeArchive) History(_ context.Context, tenant string, q wire.HistoryQuery) (*wire.History, error) {
	return api.RecentHistory(f.Cluster.State(), tenant, q)
}

// EventsAfter has none: the state holds them all.
func (FakeArchive) EventsAfter(context.Context, string, uint64, int) ([]wire.Event, error) {
	return nil, nil
}

// OwnEventsAfter has none.
func (FakeArchive) OwnEventsAfter(_ context.Context, seq uint64, _ int) ([]wire.Event, uint64, error) {
	return nil, seq, nil
}

// NumberAt finds none.
func (FakeArchive) NumberAt(context.Context, string, uint64) (uint64, error) { return 0, nil }

func reported[T any](q wire.ReportQuery, row T) *wire.Report[T] {
	out := &wire.Report[T]{Items: []T{row}, Since: time.Unix(1, 0), Until: time.Unix(2, 0), AsOf: time.Unix(2, 0)}
	if q.Cursor == "" {
		out.Next = "second"
	}
	return out
}

// Changes has alice's revision 7.
func (FakeArchive) Changes(_ context.Context, _ string, q wire.ReportQuery) (*wire.Report[wire.ReportedChange], error) {
	return reported(q, wire.ReportedChange{
		Seq: 1, Index: 1, By: "alice", Kind: "revision_created", Fleet: "edge", Changes: 2,
		Changed: []wire.Change{{Op: wire.OpAdded, Type: "cluster", Name: "web"}}, Data: json.RawMessage(`{"revision":7,"message":"why"}`),
	}), nil
}

// Convergence has revision 7, which three of five streams have.
func (FakeArchive) Convergence(_ context.Context, _ string, q wire.ReportQuery) (*wire.Report[wire.ReportedConvergence], error) {
	return reported(q, wire.ReportedConvergence{
		Revision: 7, Index: 1, Fleet: "edge", Message: "why", Expected: 5, Synced: 3, Departed: 2, Converged: true, P50MS: 12, P99MS: 250, MaxMS: 1250,
		Slowest: []wire.SlowProxy{{Proxy: "p1", Node: "n1", AfterMS: 1250}}, Waiting: []string{},
	}), nil
}

// Rejections has nine of one text.
func (FakeArchive) Rejections(_ context.Context, _ string, q wire.ReportQuery) (*wire.Report[wire.ReportedRejections], error) {
	return reported(q, wire.ReportedRejections{
		Fleet: "edge", Type: "listener", Detail: "no such filter", Count: 9, Proxies: 4, Proxy: "p1", FirstRevision: 3, LastRevision: 7,
	}), nil
}

// Proxies has one build.
func (FakeArchive) Proxies(_ context.Context, _ string, q wire.ReportQuery) (*wire.Report[wire.ReportedProxies], error) {
	return reported(q, wire.ReportedProxies{Build: "envoy/1.40.0", Connected: 12.25, Disconnected: 1}), nil
}

// Availability has one month.
func (FakeArchive) Availability(_ context.Context, _ string, q wire.ReportQuery) (*wire.Report[wire.ReportedAvailability], error) {
	return reported(q, wire.ReportedAvailability{
		From: time.Date(2026, 11, 1, 0, 0, 0, 0, time.UTC), Fleet: "edge", Availability: 0.9995, Connected: 1999, Disconnected: 1,
	}), nil
}

// Inventory has one table.
func (FakeArchive) Inventory(context.Context) (*wire.ArchiveDatabase, error) {
	november := time.Date(2026, 11, 1, 0, 0, 0, 0, time.UTC)
	return &wire.ArchiveDatabase{
		Cursor: &wire.ArchiveCursor{Seq: 41, Term: 2, Node: "cp-0", UpdatedAt: november}, ReportsAsOf: &november,
		Tables: []wire.ArchiveTable{{Name: "fleet_events", DefaultRows: 3, Partitions: []wire.ArchivePartition{
			{Name: "fleet_events_2026_11", From: &november, To: new(november.AddDate(0, 1, 0)), Rows: 1200, Bytes: 65536},
			{Name: "fleet_events_default", Rows: 7, Bytes: 8192},
		}}},
	}, nil
}

// Metrics has a counter of the name that was asked for.
func (FakeArchive) Metrics(_ context.Context, _ string, q wire.ReportQuery) (*wire.Report[wire.ReportedMetric], error) {
	return reported(q, wire.ReportedMetric{
		From: time.Date(2026, 11, 1, 0, 0, 0, 0, time.UTC), To: time.Date(2026, 11, 1, 0, 1, 0, 0, time.UTC), Fleet: "edge",
		Name: q.Name, Kind: "counter", Labels: map[string]string{"class": "5"}, Proxies: 12, Count: 72, Value: 90,
	}), nil
}

// Revision has none.
func (FakeArchive) Revision(_ context.Context, _, _ string, n uint64) (*fsm.Revision, error) {
	return nil, fsm.Refusal(fsm.CodeRevisionNotFound, "there is no %d", n)
}

// Refused stores nothing.
func (FakeArchive) Refused(wire.AuditEntry) {}

// RecordAction stores nothing.
func (FakeArchive) RecordAction(wire.AuditEntry) {}

// Audit has one write and one refusal.
func (FakeArchive) Audit(_ context.Context, q wire.AuditQuery) (*wire.Audit, error) {
	at := time.Date(2026, 11, 1, 0, 0, 0, 0, time.UTC)
	return &wire.Audit{Items: []wire.AuditEntry{
		{At: at, Outcome: wire.OutcomeRefused, What: "putFleet", Tenant: q.Tenant, By: "eve", Address: "192.0.2.7", Detail: "putFleet needs the role operator"},
		{At: at, Outcome: wire.OutcomeApplied, What: "fleet_put", Tenant: q.Tenant, Fleet: "edge", By: "alice", Address: "192.0.2.1", RequestID: "r1", Credential: "token:ci"},
	}}, nil
}
