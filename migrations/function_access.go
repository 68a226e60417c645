package migrations

import (
	"context"
	"errors"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/org/envoy-control-plane/internal/ddl"
)

// restrictFunctionsSQL revokes PUBLIC's permission to call the functions that run as the owner.
// Nodes may depend on that permission, so the roles that may update the cursor get it first. If
// PUBLIC is such a role, nothing changes. deploy/postgres/roles.sql and deploy/scripts/restore.sh
// have copies of this statement.
const restrictFunctionsSQL = `DO $restrict$
DECLARE
    f record;
    writer regrole;
BEGIN
    FOR f IN
        SELECT p.oid::regprocedure AS name, c.oid AS cursor_table
        FROM pg_proc p JOIN pg_class c ON c.relnamespace = p.pronamespace AND c.relname = 'archive_cursor'
        WHERE p.proname IN ('archive_make_partition', 'archive_drop_partition', 'archive_trim_default',
                            'proxy_metrics_make_day', 'proxy_metrics_drop_days', 'proxy_metrics_limit_size')
          AND pg_has_role(p.proowner, 'USAGE')
          AND has_function_privilege('public', p.oid, 'EXECUTE')
          AND NOT has_any_column_privilege('public', c.oid, 'UPDATE')
        ORDER BY p.oid
    LOOP
        -- A member of another writer gets no grant of its own, which would outlast the membership.
        FOR writer IN
            WITH writers AS (
                SELECT oid FROM pg_roles WHERE NOT rolsuper AND has_any_column_privilege(oid, f.cursor_table, 'UPDATE'))
            SELECT w.oid FROM writers w
            WHERE NOT EXISTS (SELECT FROM writers g WHERE g.oid <> w.oid AND pg_has_role(w.oid, g.oid, 'USAGE'))
        LOOP
            EXECUTE format('GRANT EXECUTE ON FUNCTION %s TO %s', f.name, writer);
        END LOOP;
        EXECUTE format('REVOKE ALL ON FUNCTION %s FROM PUBLIC', f.name);
    END LOOP;
EXCEPTION WHEN OTHERS THEN
    RAISE WARNING 'every login can still drop history (%); run envoy-control-plane migrate as the owner', SQLERRM;
END $restrict$`

// restrictFunctions repairs an archive that was restored from a dump without privileges, in which
// every login can drop history. A restore can happen at any version, so this is not a migration.
// It must not stop the archive either: if Postgres refuses, it is left to the next call.
func restrictFunctions(ctx context.Context, conn *pgx.Conn) error {
	err := ddl.TryLocking(ctx, conn, restrictFunctionsSQL)
	if _, refused := errors.AsType[*pgconn.PgError](err); refused {
		return nil
	}
	return err
}
