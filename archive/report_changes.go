package archive

import (
	"context"
	"errors"
	"math"
	"strconv"

	"github.com/jackc/pgx/v5"

	"github.com/org/envoy-control-plane/api/wire"
)

// maxSeq is above every sequence.
const maxSeq = math.MaxInt64

// changes selects the events that proxies did not cause. The list of kinds must be the same as in the
// partial index. Log time never goes back, so (at, seq) has the order of seq: one index serves the
// range, the order and the page.
const changes = `
SELECT epoch, seq, log_index, at, fleet, kind, by, coalesce(jsonb_array_length(data->'changed'), 0),
    jsonb_path_query_array(data, '$.changed[0 to 99]'), coalesce(jsonb_array_length(data->'documents'), 0),
    nullif(jsonb_path_query_array(data, '$.documents[0 to 99]'), '[]'), data - 'changed' - 'documents'
FROM fleet_events
WHERE cluster = $1 AND epoch = $2 AND tenant = $3 AND at >= $4 AND at < $10 AND (at, seq) < ($5, $6) AND seq BETWEEN $7 AND $8
  AND kind NOT IN ('proxy_connected', 'proxy_disconnected', 'proxy_rejected', 'proxy_recovered',
      'proxy_deleted', 'proxy_collapsed', 'convergence_recorded')
  AND kind <> 'proxies_retired'`

// Changes reports who changed what and when, newest first.
func (a *Archive) Changes(ctx context.Context, tenant string, query wire.ReportQuery) (*wire.Report[wire.ReportedChange], error) {
	q := &reportQuery{query, tenant}
	if err := q.bound(defaultRange, maxRange); err != nil {
		return nil, err
	}
	out := newReport[wire.ReportedChange](q)
	err := a.read(ctx, tenant, func(ctx context.Context, r *reading) error {
		var err error
		out.Items, out.Next, err = eachSpan(r, q, func(sp span, below eventCursor, limit int) ([]placed[wire.ReportedChange], error) {
			sql, args := q.changes(sp, below, limit)
			rows, err := r.tx.Query(ctx, sql, args...)
			if err != nil {
				return nil, err
			}
			return pgx.CollectRows(rows, scanChange)
		})
		if err != nil {
			return err
		}
		if len(r.spans) > 0 {
			out.AsOf = r.asOf([]extent{{position: position{seq: maxSeq}}})
		}
		out.Restores, err = r.restores(ctx, q, out.Next)
		return err
	})
	return out, err
}

// restores returns the restores between a page's cursor and the next one, newest first. They are
// events of the cluster, so a tenant is told nothing about the backup.
func (r *reading) restores(ctx context.Context, q *reportQuery, next string) ([]wire.ReportedRestore, error) {
	newest, oldest := eventCursor{Seq: maxSeq}, eventCursor{}
	if err := errors.Join(decodeCursor(q.Cursor, &newest), decodeCursor(next, &oldest)); err != nil {
		return nil, err
	}
	if len(r.spans) == 0 {
		return nil, nil
	}
	clusters, epochs, first, through := r.spanArrays()
	rows, err := r.tx.Query(ctx, selectRestores, clusters, epochs, first, through, int64(oldest.Seq), int64(newest.Seq), q.Since, q.Until)
	if err != nil {
		return nil, err
	}
	var out []wire.ReportedRestore
	var restore wire.ReportedRestore
	_, err = pgx.ForEachRow(rows, []any{&restore.Seq, &restore.Index, &restore.At, &restore.By}, func() error {
		restore.At = restore.At.UTC()
		out = append(out, restore)
		return nil
	})
	return out, err
}

// selectRestores selects the restores of all spans, between the sequences $5 and $6.
const selectRestores = `
SELECT e.seq, e.log_index, e.at, e.by
FROM unnest($1::text[], $2::text[], $3::bigint[], $4::bigint[]) WITH ORDINALITY AS s (cluster, epoch, first, through, depth)
JOIN fleet_events e ON e.cluster = s.cluster AND e.epoch = s.epoch AND e.seq BETWEEN s.first AND s.through
WHERE e.tenant = '' AND e.kind = 'state_restored' AND e.seq BETWEEN $5 AND $6 AND e.at >= $7 AND e.at < $8
ORDER BY s.depth, e.seq DESC`

func (q *reportQuery) changes(sp span, below eventCursor, limit int) (string, []any) {
	args := []any{
		sp.clusterID, sp.epoch, q.tenant, q.Since, below.At, int64(below.Seq),
		int64(sp.first), int64(sp.through), limit, q.Until,
	}
	sql := changes
	for _, f := range []struct{ column, value string }{{"fleet", q.Fleet}, {"by", q.By}, {"kind", q.Kind}} {
		if f.value != "" {
			args = append(args, f.value)
			sql += " AND " + f.column + " = $" + strconv.Itoa(len(args))
		}
	}
	return sql + " ORDER BY at DESC, seq DESC LIMIT $9", args
}

func scanChange(row pgx.CollectableRow) (placed[wire.ReportedChange], error) {
	var c wire.ReportedChange
	var epoch string
	var seq, index int64
	err := row.Scan(&epoch, &seq, &index, &c.At, &c.Fleet, &c.Kind, &c.By, &c.Changes, &c.Changed,
		&c.DocumentChanges, &c.Documents, &c.Data)
	c.Seq, c.Index, c.At = uint64(seq), uint64(index), c.At.UTC()
	return placed[wire.ReportedChange]{c, eventCursor{epoch, c.At, c.Seq}}, err
}
