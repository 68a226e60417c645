package rest

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/wire"
)

// writeSlack is the extra time after the request timeout in which a slow client may read the
// response.
const writeSlack = 30 * time.Second

// SetTimeout sets the call's time limit, from now on. It replaces an earlier one.
func (c *Call) SetTimeout(limit time.Duration) {
	ctx, cancel := context.WithTimeout(c.Request.Context(), limit)
	c.Cancel()
	c.Ctx, c.cancel = c.withCaller(ctx), cancel
	_ = http.NewResponseController(c.Writer).SetWriteDeadline(time.Now().Add(limit + writeSlack)) // only test writers have no deadlines
}

// ClearTimeout removes the call's time limit: a stream limits each of its writes.
func (c *Call) ClearTimeout() {
	ctx, cancel := context.WithCancel(c.Request.Context())
	c.Cancel()
	c.Ctx, c.cancel = c.withCaller(ctx), cancel
	_ = http.NewResponseController(c.Writer).SetWriteDeadline(time.Time{}) // as in SetTimeout
}

// Cancel ends the call's context, and releases its timer.
func (c *Call) Cancel() {
	if c.cancel != nil {
		c.cancel()
	}
}

// ExplainTimeout adds advice to the error of a request whose documents used up its time. If the time
// ends just before the proposal, the cluster reports that as no_leader, although it has a leader.
func (c *Call) ExplainTimeout(err error) error {
	if err == nil || c.Documents == 0 || !errors.Is(c.Ctx.Err(), context.DeadlineExceeded) {
		return err
	}
	if code := problem.From(err).Code; code != wire.CodeTimeout && code != wire.CodeNoLeader {
		return err
	}
	return problem.New(wire.CodeTimeout, "the request timed out on the control plane node, and nothing was stored; "+
		"validating a new document takes about a millisecond, and the request has %d: "+
		"try again, or apply fewer documents at a time", c.Documents)
}
