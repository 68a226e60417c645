package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/org/envoy-control-plane/cluster/clusterpb"
	"github.com/org/envoy-control-plane/cluster/store"
)

// watchEvery is the time between two checks of the stores.
const watchEvery = 100 * time.Millisecond

// watchStore replaces a leader whose disk hangs: Raft's main loop is stuck in the write
// and cannot step down. The node first stops sending to the others, so that they elect
// another leader. If the write still hangs after StoreFatal, Run returns. After an I/O
// error the node leaves Raft for good and serves the state in memory.
func (n *Node) watchStore(ctx context.Context) error {
	rt := n.rt.Load()
	if rt == nil {
		return nil // the node has stopped already
	}
	tick := time.NewTicker(watchEvery)
	defer tick.Stop()
	quiet, short := false, shortage{}
	for {
		select {
		case <-ctx.Done():
			return nil
		case err := <-rt.identityLost:
			n.leaveRaft(rt, cmp.Or(rt.stores.Watch.Failed(), err))
			return nil
		case <-tick.C:
		}
		if err := rt.stores.Watch.Failed(); err != nil {
			n.leaveRaft(rt, err)
			return nil
		}
		n.watchReserve(rt, &short)
		hang := rt.stores.Watch.Hanging()
		if hang > n.cfg.StoreFatal {
			return fmt.Errorf("a write to the Raft store in %s has been hanging for %s", n.cfg.DataDir, hang.Round(time.Second))
		}
		if now := hang > n.cfg.StoreQuiet; now != quiet {
			quiet = now
			rt.streams.Cut(quiet)
			if quiet {
				n.log.Error("a write to the Raft store is hanging; suspending this node's outgoing Raft traffic so that the other nodes can elect a leader", "hanging", hang)
			} else {
				n.log.Info("the Raft store has recovered")
			}
		}
	}
}

const checkFilesEvery = time.Second

// watchFiles makes an idle node notice that its files were deleted or replaced. It is separate from
// watchStore, which must not wait for a hanging disk.
func (n *Node) watchFiles(ctx context.Context) error {
	rt := n.rt.Load()
	for pause(ctx, checkFilesEvery) {
		n.sampleFindings(rt)
		rt.stores.Watch.CheckFiles()
		if err := checkIdentity(n.cfg.DataDir, n.ident.ServerID()); err != nil {
			rt.identityLost <- err
			break
		}
	}
	return nil
}

const rescueAdvice = "its memory may have the only copy of the state, so run `ecpctl backup FILE` before you stop it"

// failedAsOnlyVoter reports whether the node has left Raft, and its memory has all acknowledged writes.
// That stays true, because no other node can commit without it.
func (n *Node) failedAsOnlyVoter() bool {
	return n.failed.Load() != nil && n.hasAllWrites(n.rt.Load())
}

// hasAllWrites reports whether the node is the only voter, and has replayed its log.
func (n *Node) hasAllWrites(rt *runtime) bool {
	return rt != nil && n.Ready() && onlyVoter(rt.servers(), n.ident.ServerID())
}

// leaveRaft ends the node's part in Raft, but not the node.
func (n *Node) leaveRaft(rt *runtime, err error) {
	advice := "replace the disk"
	switch {
	case n.hasAllWrites(rt):
		advice = rescueAdvice
	case errors.Is(err, store.ErrFileLost):
		advice = "run `ecpctl backup FILE`, and if the other nodes have a leader, restart this one with an empty data directory"
	}
	reason := fmt.Sprintf("the disk holding %s failed (%v): the node has left Raft and serves its state from memory; %s",
		n.cfg.DataDir, err, advice)
	n.failed.Store(&reason)
	n.log.Error("the disk failed; leaving Raft permanently", "error", err, "advice", advice)
	_ = rt.streams.Close() // the node must not answer Raft any more
	rt.raft.Shutdown()
	rt.stores.Watch.Release()
}

// refillEvery is the time between two attempts to restore the log's reserve.
const refillEvery = time.Second

// shortage is what watchReserve remembers.
type shortage struct {
	logged bool
	filled time.Time // the last attempt to refill
}

// watchReserve refills the reserve after a full disk. It logs once that the disk is
// full, and once that it no longer is.
func (n *Node) watchReserve(rt *runtime, s *shortage) {
	if rt.stores.Short() && time.Since(s.filled) >= refillEvery {
		s.filled = time.Now()
		if err := rt.stores.Refill(); err != nil {
			n.log.Error("cannot replenish the disk space reserved for the Raft log", "error", err)
		}
	}
	short := rt.stores.Short()
	switch {
	case short && !s.logged:
		n.log.Error("the disk that holds the Raft log is full; writes are refused, and the reserved space is used only for Raft's internal entries", "data_dir", n.cfg.DataDir)
	case !short && s.logged:
		n.log.Info("the disk that holds the Raft log has free space again")
	}
	s.logged = short
}

const fullReason = "writes are refused: the disks of a majority of the voters are full"

// checkDiskSpace returns why the leader refuses commands, nil if it accepts them. Raft's own entries
// do not come here and are never refused: elections need the remaining space.
//
// The commands of the nodes themselves are refused too, because many proxies that reconnect at once
// would use that space up. Nothing is lost: a node keeps its reports about proxies until they are
// accepted, and Postgres knows how far the archive is.
func (n *Node) checkDiskSpace(rt *runtime) error {
	switch {
	case n.membership.full.Load():
		return errFull
	case n.logAhead.Load():
		return errLogAhead
	case rt.stores.Short():
		return errNotLeader // the next probe decides: it hands over, or a majority is full
	}
	return nil
}

// watchDiskSpace finds out, on the leader, whether the disks of a majority have free space. If they
// have and the leader's own is full, it hands over. While any disk is full, a voter that does not
// answer counts as full too: without that voter, a majority may need the full disk, and writes would
// use up its reserve. A minority with full disks does use its reserve up. Then it stores nothing and
// falls behind.
func (n *Node) watchDiskSpace(ctx context.Context, rt *runtime, servers []raft.Server, infos map[string]*clusterpb.NodeInfo) {
	full, successor := diskSpace(servers, infos)
	majorityFull := full && successor == ""
	switch was := n.membership.full.Swap(majorityFull); {
	case majorityFull && !was:
		n.log.Error(fullReason)
	case !majorityFull && was:
		n.log.Info("accepting writes again: a quorum of voters has free disk space")
	}
	if !full || majorityFull || !rt.stores.Short() {
		return
	}
	n.log.Info("transferring leadership to a node whose disk has free space", "to", successor)
	if err := n.transferAsLeader(ctx, nodeOf(successor)); err != nil {
		n.log.Warn("cannot transfer leadership to a node whose disk has free space", "error", err)
	}
}

// diskSpace reports whether a voter's disk is full. successor is the best voter with free
// space, if a majority has any.
func diskSpace(servers []raft.Server, infos map[string]*clusterpb.NodeInfo) (full bool, successor string) {
	voters, withSpace := 0, 0
	for _, s := range servers {
		if s.Suffrage != raft.Voter {
			continue
		}
		voters++
		info := infos[string(s.ID)]
		full = full || info.GetDiskFull()
		if info != nil && !info.DiskFull && !info.OutOfRaft {
			withSpace++
		}
	}
	if 2*withSpace <= voters {
		return full, ""
	}
	return full, successorOf(servers, infos, func(*clusterpb.NodeInfo) bool { return true })
}

// renewEvery is the time between two attempts to replace an unreadable snapshot.
const renewEvery = 5 * time.Second

// renewSnapshot makes a new snapshot if the newest one cannot be read. Raft only tries to
// send that one for ever, to a follower that needs it. A leader that cannot make a new
// one hands over.
func (n *Node) renewSnapshot(ctx context.Context) error {
	rt := n.rt.Load()
	var tried time.Time
	for pause(ctx, n.cfg.Membership) {
		bad := rt.stores.Unreadable()
		if bad == nil || n.failed.Load() != nil || time.Since(tried) < renewEvery {
			continue
		}
		tried = time.Now()
		n.log.Error("a snapshot is unreadable, taking a new one; to check the data directory, stop the node and run `envoy-control-plane doctor --data-dir DIR`", "error", bad)
		err := waitFuture(ctx, rt.raft.Snapshot())
		if err == nil {
			continue
		}
		n.log.Error("cannot replace an unreadable snapshot", "error", err)
		if term, _ := n.leadership.get(); term == 0 {
			continue
		}
		servers := rt.servers()
		successor := successorOf(servers, n.probeAll(ctx, rt, servers), func(info *clusterpb.NodeInfo) bool { return !info.SnapshotUnreadable })
		if successor == "" {
			continue
		}
		n.log.Info("transferring leadership to a node that has a readable snapshot", "to", successor)
		if err := n.transferAsLeader(ctx, nodeOf(successor)); err != nil {
			n.log.Warn("cannot transfer leadership to a node that has a readable snapshot", "error", err)
		}
	}
	return nil
}

// successorOf returns the fit voter that has applied most, "" for none. It prefers the voters to
// which most others can connect, because a blocked leader would hand over again.
func successorOf(servers []raft.Server, infos map[string]*clusterpb.NodeInfo, fit func(*clusterpb.NodeInfo) bool) (successor string) {
	for _, s := range servers {
		info := infos[string(s.ID)]
		if s.Suffrage != raft.Voter || info == nil || info.OutOfRaft || info.DiskFull || !fit(info) {
			continue
		}
		better := cmp.Or(
			cmp.Compare(len(blockedFor(successor, infos)), len(blockedFor(string(s.ID), infos))),
			cmp.Compare(info.Applied, infos[successor].GetApplied())) > 0
		if successor == "" || better {
			successor = string(s.ID)
		}
	}
	return successor
}

// unreadable says that a snapshot cannot be read, "" if none is known.
func (rt *runtime) unreadable() string {
	err := rt.stores.Unreadable()
	if err == nil {
		return ""
	}
	return fmt.Sprintf("a snapshot is unreadable, and the node could not take a new one (%v): stop the node and run envoy-control-plane doctor on its data directory", err)
}
