package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/org/envoy-control-plane/cluster/clusterpb"
	"github.com/org/envoy-control-plane/fsm"
)

// The code that builds commands assumes fsm.FloorLevel. Below that level, older members would ignore
// some fields of those commands, and their states would diverge. So a node proposes nothing there,
// and has the leader raise the level to the floor.

// floorRetry is the pause between two requests for the raise. For each, the leader probes all servers
// while it holds the membership, which must stay available to remove a dead one.
const floorRetry = time.Second

// floorPoll is the pause between two checks whether a node has applied the raise.
const floorPoll = 10 * time.Millisecond

// isBelowFloor reports whether this node's state belongs to a cluster that has not reached the floor.
func (n *Node) isBelowFloor() bool {
	st := n.State()
	return st.Identity().GetClusterId() != "" && st.FeatureLevel() < n.deps.floor
}

// reportedLevel is the level that this node names in response to probes. A leader that predates the
// floor finalizes to the highest level that any node names, so it must not learn of a higher one yet.
func (n *Node) reportedLevel() uint32 {
	if n.isBelowFloor() {
		return n.deps.floor
	}
	return n.deps.supports
}

// probeLevels is like probeAll, but waits briefly for the servers that have not yet applied the rise
// to the floor. Until they have, they name the floor, which would prevent finalizing.
func (n *Node) probeLevels(ctx context.Context, rt *runtime, servers []raft.Server) map[string]*clusterpb.NodeInfo {
	deadline := time.Now().Add(probeTimeout)
	for {
		infos := n.probeAll(ctx, rt, servers)
		isSettled := !slices.ContainsFunc(slices.Collect(maps.Values(infos)), n.mayHideLevel)
		if isSettled || time.Now().After(deadline) || !pause(ctx, floorPoll) {
			return infos
		}
	}
}

// mayHideLevel reports whether a server may name the floor only because it lags behind this node.
func (n *Node) mayHideLevel(info *clusterpb.NodeInfo) bool {
	return supportedLevel(info) == n.deps.floor && info.GetIndex() < n.State().LevelIndex()
}

// raiseToFloor runs until the cluster has reached the floor.
func (n *Node) raiseToFloor(ctx context.Context) error {
	defer n.floorBlocker.Store(nil)
	for ctx.Err() == nil {
		st := n.State()
		switch {
		case st.FeatureLevel() >= n.deps.floor:
			return nil
		case n.isBelowFloor():
			n.requestFloor(ctx)
		default:
			_, _ = n.machine.wait(ctx, st.Index()+1) // fails only if ctx ends
		}
	}
	return nil
}

// requestFloor asks the leader for the raise once. After a failure, it records the reason and pauses.
func (n *Node) requestFloor(ctx context.Context) {
	result, err := n.raiseLevel(ctx, "cluster", n.deps.floor)
	if err == nil {
		err = fsm.ResultError(result)
	}
	if ctx.Err() != nil || !n.isBelowFloor() {
		return
	}
	blocker := describeFloorBlocker(err)
	if last := n.floorBlocker.Swap(&blocker); last == nil || *last != blocker {
		n.log.Warn("refusing writes until the feature level is raised",
			"feature_level", n.State().FeatureLevel(), "required_level", n.deps.floor, "reason", blocker)
	}
	pause(ctx, floorRetry)
}

// describeFloorBlocker explains why a request has not raised the level. If err is nil, the leader has
// found no higher level among the nodes that responded to it.
func describeFloorBlocker(err error) string {
	if err == nil {
		return "the leader cannot reach the upgraded nodes"
	}
	refusal, ok := errors.AsType[*fsm.Error](err)
	switch {
	case !ok:
		return err.Error()
	case refusal.Code == fsm.CodeLevelUnsupported:
		return refusal.Detail + `; start or upgrade each of those nodes, or remove it with "ecpctl cluster remove NODE"`
	case refusal.Code == fsm.CodeNoLeader:
		return "there is no leader"
	case refusal.Code == fsm.CodeOutcomeUnknown:
		return "the leader has not confirmed the raise"
	default:
		return refusal.Detail
	}
}

// floorProblem returns why this node refuses writes, or "" if no request for the raise has failed.
func (n *Node) floorProblem() string {
	blocker := n.floorBlocker.Load()
	if blocker == nil || !n.isBelowFloor() {
		return ""
	}
	return fmt.Sprintf("this node refuses writes until the cluster rises from feature level %d to %d, but %s",
		n.State().FeatureLevel(), n.deps.floor, *blocker)
}

// awaitFloor holds a write back until the cluster has reached the floor, for as long as a write waits
// for a leader. A node without a state waits too, because it does not know the level.
func (n *Node) awaitFloor(ctx context.Context) error {
	began := time.Now()
	for n.State().FeatureLevel() < n.deps.floor {
		if by := n.fence.fencedBy(); by != nil {
			return fencedError(by)
		}
		if n.waitedForLeader(began, n.cfg.Failover) || !pause(ctx, floorPoll) {
			return n.floorRefusal()
		}
	}
	return nil
}

// floorRefusal is the error of a write that has waited for the floor in vain.
func (n *Node) floorRefusal() error {
	if !n.isBelowFloor() {
		return n.noLeaderError()
	}
	if problem := n.floorProblem(); problem != "" {
		return fsm.Refusal(fsm.CodeUnavailable, "%s; nothing was written", problem)
	}
	return fsm.Refusal(fsm.CodeUnavailable, "the cluster is still rising to feature level %d; nothing was written", n.deps.floor)
}
