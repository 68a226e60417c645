package archive

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
)

// presence is how many proxies there were of one build, or in one fleet, over a
// day or a month: on average over time, exact to the microsecond.
type presence struct {
	// from and to bound what of the period is counted.
	from, to time.Time
	// name of the build or fleet.
	name                    string
	connected, disconnected float64
}

// sums adds the past days and the time since then, by period and name. %[1]s is the column
// of names, %[2]s the length of a period, %[3]s selects a fleet.
const sums = `
WITH closed AS (
    SELECT date_trunc('%[2]s', f.day::timestamp) AS period, f.%[1]s AS name, sum(f.connected_us) AS c, sum(f.disconnected_us) AS d
    FROM unnest($1::text[], $2::text[], $3::date[]) AS s (cluster, epoch, before)
    JOIN fleet_days f ON f.cluster = s.cluster AND f.epoch = s.epoch AND f.day < s.before
    WHERE f.tenant = $6 AND f.day >= $7 AND f.day < $8%[3]s
    GROUP BY 1, 2
), stretches AS (
    SELECT f.%[1]s AS name, f.connected, date_trunc('day', began) AS day, count(*) AS n,
        sum(extract(epoch FROM least(date_trunc('day', began) + interval '1 day', $9::timestamp) - began)) AS first
    FROM proxy_status f CROSS JOIN LATERAL (SELECT f.since AT TIME ZONE 'UTC' AS began) b
    WHERE f.cluster = $4 AND f.epoch = $5 AND f.tenant = $6 AND began < $9::timestamp%[3]s
    GROUP BY 1, 2, 3
), open AS (
    SELECT date_trunc('%[2]s', d) AS period, name,
        coalesce(sum(us) FILTER (WHERE connected), 0) AS c, coalesce(sum(us) FILTER (WHERE NOT connected), 0) AS d
    FROM stretches
    CROSS JOIN LATERAL generate_series(day, $9::timestamp - interval '1 microsecond', interval '1 day') AS d
    CROSS JOIN LATERAL (SELECT 1000000 * CASE WHEN d = day THEN first
        ELSE n * extract(epoch FROM least(d + interval '1 day', $9::timestamp) - d) END AS us) u
    WHERE d >= $7::date AND d < $8::date
    GROUP BY 1, 2
)
SELECT period, name, sum(c)::bigint, sum(d)::bigint FROM (SELECT * FROM closed UNION ALL SELECT * FROM open) both_of
WHERE $10::timestamp IS NULL OR period < $10 OR period = $10 AND name > $11
GROUP BY 1, 2 ORDER BY 1 DESC, 2 LIMIT $12`

// Proxies reports how many proxies there were by build, connected and not, over
// time, newest first.
func (a *Archive) Proxies(ctx context.Context, tenant string, query wire.ReportQuery) (*wire.Report[wire.ReportedProxies], error) {
	q := &reportQuery{query, tenant}
	switch q.Interval {
	case "":
		q.Interval = "day"
	case "day", "month":
	default:
		return nil, fsm.Refusal(fsm.CodeInvalid, "interval: must be day or month")
	}
	if err := q.bound(defaultRange, maxRange); err != nil {
		return nil, err
	}
	return reportPresence(ctx, a, q, "build", func(p presence) wire.ReportedProxies {
		return wire.ReportedProxies{From: p.from, To: p.to, Build: p.name, Connected: p.connected, Disconnected: p.disconnected}
	})
}

// Availability reports the presence of proxies by fleet, for each month or day.
func (a *Archive) Availability(ctx context.Context, tenant string, query wire.ReportQuery) (*wire.Report[wire.ReportedAvailability], error) {
	q := &reportQuery{query, tenant}
	usual, longest := defaultMonths, maxMonths
	switch q.Interval {
	case "", "month":
		q.Interval = "month"
	case "day":
		usual, longest = defaultRange, maxRange
	default:
		return nil, fsm.Refusal(fsm.CodeInvalid, "interval: must be day or month")
	}
	if err := q.bound(usual, longest); err != nil {
		return nil, err
	}
	return reportPresence(ctx, a, q, "fleet", func(p presence) wire.ReportedAvailability {
		out := wire.ReportedAvailability{From: p.from, To: p.to, Fleet: p.name, Connected: p.connected, Disconnected: p.disconnected}
		if known := p.connected + p.disconnected; known > 0 {
			out.Availability = p.connected / known
		}
		return out
	})
}

// presenceCursor is where a page of presences ends.
type presenceCursor struct {
	Period *time.Time `json:"f"`
	Name   string     `json:"n"`
}

// reportPresence covers whole days.
func reportPresence[T any](ctx context.Context, a *Archive, q *reportQuery, by string, item func(presence) T) (*wire.Report[T], error) {
	q.Since = dayOf(q.Since)
	if day := dayOf(q.Until); day.Before(q.Until) {
		q.Until = day.AddDate(0, 0, 1)
	}
	var start presenceCursor
	if err := decodeCursor(q.Cursor, &start); err != nil {
		return nil, err
	}
	out := newReport[T](q)
	err := a.read(ctx, q.tenant, func(ctx context.Context, r *reading) error {
		out.Items, out.Next = out.Items[:0], ""
		last := start
		if len(r.extents) == 0 {
			return nil
		}
		out.AsOf = r.asOf(r.extents)
		if q.skipFormerTenant(r.st); dayOf(q.Since).Before(q.Since) { // the sums of a day cannot be divided
			q.Since = dayOf(q.Since).AddDate(0, 0, 1)
		}
		sql, args := q.presence(r, by, out.AsOf, last)
		rows, err := r.tx.Query(ctx, sql, args...)
		if err != nil {
			return err
		}
		from, to := q.Since, q.Until
		if first := r.extents[len(r.extents)-1].first; from.Before(first) {
			from = first.UTC()
		}
		if out.AsOf.Before(to) {
			to = out.AsOf
		}
		var period time.Time
		var name string
		var connected, disconnected int64
		_, err = pgx.ForEachRow(rows, []any{&period, &name, &connected, &disconnected}, func() error {
			if len(out.Items) == q.Limit {
				out.Next = encodeCursor(last)
				return nil
			}
			out.Items = append(out.Items, item(average(period, q.Interval, from, to, name, connected, disconnected)))
			last = presenceCursor{new(period), name}
			return nil
		})
		return err
	})
	return out, err
}

func (q *reportQuery) presence(r *reading, name string, asOf time.Time, last presenceCursor) (string, []any) {
	var clusters, epochs []string
	var before []time.Time
	for i, sp := range r.spans {
		// If the parent lived on after the branch, the day of the branch does not
		// count: its sums cannot be divided.
		end := q.Until
		if i > 0 && r.extents[i].seq > sp.through {
			end = dayOf(r.extents[i-1].first)
		}
		clusters, epochs, before = append(clusters, sp.clusterID), append(epochs, sp.epoch), append(before, end)
	}
	args := []any{
		clusters, epochs, before, r.spans[0].clusterID, r.spans[0].epoch,
		q.tenant, q.Since, q.Until, asOf.UTC(), last.Period, last.Name, q.Limit + 1,
	}
	fleet := ""
	if q.Fleet != "" {
		args = append(args, q.Fleet)
		fleet = fmt.Sprintf(" AND f.fleet = $%d", len(args))
	}
	return strings.TrimSpace(fmt.Sprintf(sums, name, q.Interval, fleet)), args
}

// average turns sums over a period, of which the part between from and to is
// counted, into averages.
func average(period time.Time, interval string, from, to time.Time, name string, connected, disconnected int64) presence {
	p := presence{name: name, from: period, to: period.AddDate(0, 0, 1)}
	if interval == "month" {
		p.to = period.AddDate(0, 1, 0)
	}
	if p.from.Before(from) {
		p.from = from
	}
	if to.Before(p.to) {
		p.to = to
	}
	// A correction right after a gap in the events can subtract time that was never added.
	connected = max(connected, 0)
	disconnected = max(disconnected, 0)
	if length := p.to.Sub(p.from).Microseconds(); length > 0 {
		p.connected, p.disconnected = float64(connected)/float64(length), float64(disconnected)/float64(length)
	}
	return p
}
