package migrations

import (
	"context"
	"errors"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/org/envoy-control-plane/internal/ddl"
)

// withoutIdentity selects the default partitions that lack a replica identity and that the user may
// alter. It lists the tables that have no primary key.
const withoutIdentity = `
SELECT c.oid::regclass::text
FROM unnest(ARRAY['fleet_events', 'endpoint_changes', 'proxy_rejections', 'proxy_metrics', 'refusals']) AS parent
JOIN pg_class c ON c.oid = to_regclass(parent || '_default')
WHERE c.relreplident = 'd' AND pg_has_role(c.relowner, 'USAGE')`

// setReplicaIdentities prepares the default partitions for a publication. Creating a partition
// deletes from the default one, which Postgres refuses for a published table without an identity.
//
// Most databases never need this, so it must not stop the archive. It is therefore not a migration,
// and if Postgres refuses, for example because a dump holds a lock, it is left to the next call.
// The writer reports a missing identity when it needs one.
func setReplicaIdentities(ctx context.Context, conn *pgx.Conn) error {
	rows, err := conn.Query(ctx, withoutIdentity)
	if err != nil {
		return err
	}
	partitions, err := pgx.CollectRows(rows, pgx.RowTo[string])
	if err != nil {
		return err
	}
	for _, partition := range partitions {
		err := ddl.TryLocking(ctx, conn, "ALTER TABLE "+partition+" REPLICA IDENTITY FULL")
		if _, refused := errors.AsType[*pgconn.PgError](err); refused {
			break
		}
		if err != nil {
			return err
		}
	}
	return nil
}
