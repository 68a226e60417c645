package migrations_test

import (
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/short"
	"github.com/org/envoy-control-plane/migrations"
)

func mustExec(t *testing.T, conn *pgx.Conn, sql string) {
	t.Helper()
	if _, err := conn.Exec(t.Context(), sql); err != nil {
		t.Fatalf("%s: %v", sql, err)
	}
}

func mustApply(t *testing.T, conn *pgx.Conn) {
	t.Helper()
	if _, err := migrations.Apply(t.Context(), conn); err != nil {
		t.Fatal(err)
	}
}

func TestAnotherProgramsMigrations(t *testing.T) {
	conn := connect(t, local.TestDatabase(t))
	mustExec(t, conn, "CREATE TABLE schema_migrations (version bigint PRIMARY KEY, dirty boolean NOT NULL)")
	_, err := migrations.Apply(t.Context(), conn)
	for _, want := range []string{"public.schema_migrations", "another program", "search_path"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Fatalf("got %v, want %q", err, want)
		}
	}
	mustExec(t, conn, "CREATE SCHEMA ecp; SET search_path = ecp")
	mustApply(t, conn)
}

// A dump holds its locks for a long time, and the archive must start in the meantime.
func TestReplicaIdentityDoesNotWaitForADump(t *testing.T) {
	short.Skip(t)
	url := local.TestDatabase(t)
	conn, dump := connect(t, url), connect(t, url)
	if _, err := migrations.ApplyThrough(t.Context(), conn, 9); err != nil {
		t.Fatal(err)
	}
	mustExec(t, conn, "CREATE PUBLICATION everything FOR ALL TABLES")
	mustExec(t, dump, "BEGIN; LOCK fleet_events IN ACCESS SHARE MODE")
	mustApply(t, conn)
	mustExec(t, dump, "COMMIT")
	mustApply(t, conn)
	mustExec(t, conn, "SELECT archive_trim_default(partrelid::regclass::text, '2020-01-01') FROM pg_partitioned_table")
}
