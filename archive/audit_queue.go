package archive

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/archive/internal/pgtext"
	"github.com/org/envoy-control-plane/archive/postgres"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/wait"
)

// Denied requests and administrative actions are not events: a stranger must not be able to fill the
// Raft log, and an action must work without a quorum. Each node stores its own instead. The two kinds
// have separate queues, connections and tables, so that a flood of denials cannot displace an action.

const (
	// maxWaitingAuditEntries is the number of denied requests that a node keeps in memory until
	// Postgres has stored them, and likewise of administrative actions. Further ones are dropped.
	maxWaitingAuditEntries = 10_000
	// maxAuditFieldBytes limits each field of such an entry, most of which the caller chooses.
	maxAuditFieldBytes = 1024
	// maxAuditBatch and auditLinger limit the rate at which a stranger can add rows to the database.
	maxAuditBatch = 1000
	auditLinger   = time.Second
	// auditFlushTimeout is how long a stopping node tries to store its waiting entries.
	auditFlushTimeout = 3 * time.Second
	// auditPatience is how long entries may wait before AuditError reports them.
	auditPatience = time.Minute
)

const (
	refusalsTable = "refusals"
	actionsTable  = "admin_actions"
)

// auditColumns are the columns that both tables have.
var auditColumns = []string{
	"cluster", "at", "node", "what", "tenant", "fleet", "by", "address", "request_id", "credential", "detail",
}

// Refused queues a denied request for the audit log. It never blocks, and drops the entry if too many
// are waiting.
func (a *Archive) Refused(e wire.AuditEntry) { a.refusals.add(e) }

// RecordAction is like Refused, for an administrative action that causes no event with its caller.
func (a *Archive) RecordAction(e wire.AuditEntry) {
	e.Outsider = false // only denials have that column
	a.actions.add(e)
}

// AuditError returns an error if this node has been unable to store its audit entries for a minute.
// Each batch needs a new connection, so that can happen while events are still archived.
func (a *Archive) AuditError(now time.Time) error {
	cause := cmp.Or(a.actions.overdue(now), a.refusals.overdue(now))
	if cause == nil {
		return nil
	}
	return fmt.Errorf("its audit entries (%d) have waited for over a minute, and are lost if it stops: %w",
		a.actions.len()+a.refusals.len(), cause)
}

// auditQueue holds the entries for one table until they are stored. Any goroutine may add entries,
// but only storeAudit removes them.
type auditQueue struct {
	table   string
	dropped prometheus.Counter
	// flushTimeout is auditFlushTimeout, except in tests.
	flushTimeout time.Duration
	// wake signals a new entry. It has room for one signal.
	wake chan struct{}
	// inDoubt is the size of the last batch if storing it has failed, and otherwise 0. The failure may
	// have followed the commit. Only storeAudit uses it.
	inDoubt int

	mu      sync.Mutex
	entries []wire.AuditEntry // oldest first
	// waitingSince is when the first entry arrived, or else when the last batch was stored.
	waitingSince time.Time
	// fault is the error of the last attempt, or nil if it succeeded.
	fault error
}

// newAuditQueues returns both queues. newMetrics registers their counters.
func newAuditQueues() (refusals, actions *auditQueue) {
	queue := func(table, metric, help string) *auditQueue {
		dropped := prometheus.NewCounter(prometheus.CounterOpts{Name: metric, Help: help})
		return &auditQueue{table: table, dropped: dropped, flushTimeout: auditFlushTimeout, wake: make(chan struct{}, 1)}
	}
	const why = " that this node did not write to the audit log, because too many were waiting or Postgres rejected them."
	refusals = queue(refusalsTable, "ecp_archive_refusals_dropped_total", "Denied requests"+why)
	actions = queue(actionsTable, "ecp_archive_actions_dropped_total", "Administrative actions"+why)
	return refusals, actions
}

func (q *auditQueue) add(e wire.AuditEntry) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.entries) >= maxWaitingAuditEntries {
		q.dropped.Inc()
		return
	}
	for _, field := range []*string{&e.What, &e.Tenant, &e.Fleet, &e.By, &e.Address, &e.RequestID, &e.Credential, &e.Detail} {
		// A substring would keep the request's whole URL in memory.
		*field = strings.Clone((*field)[:min(len(*field), maxAuditFieldBytes)])
	}
	if len(q.entries) == 0 {
		q.waitingSince = time.Now()
	}
	q.entries = append(q.entries, e)
	select {
	case q.wake <- struct{}{}:
	default:
	}
}

func (q *auditQueue) len() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.entries)
}

// oldest returns a copy of up to n entries.
func (q *auditQueue) oldest(n int) []wire.AuditEntry {
	q.mu.Lock()
	defer q.mu.Unlock()
	return slices.Clone(q.entries[:min(n, len(q.entries))])
}

// remove removes the n oldest entries.
func (q *auditQueue) remove(n int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.entries = slices.Delete(q.entries, 0, n)
	q.waitingSince = time.Now()
	q.fault = nil
}

// fail records a failed attempt, and reports whether it is the first since the last success.
func (q *auditQueue) fail(err error) (isFirst bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	isFirst = q.fault == nil
	q.fault = err
	return isFirst
}

// overdue returns the last failure if the entries have waited for too long.
func (q *auditQueue) overdue(now time.Time) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	if now.Sub(q.waitingSince) < auditPatience {
		return nil
	}
	return q.fault
}

// storeAudit stores a queue's entries in batches, and retries a batch that fails, until ctx ends.
func (a *Archive) storeAudit(ctx context.Context, q *auditQueue) {
	defer a.flushAudit(ctx, q)
	for {
		select {
		case <-ctx.Done():
			return
		case <-q.wake:
		}
		for pause := auditLinger; q.len() > 0 && wait.Sleep(ctx, pause); {
			err := a.storeAuditBatch(ctx, q)
			if err == nil {
				pause = auditLinger
				continue
			}
			level := slog.LevelDebug
			if q.fail(err) && ctx.Err() == nil {
				level = slog.LevelWarn
			}
			a.log.Log(ctx, level, "archive: cannot store audit entries; retrying", "table", q.table, "error", err)
			pause = min(2*pause, maxBackoff)
		}
	}
}

// flushAudit makes a last attempt after ctx has ended. A node often stops just after it was drained or
// removed, and may have served that request itself.
func (a *Archive) flushAudit(ctx context.Context, q *auditQueue) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), q.flushTimeout)
	defer cancel()
	for q.len() > 0 {
		if err := a.storeAuditBatch(ctx, q); err != nil {
			a.log.Warn("archive: stopping without storing audit entries", "table", q.table, "entries", q.len(), "error", err)
			return
		}
	}
}

// storeAuditBatch stores the oldest entries of a queue that is not empty, and removes them from it.
func (a *Archive) storeAuditBatch(ctx context.Context, q *auditQueue) error {
	ctx, cancel := context.WithTimeout(ctx, a.cfg.Timeout)
	defer cancel()
	conn, err := postgres.Connect(ctx, a.cfg.DatabaseURL, program)
	if err != nil {
		return fmt.Errorf("connect: %w", err)
	}
	defer func() { _ = conn.Close(ctx) }() // the rows are stored, or the error says why not
	if q.inDoubt > 0 {
		stored, err := a.hasAuditEntry(ctx, conn, q.table, q.oldest(q.inDoubt)[q.inDoubt-1])
		if err != nil {
			return fmt.Errorf("look for the previous batch: %w", err)
		}
		if stored {
			q.remove(q.inDoubt)
			q.inDoubt = 0
			return nil
		}
	}
	batch := q.oldest(maxAuditBatch)
	columns, rows := a.auditRows(batch)
	err = pgtext.Copy(ctx, conn, begin, q.table, columns, rows)
	if refused(err) != nil {
		// A retry would fail in the same way, and block all later entries.
		q.dropped.Add(float64(len(batch)))
		a.log.Warn("archive: dropped audit entries that Postgres rejected", "table", q.table, "entries", len(batch), "error", err)
	} else if err != nil {
		q.inDoubt = len(batch)
		return fmt.Errorf("insert: %w", err)
	}
	q.remove(len(batch))
	q.inDoubt = 0
	return nil
}

// hasAuditEntry reports whether a table has an entry of this node. A batch is one transaction, so its
// last entry stands for all.
func (a *Archive) hasAuditEntry(ctx context.Context, conn *pgx.Conn, table string, e wire.AuditEntry) (bool, error) {
	query := "SELECT EXISTS (SELECT FROM " + table + " WHERE cluster = $1 AND at = $2 AND node = $3 AND request_id = $4)"
	cluster := a.cluster.State().Identity().GetClusterId()
	var exists bool
	err := conn.QueryRow(ctx, query, cluster, timeOf(e.At.UnixNano()), a.cfg.Node, clean(e.RequestID)).Scan(&exists)
	return exists, err
}

// auditRows converts a batch. Audit entries bypass Raft, so they are also stored below fsm.FloorLevel.
// Below fsm.LevelRevocations, the column that hides an outsider from the tenant's admins may not exist
// yet, and older nodes ignore it. Such a row therefore belongs to no tenant.
func (a *Archive) auditRows(batch []wire.AuditEntry) (columns []string, rows [][]any) {
	st := a.cluster.State()
	hasOutsiders := slices.ContainsFunc(batch, func(e wire.AuditEntry) bool { return e.Outsider })
	marksOutsiders := hasOutsiders && st.FeatureLevel() >= fsm.LevelRevocations
	columns = auditColumns
	if marksOutsiders {
		columns = append(slices.Clone(columns), "outsider")
	}
	for _, e := range batch {
		if e.Outsider && !marksOutsiders {
			e.Detail = fmt.Sprintf("tenant %s: %s", e.Tenant, e.Detail)
			e.Tenant, e.Fleet = "", ""
		}
		row := []any{
			st.Identity().GetClusterId(), timeOf(e.At.UnixNano()), a.cfg.Node, clean(e.What), clean(e.Tenant), clean(e.Fleet),
			clean(e.By), clean(e.Address), clean(e.RequestID), clean(e.Credential), clean(e.Detail), e.Outsider,
		}
		rows = append(rows, row[:len(columns)])
	}
	return columns, rows
}
