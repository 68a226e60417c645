package rest

import (
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// Recall returns the result of the request's first attempt, or nil if this is the first. raw is as for
// [Node.Propose]. A write calls it before any step that its Idempotency-Key does not cover.
func (c *Call) Recall(st *fsm.State, raw []byte) (*fsmpb.Result, error) {
	key, err := c.IdempotencyKey(raw)
	if dry, _ := c.QueryBool("dry_run"); err != nil || key == nil || dry {
		return nil, err
	}
	return c.ReplayOr(st, key, nil)
}

// ReplayOrRefuse ends a write that the current state does not allow. A repeated request may have caused
// that state itself, so it gets the body for its first result instead of the refusal.
func (n *Node) ReplayOrRefuse(c *Call, raw []byte, refusal error, body func(first *fsmpb.Result) any) (*Response, error) {
	first, err := c.Recall(n.State(), raw) // the check that refused has brought this node up to date
	if err != nil {
		return nil, err
	}
	if first == nil {
		return nil, refusal
	}
	return &Response{Status: WriteStatus(first), Body: body(first)}, nil
}

// RecordKey stores the Idempotency-Key of a write to a tenant that has found nothing to change. Otherwise,
// a retry would act on a later state. The result is nil without a key, and may be that of a concurrent
// attempt.
func (n *Node) RecordKey(c *Call, raw []byte) (*fsmpb.Result, error) {
	key, err := c.IdempotencyKey(raw)
	if key == nil {
		return nil, err
	}
	empty := &fsmpb.Command_Batch{Batch: &fsmpb.Batch{Tenant: c.Param("tenant")}}
	return n.ProposeWithoutKey(c, &fsmpb.Command{Op: empty, Idempotency: key})
}

// ReplayOr returns the original result of a repeated request, which need not be valid for the
// current state. For a new request it returns refusal.
func (c *Call) ReplayOr(st *fsm.State, key *fsmpb.IdempotencyKey, refusal error) (*fsmpb.Result, error) {
	r := c.probeKey(st, c.Param("tenant"), key)
	// The results of some of a tenant's commands, such as those for agents, are stored without the tenant.
	if outside := c.probeKey(st, "", key); outside.GetReplayed() {
		r = outside
	}
	if r.GetReplayed() {
		c.Index, c.Replayed = r.GetIndex(), true
	} else if fsm.Code(r.GetCode()) != fsm.CodeIdempotencyMismatch {
		return nil, refusal
	}
	return r, fsm.ResultError(r)
}

// probeKey simulates a harmless command with a key. Apply returns the stored result, if there is one.
func (c *Call) probeKey(st *fsm.State, tenant string, key *fsmpb.IdempotencyKey) *fsmpb.Result {
	probe := &fsmpb.Command{
		By: c.Principal.Shown(), Idempotency: key,
		Op: &fsmpb.Command_ChangeFleet{ChangeFleet: &fsmpb.ChangeFleet{Tenant: tenant}},
	}
	_, results, _ := st.Apply(st.Index()+1, &fsmpb.Entry{Stamp: st.Stamp(), Commands: []*fsmpb.Command{probe}})
	return results[0]
}
