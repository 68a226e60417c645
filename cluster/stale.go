package cluster

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/org/envoy-control-plane/cluster/store"
	"github.com/org/envoy-control-plane/internal/wait"
)

// Stale reports whether the node serves the last committed state of its own disk because
// it has found no majority since its start. The cluster may have a newer state.
func (n *Node) Stale() bool { return n.stale.Load() && !n.ready.Load() && !n.removed() && !n.fenced() }

const (
	// ownLogAfter takes the place of StaleAfter for the API of a node that never becomes Stale.
	ownLogAfter = 30 * time.Second
	// ownLogLimit is how long the API waits for the node to apply its own log, which can hang.
	ownLogLimit = 30 * time.Second
)

// Starting reports whether the node's state may still be older than its own log, and so is unfit to
// decide about access. That ends when the node has caught up or, without a quorum, once the returned
// time has passed and the node has read its log. Starting does not block.
func (n *Node) Starting() (remaining time.Duration, starting bool) {
	if n.ready.Load() || n.triedOwnLog.Load() {
		return 0, false
	}
	remaining = n.untilOwnLog()
	return max(remaining, 0), remaining > -ownLogLimit
}

func (n *Node) untilOwnLog() time.Duration {
	return cmp.Or(n.cfg.StaleAfter, ownLogAfter) - time.Since(n.start)
}

// endStart ends Starting on a node that does not catch up, so that operators can read and back up its
// state. Unlike becomeStale, it also runs if StaleAfter is 0. A fenced node does not wait, because no
// quorum will come, and its report tells operators what to do.
func (n *Node) endStart(ctx context.Context) error {
	for changed := n.fence.changes(); !n.fenced() && n.untilOwnLog() > 0; changed = n.fence.changes() {
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-time.After(n.untilOwnLog()):
		}
	}
	if rt := n.rt.Load(); rt != nil && !n.ready.Load() {
		n.applyOwnLog(rt)
	}
	return nil
}

// applyOwnLog applies what the node's log knows to be committed, and reports whether it could read all that.
func (n *Node) applyOwnLog(rt *runtime) bool {
	defer n.triedOwnLog.Store(true)
	err := n.machine.applyFromDisk(rt.stores)
	if err != nil {
		n.log.Error("cannot read the last committed state from disk", "error", err)
	}
	return err == nil
}

// becomeStale makes the node Stale when it has found no majority for StaleAfter.
func (n *Node) becomeStale(ctx context.Context) error {
	if n.cfg.StaleAfter == 0 || !wait.Sleep(ctx, n.untilOwnLog()) {
		return nil
	}
	rt := n.rt.Load()
	if rt == nil || n.ready.Load() || n.removed() || !n.applyOwnLog(rt) {
		return nil
	}
	st := n.State()
	if st.Identity().GetClusterId() == "" {
		n.log.Warn("no quorum yet, and there is no state on disk to serve in the meantime")
		return nil
	}
	n.stale.Store(true)
	n.log.Warn("no quorum yet: serving the last committed state on disk, which may be stale",
		"index", st.Index(), "after", time.Since(n.start).Round(time.Millisecond))
	return nil
}

// applyFromDisk applies the entries that are committed according to the disk. Raft knows
// that only once there is a majority; the machine then ignores Raft's copies.
func (k *machine) applyFromDisk(s *store.Stores) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	to, err := s.Committed()
	if err != nil {
		return fmt.Errorf("commit index: %w", err)
	}
	first, err := s.Log.FirstIndex()
	if err != nil {
		return fmt.Errorf("first index: %w", err)
	}
	began := k.state.Load().Index()
	for at := max(first, began+1); at <= to; {
		batch := make([]*raft.Log, 0, 128)
		for ; at <= to && len(batch) < cap(batch); at++ {
			entry := &raft.Log{}
			if err := s.Log.GetLog(at, entry); err != nil {
				return fmt.Errorf("entry %d: %w", at, err)
			}
			batch = append(batch, entry)
		}
		k.apply(batch)
		if reached := k.state.Load().Index(); reached > began {
			k.ahead = reached
		}
	}
	return nil
}

// persistCommitIndex makes sure that the disks know the last command as committed. The
// commit index is written with the next entry, so if there is none, it adds one. Checking
// for any later entry is not enough: the first entry of a new leader may carry an older
// commit index.
func (n *Node) persistCommitIndex(rt *runtime) {
	known, err := rt.stores.Committed()
	if err == nil && known < n.State().Index() {
		err = rt.await(rt.raft.Barrier(changeTimeout))
	}
	if err != nil {
		n.log.Debug("cannot persist the latest commit index on all nodes", "error", err)
	}
}
