package archive

import (
	"context"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/org/envoy-control-plane/api/wire"
)

// rejectionCursor is where a page of rejections ends.
type rejectionCursor struct {
	Since time.Time `json:"s"`
	Until time.Time `json:"u"`
	Count int       `json:"n"`
	Fleet string    `json:"f"`
	Type  string    `json:"t"`
	ID    int64     `json:"i"`
}

const rejections = `
SELECT r.fleet, r.type, r.detail_id, min(r.detail), count(*), count(DISTINCT r.proxy), min(r.proxy),
    min(r.at), max(r.at), min(r.revision), max(r.revision)
FROM unnest($1::text[], $2::text[], $3::bigint[], $4::bigint[]) AS s (cluster, epoch, first, through)
JOIN proxy_rejections r ON r.cluster = s.cluster AND r.epoch = s.epoch AND r.seq BETWEEN s.first AND s.through
WHERE r.tenant = $5 AND r.at >= $6 AND r.at < $7`

// Rejections reports what proxies rejected, by fleet and text, most first.
func (a *Archive) Rejections(ctx context.Context, tenant string, query wire.ReportQuery) (*wire.Report[wire.ReportedRejections], error) {
	q := &reportQuery{query, tenant}
	if err := q.bound(defaultRange, maxRange); err != nil {
		return nil, err
	}
	start := rejectionCursor{Since: q.Since, Until: q.Until}
	if err := decodeCursor(q.Cursor, &start); err != nil {
		return nil, err
	}
	q.Since, q.Until = start.Since, start.Until // later rejections must not move rows between pages
	out := newReport[wire.ReportedRejections](q)
	err := a.read(ctx, tenant, func(ctx context.Context, r *reading) error {
		out.Items, out.Next = out.Items[:0], ""
		last := start
		out.AsOf = r.asOf(r.extents)
		sql, args := q.rejections(r, last)
		rows, err := r.tx.Query(ctx, sql, args...)
		if err != nil {
			return err
		}
		var x wire.ReportedRejections
		var id, first, through int64
		_, err = pgx.ForEachRow(rows, []any{
			&x.Fleet, &x.Type, &id, &x.Detail, &x.Count, &x.Proxies, &x.Proxy, &x.FirstAt, &x.LastAt, &first, &through,
		}, func() error {
			if len(out.Items) == q.Limit {
				out.Next = encodeCursor(last)
				return nil
			}
			x.FirstRevision, x.LastRevision = uint64(first), uint64(through)
			x.FirstAt, x.LastAt = x.FirstAt.UTC(), x.LastAt.UTC()
			out.Items = append(out.Items, x)
			last = rejectionCursor{q.Since, q.Until, x.Count, x.Fleet, x.Type, id}
			return nil
		})
		return err
	})
	return out, err
}

func (q *reportQuery) rejections(r *reading, last rejectionCursor) (string, []any) {
	clusters, epochs, first, through := r.spanArrays()
	args := []any{clusters, epochs, first, through, q.tenant, q.Since, q.Until}
	param := func(v any) string {
		args = append(args, v)
		return "$" + strconv.Itoa(len(args))
	}
	sql := rejections
	if q.Fleet != "" {
		sql += " AND r.fleet = " + param(q.Fleet)
	}
	sql += " GROUP BY r.fleet, r.type, r.detail_id"
	if last.Count > 0 {
		n := param(last.Count)
		sql += " HAVING count(*) < " + n + " OR count(*) = " + n + " AND (r.fleet, r.type, r.detail_id) > (" +
			param(last.Fleet) + ", " + param(last.Type) + ", " + param(last.ID) + ")"
	}
	return sql + " ORDER BY count(*) DESC, r.fleet, r.type, r.detail_id LIMIT " + param(q.Limit+1), args
}
