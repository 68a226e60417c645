package divergence

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// Cluster is the node of the archive's writer.
type Cluster interface {
	// State is the newest locally applied state.
	State() *fsm.State
	// Propose commits a command. On the leader, it returns after the command has been applied.
	Propose(ctx context.Context, c *fsmpb.Command) (*fsmpb.Result, error)
	// IsLeader and Term tell whether this node leads, and in which Raft term.
	IsLeader() bool
	Term() uint64
}

// Writer is a leader that wants to claim the cursor of an epoch.
type Writer struct {
	Epoch string
	Term  uint64
	// Marks reads the epoch's stored events.
	Marks Marks
}

// Ahead reports whether the archive has a term or an event that the writer's state does not have.
// That does not prove a revert: a leader that was just replaced sees the same.
func (w Writer) Ahead(ctx context.Context, st *fsm.State, c Cursor) (bool, error) {
	if c.Term > w.Term || c.Seq > st.Seq() {
		return true, nil
	}
	found, err := Compare(ctx, st, c, w.Marks)
	return found.Diverged, err
}

// ErrUnconfirmed means that the writer's view was outdated, or that no quorum confirmed it. The
// writer should start again if its node still leads.
var ErrUnconfirmed = errors.New("the archive is ahead of this node, which may no longer be the leader")

// Resolve starts a new epoch if the archive is ahead of the whole cluster, and returns the command
// that did so. The cursor must have been read before the call.
func (w Writer) Resolve(ctx context.Context, cluster Cluster, c Cursor) (*fsmpb.RecordRevert, error) {
	st, err := w.confirm(ctx, cluster)
	if err != nil {
		return nil, err
	}
	found, err := Compare(ctx, st, c, w.Marks)
	if err != nil {
		return nil, err
	}
	ahead := c.Term > w.Term || c.Seq > st.Seq()
	if !ahead && !found.Diverged {
		return nil, ErrUnconfirmed
	}
	revert := &fsmpb.RecordRevert{
		Epoch: w.Epoch, NewEpoch: newEpoch(), SharedSeq: found.Shared, LostEvents: c.Seq - found.Shared,
	}
	if err := propose(ctx, cluster, &fsmpb.Command{Op: &fsmpb.Command_RecordRevert{RecordRevert: revert}}); err != nil {
		return nil, fmt.Errorf("the nodes' data was reverted to an earlier copy, or a clone uses this database, "+
			"but a new epoch could not be started: %w", err)
	}
	return revert, nil
}

// confirm returns a state that has every event committed before the call. If a command commits and
// the node still leads in the writer's term, then no later term had a leader when the call began.
// The command acknowledges no event, so it changes nothing.
func (w Writer) confirm(ctx context.Context, cluster Cluster) (*fsm.State, error) {
	nothing := &fsmpb.AckArchived{Epoch: w.Epoch}
	if err := propose(ctx, cluster, &fsmpb.Command{Op: &fsmpb.Command_AckArchived{AckArchived: nothing}}); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnconfirmed, err)
	}
	st := cluster.State()
	leads := cluster.IsLeader() && cluster.Term() == w.Term
	if !leads || st.Identity().GetEpoch() != w.Epoch {
		return nil, ErrUnconfirmed
	}
	return st, nil
}

func propose(ctx context.Context, cluster Cluster, c *fsmpb.Command) error {
	c.By = "archive"
	r, err := cluster.Propose(ctx, c)
	if err != nil {
		return err
	}
	return fsm.ResultError(r)
}

// newEpoch is random, because the same copy may be put back again.
func newEpoch() string {
	var id [8]byte
	_, _ = rand.Read(id[:]) // never fails
	return hex.EncodeToString(id[:])
}
