package cluster

import (
	"context"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// lagCheckEvery is the pause between two checks of whether the node still receives changes.
	lagCheckEvery = time.Second
	// unconfirmedAfter is longer than the replacement of a dead leader.
	unconfirmedAfter = 2 * time.Second
	// A node is behind once behindChecks consecutive checks, over at least behindAfter, have found it
	// stalled. Time alone would not do, because it also passes while a process is suspended.
	behindChecks = 4
	behindAfter  = 6 * time.Second
)

// Unconfirmed reports whether the node's state may be outdated: for a few seconds, the node has had
// no leader or has lacked committed entries. That includes a lost quorum, a fence, and the replay of
// the log after a start. It does not block.
func (n *Node) Unconfirmed() bool {
	return n.unconfirmed.Load() || n.Stale() || !n.ready.Load() || n.fenced()
}

// Behind reports whether the node has stopped receiving changes while other nodes may have a quorum,
// so that its clients should try those. A node that reaches no peer cannot tell a partition from a
// lost quorum, so it must still serve the clients that return. Behind does not block.
func (n *Node) Behind() bool { return n.behind.Load() }

// lag is the result of one check.
type lag int

const (
	lagNone     lag = iota // the node has all committed entries
	lagSlow                // it hears from the leader, or is catching up
	lagNoQuorum            // too many voters have no leader for the rest to be a quorum
	lagStalled             // it receives nothing, but other nodes may
)

// watchLag maintains Unconfirmed and Behind.
func (n *Node) watchLag(ctx context.Context) error {
	rt := n.rt.Load()
	confirmedAt, stalledAt, stalls := time.Now(), time.Time{}, 0
	for rt != nil {
		began, commit := time.Now(), rt.raft.CommitIndex()
		if !pause(ctx, lagCheckEvery) {
			break
		}
		if !n.ready.Load() && !n.stale.Load() {
			continue
		}
		starved := time.Since(began) > lagCheckEvery*3/2 // timeouts then say nothing about the peers
		found := n.checkLag(ctx, rt, commit)
		if found == lagNone {
			confirmedAt = time.Now()
		}
		if found == lagNone || !starved {
			n.unconfirmed.Store(time.Since(confirmedAt) > unconfirmedAfter)
		}
		if stalls == 0 {
			stalledAt = began
		}
		if found != lagStalled {
			stalls = 0
		} else if !starved {
			stalls++
		}
		switch {
		case found == lagNone || found == lagNoQuorum:
			if n.behind.Swap(false) {
				n.log.Info("this node is no longer behind the other nodes")
			}
		case stalls >= behindChecks && time.Since(stalledAt) >= behindAfter:
			if !n.behind.Swap(true) {
				n.log.Warn("this node receives no changes; asking its proxies and agents to try other nodes",
					"reason", n.degraded())
			}
		}
	}
	return nil
}

// checkLag compares the node with the cluster. before is its commit index after the previous check.
// It uses the commit index because a node that is merely slow to apply entries is not stalled.
func (n *Node) checkLag(ctx context.Context, rt *runtime, before uint64) lag {
	if rt.raft.State() == raft.Leader && rt.stores.Watch.Hanging() < n.cfg.StoreQuiet {
		return lagNone // without a quorum, its lease would have expired
	}
	confirmed, err := n.readIndexOnce(ctx)
	if err == nil {
		index := confirmed.GetIndex()
		wait, cancel := context.WithTimeout(ctx, lagCheckEvery)
		defer cancel()
		if _, err := n.machine.wait(wait, index); err == nil || rt.raft.CommitIndex() >= index {
			return lagNone
		}
	}
	switch {
	case rt.raft.CommitIndex() > before, err != nil && time.Since(rt.raft.LastContact()) < 5*n.heartbeatGap():
		return lagSlow
	case err != nil && !n.quorumPossible(ctx, rt):
		return lagNoQuorum
	}
	return lagStalled
}

// quorumPossible reports whether the other voters that have a leader or do not respond are a quorum.
func (n *Node) quorumPossible(ctx context.Context, rt *runtime) bool {
	servers := rt.servers()
	infos := n.probeAll(ctx, rt, servers)
	voters, possible := 0, 0
	for _, s := range servers {
		if s.Suffrage != raft.Voter {
			continue
		}
		voters++
		info := infos[string(s.ID)]
		if string(s.ID) != n.ident.ServerID() && (info == nil || info.Leader != "") {
			possible++
		}
	}
	return 2*possible > voters
}
