package archive

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// Config has the settings of the archive. Zero fields take the defaults in parentheses.
type Config struct {
	// DatabaseURL is the primary. ReadURL answers history and reports; when it is empty,
	// the primary does.
	DatabaseURL, ReadURL string
	// Node is the id of this node. It is stored with the cursor.
	Node string
	// AuditDir keeps the audit entries that wait for Postgres. If it is empty, a restart loses them.
	AuditDir string

	// BatchEvents (16384) and BatchBytes (16 MiB) bound one transaction. Much smaller ones make the
	// writer slower, because nothing is stored between two of them.
	BatchEvents, BatchBytes int
	// Linger (20 ms) is how long the first event waits for others.
	Linger time.Duration
	// Timeout (30 s) bounds every exchange with the database.
	Timeout time.Duration
	// CheckEvery (10 s) is how often an idle writer reads the cursor.
	CheckEvery time.Duration
	// LagAfter (10 s) is how old an event that waits may be before the state is
	// "lagging".
	LagAfter time.Duration

	// MonthsAhead (3) is how many monthly partitions are made in advance.
	MonthsAhead int
	// Retention is how long a partition stays after its end; 0 keeps all. When clusters share a
	// database, the shortest retention holds for all of them.
	Retention time.Duration
	// MetricsRetention is the same for the metrics of proxies.
	MetricsRetention time.Duration
	// MaxMetricsBytes limits the size of those metrics, with their indexes; 0 means no limit.
	MaxMetricsBytes int64

	// Overflow, ReplayWindow and MaxOutboxBytes become the cluster's settings when this
	// node leads. Zero values of the last two change nothing.
	Overflow       fsmpb.ArchiveSettings_Overflow
	ReplayWindow   time.Duration
	MaxOutboxBytes uint64
}

// Cluster is what the archive needs of the node's cluster.
type Cluster interface {
	// State is the newest locally applied state.
	State() *fsm.State
	// Propose sends a command to the log.
	Propose(ctx context.Context, c *fsmpb.Command) (*fsmpb.Result, error)
	// IsLeader and Term tell whether this node leads, and in which Raft term.
	IsLeader() bool
	Term() uint64
}

// Deps is what the archive works with.
type Deps struct {
	Log      *slog.Logger
	Registry prometheus.Registerer
	Cluster  Cluster
	// JSON returns a resource as JSON. When it is nil or fails, only the bytes are
	// stored.
	JSON func(typeURL string, body []byte) (json.RawMessage, error)
}

// complete checks a configuration and fills in what it leaves open.
func (c Config) complete() (Config, error) {
	c.ReadURL = cmp.Or(c.ReadURL, c.DatabaseURL)
	c.BatchEvents = cmp.Or(c.BatchEvents, 16384)
	c.BatchBytes = cmp.Or(c.BatchBytes, 16<<20)
	c.Linger = cmp.Or(c.Linger, 20*time.Millisecond)
	c.Timeout = cmp.Or(c.Timeout, 30*time.Second)
	c.CheckEvery = cmp.Or(c.CheckEvery, 10*time.Second)
	c.LagAfter = cmp.Or(c.LagAfter, 10*time.Second)
	c.MonthsAhead = cmp.Or(c.MonthsAhead, 3)
	var errs []error
	if c.DatabaseURL == "" {
		errs = append(errs, errors.New("the archive needs a database URL"))
	}
	if _, err := pgx.ParseConfig(c.DatabaseURL); err != nil {
		errs = append(errs, fmt.Errorf("database URL: %w", err))
	}
	if _, err := pgx.ParseConfig(c.ReadURL); err != nil {
		errs = append(errs, fmt.Errorf("database read URL: %w", err))
	}
	if c.BatchEvents < 0 || c.BatchBytes < 0 || c.MonthsAhead < 0 || c.Retention < 0 || c.MetricsRetention < 0 {
		errs = append(errs, errors.New("archive size and duration settings must not be negative"))
	}
	return c, errors.Join(errs...)
}

// settings returns the settings that the cluster should have.
func (c Config) settings(have *fsmpb.ArchiveSettings) *fsmpb.ArchiveSettings {
	return &fsmpb.ArchiveSettings{
		Enabled:        true,
		Overflow:       c.Overflow,
		ReplayWindowMs: cmp.Or(c.ReplayWindow.Milliseconds(), have.GetReplayWindowMs()),
		MaxOutboxBytes: cmp.Or(c.MaxOutboxBytes, have.GetMaxOutboxBytes()),
	}
}
