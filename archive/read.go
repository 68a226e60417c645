package archive

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/org/envoy-control-plane/archive/internal/readpool"
	"github.com/org/envoy-control-plane/fsm"
)

// plannerSettings make Postgres plan for the actual values, so that it chooses the index of the
// rarest filter and opens only the partitions that it needs.
const plannerSettings = `
SET LOCAL plan_cache_mode = force_custom_plan;
SET LOCAL jit = off;
SET LOCAL max_parallel_workers_per_gather = 0`

// beginLookup opens a transaction for reads that need no common snapshot. Without it they would use
// the default isolation, and a standby refuses SERIALIZABLE.
const beginLookup = `BEGIN ISOLATION LEVEL READ COMMITTED READ ONLY;
SET LOCAL idle_in_transaction_session_timeout = '30s'`

// beginPage opens a transaction that reads a page in the order of an index. If Postgres expected
// few matches, as it does while a filter's index is missing, it would read and sort them all.
const beginPage = beginLookup + "; SET LOCAL enable_sort = off;" + plannerSettings

// onPool runs f in a transaction on the read URL; see onConnection.
func (a *Archive) onPool(ctx context.Context, beginQuery string, f func(context.Context, pgx.Tx) error) error {
	return a.onConnection(ctx, func(ctx context.Context, conn *pgx.Conn) error {
		return pgx.BeginTxFunc(ctx, conn, pgx.TxOptions{BeginQuery: beginQuery}, func(tx pgx.Tx) error { return f(ctx, tx) })
	})
}

// onConnection runs f on the read URL, within Timeout, and ends the transaction that f has left open.
// Every error becomes a refusal. If the connection is lost, f runs again, so it must discard the results
// of an earlier call.
func (a *Archive) onConnection(ctx context.Context, f readpool.Query) error {
	a.mu.Lock()
	pool := a.pool
	a.mu.Unlock()
	if pool == nil {
		return fsm.Refusal(fsm.CodeUnavailable, "the archive has not started")
	}
	ctx, cancel := context.WithTimeout(ctx, a.cfg.Timeout)
	defer cancel()
	err := pool.Read(ctx, func(ctx context.Context, conn *pgx.Conn) error {
		err := f(ctx, conn)
		if conn.PgConn().TxStatus() != noTransaction {
			// It has only read, so a failure changes no result. The pool then discards the connection.
			_, _ = conn.Exec(ctx, "COMMIT")
		}
		return err
	})
	if err == nil || fsm.CodeOf(err) != "" {
		return err
	}
	pg, fromServer := errors.AsType[*pgconn.PgError](err)
	if fromServer && strings.HasPrefix(pg.Code, "22") { // data exception
		return fsm.Refusal(fsm.CodeInvalid, "the query or its cursor contains an invalid value: %s", pg.Message)
	}
	statementTimeout := fromServer && pg.Code == "57014" // query_canceled
	if statementTimeout || errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return timeoutError{fmt.Errorf("%w: %w", fsm.Refusal(fsm.CodeUnavailable, timeoutDetail), err)}
	}
	return fmt.Errorf("%w: %w", fsm.Refusal(fsm.CodeUnavailable, "the archive database is unavailable"), err)
}

// noTransaction is the status of an idle connection in the Postgres protocol.
const noTransaction = 'I'

const timeoutDetail = "the archive query timed out; select a shorter time range, or try again later"

// timeoutError marks the error of a query that took too long.
type timeoutError struct{ error }

func (e timeoutError) Unwrap() error { return e.error }

// TimeoutDetail returns the message for clients. The API recognizes a timeout by this method.
func (timeoutError) TimeoutDetail() string { return timeoutDetail }
