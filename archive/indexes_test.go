package archive_test

import (
	"crypto/rand"
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/archive"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/testkit"
	"github.com/org/envoy-control-plane/migrations"
)

// unindexed creates the schema as a release without the filter indexes does.
func unindexed(t *testing.T, dsn string) db {
	t.Helper()
	d := open(t, dsn)
	if _, err := migrations.Apply(t.Context(), d.Conn); err != nil {
		t.Fatal(err)
	}
	return d
}

func (d db) awaitIndexes() {
	d.t.Helper()
	testkit.Until(d.t, "the last index exists, and all are valid", func() bool {
		return d.text("SELECT to_regclass('idx_refusals_by') IS NOT NULL AND bool_and(indisvalid) FROM pg_index") == "true"
	})
}

// incompressible returns text that is too long for an index entry.
func incompressible() string {
	var text strings.Builder
	for range 400 {
		text.WriteString(rand.Text())
	}
	return text.String()
}

func TestIndexesAreBuiltInTheBackground(t *testing.T) {
	t.Parallel()
	dsn := local.TestDatabase(t)
	wantBackgroundBuild(t, dsn, dsn)
}

// wantBackgroundBuild stalls and interrupts a build. The nodes connect to nodeURL.
func wantBackgroundBuild(t *testing.T, dsn, nodeURL string) {
	d, l := unindexed(t, dsn), newLog(t, "c", "e")
	long := incompressible()
	l.putFleet("default", "edge", long)
	l.putFleet("default", "edge", long+"x")
	d.run("INSERT INTO refusals VALUES ('c', now(), 'n', 'w', $1, $1, $1, '', '', '', '')", long)
	dump := open(t, dsn)
	dump.run("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1") // a concurrent build waits for this snapshot
	oneMonth := with(func(c *archive.Config) { c.MonthsAhead = 1 })
	w := l.start(nodeURL, 1, oneMonth)
	const stalled = " FROM pg_stat_progress_create_index WHERE datname = current_database() AND phase = 'waiting for old snapshots'"
	testkit.Until(t, "the build stalls", func() bool { return d.text("SELECT count(*)"+stalled) == "1" })
	l.putFleet("default", "edge", "ann")
	w.drainedWithoutError()

	w.stop()
	d.run("SELECT pg_terminate_backend(pid)" + stalled)
	testkit.Until(t, "the build ends", func() bool { return d.text("SELECT count(*)"+stalled) == "0" })
	dump.run("COMMIT")
	d.want("2", "SELECT count(*) FROM pg_index WHERE NOT indisvalid") // the table's and one partition's

	// An older node takes over, and creates a partition.
	unindexed(t, dsn).run("SELECT archive_make_partition('fleet_events', '2020-01-01 00:00+00')")
	w = l.start(nodeURL, 2, oneMonth)
	d.awaitIndexes()
	d.run("SELECT archive_make_partition('fleet_events', '2020-02-01 00:00+00')")
	d.want("1", `SELECT count(DISTINCT (SELECT count(*) FROM pg_index WHERE indrelid = relid)) FROM pg_partition_tree('fleet_events')`)

	for by, want := range map[string]int{long: 1, long[:128]: 0, long[:127]: 0} {
		history, err := w.History(t.Context(), "default", wire.HistoryQuery{By: by})
		if err != nil || len(history.Items) != want {
			t.Errorf("history by a name of %d bytes: %d events, %v", len(by), len(history.Items), err)
		}
		audit, err := w.Audit(t.Context(), wire.AuditQuery{Tenant: by, Fleet: by, By: by})
		if err != nil || len(audit.Items) != want {
			t.Errorf("audit by a name of %d bytes: %d entries, %v", len(by), len(audit.Items), err)
		}
	}
}

func TestRestrictedWriterNeedsNoIndexes(t *testing.T) {
	t.Parallel()
	dsn, l := local.TestDatabase(t), newLog(t, "c", "e")
	d := unindexed(t, dsn)
	role := "writer_" + strings.ToLower(rand.Text())
	d.run(fmt.Sprintf(`CREATE ROLE %[1]s LOGIN PASSWORD 'test'; GRANT ALL ON ALL TABLES IN SCHEMA public TO %[1]s;
		GRANT ALL ON ALL FUNCTIONS IN SCHEMA public TO %[1]s`, role))
	d.cleanup("DROP OWNED BY " + role + "; DROP ROLE " + role)
	restricted := parseURL(t, dsn)
	restricted.User = url.UserPassword(role, "test")
	l.putFleet("default", "edge", "ann")
	w := l.start(restricted.String(), 1, with(func(c *archive.Config) { c.MonthsAhead = 1 }))
	w.drainedWithoutError()
	wantMissing := func(want bool) {
		t.Helper()
		inventory, err := w.Inventory(t.Context())
		if err != nil || (len(inventory.MissingIndexes) > 0) != want {
			t.Errorf("inventory: %+v, %v", inventory, err)
		}
	}
	wantMissing(true)
	migrate(t, restricted.String())
	migrate(t, dsn)
	d.want("true", "SELECT to_regclass('idx_history_kind') IS NULL")
	if err := archive.BuildIndexes(t.Context(), restricted.String()); err == nil || !strings.Contains(err.Error(), "schema's owner") {
		t.Errorf("a build without permissions: %v", err)
	}
	buildIndexes(t, dsn)
	d.awaitIndexes()
	buildIndexes(t, restricted.String())
	wantMissing(false)
}

func TestMigrateIndexesANewArchive(t *testing.T) {
	t.Parallel()
	dsn := local.TestDatabase(t)
	migrate(t, dsn)
	open(t, dsn).awaitIndexes()
}

func buildIndexes(t *testing.T, dsn string) {
	t.Helper()
	if err := archive.BuildIndexes(t.Context(), dsn); err != nil {
		t.Fatal(err)
	}
}

// modest has an event every three minutes from January 2020, a gap, and half as many refusals. The
// rare values are the oldest.
const modest = `
SELECT archive_make_partition(t, m) FROM unnest('{fleet_events,refusals}'::text[]) t,
    unnest('{2020-01-01 00:00+00,2020-02-01 00:00+00}'::timestamptz[]) m;
INSERT INTO archive_epochs (cluster, epoch, first_seq) VALUES ('c', 'e', 1);
INSERT INTO archive_cursor (cluster, epoch, seq, term, node) VALUES ('c', 'e', 20000, 1, 'n');
INSERT INTO fleet_events
SELECT 'c', 'e', i, CASE i WHEN 10 THEN 'rare' ELSE 'default' END, i, i, '2020-01-01 00:00+00'::timestamptz + i * interval '3 min',
    CASE i WHEN 12 THEN 'rare' ELSE 'edge' END, CASE i WHEN 14 THEN 'rare' ELSE 'fleet_put' END,
    CASE i WHEN 16 THEN 'rare' ELSE 'ann' END, '{}', CASE i % 2 WHEN 0 THEN '192.0.2.1' ELSE '' END, i, ''
FROM generate_series(1, 20000) i WHERE i NOT BETWEEN 9000 AND 11000;
INSERT INTO refusals SELECT cluster, at, 'n', kind, tenant, fleet, by, address, request_id, '', '' FROM fleet_events WHERE address <> '';
ANALYZE fleet_events, refusals`

func TestFiltersReadFewRows(t *testing.T) {
	t.Parallel()
	dsn := local.TestDatabase(t)
	d := unindexed(t, dsn)
	d.run(modest)
	buildIndexes(t, dsn)
	d.flushSetupReads()
	w := newLog(t, "c", "e").startReader(dsn)
	check := func(query any, want int, page func() (int, error)) {
		t.Helper()
		const repeats = 7 // Postgres considers a generic plan after five executions
		before := w.rowsRead()
		for range repeats {
			if got, err := page(); err != nil || got != want {
				t.Fatalf("%+v: %d items, want %d: %v", query, got, want, err)
			}
		}
		if n := (w.rowsRead() - before) / repeats; n < want || n > 300 {
			t.Errorf("%+v: a page of %d items read %d rows", query, want, n)
		}
	}
	timeOf := func(seq int) time.Time { return time.Date(2020, 1, 1, 0, 3*seq, 0, 0, time.UTC) }
	for q, want := range map[wire.HistoryQuery]int{
		{}:              10,
		{Kind: "rare"}:  1,
		{Fleet: "rare"}: 1,
		{By: "rare"}:    1,
		{By: "nobody"}:  0,
		{Kind: "fleet_put", Fleet: "edge", By: "ann"}:  10,
		{Kind: "fleet_put", Fleet: "edge", By: "rare"}: 1,
		{Since: timeOf(19998)}:                         3,
		{Since: timeOf(20001)}:                         0,
		{Until: timeOf(0)}:                             0,
		{Until: timeOf(5000), By: "ann"}:               10,
		{Since: timeOf(5000), Until: timeOf(5004)}:     4,
		{Since: timeOf(10000), Until: timeOf(11003)}:   2, // begins in the gap
	} {
		q.Limit = 10
		check(q, want, func() (int, error) {
			page, err := w.History(t.Context(), "default", q)
			return len(page.Items), err
		})
	}
	for q, want := range map[wire.AuditQuery]int{
		{}:                         10,
		{Tenant: "rare"}:           2,
		{Fleet: "rare"}:            2,
		{By: "rare"}:               2,
		{Fleet: "edge", By: "ann"}: 10,
		{By: "rare", Outcome: wire.OutcomeApplied}: 1,
		{Outcome: wire.OutcomeRefused}:             10,
		{Since: timeOf(5000), Until: timeOf(5004)}: 4,
	} {
		q.Limit = 10
		check(q, want, func() (int, error) {
			page, err := w.Audit(t.Context(), q)
			return len(page.Items), err
		})
	}

	// An event from before a rewind is found by its wrong date.
	d.run("UPDATE fleet_events SET at = $1 WHERE seq = 100", timeOf(21000))
	d.run("UPDATE fleet_events SET tenant = '', kind = 'time_rewound' WHERE seq = 101")
	page, err := w.History(t.Context(), "default", wire.HistoryQuery{Since: timeOf(20001)})
	if err != nil || len(page.Items) != 1 {
		t.Errorf("after a rewind: %+v, %v", page, err)
	}
}

// flushSetupReads keeps the reads of a test's setup from counting for a page: sessions report their
// reads with a delay.
func (d db) flushSetupReads() {
	d.t.Helper()
	d.run("SELECT pg_stat_force_next_flush()")
	testkit.Until(d.t, "the sessions of the build have ended", func() bool {
		return d.text("SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND backend_type = 'client backend'") == "1"
	})
}

// rowsRead returns how many events and refusals Postgres has read so far.
func (w *writer) rowsRead() int {
	w.t.Helper()
	var n int
	for _, sql := range []string{
		"SELECT count(*) FROM pg_stat_force_next_flush()",
		`SELECT sum(seq_tup_read + idx_tup_fetch)::bigint FROM pg_stat_user_tables WHERE relname ~ '^(fleet_events|refusals)_'`,
	} {
		if err := w.Lookup(w.t.Context(), "", sql, &n); err != nil {
			w.t.Fatal(err)
		}
	}
	return n
}
