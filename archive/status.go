package archive

import (
	"context"
	"errors"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/org/envoy-control-plane/api/wire"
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
// database, on the read URL.
func (a *Archive) Inventory(ctx context.Context) (*wire.ArchiveDatabase, error) {
	out := &wire.ArchiveDatabase{}
	err := a.onPool(ctx, beginLookup, func(ctx context.Context, tx pgx.Tx) (err error) {
		out.Tables = nil
		out.MissingIndexes = nil
		id := a.cluster.State().Identity()
		here := timeline{id.GetClusterId(), id.GetEpoch()}
		if out.Cursor, out.ReportsAsOf, err = readCursor(ctx, tx, here); err != nil {
			return err
		}
		err = tx.QueryRow(ctx, `SELECT count(*), coalesce(sum(to_seq - from_seq + 1), 0), max(noticed_at) AT TIME ZONE 'UTC',
			(SELECT count(*) FROM archive_quarantine) FROM archive_gaps`).Scan(&out.Gaps, &out.GapEvents, &out.LastGapAt, &out.Quarantined)
		if err != nil {
			return err
		}
		for _, name := range inventoried() {
			t := wire.ArchiveTable{Name: name}
			if t.Partitions, err = readPartitions(ctx, tx, name); err != nil {
				return err
			}
			if t.DefaultRows, err = countDefault(ctx, tx, name); err != nil {
				return err
			}
			out.Tables = append(out.Tables, t)
		}
		missing, err := missingFilterIndexes(ctx, tx.Conn())
		for _, index := range missing {
			out.MissingIndexes = append(out.MissingIndexes, index.Name)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return out, nil
}

// readCursor returns how far a timeline is stored, and until when it is digested;
// nil while it is not.
func readCursor(ctx context.Context, q querier, here timeline) (*wire.ArchiveCursor, *time.Time, error) {
	var c wire.ArchiveCursor
	var seq, term int64
	var digested *time.Time
	err := q.QueryRow(ctx, `SELECT c.seq, c.term, c.node, c.updated_at AT TIME ZONE 'UTC', d.at AT TIME ZONE 'UTC' FROM archive_cursor c
		LEFT JOIN archive_digests d USING (cluster, epoch) WHERE cluster = $1 AND epoch = $2`,
		here.clusterID, here.epoch).Scan(&seq, &term, &c.Node, &c.UpdatedAt, &digested)
	if errors.Is(err, pgx.ErrNoRows) {
		return nil, nil, nil
	}
	c.Seq, c.Term = uint64(seq), uint64(term)
	return &c, digested, err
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

func readPartitions(ctx context.Context, q querier, table string) ([]wire.ArchivePartition, error) {
	rows, err := q.Query(ctx, selectPartitions, table)
	if err != nil {
		return nil, err
	}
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

// countDefault counts the rows of a table's default partition.
func countDefault(ctx context.Context, q querier, table string) (uint64, error) {
	var n int64
	err := q.QueryRow(ctx, `SELECT count(*) FROM (SELECT FROM `+table+`_default LIMIT $1) r`, MaxDefaultRows).Scan(&n)
	return uint64(n), err
}
