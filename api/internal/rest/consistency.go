package rest

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
)

// maxIndexWait limits the wait for min_index. An index that takes longer is probably wrong.
const maxIndexWait = 10 * time.Second

// Reader builds the response body for a read from one state.
type Reader func(c *Call, st *fsm.State) (any, error)

// Read turns a reader into a handler, and gives it a state with the requested consistency. Before
// responding with 404 or 409, the handler gets a read index from the leader and tries again,
// because this node may lag behind the one that accepted a write.
func (n *Node) Read(reader Reader) Handler {
	return func(c *Call) (*Response, error) {
		st, confirmed, err := n.StateFor(c)
		if err != nil {
			return nil, err
		}
		c.RecordState(st)
		body, err := reader(c, st)
		if err == nil || confirmed || !dependsOnState(err) {
			return NewResponse(body), err
		}
		fresh, cannot := n.ConfirmedState(c.Ctx)
		if cannot != nil {
			return nil, cannot
		}
		if fresh.Index() == st.Index() {
			return nil, err
		}
		c.RecordState(fresh)
		body, err = reader(c, fresh)
		return NewResponse(body), err
	}
}

// NewResponse wraps a body in a Response. Pages of lists are already encoded as JSON.
func NewResponse(body any) *Response {
	if page, ok := body.(json.RawMessage); ok {
		return &Response{Raw: page}
	}
	return &Response{Body: body}
}

// StateFor returns a state with the requested consistency, and reports whether a quorum has
// confirmed that it is at least as recent as the request.
func (n *Node) StateFor(c *Call) (*fsm.State, bool, error) {
	if reason := n.Cluster.Removed(); reason != "" {
		return nil, false, problem.New(wire.CodeUnavailable, "%s; try another node", reason) // a removed node no longer receives updates
	}
	if err := n.sameEpoch(c); err != nil {
		return nil, false, err
	}
	switch c.Query.Get("consistency") {
	case "strong":
		st, err := n.ConfirmedState(c.Ctx)
		return st, true, err
	case "", "local":
	default:
		return nil, false, problem.InvalidParameter("consistency", "must be \"local\" or \"strong\"")
	}
	index, err := c.QueryUint("min_index")
	if err != nil {
		return nil, false, err
	}
	st, err := n.WaitForIndex(c.Ctx, index)
	return st, false, err
}

// WaitForIndex waits until this node has applied a log index, and returns the state.
func (n *Node) WaitForIndex(ctx context.Context, index uint64) (*fsm.State, error) {
	st := n.State()
	if st.Index() >= index {
		return st, nil
	}
	ctx, cancel := context.WithTimeout(ctx, maxIndexWait)
	defer cancel()
	st, err := n.Cluster.WaitApplied(ctx, index)
	if errors.Is(err, context.DeadlineExceeded) {
		return nil, problem.New(wire.CodeTimeout, "timed out waiting for Raft log index %d; this node is at index %d",
			index, n.State().Index())
	}
	return st, err
}

// sameEpoch rejects a read for an epoch other than the current one, because a restore or a recovery
// may have undone changes that the client has seen. It first makes sure that this node is not
// lagging behind a restore. Writes are not checked; they use expect_revision instead.
func (n *Node) sameEpoch(c *Call) error {
	want := c.Request.Header.Get(wire.HeaderEpoch)
	if want == "" || want == n.State().Identity().GetEpoch() {
		return nil
	}
	st, err := n.ConfirmedState(c.Ctx)
	if err != nil {
		return err
	}
	c.RecordState(st)
	if c.Epoch == want {
		return nil
	}
	return problem.New(wire.CodeEpochChanged, "the request is for epoch %q, but a restore or recovery started epoch %q: "+
		"indexes are not comparable across epochs; retry without the old epoch and index", want, c.Epoch)
}

// ConfirmedState returns a state that includes every write acknowledged before the call. With the context
// of a [Call], it fails if the caller has lost a permission in that state.
func (n *Node) ConfirmedState(ctx context.Context) (*fsm.State, error) {
	return n.ConfirmedStateAt(ctx, 0)
}

// ConfirmedStateAt is like [Node.ConfirmedState], but asks the leader only if readIndex is 0.
func (n *Node) ConfirmedStateAt(ctx context.Context, readIndex uint64) (_ *fsm.State, err error) {
	if readIndex == 0 {
		if readIndex, err = n.Cluster.ReadIndex(ctx); err != nil {
			return nil, err
		}
	}
	st, err := n.Cluster.WaitApplied(ctx, readIndex)
	if err != nil {
		return nil, err
	}
	return st, checkCaller(ctx)
}

// dependsOnState reports whether an error may be wrong because this node lags.
func dependsOnState(err error) bool {
	status := problem.From(err).Status
	return status == 404 || status == 409
}
