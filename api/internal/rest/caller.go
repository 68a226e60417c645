package rest

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/recheck"
)

// A caller is checked in a state that is at least as new as what the request reads or changes. The
// node's state may be old when a request arrives, so the check is repeated:
//
//   - before a command is sent, and again if the leader knows a newer change of access;
//   - whenever the request has waited for a newer state, as in [Node.ConfirmedState];
//   - before an action that needs no command, with [Node.ConfirmCaller] and [Call.BeginAction];
//   - before the response is sent.

// MaxAccessWait is how long a request waits for this node to learn what it needs to check the caller.
const MaxAccessWait = 2 * time.Second

// callerCheck repeats the check of a call's caller. Copies of the call share it.
type callerCheck struct {
	check recheck.Func
	// hasActed is set once the request may have changed something. It is then not checked any more: it
	// may have revoked its own credential, and stopping halfway would do more harm than finishing.
	hasActed atomic.Bool
}

// RecheckWith sets the function that checks the caller in the node's current state.
func (c *Call) RecheckWith(check recheck.Func) {
	c.caller = &callerCheck{check: check}
	c.Ctx = c.withCaller(c.Ctx)
}

// withCaller returns a context that passes the check on to whatever waits for a newer state.
func (c *Call) withCaller(ctx context.Context) context.Context {
	caller := c.caller
	if caller == nil {
		return ctx
	}
	return recheck.With(ctx, func() (uint64, error) {
		if caller.hasActed.Load() {
			return recheck.Settled, nil
		}
		return caller.check()
	})
}

// noteActed ends the checks of the caller.
func (c *Call) noteActed() {
	if c.caller != nil {
		c.caller.hasActed.Store(true)
	}
}

// CheckCaller fails if the caller has lost its credential or a role in the node's current state.
func (c *Call) CheckCaller() error { return checkCaller(c.Ctx) }

// checkCaller is like [Call.CheckCaller], for a context that derives from that of a call.
func checkCaller(ctx context.Context) error {
	_, err := recheck.Run(ctx)
	if denial, ok := errors.AsType[recheck.Denial](err); ok {
		return denial.Err
	}
	return err
}

// BeginAction checks the caller for the last time, and sets [Call.Action].
func (c *Call) BeginAction(object string) error {
	if err := c.CheckCaller(); err != nil {
		return err
	}
	c.noteActed()
	c.Action = object
	return nil
}

// Quorum says whether a request needs a quorum to confirm its caller.
type Quorum int

const (
	// QuorumRequired is for requests that cannot succeed without a leader anyway.
	QuorumRequired Quorum = iota
	// QuorumOptional is for requests that operators need during an outage. Without a leader, the node's
	// own state decides.
	QuorumOptional
)

// ConfirmCaller checks the caller in a state with every acknowledged change of access. A handler must
// call it before any side effect, unless it has a state from [Node.ConfirmedState] or the effect is a
// command.
func (n *Node) ConfirmCaller(c *Call, quorum Quorum) error {
	if c.caller == nil {
		return nil
	}
	if err := n.ConfirmAccess(c.Ctx, quorum); err != nil {
		return err
	}
	return c.CheckCaller()
}

// ConfirmAccess waits until this node has every change of access that was acknowledged before the call.
func (n *Node) ConfirmAccess(ctx context.Context, quorum Quorum) error {
	index, err := n.Cluster.AccessIndex(ctx)
	if err != nil {
		if quorum == QuorumOptional {
			return nil
		}
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, MaxAccessWait)
	defer cancel()
	if _, err := n.Cluster.WaitApplied(ctx, index); err != nil {
		return problem.New(wire.CodeUnavailable,
			"this node has not applied the latest change of access yet; nothing was done, so try again or use another node")
	}
	return nil
}
