package cluster

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/org/envoy-control-plane/cluster/clusterpb"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// removalCheckEvery is how often a node without a leader asks whether it was
// removed.
const removalCheckEvery = time.Second

const removedReason = "the cluster has removed this node: shut it down permanently, or empty its data directory so that it joins as a new member"

// removed reports whether the cluster has removed this incarnation.
func (n *Node) removed() bool { return n.ident.get().Removed }

// Removed says that the cluster has removed this node, empty if it has not.
func (n *Node) Removed() string {
	if n.removed() {
		return removedReason
	}
	return ""
}

// watchRemoval finds out whether the node was removed. Raft does not tell: the
// leader sends nothing to a removed server, so the node asks. A removed node is not
// ready, drains its xDS streams and never asks to be added again. This holds over restarts too,
// because a pod may restart between its removal and the scale-down.
func (n *Node) watchRemoval(ctx context.Context) error {
	if n.removed() {
		n.log.Error(removedReason)
		return nil
	}
	for pause(ctx, removalCheckEvery) {
		if n.ready.Load() {
			n.bootstrap.forgetPromise()
			n.markAdmitted()
		}
		rt := n.rt.Load()
		if rt == nil || len(rt.servers()) == 0 || n.bootstrap.waitsFor.Load() != nil || n.failed.Load() != nil || n.leaderServer() != "" {
			continue
		}
		by := n.excludedBy(n.probeConfigured(ctx, rt), rt.raft)
		switch autoscaled := n.cfg.isAutoscaled(n.cfg.NodeID); {
		case by == "" && !autoscaled, n.membership.resigned.Load():
		case n.ident.get().Admitted && !autoscaled:
			if n.acceptRemoval(by) {
				return nil
			}
		default:
			// The node never was a member: a leader added it and died before that was
			// committed. Or it is autoscaled, and may no longer know any of the members.
			if _, err := n.bootstrap.join(ctx, rt); err != nil {
				n.log.Warn("cannot rejoin the cluster", "error", err)
			}
		}
	}
	return nil
}

// excludedBy returns the leader whose committed configuration lacks this node, ""
// for none. The leader of an older term than this node's may not know of it yet.
func (n *Node) excludedBy(infos map[string]*clusterpb.NodeInfo, r *raft.Raft) string {
	for id, info := range infos {
		if n.acrossRecovery(info) {
			continue // a recovered cluster lacks its former members, but it may be only a trial
		}
		if info.ClusterId == n.ident.ClusterID() && len(info.Members) > 0 && info.Term >= r.CurrentTerm() &&
			!slices.Contains(info.Members, n.ident.ServerID()) {
			return id
		}
	}
	return ""
}

// acceptRemoval reports whether the removal is written down.
func (n *Node) acceptRemoval(by string) bool {
	err := n.ident.update(func(id *clusterpb.Identity) error {
		id.Removed = true
		return nil
	})
	if err != nil {
		n.log.Error("cannot record that the cluster has removed this node", "told_by", by, "error", err)
		return false
	}
	n.log.Error(removedReason, "told_by", by)
	if n.deps.SetDraining != nil {
		n.deps.SetDraining(true, 0)
	}
	return true
}

// markAdmitted writes down that the node has been a member. Not at the first
// feature level: its binaries cannot read the mark, and may have to use this disk.
// An error does not end the node: watchRemoval tries again.
func (n *Node) markAdmitted() {
	st := n.State()
	if n.ident.get().Admitted || st.FeatureLevel() == fsm.BaseLevel || n.cfg.isAutoscaled(n.cfg.NodeID) {
		return
	}
	// Raft's configuration may come from an entry that is never committed, the
	// record in the state cannot.
	recorded := slices.ContainsFunc(st.Membership().GetMembers(), func(m *fsmpb.Member) bool { return m.ServerId == n.ident.ServerID() })
	if st.FeatureLevel() >= fsm.LevelMembership && !recorded {
		return
	}
	err := n.ident.update(func(id *clusterpb.Identity) error {
		id.Admitted = true
		return nil
	})
	if err != nil {
		n.log.Warn("cannot record that this node is a member", "error", err)
	}
}
