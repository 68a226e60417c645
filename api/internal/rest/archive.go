package rest

import (
	"context"
	"errors"
	"time"

	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
)

// ArchiveError returns the problem for an error of the archive. The details of its failures go only
// to the log.
func (n *Node) ArchiveError(c *Call, err error) error { return n.ArchiveErrorFor(c.Ctx, c.ID, err) }

// queryTimeout is the archive's error for a query that took too long.
type queryTimeout interface {
	error
	// TimeoutDetail returns a message for the client, without details of the database.
	TimeoutDetail() string
}

// ArchiveErrorFor is like [Node.ArchiveError] for work that has no call, or outlives its context.
func (n *Node) ArchiveErrorFor(ctx context.Context, requestID string, err error) error {
	if code := fsm.CodeOf(err); code != "" && code != fsm.CodeUnavailable || ctx.Err() != nil {
		return err
	}
	n.Log.Warn("archive query failed", "request_id", requestID, "error", err)
	if timeout, ok := errors.AsType[queryTimeout](err); ok {
		return problem.New(wire.CodeArchiveUnavailable, "%s", timeout.TimeoutDetail())
	}
	return problem.New(wire.CodeArchiveUnavailable, "the archive database is unavailable")
}

// ArchiveEnd reports whether this node is cut off, and if so, returns the exclusive end of the period
// that a call may read from the archive.
//
// Other nodes keep filling the archive, and the caller may have been revoked meanwhile. So unless the
// leader confirms this node's state, the period ends with that state. Without authentication, there is
// nothing to protect.
func (n *Node) ArchiveEnd(c *Call) (end time.Time, isCutOff bool) {
	if c.caller == nil {
		return time.Time{}, false
	}
	if !n.IsStale() {
		ctx, cancel := context.WithTimeout(c.Ctx, MaxAccessWait)
		defer cancel()
		if _, err := n.ConfirmedState(ctx); err == nil {
			return time.Time{}, false
		}
	}
	c.Writer.Header().Set(wire.HeaderStale, "true")
	return Time(n.State().Stamp()).Truncate(time.Microsecond).Add(time.Microsecond), true // Postgres stores microseconds
}
