// Package ddl changes a Postgres schema while others write to it. No statement makes writers wait
// for more than a second at a time. The package has no state, so any goroutine may call it.
package ddl

import (
	"context"
	"errors"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/org/envoy-control-plane/internal/wait"
)

const (
	// LockTimeout is how long a statement, and the writers behind it, wait for its lock. Then the
	// writers have a pause to go on, and the statement tries again.
	LockTimeout = "1s"
	retryPause  = 250 * time.Millisecond
	// maxRetryTime bounds the attempts.
	maxRetryTime = 5 * time.Minute
)

// execLocking runs a statement that needs a lock which conflicts with writers.
func execLocking(ctx context.Context, conn *pgx.Conn, sql string) error {
	return RetryLock(ctx, func() error { return TryLocking(ctx, conn, sql) })
}

// TryLocking runs a statement once, and fails if it does not get its locks within LockTimeout.
func TryLocking(ctx context.Context, conn *pgx.Conn, sql string) error {
	_, err := conn.Exec(ctx, "BEGIN ISOLATION LEVEL READ COMMITTED; SET LOCAL lock_timeout = '"+LockTimeout+"'; "+sql+"; COMMIT")
	if err != nil {
		_, undo := conn.Exec(ctx, "ROLLBACK")
		err = errors.Join(err, undo)
	}
	return err
}

// RetryLock repeats f until it gets its lock.
func RetryLock(ctx context.Context, f func() error) error {
	for end := time.Now().Add(maxRetryTime); ; {
		err := f()
		if !RefusedWith(err, "55P03") || time.Now().After(end) { // lock_not_available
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

// RefusedWith reports whether err is a Postgres error with the given SQLSTATE.
func RefusedWith(err error, code string) bool {
	pg, ok := errors.AsType[*pgconn.PgError](err)
	return ok && pg.Code == code
}
