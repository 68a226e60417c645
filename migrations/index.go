package migrations

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/org/envoy-control-plane/internal/wait"
)

// index is a statement of a migration, CREATE INDEX name ON table definition.
type index struct{ name, table, definition string }

var createIndex = regexp.MustCompile(`(?ms)^CREATE INDEX (\w+) ON (\w+)\s*(.*?);\s*?$`)

// split separates the indexes on existing tables from a migration's SQL.
func (m Migration) split(ctx context.Context, conn *pgx.Conn) (sql string, indexes []index, err error) {
	sql = createIndex.ReplaceAllStringFunc(m.SQL, func(statement string) string {
		match := createIndex.FindStringSubmatch(statement)
		ix := index{name: match[1], table: match[2], definition: match[3]}
		var exists bool
		if err == nil {
			err = conn.QueryRow(ctx, "SELECT to_regclass($1::text) IS NOT NULL", ix.table).Scan(&exists)
		}
		if !exists {
			return statement
		}
		indexes = append(indexes, ix)
		return ""
	})
	return sql, indexes, err
}

// buildIndexes builds indexes while others write to the tables. It continues what an earlier
// attempt has left.
func buildIndexes(ctx context.Context, conn *pgx.Conn, indexes []index) error {
	release, err := lockBuild(ctx, conn)
	if err != nil {
		return err
	}
	defer release()
	for _, ix := range indexes {
		if err := ix.build(ctx, conn); err != nil {
			return fmt.Errorf("index %s: %w", ix.name, err)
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
func (ix index) build(ctx context.Context, conn *pgx.Conn) error {
	var partitioned bool
	err := conn.QueryRow(ctx, "SELECT relkind = 'p' FROM pg_class WHERE oid = $1::text::regclass", ix.table).Scan(&partitioned)
	if err != nil {
		return err
	}
	if !partitioned {
		return ix.concurrently(ctx, conn)
	}
	if err := execLocking(ctx, conn, fmt.Sprintf("CREATE INDEX IF NOT EXISTS %s ON ONLY %s %s", ix.name, ix.table, ix.definition)); err != nil {
		return err
	}
	rows, err := conn.Query(ctx, `SELECT c.relname::text FROM pg_inherits i JOIN pg_class c ON c.oid = i.inhrelid
		WHERE i.inhparent = $1::text::regclass AND NOT EXISTS (
			SELECT FROM pg_inherits a JOIN pg_index x ON x.indexrelid = a.inhrelid
			WHERE a.inhparent = $2::text::regclass AND x.indrelid = c.oid) ORDER BY 1`, ix.table, ix.name)
	if err != nil {
		return err
	}
	partitions, err := pgx.CollectRows(rows, pgx.RowTo[string])
	if err != nil {
		return err
	}
	for _, partition := range partitions {
		part := index{ix.name + strings.TrimPrefix(partition, ix.table), partition, ix.definition}
		if err := part.concurrently(ctx, conn); err != nil {
			return err
		}
		if err := execLocking(ctx, conn, fmt.Sprintf("ALTER INDEX %s ATTACH PARTITION %s", ix.name, part.name)); err != nil {
			return err
		}
	}
	return ix.check(ctx, conn)
}

// concurrently builds the index of a table without partitions while others write to it. An
// invalid index is from an attempt that did not finish: it is dropped first.
func (ix index) concurrently(ctx context.Context, conn *pgx.Conn) error {
	valid, err := ix.valid(ctx, conn)
	if err != nil || (valid != nil && *valid) {
		return err
	}
	if valid != nil {
		if _, err := conn.Exec(ctx, "DROP INDEX CONCURRENTLY "+ix.name); err != nil {
			return err
		}
	}
	_, err = conn.Exec(ctx, fmt.Sprintf("CREATE INDEX CONCURRENTLY %s ON %s %s", ix.name, ix.table, ix.definition))
	return err
}

func (ix index) check(ctx context.Context, conn *pgx.Conn) error {
	valid, err := ix.valid(ctx, conn)
	if err == nil && (valid == nil || !*valid) {
		err = errors.New("the index is missing from some partitions")
	}
	return err
}

// valid is nil when there is no such index.
func (ix index) valid(ctx context.Context, conn *pgx.Conn) (*bool, error) {
	var valid *bool
	err := conn.QueryRow(ctx, "SELECT (SELECT indisvalid FROM pg_index WHERE indexrelid = to_regclass($1::text))", ix.name).Scan(&valid)
	return valid, err
}

const (
	// lockTimeout is how long a statement, and the writers behind it, wait for its lock. Then the
	// writers have a pause to go on, and the statement tries again.
	lockTimeout = "1s"
	retryPause  = 250 * time.Millisecond
	// maxRetryTime bounds the attempts.
	maxRetryTime = 5 * time.Minute
)

// execLocking runs a statement that needs a lock which conflicts with writers.
func execLocking(ctx context.Context, conn *pgx.Conn, sql string) error {
	return retryLock(ctx, func() error { return tryLocking(ctx, conn, sql) })
}

// tryLocking is a single attempt of execLocking.
func tryLocking(ctx context.Context, conn *pgx.Conn, sql string) error {
	_, err := conn.Exec(ctx, "BEGIN ISOLATION LEVEL READ COMMITTED; SET LOCAL lock_timeout = '"+lockTimeout+"'; "+sql+"; COMMIT")
	if err != nil {
		_, undo := conn.Exec(ctx, "ROLLBACK")
		err = errors.Join(err, undo)
	}
	return err
}

// retryLock repeats f until it gets its lock.
func retryLock(ctx context.Context, f func() error) error {
	for end := time.Now().Add(maxRetryTime); ; {
		err := f()
		if !refusedWith(err, "55P03") || time.Now().After(end) { // lock_not_available
			return err
		}
		if err := pause(ctx); err != nil {
			return err
		}
	}
}

func pause(ctx context.Context) error {
	wait.Sleep(ctx, retryPause)
	return ctx.Err()
}

func refusedWith(err error, code string) bool {
	pg, ok := errors.AsType[*pgconn.PgError](err)
	return ok && pg.Code == code
}
