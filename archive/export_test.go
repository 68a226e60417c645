package archive

import (
	"context"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/org/envoy-control-plane/api/wire"
)

// Steps of the writer's work, in order.
var Steps = []string{
	string(stepClaim), string(stepCursor), string(stepRows), string(stepCommit), string(stepAck), string(stepDone),
}

// At sets the function that is called before each step. Its error ends the writer there. At must be
// called before Run.
func (a *Archive) At(f func(string) error) {
	a.beforeStep = func(s step) error { return f(string(s)) }
}

// Explain returns the plan of a report's query, without costs.
func (a *Archive) Explain(ctx context.Context, report, tenant string, query wire.ReportQuery) (string, error) {
	q := &reportQuery{query, tenant}
	if err := q.bound(defaultRange, maxMonths); err != nil {
		return "", err
	}
	var plan []string
	err := a.read(ctx, tenant, func(ctx context.Context, r *reading) error {
		below, asOf := eventCursor{At: q.Until}, time.Date(2026, 7, 1, 6, 0, 0, 0, time.UTC)
		var sql string
		var args []any
		switch report {
		case "changes":
			sql, args = q.changes(r.spans[0], below, q.Limit)
		case "convergence":
			sql, args = q.convergence(r.spans[0], below, q.Limit)
		case "rejections":
			sql, args = q.rejections(r, rejectionCursor{})
		case "proxies":
			q.Interval = "day"
			sql, args = q.presence(r, "build", asOf, presenceCursor{})
		case "availability":
			q.Interval = "month"
			sql, args = q.presence(r, "fleet", asOf, presenceCursor{})
		case "metrics":
			q.Interval, q.Group = "hour", "fleet"
			m := &metricsReader{
				reading: r, query: q, labels: "{}", length: time.Hour,
				clusters: []string{"c"}, before: []time.Time{time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC)}, fleets: []string{q.Fleet},
			}
			sql, args = m.totals(q.Since, q.Until, q.Limit)
		case "revision":
			sql, args = pastResources, []any{[]string{"c", "c"}, []string{"e", "e"}, []int64{100, 200}}
		}
		rows, err := r.tx.Query(ctx, "EXPLAIN (COSTS OFF) "+sql, args...)
		if err != nil {
			return err
		}
		plan, err = pgx.CollectRows(rows, pgx.RowTo[string])
		return err
	})
	return strings.Join(plan, "\n") + "\n", err
}

// ExplainHistory returns the plan of the query for a history's first page.
func (a *Archive) ExplainHistory(ctx context.Context, tenant string, q wire.HistoryQuery) (string, error) {
	var plan []string
	err := a.onPool(ctx, beginPage, func(ctx context.Context, tx pgx.Tx) error {
		r := &reader{tenant: tenant, query: q, tx: tx, st: a.cluster.State()}
		spans, _, err := r.lineage(ctx)
		if err != nil {
			return err
		}
		sql, args := r.selectPage(spans[0], maxSeq)
		rows, err := tx.Query(ctx, "EXPLAIN ANALYZE "+sql, args...)
		if err != nil {
			return err
		}
		plan, err = pgx.CollectRows(rows, pgx.RowTo[string])
		return err
	})
	return strings.Join(plan, "\n"), err
}

// MeasureCursor is a cursor of a report of metrics over a time.
func MeasureCursor(since, until time.Time) string {
	return encodeCursor(metricCursor{Since: since, Until: until, From: since})
}

// Quantile returns a quantile of a histogram with these bounds and counts.
func Quantile(le []float64, n []int64, count int64, q float64) *float64 {
	var b buckets
	for i := range le {
		b = append(b, bucket{le[i], n[i]})
	}
	return b.quantile(q, count)
}

// Lookup reads one value on the read URL, after the statements in settings.
func (a *Archive) Lookup(ctx context.Context, settings, sql string, value any) error {
	return a.onPool(ctx, beginLookup+";"+settings, func(ctx context.Context, tx pgx.Tx) error {
		return tx.QueryRow(ctx, sql).Scan(value)
	})
}

// WaitingActions returns the number of administrative actions that are not stored yet.
func (a *Archive) WaitingActions() int { return a.actions.len() }

// SetFlushTimeout sets how long Run tries to store actions when it stops. Call it before Run.
func (a *Archive) SetFlushTimeout(d time.Duration) { a.actions.flushTimeout = d }
