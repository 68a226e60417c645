package rollup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/org/envoy-control-plane/archive/internal/pgtext"
	"github.com/org/envoy-control-plane/archive/postgres"
	"github.com/org/envoy-control-plane/internal/wait"
)

// begin opens a transaction with short timeouts, so that it delays neither the queue nor the
// making and dropping of partitions.
const begin = `BEGIN ISOLATION LEVEL READ COMMITTED;
SET LOCAL lock_timeout = '2s';
SET LOCAL statement_timeout = '5s';
SET LOCAL idle_in_transaction_session_timeout = '5s'`

const (
	minBackoff = time.Second
	maxBackoff = 15 * time.Second
	// lastWrite bounds the writing of the last rows when Run ends.
	lastWrite = 3 * time.Second
)

var errNoCluster = errors.New("the node does not belong to a cluster yet")

// Run writes rows until ctx ends, and then tries once to write the rest. When the database fails
// it tries again.
func (c *Collector) Run(ctx context.Context) error {
	w := &writer{Collector: c}
	defer w.disconnect()
	backoff := minBackoff
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case <-c.queue.wake:
			wait.Sleep(ctx, c.cfg.Linger)
		}
		for c.queue.len() > 0 && ctx.Err() == nil {
			err := w.writeSome(ctx)
			if w.logChange(err); err == nil {
				backoff = minBackoff
				continue
			}
			wait.Sleep(ctx, backoff)
			backoff = min(2*backoff, maxBackoff)
		}
	}
	last, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastWrite)
	defer cancel()
	for c.queue.len() > 0 {
		if err := w.writeSome(last); err != nil {
			c.metrics.drop(failed, len(c.queue.take(c.cfg.QueueRows)))
		}
	}
	return nil
}

// writer is the connection of Run.
type writer struct {
	*Collector
	conn *pgx.Conn
	down bool // was logged
}

// logChange logs when the database fails and when it is back.
func (w *writer) logChange(err error) {
	switch {
	case err != nil && !w.down && !errors.Is(err, errNoCluster):
		w.log.Error("cannot write proxy metrics to the database; rows will be dropped if the write queue fills up", "error", err)
		w.down = true
	case err == nil && w.down:
		w.log.Info("resumed writing proxy metrics")
		w.down = false
	}
}

// writeSome writes one batch. It takes rows from the queue only when there is a connection. A batch that
// fails is dropped and not tried again, because Postgres may have committed it.
func (w *writer) writeSome(ctx context.Context) error {
	cluster := w.cluster()
	if cluster == "" {
		return errNoCluster
	}
	if err := w.connect(ctx); err != nil {
		return fmt.Errorf("connect: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, w.cfg.Timeout)
	defer cancel()
	rows := w.queue.take(w.cfg.BatchRows)
	if err := w.copy(ctx, cluster, rows); err != nil {
		w.metrics.drop(failed, len(rows))
		w.disconnect()
		return fmt.Errorf("write %d rows: %w", len(rows), err)
	}
	w.metrics.rows.Add(float64(len(rows)))
	return nil
}

func (w *writer) connect(ctx context.Context) error {
	if w.conn != nil {
		asking, cancel := context.WithTimeout(ctx, w.cfg.Timeout)
		defer cancel()
		if w.conn.Ping(asking) == nil {
			return nil
		}
		w.disconnect()
	}
	var err error
	w.conn, err = postgres.Connect(ctx, w.cfg.DatabaseURL, "envoy-control-plane metrics")
	return err
}

func (w *writer) disconnect() {
	if w.conn == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	_ = w.conn.Close(ctx) // the connection is not used again
	w.conn = nil
}

var columns = []string{
	"cluster", "at", "tenant", "fleet", "proxy", "node", "name", "labels", "kind", "count", "sum", "min", "max", "last", "le", "counts",
}

func (w *writer) copy(ctx context.Context, cluster string, rows []row) error {
	values := make([][]any, len(rows))
	for i := range rows {
		values[i] = rows[i].values(cluster, w.cfg.Node)
	}
	return pgtext.Copy(ctx, w.conn, begin, "proxy_metrics", columns, values)
}

// values are the row's columns.
func (r *row) values(cluster, node string) []any {
	var low, high, last, le, counts any
	switch r.kind {
	case counter:
		last = r.last
	case gauge:
		low, high, last = r.min, r.max, r.last
	default:
		le, counts = r.le, r.counts
	}
	labels := pgtext.JSON(json.RawMessage(r.labels))
	return []any{
		cluster, r.at, r.proxy.tenant, r.proxy.fleet, r.proxy.id, node, r.name, labels, r.kind.String(), r.count, r.sum,
		low, high, last, le, counts,
	}
}

// queue holds the rows that wait to be written, up to a bound.
type queue struct {
	metrics *metrics
	limit   int
	wake    chan struct{} // has room for one signal

	mu   sync.Mutex
	rows []row
}

func newQueue(limit int, m *metrics) *queue {
	return &queue{metrics: m, limit: limit, wake: make(chan struct{}, 1)}
}

// offer adds rows, and drops those beyond the bound.
func (q *queue) offer(rows []row) {
	if len(rows) == 0 {
		return
	}
	q.mu.Lock()
	fit := min(len(rows), q.limit-len(q.rows))
	q.rows = append(q.rows, rows[:fit]...)
	q.mu.Unlock()
	if fit < len(rows) {
		q.metrics.drop(queueFull, len(rows)-fit)
	}
	select {
	case q.wake <- struct{}{}:
	default:
	}
}

// take removes and returns up to n rows, the oldest first.
func (q *queue) take(n int) []row {
	q.mu.Lock()
	defer q.mu.Unlock()
	n = min(n, len(q.rows))
	out := q.rows[:n:n]
	if q.rows = q.rows[n:]; len(q.rows) == 0 {
		q.rows = nil
	}
	return out
}

func (q *queue) len() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.rows)
}
