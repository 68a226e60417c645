package rest

import (
	"context"
	"log/slog"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// Node gives handlers access to the cluster: consistent reads, writes through the leader, and queries
// to all nodes. All subjects share one Node, so it must hold no cache or setting of a single subject.
type Node struct {
	Cluster Cluster
	Log     *slog.Logger
	// RequestLimit is the time that the node spends on a request, not counting a requested wait.
	RequestLimit time.Duration
	// Draining is closed when the server begins to stop. Requests that wait must then end.
	Draining <-chan struct{}
	// Stale is the function in api.Deps. It may be nil.
	Stale func() bool
}

// Cluster is the part of api.Cluster that several subjects use; see there for the methods.
type Cluster interface {
	State() *fsm.State
	Propose(ctx context.Context, c *fsmpb.Command) (*fsmpb.Result, error)
	ReadIndex(ctx context.Context) (uint64, error)
	AccessIndex(ctx context.Context) (uint64, error)
	WaitApplied(ctx context.Context, index uint64) (*fsm.State, error)
	Gather(ctx context.Context, q *fsmpb.Query) ([]*fsmpb.Answer, map[string]error)
	Report(ctx context.Context) (*fsmpb.ClusterReport, error)
	Removed() string
	NodeID() string
}

// State returns the newest state that this node has applied. It may lag behind the leader's.
func (n *Node) State() *fsm.State { return n.Cluster.State() }

// IsStale reports whether this node knows that it is cut off from the leader, or behind it.
func (n *Node) IsStale() bool { return n.Stale != nil && n.Stale() }
