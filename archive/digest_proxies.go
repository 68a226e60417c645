package archive

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/org/envoy-control-plane/fsm"
)

// status is the status of a proxy, and since when it has it.
type status struct {
	fleet, build string
	connected    bool
	since        time.Time
}

// statusTimes sums the time that proxies have spent in each status, over the events of a page.
type statusTimes struct {
	proxies map[proxyKey]*status // nil: deleted, or never known
	changed map[proxyKey]bool
	spent   map[fleetDay]*spent
}

type fleetBuild struct{ tenant, fleet, build string }

// fleetDay identifies a row of fleet_days.
type fleetDay struct {
	fleetBuild
	day time.Time
}

type spent struct{ connected, disconnected time.Duration }

// add counts a period as connected or disconnected, day by day. A sign of -1 subtracts it.
func (l *statusTimes) add(by fleetBuild, p period, connected bool, sign int) {
	for from := p.from; from.Before(p.to); {
		row := fleetDay{fleetBuild: by, day: dayOf(from)}
		to := earlier(p.to, row.day.AddDate(0, 0, 1))
		if l.spent[row] == nil {
			l.spent[row] = &spent{}
		}
		if connected {
			l.spent[row].connected += time.Duration(sign) * to.Sub(from)
		} else {
			l.spent[row].disconnected += time.Duration(sign) * to.Sub(from)
		}
		from = to
	}
}

// settle adds the time that a proxy has spent in its present status.
func (l *statusTimes) settle(k proxyKey, at time.Time) {
	s := l.proxies[k]
	l.add(fleetBuild{k.tenant, s.fleet, s.build}, period{from: s.since, to: at}, s.connected, 1)
	s.since = at
	l.changed[k] = true
}

// set gives a proxy another status, nil to delete it, and adds the time that it spent in
// the one before.
func (l *statusTimes) set(k proxyKey, next *status, at time.Time) {
	was := l.proxies[k]
	if was != nil && next != nil && was.fleet == next.fleet && was.build == next.build && was.connected == next.connected {
		return
	}
	if was != nil {
		l.settle(k, at)
	}
	if next != nil {
		next.since = at
	}
	l.proxies[k], l.changed[k] = next, was != nil || next != nil
}

// apply changes the status of a proxy by one event.
func (l *statusTimes) apply(ev *digested) {
	if ev.kind == "tenant_deleted" { // its proxies have no events of their own
		for k := range l.proxies {
			if k.tenant == ev.tenant {
				l.set(k, nil, ev.at)
			}
		}
		return
	}
	if ev.kind == kindProxiesRetired {
		for _, id := range ev.data.Proxies {
			l.set(proxyKey{ev.tenant, id}, nil, ev.at)
		}
		return
	}
	k := proxyKey{ev.tenant, ev.data.Proxy}
	next := &status{fleet: ev.fleet}
	if was := l.proxies[k]; was != nil {
		*next = *was
	}
	switch ev.kind {
	case "proxy_connected":
		next.fleet, next.build, next.connected = ev.fleet, ev.data.Build, true
	case "proxy_disconnected":
		next.connected = ev.data.StreamsLeft > 0
	case "proxy_collapsed":
		next.fleet, next.connected = ev.fleet, ev.data.Connected
		if ev.data.Deleted {
			next = nil
		}
	case "proxy_deleted":
		next = nil
	default:
		return
	}
	l.set(k, next, ev.at)
}

// digestDay digests events of one day.
func (d *digest) digestDay(ctx context.Context, pos position, events []*digested) error {
	day := dayOf(events[0].at)
	if m := monthOf(day); !m.Equal(d.digestMonth.Time) {
		// Only months from before these tables lack a partition.
		for _, table := range []string{"proxy_rejections", "revision_convergence"} {
			if err := makePartition(ctx, d.tx, table, m); err != nil {
				return fmt.Errorf("create partition %s: %w", m.partition(table), err)
			}
		}
		d.digestMonth = m
	}
	if dayOf(pos.at).Before(day) {
		if err := d.closeDays(ctx, day); err != nil {
			return err
		}
	}
	var keys []proxyKey
	var deleted []string // tenants
	var rejections [][]any
	for _, ev := range events {
		switch ev.kind {
		case "proxy_rejected":
			rejections = append(rejections, d.rejection(ev))
		case "convergence_recorded":
			if err := d.converge(ctx, ev); err != nil {
				return err
			}
		case kindTimeRewound:
			if err := d.rewind(ctx, ev.at); err != nil {
				return err
			}
		case "tenant_deleted":
			deleted = append(deleted, ev.tenant)
		case kindProxiesRetired:
			for _, id := range ev.data.Proxies {
				keys = append(keys, proxyKey{ev.tenant, id})
			}
		default:
			keys = append(keys, proxyKey{ev.tenant, ev.data.Proxy})
		}
	}
	if _, err := d.tx.CopyFrom(ctx, pgx.Identifier{"proxy_rejections"}, rejectionColumns, pgx.CopyFromRows(rejections)); err != nil {
		return fmt.Errorf("copy rejections: %w", err)
	}
	l, err := d.readStatus(ctx, keys, deleted)
	if err != nil {
		return err
	}
	corrections, err := d.prepareCorrections(ctx, pos, events)
	if err != nil {
		return err
	}
	for _, ev := range events {
		corrections.apply(l, ev)
		l.apply(ev)
	}
	return d.storeStatus(ctx, l)
}

const (
	kindTimeRewound    = "time_rewound"
	kindProxiesRetired = "proxies_retired"
)

// rewind discards what was aggregated for the days after a rewind of the log time, which would otherwise
// be counted twice when they really come. Every status that began after the rewind begins with it.
func (d *digest) rewind(ctx context.Context, to time.Time) error {
	// The writer's role may not delete these rows. The database's clock protects the days that have really
	// passed, in case the rewind itself comes from wrong clocks.
	_, err := d.tx.Exec(ctx, `UPDATE fleet_days SET connected_us = 0, disconnected_us = 0
		WHERE cluster = $1 AND epoch = $2 AND day > $3 AND day > (now() AT TIME ZONE 'UTC')::date`,
		d.span.clusterID, d.span.epoch, dayOf(to))
	if err != nil {
		return fmt.Errorf("reset daily aggregates of the future: %w", err)
	}
	_, err = d.tx.Exec(ctx, `UPDATE proxy_status SET since = $3 WHERE cluster = $1 AND epoch = $2 AND since > $3`,
		d.span.clusterID, d.span.epoch, to)
	return err
}

var rejectionColumns = []string{
	"cluster", "epoch", "seq", "at", "tenant", "fleet", "proxy", "revision", "type", "detail_id", "detail",
}

func (d *digest) rejection(ev *digested) []any {
	r := ev.data.Rejection
	sum := sha256.Sum256([]byte(r.Detail))
	return []any{
		d.span.clusterID, d.span.epoch, int64(ev.seq), ev.at, ev.tenant, ev.fleet, ev.data.Proxy, int64(r.Revision),
		r.Type, int64(binary.BigEndian.Uint64(sum[:])), r.Detail,
	}
}

// statusOfKeys selects the rows of proxy_status for the tenants in $3 and the proxies in $4.
//
// The LIMIT forces one index lookup per key. With a plain join, Postgres compares every key with
// every proxy while its statistics lag behind, as they do when a new fleet connects.
const statusOfKeys = `unnest($3::text[], $4::text[]) AS k (tenant, proxy), LATERAL (
    SELECT ctid, * FROM proxy_status WHERE cluster = $1 AND epoch = $2 AND tenant = k.tenant AND proxy = k.proxy LIMIT 1) s`

// readStatus reads the status of proxies, and of all that tenants have.
func (d *digest) readStatus(ctx context.Context, keys []proxyKey, tenantsOf []string) (*statusTimes, error) {
	l := &statusTimes{proxies: map[proxyKey]*status{}, changed: map[proxyKey]bool{}, spent: map[fleetDay]*spent{}}
	tenants, ids := columns(keys)
	rows, err := d.tx.Query(ctx, `SELECT s.tenant, s.proxy, fleet, build, connected, since FROM `+statusOfKeys+`
		UNION SELECT tenant, proxy, fleet, build, connected, since FROM proxy_status
		WHERE cluster = $1 AND epoch = $2 AND tenant = ANY($5) AND cardinality($5::text[]) > 0`,
		d.span.clusterID, d.span.epoch, tenants, ids, tenantsOf)
	if err != nil {
		return nil, err
	}
	var k proxyKey
	var s status
	_, err = pgx.ForEachRow(rows, []any{&k.tenant, &k.id, &s.fleet, &s.build, &s.connected, &s.since}, func() error {
		one := s
		l.proxies[k] = &one
		return nil
	})
	return l, err
}

func columns(keys []proxyKey) (tenants, ids []string) {
	for _, k := range keys {
		tenants, ids = append(tenants, k.tenant), append(ids, k.id)
	}
	return tenants, ids
}

// storeStatus stores the changed status of proxies, and the times.
func (d *digest) storeStatus(ctx context.Context, l *statusTimes) error {
	var gone, kept []proxyKey
	var fleets, builds []string
	var connected []bool
	var since []time.Time
	for k := range l.changed {
		s := l.proxies[k]
		if s == nil {
			gone = append(gone, k)
			continue
		}
		kept = append(kept, k)
		fleets, builds = append(fleets, s.fleet), append(builds, s.build)
		connected, since = append(connected, s.connected), append(since, s.since)
	}
	tenants, ids := columns(gone)
	_, err := d.tx.Exec(ctx, `DELETE FROM proxy_status WHERE ctid = ANY (ARRAY (SELECT s.ctid FROM `+statusOfKeys+`))`,
		d.span.clusterID, d.span.epoch, tenants, ids)
	if err != nil {
		return fmt.Errorf("delete proxies: %w", err)
	}
	tenants, ids = columns(kept)
	_, err = d.tx.Exec(ctx, `INSERT INTO proxy_status (cluster, epoch, tenant, proxy, fleet, build, connected, since)
		SELECT $1, $2, * FROM unnest($3::text[], $4::text[], $5::text[], $6::text[], $7::bool[], $8::timestamptz[])
		ON CONFLICT (cluster, epoch, tenant, proxy) DO UPDATE SET
			fleet = excluded.fleet, build = excluded.build, connected = excluded.connected, since = excluded.since`,
		d.span.clusterID, d.span.epoch, tenants, ids, fleets, builds, connected, since)
	if err != nil {
		return fmt.Errorf("store proxies: %w", err)
	}
	return d.storeTimes(ctx, l)
}

func (d *digest) storeTimes(ctx context.Context, l *statusTimes) error {
	var tenants, fleets, builds []string
	var connected, disconnected []int64
	var days []time.Time
	for by, s := range l.spent {
		days = append(days, by.day)
		tenants, fleets, builds = append(tenants, by.tenant), append(fleets, by.fleet), append(builds, by.build)
		connected, disconnected = append(connected, s.connected.Microseconds()), append(disconnected, s.disconnected.Microseconds())
	}
	_, err := d.tx.Exec(ctx, `INSERT INTO fleet_days AS f (cluster, epoch, tenant, day, fleet, build, connected_us, disconnected_us)
		SELECT $1, $2, t.tenant, t.day, t.fleet, t.build, t.c, t.d
		FROM unnest($3::date[], $4::text[], $5::text[], $6::text[], $7::bigint[], $8::bigint[]) AS t (day, tenant, fleet, build, c, d)
		ON CONFLICT (cluster, epoch, tenant, day, fleet, build) DO UPDATE SET
			connected_us = f.connected_us + excluded.connected_us, disconnected_us = f.disconnected_us + excluded.disconnected_us`,
		d.span.clusterID, d.span.epoch, days, tenants, fleets, builds, connected, disconnected)
	if err != nil {
		return fmt.Errorf("store daily aggregates: %w", err)
	}
	return nil
}

const closeDays = `
INSERT INTO fleet_days AS f (cluster, epoch, tenant, day, fleet, build, connected_us, disconnected_us)
SELECT $1, $2, tenant, day::date, fleet, build,
    coalesce(sum(us) FILTER (WHERE connected), 0), coalesce(sum(us) FILTER (WHERE NOT connected), 0)
FROM proxy_status
CROSS JOIN LATERAL (SELECT since AT TIME ZONE 'UTC' AS began) b
CROSS JOIN LATERAL generate_series(date_trunc('day', began), $3::date - interval '1 day', interval '1 day') AS day
CROSS JOIN LATERAL (SELECT (extract(epoch FROM day + interval '1 day' - greatest(day, began)) * 1000000)::bigint AS us) u
WHERE cluster = $1 AND epoch = $2 AND began < $3::date
GROUP BY tenant, day, fleet, build
ON CONFLICT (cluster, epoch, tenant, day, fleet, build) DO UPDATE SET
    connected_us = f.connected_us + excluded.connected_us, disconnected_us = f.disconnected_us + excluded.disconnected_us`

// closeDays adds the time that proxies have spent in their status before a day.
// Invariant: after it every status begins on that day or later, so the sums of past days
// are complete.
func (d *digest) closeDays(ctx context.Context, day time.Time) error {
	if _, err := d.tx.Exec(ctx, closeDays, d.span.clusterID, d.span.epoch, day); err != nil {
		return fmt.Errorf("finalize daily aggregates before %s: %w", day.Format(time.DateOnly), err)
	}
	_, err := d.tx.Exec(ctx, `UPDATE proxy_status SET since = $3 WHERE cluster = $1 AND epoch = $2 AND since < $3`,
		d.span.clusterID, d.span.epoch, day)
	return err
}

// resync copies the proxies from envoy_proxies when events are missing. Differences count
// as changes at a time.
func (d *digest) resync(ctx context.Context, at time.Time) error {
	rows, err := d.tx.Query(ctx, `
		SELECT coalesce(s.tenant, p.tenant), coalesce(s.proxy, p.id), p.fleet, p.build, p.status = 'connected'
		FROM (SELECT * FROM proxy_status WHERE cluster = $1 AND epoch = $2) s
		FULL JOIN (SELECT * FROM envoy_proxies WHERE cluster = $1 AND epoch = $2) p ON s.tenant = p.tenant AND s.proxy = p.id
		WHERE (s.fleet, s.build, s.connected) IS DISTINCT FROM (p.fleet, p.build, p.status = 'connected')`,
		d.span.clusterID, d.span.epoch)
	if err != nil {
		return err
	}
	st := d.cluster.State()
	next := map[proxyKey]*status{}
	var keys []proxyKey
	var k proxyKey
	var fleet, build *string
	var connected *bool
	_, err = pgx.ForEachRow(rows, []any{&k.tenant, &k.id, &fleet, &build, &connected}, func() error {
		keys, next[k] = append(keys, k), nil
		if fleet != nil && (*connected || !retired(st, k)) {
			next[k] = &status{fleet: *fleet, build: *build, connected: *connected}
		}
		return nil
	})
	if err != nil {
		return err
	}
	l, err := d.readStatus(ctx, keys, nil)
	if err != nil {
		return err
	}
	for _, k := range keys {
		l.set(k, next[k], at)
	}
	return d.storeStatus(ctx, l)
}

// retired reports whether a proxy is not expected to return. envoy_proxies does not say so.
func retired(st *fsm.State, k proxyKey) bool {
	p, _ := st.Proxy(k.tenant, k.id)
	return p.GetRetiredAt() != 0
}
