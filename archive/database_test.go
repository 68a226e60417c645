package archive_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/archive"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/short"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// execMode is the URL parameter for PgBouncer. With it, Postgres sends all values as text.
const execMode = "default_query_exec_mode=exec"

var unusualDefaults = []string{
	"DateStyle = 'SQL, DMY'", "TimeZone = 'Pacific/Chatham'", "IntervalStyle = sql_standard", "bytea_output = escape",
	"standard_conforming_strings = off", "extra_float_digits = -14", "default_transaction_isolation = serializable",
}

// database describes a database that differs from the default, and the parameters of its URL.
type database struct {
	encoding, params string
	defaults         []string
}

func parseURL(t *testing.T, dsn string) *url.URL {
	t.Helper()
	u, err := url.Parse(dsn)
	if err != nil {
		t.Fatal(err)
	}
	return u
}

// create returns the URL of a new, empty database.
func (c database) create(t *testing.T) string {
	t.Helper()
	u := parseURL(t, local.TestDatabase(t))
	admin := open(t, u.String())
	if c.encoding != "" {
		u.Path += "_encoded"
		admin.run(fmt.Sprintf("CREATE DATABASE %s TEMPLATE template0 LOCALE 'C' ENCODING '%s'", u.Path[1:], c.encoding))
		admin.cleanup("DROP DATABASE " + u.Path[1:] + " WITH (FORCE)")
	}
	for _, setting := range c.defaults {
		admin.run("ALTER DATABASE " + u.Path[1:] + " SET " + setting)
	}
	u.RawQuery = strings.Trim(u.RawQuery+"&"+c.params, "&")
	return u.String()
}

// cleanup runs a statement when the test ends.
func (d db) cleanup(sql string) {
	d.t.Cleanup(func() {
		if _, err := d.Exec(context.Background(), sql); err != nil {
			d.t.Errorf("%s: %v", sql, err)
		}
	})
}

func migrate(t *testing.T, dsn string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	if err := archive.Migrate(ctx, dsn); err != nil {
		t.Fatal(err)
	}
}

// drainedWithoutError is like drained, but fails at the writer's first error.
func (w *writer) drainedWithoutError() {
	w.t.Helper()
	testkit.Until(w.t, "the outbox drains", func() bool {
		st := w.State()
		if failure := w.Report().LastError; failure != "" {
			w.t.Fatal(failure)
		}
		return st.Archive().GetEnabled() && st.ArchivedSeq() == st.Seq()
	})
}

func TestNonDefaultDatabases(t *testing.T) {
	t.Parallel()
	const anyText = "é 日本 😀 \u2028 \x00 \\u00e9"
	for name, c := range short.Cases(map[string]struct {
		database
		text string
	}{
		"ASCII with unusual defaults": {database{"SQL_ASCII", execMode, unusualDefaults}, anyText},
		"LATIN1 converted":            {database{"LATIN1", "client_encoding=UTF8", nil}, "café"},
		"LATIN1 unconverted":          {database{"LATIN1", "", nil}, anyText},
		"SQL_ASCII validated":         {database{"SQL_ASCII", "client_encoding=UTF8", nil}, anyText},
		"date style":                  {database{"", execMode, []string{"DateStyle = 'SQL, DMY'"}}, anyText},
		"date style in the URL":       {database{"", execMode + "&datestyle=German", nil}, anyText},
		"repeatable read":             {database{"", "", []string{"default_transaction_isolation = 'repeatable read'"}}, anyText},
		"simple protocol":             {database{"", "default_query_exec_mode=simple_protocol", unusualDefaults}, anyText},
	}) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			wantWorkingArchive(t, c.create(t), c.text)
		})
	}
}

// wantWorkingArchive archives a text in an empty database, restarts the writer, and reads it back.
func wantWorkingArchive(t *testing.T, dsn, text string) {
	t.Helper()
	migrate(t, dsn)
	d := open(t, strings.Replace(dsn, "simple_protocol", "exec", 1))
	d.run("SELECT proxy_metrics_make_day('2020-01-02')")
	d.run(`INSERT INTO proxy_metrics (cluster, at, tenant, fleet, proxy, node, name, kind, count, sum)
		VALUES ('c', now(), 'default', 'edge', 'p1', 'n1', 'rq', 'counter', 1, 1234.5)`)
	l := newLog(t, "c", "e")
	l.putFleet("default", "edge", text)
	l.change("edge", []*fsmpb.Resource{cluster("web", text)})
	settings := with(func(c *archive.Config) {
		c.MonthsAhead = 1
		c.MetricsRetention = 48 * time.Hour
	})
	w := l.start(dsn, 1, settings)
	w.drainedWithoutError()
	w.stop()
	l.report(connected("p1", 1), rejected("p1", 1, text))
	w = l.start(dsn, 2, settings)
	w.drainedWithoutError()
	d.wantOnce("e", 0, l.State().Seq())
	d.want("", "SELECT to_regclass('proxy_metrics_2020_01_02')")

	stored := strings.ReplaceAll(text, "\x00", "\uFFFD")
	wantRejection(t, w, stored)
	history, err := w.History(t.Context(), "default", wire.HistoryQuery{By: stored})
	if err != nil || len(history.Items) != 1 || time.Since(history.Items[0].At).Abs() > 10*time.Minute {
		t.Errorf("history: %+v, %v", history, err)
	}
	revision, err := w.Revision(t.Context(), "default", "edge", 1)
	if err != nil {
		t.Fatal(err)
	}
	if web, _ := revision.Resource(fsm.TypeCluster, "web"); string(web.GetBody()) != text {
		t.Errorf("resource: %v", web)
	}
	metrics, err := w.Metrics(t.Context(), "default", wire.ReportQuery{Name: "rq"})
	if err != nil || len(metrics.Items) != 1 || metrics.Items[0].Value != 1234.5 {
		t.Errorf("metrics: %+v, %v", metrics, err)
	}
	if _, err := w.Proxies(t.Context(), "default", wire.ReportQuery{}); err != nil {
		t.Error(err)
	}
	if _, err := w.Audit(t.Context(), wire.AuditQuery{}); err != nil {
		t.Error(err)
	}
	if _, err := w.Inventory(t.Context()); err != nil {
		t.Error(err)
	}
}

// wantRejection waits until the report has exactly one rejection, with the given detail.
func wantRejection(t *testing.T, w *writer, detail string) {
	t.Helper()
	testkit.Eventually(t, "the rejection is reported", func() error {
		report, err := w.Rejections(t.Context(), "default", wire.ReportQuery{})
		if err == nil && (len(report.Items) != 1 || report.Items[0].Detail != detail) {
			return fmt.Errorf("got %+v; last error: %s", report.Items, w.Report().LastError)
		}
		return err
	})
}

// Earlier releases used the driver's default connections, as open does.
func TestStoredTextKeepsItsEncoding(t *testing.T) {
	short.Skip(t)
	t.Parallel()
	for _, params := range []string{"", "client_encoding=UTF8"} {
		dsn := database{encoding: "LATIN1", params: params}.create(t)
		l := newLog(t, "c", "e")
		l.putFleet("default", "edge", "ann")
		w := l.start(dsn, 1)
		w.drainedWithoutError()
		open(t, dsn).run("UPDATE fleet_events SET by = $1", "José")
		history, err := w.History(t.Context(), "default", wire.HistoryQuery{})
		if err != nil || history.Items[0].By != "José" {
			t.Errorf("with %q: %+v, %v", params, history, err)
		}
	}
}

func TestTextOutsideTheEncoding(t *testing.T) {
	short.Skip(t)
	t.Parallel()
	dsn := database{encoding: "LATIN1", params: "client_encoding=UTF8"}.create(t)
	l := newLog(t, "c", "e")
	l.putFleet("default", "edge", "日本")
	for _, detail := range []string{"日本", "\x00", "\u2028"} {
		l.report(connected("p1", 1), rejected("p1", 1, detail), disconnected("p1", 1))
		l.do(&fsmpb.Command{Op: &fsmpb.Command_DeleteProxy{DeleteProxy: &fsmpb.DeleteProxy{Tenant: "default", Id: "p1"}}})
	}
	l.report(connected("p2", 2), rejected("p2", 2, "café"))
	w := l.start(dsn, 1)
	l.drained()
	d := open(t, dsn)
	d.want("4", "SELECT count(*) FROM archive_quarantine")
	d.want("2", "SELECT count(*) FROM archive_quarantine WHERE position($1::bytea IN content) > 0", []byte("日本"))
	wantRejection(t, w, "café")

	w.Refused(wire.AuditEntry{At: time.Now(), By: "José"})
	w.Refused(wire.AuditEntry{At: time.Now(), By: "日"})
	testkit.Until(t, "both refusals are stored", func() bool {
		return d.text("SELECT string_agg(by, ' ' ORDER BY by) FROM refusals") == "<U+65E5> José"
	})
}

func TestPublicationForAllTables(t *testing.T) {
	short.Skip(t)
	t.Parallel()
	dsn, d := prepared(t, "CREATE PUBLICATION everything FOR ALL TABLES")
	l := newLog(t, "c", "e")
	l.putFleet("default", "edge", "ann")
	l.report(connected("p1", 1), rejected("p1", 1, "bad"))
	retention := with(func(c *archive.Config) { c.Retention, c.MetricsRetention = time.Hour, time.Hour })
	w := l.start(dsn, 1, retention)
	w.drainedWithoutError()
	wantRejection(t, w, "bad")
	d.want("0", "SELECT count(*) FROM fleet_events_default")
	w.stop()

	// The schema is from an earlier release, and the nodes' user does not own it.
	d.run("ALTER TABLE fleet_events_default REPLICA IDENTITY DEFAULT")
	role := "writer_" + strings.ToLower(rand.Text())
	d.run(fmt.Sprintf(`CREATE ROLE %[1]s LOGIN PASSWORD 'test'; GRANT ALL ON ALL TABLES IN SCHEMA public TO %[1]s;
		GRANT ALL ON ALL FUNCTIONS IN SCHEMA public TO %[1]s`, role))
	d.cleanup("DROP OWNED BY " + role + "; DROP ROLE " + role)
	restricted := parseURL(t, dsn)
	restricted.User = url.UserPassword(role, "test")
	l.putFleet("default", "edge", "ann")
	w = l.start(restricted.String(), 2, retention)
	l.drained()
	if failure := w.Report().LastError; !strings.Contains(failure, "envoy-control-plane migrate") {
		t.Errorf("no advice in %q", failure)
	}
	w.stop()
	migrate(t, dsn)
	l.putFleet("default", "edge", "ann")
	l.start(restricted.String(), 3, retention).drainedWithoutError()
}

// A standby refuses every statement that runs as SERIALIZABLE.
func TestSerializableStandby(t *testing.T) {
	short.Skip(t)
	t.Parallel()
	p, l := newPair(t), newLog(t, "c", "e")
	l.putFleet("default", "edge", "ann")
	w := l.start(p.primary.URL, 1, with(func(c *archive.Config) {
		c.ReadURL = p.standby.URL + "&default_transaction_isolation=serializable"
	}))
	w.drainedWithoutError()
	testkit.Eventually(t, "the standby serves the history", func() error {
		_, err := w.History(t.Context(), "default", wire.HistoryQuery{})
		return err
	})
}
