package archive

import (
	"cmp"
	"context"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/org/envoy-control-plane/api/wire"
)

// Only the node that holds a proxy's stream knows which revision the proxy has. Each node
// reports a summary of each revision as one event (xds/convergence.go), and a later summary
// replaces the earlier one. One event for each proxy would be too many: a fleet of 10,000 would soon
// fill the part of the outbox that proxies may take. If each node wrote rows to Postgres by itself,
// some could get lost unnoticed.
//
// When a node crashes, its last summary stays. So the report may show proxies as pending for ever.
// Percentiles are at most 1/16 too high, because the histogram has sixteen buckets for each power of
// two. The maximum is exact.

// maxSlowest bounds Slowest and Waiting.
const maxSlowest = 10

const convergence = `
WITH page AS (
    SELECT epoch, seq, log_index, at, fleet, revision, by, message, changes FROM fleet_revisions
    WHERE cluster = $1 AND epoch = $2 AND tenant = $3 AND at >= $4 AND at < $11 AND (at, seq) < ($5, $6) AND seq BETWEEN $7 AND $8
      AND ($9 = '' OR fleet = $9)
    ORDER BY at DESC, seq DESC LIMIT $10)
SELECT page.*, coalesce(node, ''), coalesce(expected, 0), coalesce(synced, 0), coalesce(rejected, 0), coalesce(departed, 0),
    within_ms, streams, slowest, waiting
FROM page LEFT JOIN revision_convergence c
  ON c.cluster = $1 AND c.epoch = $2 AND c.tenant = $3 AND c.fleet = page.fleet AND c.at = page.at AND c.revision = page.revision
  AND c.at >= $4 AND c.at < $11
ORDER BY page.at DESC, page.seq DESC, c.node`

// Convergence reports how long each revision took to reach its proxies, newest
// first.
func (a *Archive) Convergence(ctx context.Context, tenant string, query wire.ReportQuery) (*wire.Report[wire.ReportedConvergence], error) {
	q := &reportQuery{query, tenant}
	if err := q.bound(defaultRange, maxRange); err != nil {
		return nil, err
	}
	out := newReport[wire.ReportedConvergence](q)
	err := a.read(ctx, tenant, func(ctx context.Context, r *reading) error {
		out.AsOf = r.asOf(r.extents)
		var err error
		out.Items, out.Next, err = eachSpan(r, q, func(sp span, below eventCursor, limit int) ([]placed[wire.ReportedConvergence], error) {
			sql, args := q.convergence(sp, below, limit)
			rows, err := r.tx.Query(ctx, sql, args...)
			if err != nil {
				return nil, err
			}
			return collectConvergence(rows)
		})
		return err
	})
	return out, err
}

func (q *reportQuery) convergence(sp span, below eventCursor, limit int) (string, []any) {
	return convergence, []any{
		sp.clusterID, sp.epoch, q.tenant, q.Since, below.At, int64(below.Seq),
		int64(sp.first), int64(sp.through), q.Fleet, limit, q.Until,
	}
}

// nodeRow is one node's summary of a revision.
type nodeRow struct {
	node                                 string
	expected, synced, rejected, departed int
	within, streams                      []int32
	slowest                              []wire.SlowProxy
	waiting                              []string
}

// collectConvergence combines the summaries of each revision.
func collectConvergence(rows pgx.Rows) ([]placed[wire.ReportedConvergence], error) {
	var out []placed[wire.ReportedConvergence]
	var merged *merge
	var epoch string
	var c wire.ReportedConvergence
	var n nodeRow
	var seq, index, revision int64
	_, err := pgx.ForEachRow(rows, []any{
		&epoch, &seq, &index, &c.At, &c.Fleet, &revision, &c.By, &c.Message, &c.Changes,
		&n.node, &n.expected, &n.synced, &n.rejected, &n.departed, &n.within, &n.streams, &n.slowest, &n.waiting,
	}, func() error {
		if len(out) == 0 || out[len(out)-1].Seq != uint64(seq) {
			c.Index, c.Revision, c.At = uint64(index), uint64(revision), c.At.UTC()
			c.Slowest, c.Waiting = []wire.SlowProxy{}, []string{}
			out = append(out, placed[wire.ReportedConvergence]{c, eventCursor{epoch, c.At, uint64(seq)}})
			merged = &merge{reached: map[int32]int{}}
		}
		merged.add(&out[len(out)-1].row, n)
		return nil
	})
	return out, err
}

// merge sums the summaries of one revision.
type merge struct{ reached map[int32]int }

func (m *merge) add(c *wire.ReportedConvergence, n nodeRow) {
	c.Expected += n.expected
	c.Synced += n.synced
	c.Rejected += n.rejected
	c.Departed += n.departed
	c.Pending = max(0, c.Expected-c.Synced-c.Rejected-c.Departed)
	c.Converged = c.Synced > 0 && c.Synced+c.Departed == c.Expected
	for i := range min(len(n.within), len(n.streams)) {
		m.reached[n.within[i]] += int(n.streams[i])
	}
	for _, s := range n.slowest {
		s.Node = n.node
		c.Slowest = append(c.Slowest, s)
	}
	slices.SortStableFunc(c.Slowest, func(a, b wire.SlowProxy) int { return cmp.Compare(b.AfterMS, a.AfterMS) })
	c.Slowest = c.Slowest[:min(len(c.Slowest), maxSlowest)]
	c.Waiting = append(c.Waiting, n.waiting...)
	c.Waiting = c.Waiting[:min(len(c.Waiting), maxSlowest)]
	c.P50MS, c.P99MS = m.percentile(50), m.percentile(99)
	if len(c.Slowest) > 0 {
		c.MaxMS = c.Slowest[0].AfterMS
		c.P50MS, c.P99MS = min(c.P50MS, c.MaxMS), min(c.P99MS, c.MaxMS)
	}
}

// percentile is the time in milliseconds after which a percentage of the streams was
// synced.
func (m *merge) percentile(percent int) int64 {
	total := 0
	bounds := make([]int32, 0, len(m.reached))
	for within, n := range m.reached {
		bounds, total = append(bounds, within), total+n
	}
	slices.Sort(bounds)
	seen := 0
	for _, within := range bounds {
		if seen += m.reached[within]; 100*seen >= percent*total {
			return int64(within)
		}
	}
	return 0
}
