package readpool

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// Batch is a list of statements that take one round trip together.
//
// Unlike a pgx.Batch, it prepares nothing. That would take another round trip, and would precede the
// batch's BEGIN, which fails on a standby whose default isolation is SERIALIZABLE.
type Batch struct {
	statements []statement
}

type statement struct {
	sql  string
	args []any
	// read is nil if the result does not matter.
	read func(pgx.Rows) error
}

// Exec adds statements without parameters. They are separated by semicolons, and contain no other.
func (b *Batch) Exec(script string) {
	for sql := range strings.SplitSeq(script, ";") {
		b.statements = append(b.statements, statement{sql: sql})
	}
}

// Query adds a query, and the function that reads its rows.
func (b *Batch) Query(sql string, args []any, read func(pgx.Rows) error) {
	b.statements = append(b.statements, statement{sql: sql, args: args, read: read})
}

// QueryRow adds a query that has at most one row, and the targets for its columns.
func (b *Batch) QueryRow(sql string, args []any, targets ...any) {
	b.Query(sql, args, func(rows pgx.Rows) error {
		_, err := pgx.ForEachRow(rows, targets, func() error { return nil })
		return err
	})
}

// Send runs the statements, and reads their results in order. It stops at the first error.
func (b *Batch) Send(ctx context.Context, conn *pgx.Conn) error {
	var batch pgconn.Batch
	var params pgx.ExtendedQueryBuilder
	for _, s := range b.statements {
		if err := params.Build(conn.TypeMap(), nil, s.args); err != nil {
			return fmt.Errorf("encode the parameters of a query: %w", err)
		}
		batch.ExecParams(s.sql, params.ParamValues, nil, params.ParamFormats, nil)
	}
	results := conn.PgConn().ExecBatch(ctx, &batch)
	err := b.readResults(conn, results)
	if closeErr := results.Close(); closeErr != nil {
		return closeErr
	}
	return err
}

func (b *Batch) readResults(conn *pgx.Conn, results *pgconn.MultiResultReader) error {
	for _, s := range b.statements {
		if !results.NextResult() {
			return errors.New("a statement has no result")
		}
		rows := pgx.RowsFromResultReader(conn.TypeMap(), results.ResultReader())
		var err error
		if s.read != nil {
			err = s.read(rows)
		}
		rows.Close()
		if err != nil {
			return err
		}
	}
	return nil
}
