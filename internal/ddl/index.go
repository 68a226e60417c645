package ddl

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"
)

// Index is the statement CREATE INDEX Name ON Table Definition.
type Index struct{ Name, Table, Definition string }

// BuildIndexes builds indexes while others write to the tables. It continues what an earlier
// attempt has left.
func BuildIndexes(ctx context.Context, conn *pgx.Conn, indexes []Index) error {
	release, err := lockBuild(ctx, conn)
	if err != nil {
		return err
	}
	defer release()
	for _, ix := range indexes {
		if err := ix.build(ctx, conn); err != nil {
			return fmt.Errorf("index %s: %w", ix.Name, err)
		}
	}
	return nil
}

// tryLockBuild returns a row if it gets the lock. Its snapshot ends with the statement only under
// READ COMMITTED and the simple protocol. It is sent through pgconn, because pgx refuses that
// protocol unless the client encoding is UTF8.
const tryLockBuild = `BEGIN ISOLATION LEVEL READ COMMITTED;
SET LOCAL idle_in_transaction_session_timeout = 0;
SELECT 1 WHERE pg_try_advisory_xact_lock(hashtext('envoy-control-plane/indexes'))`

// lockBuild allows one build at a time. The lock is held by a transaction without a snapshot, on a
// connection of its own: a build waits for every transaction that has a snapshot, even if that
// one waits itself.
func lockBuild(ctx context.Context, conn *pgx.Conn) (release func(), err error) {
	holder, err := pgx.ConnectConfig(ctx, conn.Config())
	if err != nil {
		return nil, err
	}
	release = func() { _ = holder.Close(context.WithoutCancel(ctx)) } // which ends the transaction
	for {
		results, err := holder.PgConn().Exec(ctx, tryLockBuild).ReadAll()
		if err == nil && len(results[len(results)-1].Rows) > 0 {
			return release, nil
		}
		if err == nil {
			_, err = holder.Exec(ctx, "ROLLBACK")
		}
		if err = errors.Join(err, pause(ctx)); err != nil {
			release()
			return nil, err
		}
	}
}

// build makes the index. For a table with partitions it builds one on each, concurrently, and then
// attaches them to that of the table.
func (ix Index) build(ctx context.Context, conn *pgx.Conn) error {
	var partitioned bool
	err := conn.QueryRow(ctx, "SELECT relkind = 'p' FROM pg_class WHERE oid = $1::text::regclass", ix.Table).Scan(&partitioned)
	if err != nil {
		return err
	}
	if !partitioned {
		return ix.concurrently(ctx, conn)
	}
	if err := execLocking(ctx, conn, fmt.Sprintf("CREATE INDEX IF NOT EXISTS %s ON ONLY %s %s", ix.Name, ix.Table, ix.Definition)); err != nil {
		return err
	}
	// Partitions that are created from now on inherit the index.
	partitions, err := ix.UnindexedPartitions(ctx, conn)
	if err != nil {
		return err
	}
	for _, partition := range partitions {
		part := Index{ix.Name + strings.TrimPrefix(partition, ix.Table), partition, ix.Definition}
		if err := part.buildOnPartition(ctx, conn); err != nil {
			return err
		}
		if err := execLocking(ctx, conn, fmt.Sprintf("ALTER INDEX %s ATTACH PARTITION %s", ix.Name, part.Name)); err != nil {
			return err
		}
	}
	return nil
}

// UnindexedPartitions returns the partitions of the table that lack the index. The validity of the
// table's own index is no substitute: it stays invalid if the last such partition is dropped.
func (ix Index) UnindexedPartitions(ctx context.Context, conn *pgx.Conn) ([]string, error) {
	sql, args := ix.UnindexedPartitionsQuery()
	rows, err := conn.Query(ctx, sql, args...)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, pgx.RowTo[string])
}

// UnindexedPartitionsQuery returns the query of [Index.UnindexedPartitions], for use in a batch.
func (ix Index) UnindexedPartitionsQuery() (sql string, args []any) {
	return `SELECT c.relname::text FROM pg_inherits i JOIN pg_class c ON c.oid = i.inhrelid
		WHERE i.inhparent = $1::text::regclass AND NOT EXISTS (
			SELECT FROM pg_inherits a JOIN pg_index x ON x.indexrelid = a.inhrelid
			WHERE a.inhparent = to_regclass($2::text) AND x.indrelid = c.oid) ORDER BY 1`, []any{ix.Table, ix.Name}
}

func (ix Index) buildOnPartition(ctx context.Context, conn *pgx.Conn) error {
	var empty bool
	if err := conn.QueryRow(ctx, "SELECT pg_relation_size($1::text::regclass) = 0", ix.Table).Scan(&empty); err != nil {
		return err
	}
	if empty {
		// A concurrent build would hold its lock until all older transactions have ended. On the
		// default partition, that would prevent the creation of partitions.
		sql := fmt.Sprintf("DROP INDEX IF EXISTS %[1]s; CREATE INDEX %[1]s ON %s %s", ix.Name, ix.Table, ix.Definition)
		return execLocking(ctx, conn, sql)
	}
	if err := ix.concurrently(ctx, conn); err != nil {
		return err
	}
	// An indexed expression needs statistics, and autovacuum does not revisit past months.
	_, err := conn.Exec(ctx, "ANALYZE "+ix.Table)
	return err
}

// concurrently builds the index of a table without partitions while others write to it. An
// invalid index is from an attempt that did not finish: it is dropped first.
func (ix Index) concurrently(ctx context.Context, conn *pgx.Conn) error {
	valid, err := ix.valid(ctx, conn)
	if err != nil || (valid != nil && *valid) {
		return err
	}
	if valid != nil {
		if _, err := conn.Exec(ctx, "DROP INDEX CONCURRENTLY "+ix.Name); err != nil {
			return err
		}
	}
	_, err = conn.Exec(ctx, fmt.Sprintf("CREATE INDEX CONCURRENTLY %s ON %s %s", ix.Name, ix.Table, ix.Definition))
	return err
}

// valid is nil when there is no such index.
func (ix Index) valid(ctx context.Context, conn *pgx.Conn) (*bool, error) {
	var valid *bool
	err := conn.QueryRow(ctx, "SELECT (SELECT indisvalid FROM pg_index WHERE indexrelid = to_regclass($1::text))", ix.Name).Scan(&valid)
	return valid, err
}
