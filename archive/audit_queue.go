package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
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
	// maxWaitingAuditEntries is the number of denied requests that a node keeps until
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

var errNoCluster = errors.New("the node does not belong to a cluster yet")

// auditColumns are the columns that both tables have.
var auditColumns = []string{
	"cluster", "at", "node", "what", "tenant", "fleet", "by", "address", "request_id", "credential", "detail",
}

// Refused queues a denied request for the audit log. It never blocks, and drops the entry if too many
// are waiting. The repeated unauthenticated requests of an address share one entry a minute.
func (a *Archive) Refused(e wire.AuditEntry) { a.denials.add(e, time.Now()) }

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
	return fmt.Errorf("its audit entries (%d) have waited for over a minute: %w",
		a.actions.len()+a.refusals.len(), cause)
}

// auditQueue holds the entries for one table until they are stored. Any goroutine may add entries,
// but only storeAudit removes them.
type auditQueue struct {
	table                string
	dropped, spoolErrors prometheus.Counter
	// flushTimeout is auditFlushTimeout, except in tests.
	flushTimeout time.Duration
	// wake signals a new entry to storeAudit, and changed any change to the spool. Each has room for
	// one signal.
	wake, changed chan struct{}
	// inDoubt is the number of oldest entries that Postgres may have already, because a failure or a
	// restart may have followed the commit. Only the goroutine of storeAudit uses it.
	inDoubt int

	mu      sync.Mutex
	entries []wire.AuditEntry // oldest first
	// removed counts the entries that have left the queue. It is the position of the oldest entry.
	removed int
	// waitingSince is when the first entry arrived, or else when the last batch was stored.
	waitingSince time.Time
	// fault is the error of the last attempt, or nil if it succeeded.
	fault error
}

// newAuditQueues returns both queues. newMetrics registers their counters.
func newAuditQueues() (refusals, actions *auditQueue) {
	spoolErrors := prometheus.NewCounter(prometheus.CounterOpts{
		Name: "ecp_archive_audit_disk_errors_total",
		Help: "Failures to write, read or delete the waiting audit entries in this node's data directory.",
	})
	queue := func(table, metric, help string) *auditQueue {
		dropped := prometheus.NewCounter(prometheus.CounterOpts{Name: metric, Help: help})
		return &auditQueue{
			table: table, dropped: dropped, spoolErrors: spoolErrors, flushTimeout: auditFlushTimeout,
			wake: make(chan struct{}, 1), changed: make(chan struct{}, 1),
		}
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
	if len(q.entries) == 0 {
		q.waitingSince = time.Now()
	}
	q.entries = append(q.entries, truncateFields(e))
	notify(q.wake)
	notify(q.changed)
}

// truncateFields limits each field of an entry to maxAuditFieldBytes.
func truncateFields(e wire.AuditEntry) wire.AuditEntry {
	for _, field := range []*string{&e.What, &e.Tenant, &e.Fleet, &e.By, &e.Address, &e.RequestID, &e.Credential, &e.Detail} {
		// A substring would keep the request's whole URL in memory.
		*field = strings.Clone((*field)[:min(len(*field), maxAuditFieldBytes)])
	}
	return e
}

// restore puts the entries of the previous process before all others.
func (q *auditQueue) restore(entries []wire.AuditEntry) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.entries = append(entries, q.entries...)
	q.inDoubt = len(entries)
	q.waitingSince = time.Now()
	notify(q.wake)
}

// since returns the position of the oldest entry, and a copy of the entries from a position on.
func (q *auditQueue) since(position int) (oldest int, entries []wire.AuditEntry) {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.removed, slices.Clone(q.entries[max(0, position-q.removed):])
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
	q.removed += n
	q.inDoubt = max(0, q.inDoubt-n)
	q.waitingSince = time.Now()
	q.fault = nil
	notify(q.changed)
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

// runAudit keeps a queue's entries on disk and stores them, until ctx ends.
func (a *Archive) runAudit(ctx context.Context, q *auditQueue) {
	if a.cfg.AuditDir != "" {
		spool := &auditSpool{dir: filepath.Join(a.cfg.AuditDir, q.table), queue: q, log: a.log}
		spool.load()
		var spooling sync.WaitGroup
		spooling.Go(func() { spool.run(ctx) })
		defer spool.update() // deletes the entries that flushAudit has stored
		defer spooling.Wait()
	}
	a.storeAudit(ctx, q)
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
	if a.cluster.State().Identity().GetClusterId() == "" {
		return errNoCluster // no query would find the rows
	}
	ctx, cancel := context.WithTimeout(ctx, a.cfg.Timeout)
	defer cancel()
	conn, err := postgres.Connect(ctx, a.cfg.DatabaseURL, program)
	if err != nil {
		return fmt.Errorf("connect: %w", err)
	}
	defer func() { _ = conn.Close(ctx) }() // the rows are stored, or the error says why not
	batch := q.oldest(maxAuditBatch)
	missing := batch
	if q.inDoubt > 0 {
		batch = batch[:min(len(batch), q.inDoubt)]
		if missing, err = a.missingAuditEntries(ctx, conn, q.table, batch); err != nil {
			return fmt.Errorf("look for entries that are already stored: %w", err)
		}
	}
	if len(missing) > 0 {
		columns, rows := a.auditRows(missing)
		err = pgtext.Copy(ctx, conn, begin, q.table, columns, rows)
	}
	if refused(err) != nil {
		// A retry would fail in the same way, and block all later entries.
		q.dropped.Add(float64(len(missing)))
		a.log.Warn("archive: dropped audit entries that Postgres rejected", "table", q.table, "entries", len(missing), "error", err)
	} else if err != nil {
		q.inDoubt = max(q.inDoubt, len(batch))
		return fmt.Errorf("insert: %w", err)
	}
	q.remove(len(batch))
	return nil
}

// missingAuditEntries returns those of this node's entries that a table lacks.
func (a *Archive) missingAuditEntries(
	ctx context.Context, conn *pgx.Conn, table string, entries []wire.AuditEntry,
) ([]wire.AuditEntry, error) {
	var times []time.Time
	var requests []string
	for _, e := range entries {
		times = append(times, timeOf(e.At.UnixNano()))
		requests = append(requests, clean(e.RequestID))
	}
	// LATERAL with LIMIT makes each entry one lookup in the index, however large the table is.
	query := `SELECT e.n FROM unnest($3::timestamptz[], $4::text[]) WITH ORDINALITY AS e (at, request_id, n)
		LEFT JOIN LATERAL (SELECT true AS found FROM ` + table + `
			WHERE cluster = $1 AND at = e.at AND node = $2 AND request_id = e.request_id LIMIT 1) AS stored ON true
		WHERE found IS NULL ORDER BY e.n`
	rows, err := conn.Query(ctx, query, a.cluster.State().Identity().GetClusterId(), a.cfg.Node, times, requests)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, func(row pgx.CollectableRow) (wire.AuditEntry, error) {
		var n int
		if err := row.Scan(&n); err != nil {
			return wire.AuditEntry{}, err
		}
		return entries[n-1], nil
	})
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
