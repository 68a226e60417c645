package archive

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/archive/internal/readpool"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// Status describes the replicated state and this node's writer. It is "lagging"
// while an event has waited for long, and "down" while this node leads and cannot
// write.
func (a *Archive) Status() wire.ArchiveStatus {
	st := a.cluster.State()
	out := wire.ArchiveStatus{
		State: wire.ArchiveOK, LastSeq: st.Seq(), ArchivedSeq: st.ArchivedSeq(), OutboxBytes: st.OutboxBytes(),
	}
	out.Reason = revertNotice(st, time.Now())
	if a.Lag() > a.cfg.LagAfter {
		out.State = wire.ArchiveLagging
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.fault != nil {
		out.State, out.Reason = wire.ArchiveDown, a.fault.Error()
	}
	return out
}

// Lag is the age of the oldest event that is not stored.
func (a *Archive) Lag() time.Duration {
	if at, waits := a.cluster.State().Unarchived(); waits {
		return max(0, time.Since(time.Unix(0, at)))
	}
	return 0
}

// Report describes this node's writer to the cluster. That of the leader counts.
func (a *Archive) Report() *fsmpb.ArchiveReport {
	out := &fsmpb.ArchiveReport{
		RetentionMs: a.cfg.Retention.Milliseconds(), MonthsAhead: uint32(a.cfg.MonthsAhead),
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.fault != nil {
		out.Reason = a.fault.Error()
	}
	if a.lastError != nil {
		out.LastError, out.LastErrorAt = a.lastError.Error(), a.lastErrorAt.UnixNano()
	}
	return out
}

// noteError counts and remembers a failure.
func (a *Archive) noteError(err error) {
	a.metrics.errors.Inc()
	a.mu.Lock()
	defer a.mu.Unlock()
	a.lastError, a.lastErrorAt = err, time.Now()
}

// MaxDefaultRows bounds the count of a default partition's rows.
const MaxDefaultRows = 10_000

// Inventory describes what is stored of this cluster, and of all that share the
// database, on the read URL. It takes one round trip, because the node may be far from Postgres.
func (a *Archive) Inventory(ctx context.Context) (*wire.ArchiveDatabase, error) {
	var out *wire.ArchiveDatabase
	err := a.onConnection(ctx, func(ctx context.Context, conn *pgx.Conn) error {
		out = &wire.ArchiveDatabase{Tables: make([]wire.ArchiveTable, len(inventoried()))}
		id := a.cluster.State().Identity()
		var b readpool.Batch
		b.Exec(beginLookup)
		b.Query(selectCursor, []any{id.GetClusterId(), id.GetEpoch()}, func(rows pgx.Rows) error { return scanCursor(rows, out) })
		b.QueryRow(selectLosses, nil, &out.Gaps, &out.GapEvents, &out.LastGapAt, &out.Quarantined)
		b.QueryRow(countReplayedRevocations, []any{id.GetClusterId()}, &out.ReplayedRevocations)
		for i, name := range inventoried() {
			t := &out.Tables[i]
			t.Name = name
			b.Query(selectPartitions, []any{name}, func(rows pgx.Rows) (err error) {
				t.Partitions, err = collectPartitions(rows, name)
				return err
			})
			b.QueryRow(countDefaultRows(name), []any{MaxDefaultRows}, &t.DefaultRows)
		}
		for _, index := range filterIndexes {
			sql, args := index.UnindexedPartitionsQuery()
			b.Query(sql, args, func(rows pgx.Rows) error {
				if rows.Next() {
					out.MissingIndexes = append(out.MissingIndexes, index.Name)
				}
				return rows.Err()
			})
		}
		b.Exec("COMMIT")
		return b.Send(ctx, conn)
	})
	if err != nil {
		return nil, err
	}
	return out, nil
}

const selectLosses = `
SELECT count(*), coalesce(sum(to_seq - from_seq + 1), 0), max(noticed_at) AT TIME ZONE 'UTC',
    (SELECT count(*) FROM archive_quarantine)
FROM archive_gaps`

// countReplayedRevocations counts the events by which a replay took access away, for a day after the
// cluster's first claim. A binding that keeps its holder and its scope, or gets a wider one, counts only
// if its role is lower. The first condition saves older clusters the search.
const countReplayedRevocations = `
SELECT count(*) FROM fleet_events
WHERE (SELECT min(created_at) FROM archive_epochs WHERE cluster = $1) > now() - interval '1 day'
    AND cluster = $1 AND address <> '' AND left(by, 128) = '` + replayAuthor + `' AND request_id = ''
    AND (kind <> '` + bindingPut + `' OR data ? 'previous' AND NOT (
        data @> ((data->'previous') - 'grant')
        AND data->'previous'->'grant' @> ((data->'grant') - 'role')
        AND array_position('{viewer,operator,admin}', data->'grant'->>'role')
            >= array_position('{viewer,operator,admin}', data->'previous'->'grant'->>'role')))`

// selectCursor selects how far a timeline is stored, and until when it is digested.
const selectCursor = `
SELECT c.seq, c.term, c.node, c.updated_at AT TIME ZONE 'UTC', d.at AT TIME ZONE 'UTC'
FROM archive_cursor c LEFT JOIN archive_digests d USING (cluster, epoch) WHERE cluster = $1 AND epoch = $2`

// scanCursor reads the row of selectCursor, if there is one.
func scanCursor(rows pgx.Rows, out *wire.ArchiveDatabase) error {
	var c wire.ArchiveCursor
	_, err := pgx.ForEachRow(rows, []any{&c.Seq, &c.Term, &c.Node, &c.UpdatedAt, &out.ReportsAsOf}, func() error {
		out.Cursor = &c
		return nil
	})
	return err
}

// The number of rows is an estimate. For a partition that was never analysed it comes from
// the statistics of this server.
const selectPartitions = `
SELECT c.relname::text, pg_total_relation_size(c.oid), CASE
    WHEN pg_relation_size(c.oid) = 0 THEN 0
    WHEN c.reltuples > 0 AND c.relpages > 0
        THEN (c.reltuples / c.relpages * (pg_relation_size(c.oid) / current_setting('block_size')::int))::bigint
    ELSE pg_stat_get_live_tuples(c.oid) END
FROM pg_inherits i JOIN pg_class c ON c.oid = i.inhrelid
WHERE i.inhparent = $1::text::regclass ORDER BY 1`

func collectPartitions(rows pgx.Rows, table string) ([]wire.ArchivePartition, error) {
	return pgx.CollectRows(rows, func(row pgx.CollectableRow) (wire.ArchivePartition, error) {
		var p wire.ArchivePartition
		var bytes, count int64
		err := row.Scan(&p.Name, &bytes, &count)
		p.Bytes, p.Rows = uint64(bytes), uint64(count)
		if t, err := time.Parse(table+"_2006_01", p.Name); err == nil {
			p.From, p.To = &t, new(t.AddDate(0, 1, 0))
		} else if day, err := time.Parse(table+"_2006_01_02", p.Name); err == nil {
			p.From, p.To = &day, new(day.AddDate(0, 0, 1))
		}
		return p, err
	})
}

// countDefaultRows returns the query that counts the rows of a table's default partition, up to $1.
func countDefaultRows(table string) string {
	return `SELECT count(*) FROM (SELECT FROM ` + table + `_default LIMIT $1) r`
}

// countDefault counts the rows of a table's default partition.
func countDefault(ctx context.Context, q querier, table string) (uint64, error) {
	var n int64
	err := q.QueryRow(ctx, countDefaultRows(table), MaxDefaultRows).Scan(&n)
	return uint64(n), err
}
