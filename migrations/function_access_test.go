package migrations_test

import (
	"context"
	"crypto/rand"
	"os"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/org/envoy-control-plane/migrations"
)

// restoredArchive returns an archive whose functions everyone may call, as after the restore of a
// dump without privileges, and the prefix of its roles. The connection is the administrator's.
func restoredArchive(t *testing.T, roles ...string) (conn *pgx.Conn, prefix string) {
	t.Helper()
	_, conn = migrated(t)
	prefix = "ecp_" + strings.ToLower(rand.Text()[:8]) + "_"
	for _, role := range roles {
		name := prefix + role
		mustExec(t, conn, "CREATE ROLE "+name)
		t.Cleanup(func() {
			if _, err := conn.Exec(context.Background(), "RESET ROLE; DROP OWNED BY "+name+"; DROP ROLE "+name); err != nil {
				t.Error(err)
			}
		})
	}
	mustExec(t, conn, "GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA public TO PUBLIC")
	return conn, prefix
}

// wantCallable checks how many of the functions that run as the owner a role may call.
func wantCallable(t *testing.T, conn *pgx.Conn, role string, want int) {
	t.Helper()
	const count = "SELECT count(*) FROM pg_proc WHERE prosecdef AND has_function_privilege($1::name, oid, 'EXECUTE')"
	var got int
	if err := conn.QueryRow(t.Context(), count, role).Scan(&got); err != nil {
		t.Fatal(err)
	}
	if got != want {
		t.Errorf("%s may call %d functions that run as the owner, want %d", role, got, want)
	}
}

func TestApplyRestrictsOwnerFunctionsToWriters(t *testing.T) {
	conn, prefix := restoredArchive(t, "columns", "table", "member", "reader")
	mustExec(t, conn, "GRANT UPDATE (seq) ON archive_cursor TO "+prefix+"columns")
	mustExec(t, conn, "GRANT UPDATE ON archive_cursor TO "+prefix+"table")
	mustExec(t, conn, "GRANT "+prefix+"table TO "+prefix+"member")
	mustExec(t, conn, "GRANT SELECT ON ALL TABLES IN SCHEMA public TO "+prefix+"reader")
	mustApply(t, conn)
	for role, want := range map[string]int{"columns": 6, "table": 6, "member": 6, "reader": 0} {
		wantCallable(t, conn, prefix+role, want)
	}
	wantCallable(t, conn, "public", 0)

	mustExec(t, conn, "REVOKE "+prefix+"table FROM "+prefix+"member")
	wantCallable(t, conn, prefix+"member", 0)

	// An administrator's later decision stays.
	mustExec(t, conn, "REVOKE ALL ON FUNCTION archive_drop_partition FROM "+prefix+"table")
	mustApply(t, conn)
	wantCallable(t, conn, prefix+"table", 5)
}

// An owner that is no superuser repairs its own schema, and leaves the administrator's alone.
func TestApplyRestrictsOnlyItsOwnFunctions(t *testing.T) {
	conn, prefix := restoredArchive(t, "owner")
	mustExec(t, conn, "CREATE SCHEMA ecp AUTHORIZATION "+prefix+"owner")
	mustExec(t, conn, "SET ROLE "+prefix+"owner; SET search_path = ecp")
	mustApply(t, conn)
	mustExec(t, conn, "GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA ecp TO PUBLIC")
	wantCallable(t, conn, "public", 12)
	mustApply(t, conn)
	wantCallable(t, conn, "public", 6)
	wantCallable(t, conn, prefix+"owner", 12)
}

func TestApplySucceedsWhereItCannotRestrictFunctions(t *testing.T) {
	for name, setup := range map[string]string{
		"not the owner":        "GRANT SELECT ON schema_migrations TO WRITER; SET ROLE WRITER",
		"read-only":            "SET default_transaction_read_only = on",
		"everyone is a writer": "GRANT UPDATE ON archive_cursor TO PUBLIC",
	} {
		t.Run(name, func(t *testing.T) {
			conn, prefix := restoredArchive(t, "writer")
			mustExec(t, conn, strings.ReplaceAll(setup, "WRITER", prefix+"writer"))
			mustApply(t, conn)
			mustExec(t, conn, "RESET default_transaction_read_only")
			wantCallable(t, conn, "public", 6)
		})
	}
}

// Operators download these files one at a time, so they cannot include a common one.
func TestDeploymentRestrictsFunctionsLikeApply(t *testing.T) {
	for _, file := range []string{"../deploy/postgres/roles.sql", "../deploy/scripts/restore.sh"} {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(string(text), migrations.RestrictFunctionsSQL) {
			t.Errorf("%s lacks a copy of restrictFunctionsSQL", file)
		}
	}
}
