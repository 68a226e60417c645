package api

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
)

// maxIndexWait limits the wait for min_index. An index that takes longer is probably wrong.
const maxIndexWait = 10 * time.Second

// reader builds the response body for a read from one state.
type reader func(s *Server, c *call, st *fsm.State) (any, error)

// read turns a reader into a handler, and gives it a state with the requested consistency. Before
// responding with 404 or 409, the handler gets a read index from the leader and tries again,
// because this node may lag behind the one that accepted a write.
func read(answerFrom reader) handler {
	return func(s *Server, c *call) (*answer, error) {
		st, confirmed, err := s.stateFor(c)
		if err != nil {
			return nil, err
		}
		c.reflect(st)
		body, err := answerFrom(s, c, st)
		if err == nil || confirmed || !dependsOnState(err) {
			return answerOf(body), err
		}
		fresh, cannot := s.confirmed(c.ctx)
		if cannot != nil {
			return nil, cannot
		}
		if fresh.Index() == st.Index() {
			return nil, err
		}
		c.reflect(fresh)
		body, err = answerFrom(s, c, fresh)
		return answerOf(body), err
	}
}

// answerOf wraps a body in a response. Pages of lists are already encoded as JSON.
func answerOf(body any) *answer {
	if page, ok := body.(json.RawMessage); ok {
		return &answer{raw: page}
	}
	return &answer{body: body}
}

// stateFor returns a state with the requested consistency, and reports whether a quorum has
// confirmed that it is at least as recent as the request.
func (s *Server) stateFor(c *call) (*fsm.State, bool, error) {
	if reason := s.deps.Cluster.Removed(); reason != "" {
		return nil, false, refuse(wire.CodeUnavailable, "%s; try another node", reason) // a removed node no longer receives updates
	}
	if err := s.sameEpoch(c); err != nil {
		return nil, false, err
	}
	switch c.query.Get("consistency") {
	case "strong":
		st, err := s.confirmed(c.ctx)
		return st, true, err
	case "", "local":
	default:
		return nil, false, refuseParameter("consistency", "must be \"local\" or \"strong\"")
	}
	index, err := c.number("min_index")
	if err != nil {
		return nil, false, err
	}
	st, err := s.reached(c.ctx, index)
	return st, false, err
}

// reached waits until this node has applied a log index, and returns the state.
func (s *Server) reached(ctx context.Context, index uint64) (*fsm.State, error) {
	st := s.deps.Cluster.State()
	if st.Index() >= index {
		return st, nil
	}
	ctx, cancel := context.WithTimeout(ctx, maxIndexWait)
	defer cancel()
	st, err := s.deps.Cluster.WaitApplied(ctx, index)
	if errors.Is(err, context.DeadlineExceeded) {
		return nil, refuse(wire.CodeTimeout, "timed out waiting for Raft log index %d; this node is at index %d",
			index, s.deps.Cluster.State().Index())
	}
	return st, err
}

// sameEpoch rejects a read for an epoch other than the current one, because a restore or a recovery
// may have undone changes that the client has seen. It first makes sure that this node is not
// lagging behind a restore. Writes are not checked; they use expect_revision instead.
func (s *Server) sameEpoch(c *call) error {
	want := c.r.Header.Get(wire.HeaderEpoch)
	if want == "" || want == s.deps.Cluster.State().Identity().GetEpoch() {
		return nil
	}
	st, err := s.confirmed(c.ctx)
	if err != nil {
		return err
	}
	c.reflect(st)
	if c.epoch == want {
		return nil
	}
	return refuse(wire.CodeEpochChanged, "the request is for epoch %q, but a restore or recovery started epoch %q: "+
		"indexes are not comparable across epochs; retry without the old epoch and index", want, c.epoch)
}

// confirmed returns a state that includes every write acknowledged before the call.
func (s *Server) confirmed(ctx context.Context) (*fsm.State, error) {
	index, err := s.deps.Cluster.ReadIndex(ctx)
	if err != nil {
		return nil, err
	}
	return s.deps.Cluster.WaitApplied(ctx, index)
}
