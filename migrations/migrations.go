package migrations

import (
	"context"
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/org/envoy-control-plane/internal/ddl"
)

//go:embed *.sql
var files embed.FS

// optionalVersion only adds the size limit of proxy metrics, so the archive works without it.
const optionalVersion = 12

// ErrOptional marks a lack of permission for the last migration, if the archive works without it.
var ErrOptional = errors.New("only an optional migration is missing")

// Migration is one numbered step of the schema.
type Migration struct {
	Version int
	Name    string
	SQL     string
	// Checksum is the SHA-256 of the SQL, in hex. Both have LF line endings.
	Checksum string
}

// All returns the migrations in order. Their numbers begin with 1 and have no holes.
func All() ([]Migration, error) { return load(files) }

func load(from fs.FS) ([]Migration, error) {
	names, err := fs.Glob(from, "*.sql") // sorted by name
	if err != nil {
		return nil, err
	}
	all := make([]Migration, 0, len(names))
	for i, file := range names {
		number, name, _ := strings.Cut(strings.TrimSuffix(file, ".sql"), "_")
		if n, err := strconv.Atoi(number); err != nil || n != i+1 {
			return nil, fmt.Errorf("migration %s: expected sequence number %d", file, i+1)
		}
		raw, err := fs.ReadFile(from, file)
		if err != nil {
			return nil, err
		}
		sql := strings.ReplaceAll(string(raw), "\r\n", "\n")
		all = append(all, Migration{Version: i + 1, Name: name, SQL: sql, Checksum: checksum(sql)})
	}
	return all, nil
}

func checksum(sql string) string {
	sum := sha256.Sum256([]byte(sql))
	return hex.EncodeToString(sum[:])
}

// hasChecksum reports whether a stored checksum is that of the migration. Earlier releases stored the
// checksum of the SQL with CRLF if Git had converted their source. Such a row is never rewritten,
// because those nodes may still be running.
func (m Migration) hasChecksum(stored string) bool {
	return stored == m.Checksum || stored == checksum(strings.ReplaceAll(m.SQL, "\n", "\r\n"))
}

// begin opens the transaction of one migration. Only one runs at a time: its lock belongs to the
// transaction, so it also works behind a pooler. Locks of tables have a short timeout, because
// writers wait meanwhile.
const begin = `BEGIN ISOLATION LEVEL READ COMMITTED;
SET LOCAL lock_timeout = '60s';
SET LOCAL statement_timeout = '10min';
SET LOCAL idle_in_transaction_session_timeout = '60s';
SELECT pg_advisory_xact_lock(hashtext('envoy-control-plane/migrations'));
SET LOCAL lock_timeout = '` + ddl.LockTimeout + "'"

const table = `CREATE TABLE IF NOT EXISTS schema_migrations (
    version    integer     PRIMARY KEY,
    name       text        NOT NULL,
    checksum   text        NOT NULL,
    applied_at timestamptz NOT NULL DEFAULT now()
)`

// Apply brings the database to the newest version, each migration in a transaction of its own, and
// returns how many it applied. Several nodes may call it at once. A database of a newer release is no
// error, because nodes of the older release still write to it during an upgrade. If nothing is missing,
// the user of the nodes needs no permission to change the schema. For the owner of the tables, Apply
// also sets the replica identities that a publication requires, and revokes PUBLIC's permission to
// call the functions that run as the owner.
func Apply(ctx context.Context, conn *pgx.Conn) (int, error) {
	all, err := All()
	if err != nil {
		return 0, err
	}
	applied, err := apply(ctx, conn, all)
	if err != nil {
		return applied, err
	}
	if err := restrictFunctions(ctx, conn); err != nil {
		return applied, fmt.Errorf("migrate: restrict the owner's functions: %w", err)
	}
	if err := setReplicaIdentities(ctx, conn); err != nil {
		return applied, fmt.Errorf("migrate: set replica identities: %w", err)
	}
	return applied, nil
}

func apply(ctx context.Context, conn *pgx.Conn, all []Migration) (applied int, err error) {
	done, err := checksums(ctx, conn)
	var next *Migration
	for err == nil {
		if next, err = missing(all, done); next == nil || err != nil {
			break
		}
		var did bool
		if did, err = next.apply(ctx, conn); err != nil {
			break
		}
		if did {
			applied++
		}
		done, err = checksums(ctx, conn)
	}
	if ddl.RefusedWith(err, "42501") { // insufficient_privilege
		err = fmt.Errorf("the database user lacks permission to change the schema; "+
			"run envoy-control-plane migrate as the schema's owner: %w", err)
		if next != nil && next.Version == optionalVersion && len(all) == optionalVersion {
			err = fmt.Errorf("%w: %w", ErrOptional, err)
		}
	}
	if err != nil {
		return applied, fmt.Errorf("migrate: %w", err)
	}
	return applied, nil
}

// missing returns the first migration that has not been applied.
func missing(all []Migration, done map[int]string) (*Migration, error) {
	for i, m := range all {
		switch sum, ok := done[m.Version]; {
		case !ok:
			return &all[i], nil
		case !m.hasChecksum(sum):
			return nil, fmt.Errorf("checksum mismatch: migration %d (%s) in the database differs from the one in this binary",
				m.Version, m.Name)
		}
	}
	return nil, nil
}

// checksums returns the checksums of the applied migrations.
func checksums(ctx context.Context, conn *pgx.Conn) (map[int]string, error) {
	done := map[int]string{}
	var exists bool
	if err := conn.QueryRow(ctx, "SELECT to_regclass('schema_migrations') IS NOT NULL").Scan(&exists); err != nil || !exists {
		return done, err
	}
	if err := checkConflict(ctx, conn); err != nil {
		return nil, err
	}
	rows, err := conn.Query(ctx, "SELECT version, checksum FROM schema_migrations")
	if err != nil {
		return nil, err
	}
	var version int
	var sum string
	_, err = pgx.ForEachRow(rows, []any{&version, &sum}, func() error {
		done[version] = sum
		return nil
	})
	return done, err
}

// checkConflict fails if the existing table schema_migrations is not the archive's. Rails,
// golang-migrate and others use the same name.
func checkConflict(ctx context.Context, conn *pgx.Conn) error {
	var schema string
	var ours bool
	err := conn.QueryRow(ctx, `SELECT relnamespace::regnamespace::text,
		ARRAY(SELECT attname::text FROM pg_attribute WHERE attrelid = c.oid) @> '{version,name,checksum,applied_at}'
		FROM pg_class c WHERE oid = to_regclass('schema_migrations')`).Scan(&schema, &ours)
	if err != nil || ours {
		return err
	}
	return fmt.Errorf("the table %s.schema_migrations belongs to another program, so nothing was changed; "+
		"give the archive its own database, or its own schema: run CREATE SCHEMA ecp, and set search_path=ecp "+
		"in the database URLs or, behind a pooler, with ALTER ROLE", schema)
}

// apply applies a migration unless another node has, and reports whether it did.
func (m Migration) apply(ctx context.Context, conn *pgx.Conn) (did bool, err error) {
	sql, indexes, err := m.split(ctx, conn)
	if err != nil {
		return false, err
	}
	if len(indexes) > 0 {
		if err := ddl.BuildIndexes(ctx, conn, indexes); err != nil {
			return false, fmt.Errorf("version %d (%s): %w", m.Version, m.Name, err)
		}
	}
	err = ddl.RetryLock(ctx, func() error {
		did, err = m.step(ctx, conn, sql)
		return err
	})
	return did, err
}

// step is a migration's transaction.
func (m Migration) step(ctx context.Context, conn *pgx.Conn, sql string) (did bool, err error) {
	tx, err := conn.BeginTx(ctx, pgx.TxOptions{BeginQuery: begin})
	if err != nil {
		return false, err
	}
	defer func() {
		if closed := tx.Rollback(ctx); !errors.Is(closed, pgx.ErrTxClosed) {
			err = errors.Join(err, closed)
		}
	}()
	if _, err := tx.Exec(ctx, table); err != nil {
		return false, err
	}
	tag, err := tx.Exec(ctx, "INSERT INTO schema_migrations (version, name, checksum) VALUES ($1, $2, $3) ON CONFLICT DO NOTHING",
		m.Version, m.Name, m.Checksum)
	if err != nil || tag.RowsAffected() == 0 {
		return false, err
	}
	if _, err := tx.Exec(ctx, sql); err != nil {
		return false, fmt.Errorf("version %d (%s): %w", m.Version, m.Name, err)
	}
	return true, tx.Commit(ctx)
}
