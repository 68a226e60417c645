package node

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// reaper keeps the state within bounds: it removes outdated records of proxies from the state. It runs on the leader. It
// ends the streams of nodes that are gone, because a node that has died cannot report
// this itself, and forgets proxies that have been disconnected for long.
type reaper struct {
	log     *slog.Logger
	cluster interface {
		State() *fsm.State
		IsLeader() bool
		NodeID() string
		LeaderID() string
		Report(ctx context.Context) (*fsmpb.ClusterReport, error)
		Propose(ctx context.Context, c *fsmpb.Command) (*fsmpb.Result, error)
	}
	every     time.Duration // time between two checks
	grace     time.Duration // after which a node that does not answer is gone
	retention time.Duration // after which a disconnected proxy is forgotten; 0: never

	// followedAt is when this node last had another leader, which would have dropped any node that was lost
	// much earlier. After a restart, it is this node's own last sign of life. reachedAt is when this node,
	// as the leader, last reached each node with streams. Both are in nanoseconds since the Unix epoch.
	followedAt int64
	reachedAt  map[string]int64

	mu          sync.Mutex
	unreachable map[string]time.Time // since when, by member
}

// Run checks until the context ends.
func (r *reaper) Run(ctx context.Context) error {
	since := map[string]time.Time{}
	tick := time.NewTicker(r.every)
	defer tick.Stop()
	// A node can follow a leader and replace it between two checks, and must not keep an older time then.
	follow := time.NewTicker(followInterval)
	defer follow.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case now := <-follow.C:
			r.noteLeader(now)
		case now := <-tick.C:
			if !r.cluster.IsLeader() {
				clear(since)
				r.noteUnreachable(nil, now)
				continue
			}
			r.dropLostNodes(ctx, now, since)
			r.forget(ctx, now)
		}
	}
}

// followInterval is shorter than the time for which a follower still names a leader that has died.
const followInterval = 200 * time.Millisecond

// noteLeader updates followedAt.
func (r *reaper) noteLeader(now time.Time) {
	if leader := r.cluster.LeaderID(); leader != "" && leader != r.cluster.NodeID() {
		r.followedAt = now.UnixNano()
	}
}

// dropLostNodes ends the streams of nodes that are gone. since has the time at which
// each node stopped answering.
func (r *reaper) dropLostNodes(ctx context.Context, now time.Time, since map[string]time.Time) {
	report, err := r.cluster.Report(ctx)
	if err != nil {
		r.log.Debug("cannot check which nodes are reachable", "error", err)
		return
	}
	r.noteUnreachable(report.Nodes, now)
	answers := map[string]bool{}
	for _, n := range report.Nodes {
		answers[n.Id] = n.Reachable
	}
	reachedBefore := r.reachedAt
	r.reachedAt = map[string]int64{}
	for node, start := range streamNodes(r.cluster.State()) {
		if answers[node] {
			r.reachedAt[node] = now.UnixNano()
			delete(since, node)
			continue
		}
		r.reachedAt[node] = reachedBefore[node]
		if first, ok := since[node]; !ok {
			since[node] = now
		} else if now.Sub(first) >= r.grace {
			r.drop(ctx, node, start)
			delete(since, node)
		}
	}
}

func (r *reaper) noteUnreachable(nodes []*fsmpb.NodeReport, now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	before := r.unreachable
	r.unreachable = map[string]time.Time{}
	for _, n := range nodes {
		if !n.Reachable {
			r.unreachable[n.Id] = cmp.Or(before[n.Id], now)
		}
	}
}

// lostNodes returns the members that this node, as the leader, has not reached for fsm.DepartedAfter.
func (r *reaper) lostNodes(now time.Time) (lost []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for node, since := range r.unreachable {
		if now.Sub(since) >= fsm.DepartedAfter {
			lost = append(lost, node)
		}
	}
	return lost
}

// forgetAtOnce bounds how many proxies one log entry deletes.
const forgetAtOnce = 1000

// forget deletes the proxies that have been disconnected for the retention.
func (r *reaper) forget(ctx context.Context, now time.Time) {
	before := now.Add(-r.retention).UnixNano()
	if r.retention <= 0 || !r.cluster.State().Forgettable(before) {
		return
	}
	_, err := r.cluster.Propose(ctx, &fsmpb.Command{By: "cluster", Op: &fsmpb.Command_ForgetProxies{
		ForgetProxies: &fsmpb.ForgetProxies{ChangedBefore: before, Limit: forgetAtOnce},
	}})
	if err != nil {
		r.log.Warn("cannot delete the records of disconnected proxies; will retry", "error", err)
	}
}

func (r *reaper) drop(ctx context.Context, node string, start int64) {
	_, err := r.cluster.Propose(ctx, &fsmpb.Command{By: "cluster", Op: &fsmpb.Command_DropNode{
		DropNode: &fsmpb.DropNode{Node: node, ThroughStart: start, LastAlive: max(r.reachedAt[node], r.followedAt)},
	}})
	if err != nil {
		r.log.Warn("cannot mark the xDS streams of an unreachable node as closed; will retry", "lost", node, "error", err)
		return
	}
	r.log.Warn("a node is unreachable: its xDS streams are marked as closed", "lost", node)
}

// streamNodes returns the nodes that serve streams according to the state, each with
// the time of its latest start.
func streamNodes(st *fsm.State) map[string]int64 {
	nodes := map[string]int64{}
	for p := range st.AllProxies() {
		for _, s := range p.Streams {
			nodes[s.Node] = max(nodes[s.Node], s.NodeStart)
		}
	}
	return nodes
}
