//go:build full

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

func archiveTablesPage(t *testing.T) string {
	t.Helper()
	page, err := os.ReadFile("../../../docs/reference/archive-tables.md")
	if err != nil {
		t.Fatal(err)
	}
	return string(page)
}

// queryText returns the result of a query, with one line for each row.
func queryText(t *testing.T, conn *pgx.Conn, sql string, args ...any) string {
	t.Helper()
	rows, _ := conn.Query(t.Context(), sql, args...) // CollectRows returns the error
	lines, err := pgx.CollectRows(rows, func(row pgx.CollectableRow) (string, error) {
		values, err := row.Values()
		return fmt.Sprintln(values...), err
	})
	if err != nil {
		t.Fatalf("%s: %v", sql, err)
	}
	return strings.Join(lines, "")
}

// TestArchiveTables checks that the reader can select every column that the manual calls stable, and
// that the manual names the right kind of partitions.
func TestArchiveTables(t *testing.T) {
	t.Parallel()
	r := newRoles(t)
	c := startCluster(t, 1, r.writer)
	c.awaitArchive()
	reader := r.connect(r.reader)
	tables := regexp.MustCompile("(?m)^\\| `(\\w+)` \\| .* \\| (\\w+) \\| (.*) \\|$").FindAllStringSubmatch(archiveTablesPage(t), -1)
	if len(tables) < 7 {
		t.Fatalf("the page lists %d tables, but none may be removed", len(tables))
	}
	suffixes := map[string]string{"none": `^$`, "monthly": `_\d{4}_\d\d\n`, "daily": `_\d{4}_\d\d_\d\d\n`}
	for _, row := range tables {
		table, partitions, columns := row[1], row[2], strings.ReplaceAll(row[3], "`", "")
		queryText(t, reader, "SELECT "+columns+" FROM "+table)
		suffix, known := suffixes[partitions]
		if !known {
			t.Fatalf("%s has the unknown kind of partitions %q", table, partitions)
		}
		testkit.Eventually(t, "the partitions of "+table+" are "+partitions, func() error {
			names := queryText(t, reader, "SELECT inhrelid::regclass::text FROM pg_inherits WHERE inhparent = $1::text::regclass", table)
			if !regexp.MustCompile(suffix).MatchString(names) {
				return fmt.Errorf("they are %q", names)
			}
			return nil
		})
	}
}

// TestArchiveQueries runs the manual's queries as the reader. A restore must not make them count a
// proxy twice, or forget what happened before it.
func TestArchiveQueries(t *testing.T) {
	t.Parallel()
	r := newRoles(t)
	c := startCluster(t, 1, r.writer)
	fleet := fleetYAML(t, freePorts(t, 1)[0], startUpstream(t, "up"))
	c.ecpctl(0, fleet, "apply", "-f", "-", "--fleet", "edge")
	c.startEnvoy(bootstrap.Options{Proxy: "p1", Fleet: "edge", Zone: "north"})
	c.proven("edge")
	backup := filepath.Join(t.TempDir(), "backup")
	c.ecpctl(0, "", "backup", backup)

	// Envoy cannot bind the port of an upstream.
	busy := fleetYAML(t, startUpstream(t, "busy"), startUpstream(t, "other"))
	c.ecpctl(4, busy, "apply", "-f", "-", "--fleet", "edge", "--wait=3m", "--no-probe")
	c.reported(r.owner, "SELECT count(DISTINCT proxy) FROM proxy_rejections")
	c.ecpctl(0, "", "restore", backup, "--yes")
	c.reported(r.owner, "SELECT count(DISTINCT epoch) - 1 FROM envoy_proxies WHERE status = 'connected'")

	want := []string{
		`(?m)^default edge anonymous 2$`,
		`^default edge north envoy/\S+ 1\n$`,
		`(?m)^default edge listener (?s:.*cannot bind.*) 1$`,
	}
	queries := regexp.MustCompile("(?s)```sql\n(.*?)```").FindAllStringSubmatch(archiveTablesPage(t), -1)
	if len(queries) != len(want) {
		t.Fatalf("the page has %d queries, want %d", len(queries), len(want))
	}
	reader := r.connect(r.reader)
	for i, query := range queries {
		testkit.Eventually(t, query[1], func() error {
			if got := queryText(t, reader, query[1]); !regexp.MustCompile(want[i]).MatchString(got) {
				return fmt.Errorf("the result does not match %s:\n%s", want[i], got)
			}
			return nil
		})
	}
}
