package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/org/envoy-control-plane/fsm"
)

// Raft makes snapshots and cuts the log by the number of entries, which may have 60 bytes or
// 10 MB. These bounds are in bytes. They grow with the snapshots: a follower that lags behind gets
// the missing entries faster than a snapshot, unless they are larger than the snapshot.
const (
	compactEvery = time.Second
	// minTrailing is how much of the log stays behind a snapshot at least.
	minTrailing = 16 << 20
	// minTrailingEntries stay however large they are.
	minTrailingEntries = 8
	// snapshotAfter is how much log, at least, a new snapshot is worth.
	snapshotAfter = 64 << 20
	// maxBehind of these is how far the log may outgrow the snapshots before writes wait.
	maxBehind = 4
	// maxReplay of these is how much a restart may have to rebuild. A small entry can change a large
	// resource, so the size of the log does not limit that work.
	maxReplay = 8
)

var errLogAhead = fsm.Refusal(fsm.CodeUnavailable, "the Raft log is growing faster than this node can take snapshots; nothing was written, so it is safe to retry")

// compact keeps the log on disk small.
func (n *Node) compact(ctx context.Context) error {
	rt := n.rt.Load()
	tick := time.NewTicker(compactEvery)
	defer tick.Stop()
	var snapshot chan error // nil while none is made
	for {
		select {
		case <-ctx.Done():
			return nil
		case err := <-snapshot:
			if snapshot = nil; err != nil && !errors.Is(err, raft.ErrNothingNewToSnapshot) {
				n.log.Warn("cannot take a snapshot to compact the Raft log", "error", err)
			}
		case <-tick.C:
			worth, err := n.compactOnce(rt)
			if err != nil {
				n.log.Warn("cannot compact the Raft log", "error", err)
			}
			if worth && snapshot == nil {
				snapshot = make(chan error, 1)
				go func() { snapshot <- rt.raft.Snapshot().Error() }()
			}
		}
	}
}

// compactOnce tells Raft how much of the log stays behind the next snapshot, and reports
// whether that is worth making now.
func (n *Node) compactOnce(rt *runtime) (worth bool, err error) {
	index, size, err := rt.stores.NewestSnapshot()
	if err != nil {
		return false, err
	}
	trailing := max(minTrailingEntries, min(n.cfg.TrailingLogs, rt.stores.EntriesWithin(max(minTrailing, size))))
	if c := rt.raft.ReloadableConfig(); c.TrailingLogs != trailing {
		c.TrailingLogs = trailing
		if err := rt.raft.ReloadConfig(c); err != nil {
			return false, fmt.Errorf("set the number of Raft log entries to keep after a snapshot: %w", err)
		}
	}
	behind, enough := rt.stores.LogBytes(index), max(snapshotAfter, 2*size)
	n.logAhead.Store(behind > maxBehind*enough)
	return behind > enough || n.machine.replayBytes.Load() > maxReplay*enough, nil
}
