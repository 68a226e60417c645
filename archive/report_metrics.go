package archive

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/archive/internal/pgtext"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// metric is a row of the report while it is read.
type metric struct {
	wire.ReportedMetric
	labels  string // as Postgres writes and compares them
	buckets buckets
}

// The default and the longest time that a report of metrics covers, in intervals.
const (
	usualIntervals = 60
	maxIntervals   = 1500
)

// metricCursor is where a page of metrics ends.
type metricCursor struct {
	Since  time.Time `json:"s"`
	Until  time.Time `json:"u"`
	From   time.Time `json:"f"`
	Fleet  string    `json:"fl"`
	Proxy  string    `json:"p"`
	Labels string    `json:"l"`
	Kind   string    `json:"k"`
}

// Metrics reports what proxies have measured of one metric, by interval, newest
// first. Fleets are those that the tenant has, unless one is named.
func (a *Archive) Metrics(ctx context.Context, tenant string, query wire.ReportQuery) (*wire.Report[wire.ReportedMetric], error) {
	q := &reportQuery{query, tenant}
	labels, length, err := q.boundMetrics()
	if err != nil {
		return nil, err
	}
	last := metricCursor{Since: q.Since, Until: q.Until}
	if err := decodeCursor(q.Cursor, &last); err != nil {
		return nil, err
	}
	q.Since, q.Until = last.Since, last.Until
	if q.Until.Sub(q.Since) > (maxIntervals+1)*length {
		return nil, fsm.Refusal(fsm.CodeInvalid, "cursor: must come from a report with the same interval")
	}
	out := newReport[wire.ReportedMetric](q)
	err = a.read(ctx, tenant, func(ctx context.Context, r *reading) error {
		out.Items, out.Next = out.Items[:0], ""
		q.skipFormerTenant(r.st)
		m := &metricsReader{reading: r, query: q, labels: labels, length: length, last: last}
		if err := m.findSources(ctx); err != nil {
			return err
		}
		items, err := m.page(ctx)
		for i, x := range items {
			if i == q.Limit {
				end := items[i-1]
				out.Next = encodeCursor(metricCursor{q.Since, q.Until, end.From, end.Fleet, end.Proxy, end.labels, end.Kind})
				break
			}
			out.Items = append(out.Items, x.ReportedMetric)
		}
		return err
	})
	return out, err
}

// boundMetrics completes a query. It returns the labels to select by and the
// length of an interval.
func (q *reportQuery) boundMetrics() (labels string, length time.Duration, err error) {
	q.Interval, q.Group = cmp.Or(q.Interval, "minute"), cmp.Or(q.Group, "fleet")
	length, ok := map[string]time.Duration{"minute": time.Minute, "hour": time.Hour, "day": 24 * time.Hour}[q.Interval]
	switch {
	case !ok:
		return "", 0, fsm.Refusal(fsm.CodeInvalid, "interval: must be minute, hour or day")
	case q.Name == "":
		return "", 0, fsm.Refusal(fsm.CodeInvalid, "name: a metric name is required")
	case q.Group != "fleet" && q.Group != "proxy":
		return "", 0, fsm.Refusal(fsm.CodeInvalid, "group: must be fleet or proxy")
	}
	if err := q.bound(usualIntervals*length, maxRange); err != nil {
		return "", 0, err
	}
	if q.Until.Sub(q.Since) > maxIntervals*length {
		return "", 0, fsm.Refusal(fsm.CodeInvalid,
			"since: a report can cover at most %d intervals; use a longer interval or a shorter time range", maxIntervals)
	}
	q.Since = q.Since.Truncate(length)
	labels, err = labelsJSON(q.Labels)
	return labels, length, err
}

// labelsJSON turns "a=1,b=2" into an object.
func labelsJSON(text string) (string, error) {
	labels := map[string]string{}
	for pair := range strings.SplitSeq(text, ",") {
		name, value, ok := strings.Cut(pair, "=")
		if text == "" {
			break
		}
		if !ok || name == "" {
			return "", fsm.Refusal(fsm.CodeInvalid, "labels: must have the form NAME=VALUE, got %.80q", pair)
		}
		labels[clean(name)] = clean(value)
	}
	out, _ := json.Marshal(labels) // strings always marshal
	return string(pgtext.JSON(out)), nil
}

// metricsReader reads a page.
type metricsReader struct {
	*reading
	query    *reportQuery
	labels   string
	length   time.Duration
	last     metricCursor
	clusters []string
	before   []time.Time
	fleets   []string
}

// metricLineage selects this cluster and those with whose backups it began, each with the time from
// which on its rows do not belong to this cluster's history. Metrics have no epoch: what was
// measured stays true when a backup is restored.
const metricLineage = `
WITH RECURSIVE l AS (
    SELECT cluster, parent_cluster, parent_epoch, created_at, '9999-01-01 00:00+00'::timestamptz AS before, 1 AS depth
    FROM archive_epochs WHERE cluster = $1 AND epoch = $2
  UNION ALL
    SELECT p.cluster, p.parent_cluster, p.parent_epoch, p.created_at,
        CASE WHEN p.cluster = l.cluster THEN l.before ELSE l.created_at END, l.depth + 1
    FROM l JOIN archive_epochs p ON p.cluster = coalesce(nullif(l.parent_cluster, ''), l.cluster) AND p.epoch = l.parent_epoch
    WHERE l.depth < 1000)
SELECT cluster, max(before) FROM l GROUP BY cluster`

// clustersOf returns what metricLineage selects.
func clustersOf(ctx context.Context, db querier, id *fsmpb.Identity) (clusters []string, before []time.Time, err error) {
	rows, err := db.Query(ctx, metricLineage, id.GetClusterId(), id.GetEpoch())
	if err != nil {
		return nil, nil, err
	}
	var cluster string
	var until time.Time
	_, err = pgx.ForEachRow(rows, []any{&cluster, &until}, func() error {
		clusters, before = append(clusters, cluster), append(before, until)
		return nil
	})
	return clusters, before, err
}

// findSources reads the clusters and fleets that the report covers.
func (m *metricsReader) findSources(ctx context.Context) error {
	var err error
	m.clusters, m.before, err = clustersOf(ctx, m.tx, m.st.Identity())
	if m.query.Fleet != "" {
		m.fleets = []string{m.query.Fleet}
		return err
	}
	for f := range m.st.Fleets(m.query.tenant, "") {
		m.fleets = append(m.fleets, f.Name)
	}
	return err
}

// page reads one row more than a page, in windows of intervals: the newest first, and each
// twice as long as the one before. So it does not read the whole time for one page.
func (m *metricsReader) page(ctx context.Context) (items []metric, err error) {
	until := m.query.Until
	if !m.last.From.IsZero() {
		if end := m.last.From.Add(m.length); end.Before(until) {
			until = end
		}
	}
	for n := 4; until.After(m.query.Since) && len(items) <= m.query.Limit; n *= 2 {
		since := until.Add(-time.Nanosecond).Truncate(m.length).Add(-time.Duration(n-1) * m.length)
		if since.Before(m.query.Since) {
			since = m.query.Since
		}
		more, err := m.window(ctx, since, until, m.query.Limit+1-len(items))
		if err != nil {
			return nil, err
		}
		items, until = append(items, more...), since
	}
	return items, nil
}

// window reads the rows of some intervals.
func (m *metricsReader) window(ctx context.Context, since, until time.Time, limit int) ([]metric, error) {
	sql, args := m.totals(since, until, limit)
	rows, err := m.tx.Query(ctx, sql, args...)
	if err != nil {
		return nil, err
	}
	items, err := pgx.CollectRows(rows, m.scan)
	if err != nil {
		return nil, err
	}
	return items, m.quantiles(ctx, items)
}

// selected selects the rows of a metric; %s is another join. Name and fleets are always given, so
// that Postgres reads a range of one index.
const selected = `FROM unnest($1::text[], $2::timestamptz[]) AS s (cluster, before)
    JOIN proxy_metrics m ON m.cluster = s.cluster AND m.at < s.before%s
    WHERE m.tenant = $3 AND m.fleet = ANY($4) AND m.name = $5 AND m.at >= $6 AND m.at < $7`

func (m *metricsReader) selected(since, until time.Time, join string) (sql string, args []any) {
	if since.Before(m.query.Since) { // the beginning of an interval
		since = m.query.Since
	}
	args = []any{m.clusters, m.before, m.query.tenant, m.fleets, m.query.Name, since, until}
	sql = fmt.Sprintf(selected, join)
	if m.query.Proxy != "" {
		args = append(args, m.query.Proxy)
		sql += " AND m.proxy = $" + strconv.Itoa(len(args))
	}
	if m.labels != "{}" {
		args = append(args, m.labels)
		sql += " AND m.labels @> $" + strconv.Itoa(len(args)) + "::jsonb"
	}
	return sql, args
}

// period is the beginning of a row's interval.
func (m *metricsReader) period() string {
	return "date_bin('1 " + m.query.Interval + "', m.at, '2000-01-01 00:00+00')"
}

// proxy is the column of proxies, empty when rows are grouped by fleet.
func (m *metricsReader) proxy() string {
	if m.query.Group == "proxy" {
		return "proxy"
	}
	return "''"
}

// totals sums the rows of each proxy, and then those of a fleet. A gauge is averaged over
// time before it is summed over proxies.
func (m *metricsReader) totals(since, until time.Time, limit int) (string, []any) {
	rows, args := m.selected(since, until, "")
	param := func(v any) string {
		args = append(args, v)
		return "$" + strconv.Itoa(len(args))
	}
	after := ""
	if !m.last.From.IsZero() {
		from := param(m.last.From)
		after = fmt.Sprintf("WHERE period < %s OR period = %s AND (fleet, proxy, labels::text, kind) > (%s, %s, %s, %s)\n",
			from, from, param(m.last.Fleet), param(m.last.Proxy), param(m.last.Labels), param(m.last.Kind))
	}
	return fmt.Sprintf(`WITH each AS (
    SELECT %[1]s AS period, m.fleet, m.proxy, m.labels, m.kind,
        sum(m.count) AS count, sum(m.sum) AS sum, min(m.min) AS min, max(m.max) AS max
    %[2]s
    GROUP BY 1, 2, 3, 4, 5
), shown AS (
    SELECT period, fleet, %[3]s AS proxy, labels, kind, count(*) AS proxies, sum(count)::bigint AS count,
        sum(CASE kind WHEN 'gauge' THEN sum / count ELSE sum END) AS sum, min(min) AS min, max(max) AS max
    FROM each GROUP BY 1, 2, 3, 4, 5
)
SELECT period, fleet, proxy, labels::text, kind, proxies, count, sum, min, max FROM shown
%[4]sORDER BY period DESC, fleet, proxy, labels::text, kind LIMIT %[5]s`,
		m.period(), rows, m.proxy(), after, param(limit)), args
}

func (m *metricsReader) scan(row pgx.CollectableRow) (metric, error) {
	x := metric{ReportedMetric: wire.ReportedMetric{Name: m.query.Name}}
	err := row.Scan(&x.From, &x.Fleet, &x.Proxy, &x.labels, &x.Kind, &x.Proxies, &x.Count, &x.Value, &x.Min, &x.Max)
	if err != nil {
		return x, err
	}
	x.From = x.From.UTC()
	x.To = x.From.Add(m.length)
	if m.query.Until.Before(x.To) {
		x.To = m.query.Until
	}
	if x.Kind == "histogram" && x.Count > 0 {
		x.Value /= float64(x.Count)
	}
	return x, json.Unmarshal([]byte(x.labels), &x.Labels)
}

// quantiles adds the percentiles of histograms.
func (m *metricsReader) quantiles(ctx context.Context, items []metric) error {
	type key struct{ from, fleet, proxy, labels string }
	of := map[key]*metric{}
	var since, until time.Time
	for i := range items {
		x := &items[i]
		if x.Kind != "histogram" {
			continue
		}
		of[key{x.From.Format(time.RFC3339), x.Fleet, x.Proxy, x.labels}] = x
		if since = x.From; until.IsZero() {
			until = x.To
		}
	}
	if len(of) == 0 {
		return nil
	}
	sql, args := m.histograms(since, until)
	rows, err := m.tx.Query(ctx, sql, args...)
	if err != nil {
		return err
	}
	var from time.Time
	var k key
	var le float64
	var n int64
	_, err = pgx.ForEachRow(rows, []any{&from, &k.fleet, &k.proxy, &k.labels, &le, &n}, func() error {
		k.from = from.UTC().Format(time.RFC3339)
		if x := of[k]; x != nil {
			x.buckets = append(x.buckets, bucket{le, n})
		}
		return nil
	})
	for _, x := range of {
		x.P50, x.P90, x.P99 = x.buckets.quantile(0.5, x.Count), x.buckets.quantile(0.9, x.Count), x.buckets.quantile(0.99, x.Count)
	}
	return err
}

// histograms sums the buckets of histograms.
func (m *metricsReader) histograms(since, until time.Time) (string, []any) {
	rows, args := m.selected(since, until, " CROSS JOIN LATERAL unnest(m.le, m.counts) AS b (le, n)")
	return fmt.Sprintf(`SELECT %s, m.fleet, %s, m.labels::text, b.le, sum(b.n)::bigint
    %s AND m.kind = 'histogram'
    GROUP BY 1, 2, 3, 4, 5 ORDER BY 5`, m.period(), m.proxy(), rows), args
}

// buckets are the buckets of a histogram by their upper bounds. Each begins where the one
// before ends.
type buckets []bucket

type bucket struct {
	le float64
	n  int64
}

// quantile estimates a quantile of count observations, as if they were spread evenly
// within their bucket. Observations above the last bucket count as its bound. It is nil
// without buckets.
func (b buckets) quantile(q float64, count int64) *float64 {
	if len(b) == 0 || count <= 0 {
		return nil
	}
	rank, below, through := q*float64(count), math.Min(0, b[0].le), 0.0
	for _, x := range b {
		if n := float64(x.n); n > 0 && through+n >= rank {
			v := below + (x.le-below)*math.Max(0, rank-through)/n
			return &v
		}
		through += float64(x.n)
		below = x.le
	}
	return &below
}
