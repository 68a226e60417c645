package stream

import (
	"context"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/org/envoy-control-plane/api/internal/feed"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
)

// Config holds the settings and dependencies that all streams of a node share.
type Config struct {
	// Archive is nil on a node without a database.
	Archive Archive
	// PingInterval is the time between keepalives. WriteTimeout is the time limit for one write.
	PingInterval, WriteTimeout time.Duration
	// Draining is closed when the node begins to shut down, which ends all streams.
	Draining <-chan struct{}
	// Delivered counts events sent. Ended counts streams that the node ended, by error code.
	Delivered prometheus.Counter
	Ended     *prometheus.CounterVec
}

// Archive reads events that are no longer in memory. It is the subset of api.Archive that streams
// use.
type Archive interface {
	EventsAfter(ctx context.Context, tenant string, number uint64, limit int) ([]wire.Event, error)
	OwnEventsAfter(ctx context.Context, seq uint64, limit int) (events []wire.Event, through uint64, err error)
	NumberAt(ctx context.Context, tenant string, index uint64) (uint64, error)
}

// Subscriber represents the API request behind a stream.
type Subscriber interface {
	// Reauthorize returns an error if the client may no longer read the stream. It is called before
	// each batch of events, so it must be cheap.
	Reauthorize() error
	// ArchiveError converts an error of the archive into the error that the client should see.
	ArchiveError(ctx context.Context, err error) error
	// Problem logs an unexpected error and converts it into a problem for the client.
	Problem(err error) *wire.Problem
	// RequestID returns the ID of the request that opened the stream.
	RequestID() string
}

// Request selects the events of a stream.
type Request struct {
	// Tenant is empty for the events of the cluster itself.
	Tenant string
	// Fleet and Kinds filter the events. Their zero values select everything.
	Fleet string
	Kinds []string
	Start Start
	// Follow keeps the stream open for new events.
	Follow bool
	// Expires is when the client's token expires and the stream ends. Zero means never.
	Expires time.Time
}

// Server opens the streams of a node.
type Server struct {
	cfg Config
	// catchUps is a semaphore for streams that read the archive.
	catchUps chan struct{}
	sockets  sync.WaitGroup
}

// NewServer returns a Server. It starts nothing.
func NewServer(cfg Config) *Server {
	return &Server{cfg: cfg, catchUps: make(chan struct{}, maxCatchUps)}
}

// Open returns a stream positioned at req.Start, which must have passed [Start.Check] for state.
// It takes ownership of reader, even if it fails. The caller must serve or close the stream.
func (s *Server) Open(
	ctx context.Context, state *fsm.State, reader *feed.Reader, req Request, subscriber Subscriber,
) (*Stream, error) {
	tenant, _ := state.Tenant(req.Tenant)
	st := &Stream{
		server: s, req: req, subscriber: subscriber, reader: reader,
		index: state.Index(), first: tenant.GetFirstTenantSeq(),
	}
	if err := st.seek(ctx, req.Start); err != nil {
		st.Close()
		return nil, err
	}
	return st, nil
}

// WaitForSockets blocks until all WebSockets have closed. http.Server.Shutdown does not wait for
// hijacked connections.
func (s *Server) WaitForSockets() { s.sockets.Wait() }
