// Package history serves events: as streams, as pages of history, as the audit log and as reports.
// It also describes the archive that stores them.
//
// An event stream (package stream) has no queue. It reads from its own position in package feed,
// and older events from the archive. Positions are event numbers assigned by the Raft log, so a
// client can resume on any node. They are valid within an epoch, which ends with a restore or a
// recovery.
//
// Package feed runs one goroutine while events are being streamed, and each WebSocket starts
// short-lived ones for its pings.
package history

import (
	"context"
	"net/http"
	"time"

	"github.com/org/envoy-control-plane/api/internal/feed"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/internal/stream"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
)

// Deps are the dependencies of a [Service].
type Deps struct {
	// Archive is nil without a database.
	Archive Archive
	// EventStreams, EventPing and EventWrite are the settings in api.Config.
	EventStreams          int
	EventPing, EventWrite time.Duration
	// Authenticate checks a stream's token again.
	Authenticate func(*http.Request) (fsm.Principal, error)
	// Anonymous is set if authentication is disabled.
	Anonymous bool
	// ProblemFor converts the error that ends a stream, and logs or audits it like that of a handler.
	ProblemFor func(*rest.Call, error) *wire.Problem
}

// Archive is the part of api.Archive that this package reads; see there for the methods.
type Archive interface {
	stream.Archive

	Status() wire.ArchiveStatus
	Inventory(ctx context.Context) (*wire.ArchiveDatabase, error)
	History(ctx context.Context, tenant string, q wire.HistoryQuery) (*wire.History, error)
	Audit(ctx context.Context, q wire.AuditQuery) (*wire.Audit, error)

	Changes(ctx context.Context, tenant string, q wire.ReportQuery) (*wire.Report[wire.ReportedChange], error)
	Convergence(ctx context.Context, tenant string, q wire.ReportQuery) (*wire.Report[wire.ReportedConvergence], error)
	Rejections(ctx context.Context, tenant string, q wire.ReportQuery) (*wire.Report[wire.ReportedRejections], error)
	Proxies(ctx context.Context, tenant string, q wire.ReportQuery) (*wire.Report[wire.ReportedProxies], error)
	Availability(ctx context.Context, tenant string, q wire.ReportQuery) (*wire.Report[wire.ReportedAvailability], error)
	Metrics(ctx context.Context, tenant string, q wire.ReportQuery) (*wire.Report[wire.ReportedMetric], error)
}

// Service serves events, the audit log, reports and the state of the archive.
type Service struct {
	node    *rest.Node
	deps    Deps
	hub     *feed.Hub
	streams *stream.Server
	metrics *metrics
}

// New returns a Service.
func New(node *rest.Node, deps Deps) *Service {
	hub := feed.NewSummaries(node.Cluster, EncodeEvent, deps.EventStreams)
	m := newMetrics(hub)
	streams := stream.NewServer(stream.Config{
		Archive: deps.Archive, PingInterval: deps.EventPing, WriteTimeout: deps.EventWrite, Draining: node.Draining,
		Delivered: m.deliveries, Ended: m.cut,
	})
	return &Service{node: node, deps: deps, hub: hub, streams: streams, metrics: m}
}

// HasArchive reports whether this node has a database.
func (s *Service) HasArchive() bool { return s.deps.Archive != nil }

// WaitForSockets returns once all WebSockets are closed. http.Server.Shutdown does not wait for them.
func (s *Service) WaitForSockets() { s.streams.WaitForSockets() }
