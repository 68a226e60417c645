package archive

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/migrations"
)

// partitioned lists the tables with monthly partitions, by their column "at". Revisions,
// proxy_status and fleet_days are small: they have none, and stay for ever.
var partitioned = []string{"fleet_events", "endpoint_changes", "proxy_rejections", "revision_convergence", "refusals"}

// inventoried lists all tables with partitions. Those of proxy_metrics are days.
func inventoried() []string { return append(slices.Clone(partitioned), "proxy_metrics") }

const (
	maintainEvery = time.Hour
	// maintainAgain is the pause after a failure.
	maintainAgain = time.Minute
	// countEvery is how often the rows of the default partitions are counted.
	countEvery = time.Minute
	// maxMonthsBack bounds the partitions that are made for old events. Older events
	// go to the default partition.
	maxMonthsBack = 24
)

// month is the first moment of a month, UTC.
type month struct{ time.Time }

func monthOf(t time.Time) month {
	t = t.UTC()
	return month{time.Date(t.Year(), t.Month(), 1, 0, 0, 0, 0, time.UTC)}
}

func (m month) add(n int) month { return month{m.AddDate(0, n, 0)} }

// partition is the name of a table's partition, "fleet_events_2026_11".
func (m month) partition(table string) string { return table + "_" + m.Format("2006_01") }

// maintain makes the partitions of the next months and drops those that retention has
// ended, when that is due. A failure does not stop the writer: events without a partition
// go to the default one.
func (s *session) maintain(ctx context.Context, st *fsm.State) {
	if time.Now().Before(s.maintained) {
		return
	}
	s.maintained = time.Now().Add(maintainEvery)
	now := time.Now()
	err := s.makeMonths(ctx, s.firstMonth(st, now), monthOf(now).add(s.cfg.MonthsAhead))
	err = errors.Join(err, s.maintainDays(ctx, now))
	if s.cfg.Retention > 0 {
		// A clock that is ahead must not drop anything.
		if logTime := time.Unix(0, st.Stamp()); logTime.Before(now) {
			now = logTime
		}
		err = errors.Join(err, s.dropMonths(ctx, now.Add(-s.cfg.Retention)))
	}
	if lacksReplicaIdentity(err) {
		_, repair := migrations.Apply(ctx, s.conn) // sets the identity if this user owns the tables
		err = fmt.Errorf("%w; if this persists, run envoy-control-plane migrate as the schema's owner", errors.Join(err, repair))
	}
	if err != nil {
		s.maintained = time.Now().Add(maintainAgain)
		s.noteError(err)
		s.log.Error("archive: partitions", "error", err)
	}
}

// lacksReplicaIdentity reports whether Postgres refused to delete from a published table.
func lacksReplicaIdentity(err error) bool {
	pg, ok := errors.AsType[*pgconn.PgError](err)
	return ok && pg.Code == "55000" // object_not_in_prerequisite_state
}

// countDefaults counts the rows of the default partitions for the metrics, when that is
// due. There should be none.
func (s *session) countDefaults(ctx context.Context) {
	if time.Now().Before(s.counted) {
		return
	}
	s.counted = time.Now().Add(countEvery)
	for _, table := range inventoried() {
		n, err := countDefault(ctx, s.conn, table)
		if err != nil {
			s.noteError(err)
			s.log.Error("archive: cannot count the rows in a default partition", "table", table, "error", err)
			return
		}
		if n > 0 {
			s.log.Warn("archive: the default partition holds rows that match no other partition", "table", table, "rows", n)
		}
		s.metrics.defaultRows.WithLabelValues(table).Set(float64(n))
	}
}

// firstMonth is the month of the oldest event that waits.
func (s *session) firstMonth(st *fsm.State, now time.Time) month {
	first, floor := monthOf(now), monthOf(now).add(-maxMonthsBack)
	for ev := range st.EventSummaries(s.cursor) {
		if m := monthOf(time.Unix(0, ev.At)); m.Before(first.Time) {
			first = m
		}
		break // later events are not older, except after a rewind of the log time
	}
	if first.Before(floor.Time) {
		return floor
	}
	return first
}

// makeMonths makes the missing partitions from one month to another.
func (s *session) makeMonths(ctx context.Context, from, through month) error {
	for _, table := range partitioned {
		have, err := s.partitions(ctx, table)
		if err != nil {
			return err
		}
		for m := from; !m.After(through.Time); m = m.add(1) {
			if have[m.partition(table)] {
				continue
			}
			err := s.inTx(ctx, func(tx pgx.Tx) error { return makePartition(ctx, tx, table, m) })
			if err != nil {
				return fmt.Errorf("create partition %s: %w", m.partition(table), err)
			}
			s.log.Info("archive: partition created", "partition", m.partition(table))
		}
	}
	return nil
}

// partitions are the names of a table's partitions.
func (s *session) partitions(ctx context.Context, table string) (map[string]bool, error) {
	rows, err := s.conn.Query(ctx, `SELECT c.relname::text FROM pg_inherits i JOIN pg_class c ON c.oid = i.inhrelid
		WHERE i.inhparent = $1::text::regclass`, table)
	if err != nil {
		return nil, err
	}
	names, err := pgx.CollectRows(rows, pgx.RowTo[string])
	if err != nil {
		return nil, err
	}
	have := make(map[string]bool, len(names))
	for _, name := range names {
		have[name] = true
	}
	return have, nil
}

// makePartition makes one month's partition, unless it exists, and moves the rows of that
// month out of the default one. The database's function serves one caller at a time, and
// runs as the owner of the tables. Only an owner of both tables may attach a partition, and an
// owner may also change history, so the nodes' user owns neither (deploy/postgres/roles.sql).
// This protects the rows that exist: the user can still add false ones.
func makePartition(ctx context.Context, tx pgx.Tx, table string, m month) error {
	_, err := tx.Exec(ctx, "SELECT archive_make_partition($1, $2)", table, m.Time)
	return err
}

// dropMonths drops the partitions that ended before a time, and older rows of the default
// partition.
func (s *session) dropMonths(ctx context.Context, before time.Time) error {
	for _, table := range partitioned {
		have, err := s.partitions(ctx, table)
		if err != nil {
			return err
		}
		for name := range have {
			t, err := time.Parse(table+"_2006_01", name)
			if err != nil || monthOf(t).add(1).After(before) {
				continue // the default one, or not over
			}
			err = s.inTx(ctx, func(tx pgx.Tx) error {
				_, err := tx.Exec(ctx, "SELECT archive_drop_partition($1, $2)", table, t)
				return err
			})
			if err != nil {
				return fmt.Errorf("drop %s: %w", name, err)
			}
			s.log.Info("archive: partition dropped", "partition", name)
		}
		err = s.inTx(ctx, func(tx pgx.Tx) error {
			_, err := tx.Exec(ctx, "SELECT archive_trim_default($1, $2)", table, before)
			return err
		})
		if err != nil {
			return fmt.Errorf("trim %s_default: %w", table, err)
		}
	}
	return nil
}

// daysAhead is how many daily partitions of proxy_metrics are made in advance.
const daysAhead = 14

// maintainDays makes the partitions of proxy_metrics for the next days and drops those that
// its retention has ended. It compares the node's clock with that of the database, not with
// log time, which may stand still for weeks.
func (s *session) maintainDays(ctx context.Context, now time.Time) error {
	var made int
	err := s.inTx(ctx, func(tx pgx.Tx) error {
		return tx.QueryRow(ctx, `SELECT count(*) FILTER (WHERE made)
			FROM generate_series($1::date, $1::date + $2::int, interval '1 day') AS day, proxy_metrics_make_day(day::date) AS made`,
			dayOf(now), daysAhead).Scan(&made)
	})
	if err != nil {
		return fmt.Errorf("create partitions of proxy_metrics: %w", err)
	}
	if made > 0 {
		s.log.Info("archive: created partitions of the proxy_metrics table", "days", made)
	}
	if s.cfg.MetricsRetention <= 0 {
		return nil
	}
	return s.inTx(ctx, func(tx pgx.Tx) error {
		rows, err := tx.Query(ctx, `SELECT proxy_metrics_drop_days(((least($1, now()) - $2::interval) AT TIME ZONE 'UTC')::date)`,
			now, s.cfg.MetricsRetention)
		if err != nil {
			return err
		}
		dropped, err := pgx.CollectRows(rows, pgx.RowTo[string])
		if err != nil {
			return fmt.Errorf("drop partitions of proxy_metrics: %w", err)
		}
		for _, name := range dropped {
			s.log.Info("archive: partition dropped", "partition", name)
		}
		return nil
	})
}
