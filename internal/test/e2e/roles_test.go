//go:build full

package e2e

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// roles has the URLs of a database for each user that roles.sql sets up.
type roles struct {
	t *testing.T
	// admin is the administrator of the server. The others are users of the database.
	admin, owner, writer, reader string
}

// newRoles creates a database, its owner, the archive's tables, the writer and the reader.
func newRoles(t *testing.T) *roles {
	t.Helper()
	suffix := strings.ToLower(rand.Text()[:8])
	names := []string{"owner_" + suffix, "writer_" + suffix, "reader_" + suffix}
	r := &roles{t: t}
	t.Cleanup(func() { // runs after the database was deleted
		conn, err := pgx.Connect(context.Background(), as(t, r.admin, nil, "postgres"))
		if err != nil {
			t.Error(err)
			return
		}
		defer conn.Close(context.Background())
		for _, name := range names {
			if _, err := conn.Exec(context.Background(), "DROP ROLE IF EXISTS "+name); err != nil {
				t.Error(err)
			}
		}
	})
	r.admin = local.TestDatabase(t)
	parsed, err := url.Parse(r.admin)
	if err != nil {
		t.Fatal(err)
	}
	database := strings.TrimPrefix(parsed.Path, "/")
	r.run(r.admin, "CREATE ROLE "+names[0]+" LOGIN CREATEROLE PASSWORD 'o'")
	r.run(r.admin, "ALTER DATABASE "+database+" OWNER TO "+names[0])
	r.owner = as(t, r.admin, url.UserPassword(names[0], "o"), database)
	r.writer = as(t, r.admin, url.UserPassword(names[1], "it's w"), database)
	r.reader = as(t, r.admin, url.UserPassword(names[2], "r"), database)
	migrate := exec.CommandContext(t.Context(), filepath.Join(bin, "envoy-control-plane"), "migrate", "--database-url", r.owner)
	if out, err := migrate.CombinedOutput(); err != nil {
		t.Fatalf("migrate: %v\n%s", err, out)
	}
	program, err := local.FindDebian(t.Context(), "psql", "postgresql-client")
	if err != nil {
		t.Fatal(err)
	}
	for range 2 { // the second run must change nothing and succeed
		psql := exec.CommandContext(t.Context(), program, r.owner,
			"-v", "writer="+names[1], "-v", "reader="+names[2], "-f", "../../../deploy/postgres/roles.sql")
		psql.Env = append(os.Environ(), "ECP_WRITER_PASSWORD=it's w", "ECP_READER_PASSWORD=r")
		if out, err := psql.CombinedOutput(); err != nil || len(out) > 0 {
			t.Fatalf("roles.sql: %v\n%s", err, out)
		}
	}
	return r
}

// as returns the URL with another user and database.
func as(t *testing.T, admin string, user *url.Userinfo, database string) string {
	t.Helper()
	u, err := url.Parse(admin)
	if err != nil {
		t.Fatal(err)
	}
	if user != nil {
		u.User = user
	}
	u.Path = "/" + database
	return u.String()
}

func (r *roles) connect(as string) *pgx.Conn {
	r.t.Helper()
	conn, err := pgx.Connect(r.t.Context(), as)
	if err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(func() { _ = conn.Close(context.Background()) })
	return conn
}

func (r *roles) run(as, sql string) {
	r.t.Helper()
	if _, err := r.connect(as).Exec(r.t.Context(), sql); err != nil {
		r.t.Fatalf("%s: %v", sql, err)
	}
}

// refuses checks that each statement of a user fails with an error that contains want.
func (r *roles) refuses(as, want string, statements ...string) {
	r.t.Helper()
	conn := r.connect(as)
	for _, sql := range statements {
		if _, err := conn.Exec(r.t.Context(), sql); err == nil || !strings.Contains(err.Error(), want) {
			r.t.Errorf("%s: error %v, want %q", sql, err, want)
		}
	}
}

// TestLeastPrivilege: nodes write as one user and read as another. Everything that nodes do
// works, including new and expired monthly partitions. Neither user can change history.
func TestLeastPrivilege(t *testing.T) {
	t.Parallel()
	r := newRoles(t)
	r.run(r.writer, `SELECT archive_make_partition('fleet_events', '2020-01-01T00:00:00Z')`)
	c := newCluster(t, 1, r.writer, "--archive-retention", "8760h", "--proxy-grace", "100ms")
	c.options[0].Env = []string{"DATABASE_READ_URL=" + r.reader}
	c.start()
	w := &writer{c: c}
	for range 20 {
		if err := w.write(0); err != nil {
			t.Fatal(err)
		}
	}
	fleet := fleetYAML(t, freePorts(t, 1)[0], startUpstream(t, "up"))
	c.ecpctl(0, fleet, "apply", "-f", "-", "--fleet", "edge")
	// A proxy connects, converges, disconnects and is deleted. Nodes update and delete its rows.
	envoy := c.startEnvoy(bootstrap.Options{Proxy: "p1", Fleet: "edge"})
	c.reported(r.owner, "SELECT count(*) FROM proxy_status WHERE connected")
	c.ecpctl(0, strings.ReplaceAll(fleet, "timeout: 15s", "timeout: 16s"), "apply", "-f", "-", "--fleet", "edge", "--wait=3m")
	c.reported(r.owner, "SELECT count(*) FROM revision_convergence WHERE synced = 1")
	if err := envoy.Stop(t.Context()); err != nil {
		t.Fatal(err)
	}
	c.reported(r.owner, "SELECT count(*) FROM proxy_status WHERE NOT connected")
	if status, answer, err := send(http.MethodDelete, c.urls[0]+"/api/v1/tenants/default/proxies/p1", ""); err != nil || status != http.StatusOK {
		t.Fatalf("delete the proxy: %d %s, %v", status, answer, err)
	}
	c.reported(r.owner, "SELECT count(*) FROM fleet_events WHERE kind = 'proxy_deleted' AND NOT EXISTS (SELECT FROM envoy_proxies UNION ALL SELECT FROM proxy_status)")
	to, err := client.New(client.Options{Servers: c.urls})
	if err != nil {
		t.Fatal(err)
	}
	defer to.Close()
	var is *wire.Archive
	testkit.Eventually(t, "all events are stored, the reports are up to date, and the old month is dropped", func() error {
		if is, err = to.Archive(t.Context()); err != nil {
			return err
		}
		if is.Database == nil || is.Database.Cursor == nil || is.Database.Cursor.Seq != is.LastSeq || is.Database.ReportsAsOf == nil {
			return fmt.Errorf("%+v", is)
		}
		if first := is.Database.Tables[0].Partitions[0].Name; first == "fleet_events_2020_01" {
			return errors.New("the old month still exists")
		}
		return nil
	})
	if is.LastError != nil || len(is.Alarms) > 0 || is.NextMade == nil || is.NextDropped == nil {
		t.Errorf("the archive has errors, or does not know its next partitions: %+v", is)
	}
	c.archivedOnce()
	report, err := to.ReportChanges(t.Context(), client.ReportQuery{})
	if err != nil || len(report.Items) < 20 {
		t.Errorf("want at least 20 changes in the report: %+v, %v", report, err)
	}

	const denied, owns = "permission denied", "must be owner"
	r.refuses(r.writer, denied,
		`UPDATE fleet_events SET by = 'nobody'`, `DELETE FROM fleet_events`, `TRUNCATE fleet_events`,
		`DELETE FROM fleet_events_default`, `UPDATE fleet_revisions SET message = ''`, `DELETE FROM fleet_revision_resources`,
		`DELETE FROM endpoint_changes`, `DELETE FROM archive_gaps`, `UPDATE archive_epochs SET first_seq = 9`, `DELETE FROM archive_cursor`,
		`DELETE FROM fleet_days`, `UPDATE archive_policy SET min_retention = '0'`, `INSERT INTO schema_migrations VALUES (99, 'x', 'x')`,
		`CREATE TABLE mine (n int)`, `CREATE ROLE mine`,
	)
	r.refuses(r.writer, owns, `DROP TABLE fleet_events`, `ALTER TABLE fleet_events DETACH PARTITION fleet_events_default`)
	r.run(r.owner, `UPDATE archive_policy SET min_retention = '1000 years'`)
	r.run(r.writer, `SELECT archive_make_partition('fleet_events', '2024-01-01T00:00:00Z')`)
	r.refuses(r.writer, "is kept", `SELECT archive_drop_partition('fleet_events', '2024-01-01T00:00:00Z')`)
	r.refuses(r.reader, denied,
		`INSERT INTO archive_gaps VALUES ('c', 'e', 1, 1, 'n')`, `UPDATE archive_cursor SET seq = 0`, `DELETE FROM fleet_events`,
		`SELECT archive_make_partition('fleet_events', '2020-01-01T00:00:00Z')`, `CREATE TABLE mine (n int)`,
	)
	r.run(r.reader, `SELECT count(*) FROM fleet_events_2024_01`) // the reader can also read new partitions
}

// reported waits until a query returns the count 1.
func (c *cluster) reported(url, sql string) {
	c.t.Helper()
	conn, err := pgx.Connect(c.t.Context(), url)
	if err != nil {
		c.t.Fatal(err)
	}
	defer conn.Close(context.Background())
	testkit.Eventually(c.t, sql, func() error {
		n := 0
		if err := conn.QueryRow(c.t.Context(), sql).Scan(&n); err != nil || n == 1 {
			return err
		}
		return fmt.Errorf("the count is %d, want 1", n)
	})
}

// TestWriterMayNotMigrate: a node that has no permission to migrate the tables reports what
// the operator must do. After the migration it continues.
func TestWriterMayNotMigrate(t *testing.T) {
	t.Parallel()
	r := newRoles(t)
	r.run(r.owner, `UPDATE schema_migrations SET version = 1011 WHERE version = 11`)
	c := startCluster(t, 1, r.writer)
	to, err := client.New(client.Options{Servers: c.urls})
	if err != nil {
		t.Fatal(err)
	}
	defer to.Close()
	testkit.Eventually(t, "the node reports that a migration is needed", func() error {
		is, err := to.Archive(t.Context())
		if err == nil && (is.State != wire.ArchiveDown || !strings.Contains(is.Reason, "run envoy-control-plane migrate as the schema's owner")) {
			err = fmt.Errorf("%+v", is)
		}
		return err
	})
	r.run(r.owner, `UPDATE schema_migrations SET version = 11 WHERE version = 1011`)
	c.archivedOnce()
}

// A forgotten migrate only disables the size limit of the metrics, and the node reports that.
func TestWriterArchivesWithoutTheMetricsLimit(t *testing.T) {
	t.Parallel()
	r := newRoles(t)
	r.run(r.owner, `DROP FUNCTION proxy_metrics_limit_size; DELETE FROM schema_migrations WHERE version = 12`)
	c := startCluster(t, 1, r.writer)
	c.ecpctl(0, "", "create", "tenant", "shop")
	c.reported(r.reader, `SELECT count(*) FROM fleet_events WHERE tenant = 'shop'`)
	if out := c.ecpctl(0, "", "archive", "status"); !strings.Contains(out, "run envoy-control-plane migrate") {
		t.Errorf("the status does not mention the migration:\n%s", out)
	}
}
