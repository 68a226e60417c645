// Package cluster replicates a state machine across several nodes with Raft.
//
// Every node holds the whole state in memory and accepts reads and writes. Other packages use Node,
// mainly State, Propose, ReadIndex, WaitApplied and Gather. New starts nothing, and Run returns
// only after everything it started has stopped. Raft's goroutine applies entries and calls every
// Observer, so an observer must not block.
//
// Subpackages: store keeps the log, vote and snapshots on disk. transport owns the Raft port, and
// gossip discovers the other nodes. pending limits unauthenticated connections. clusterpb defines
// the messages between nodes. backup, certificates, rollout and sources run on the leader.
//
// # Writes
//
// A follower forwards commands to the leader, which batches all queued commands into one log entry.
// Once a quorum has the entry on disk, every node applies it. The node that received the request
// responds when it has applied the entry too, so that the next read there sees the write, or after
// catchUpTime at the latest.
//
// An error means that nothing was written, with one exception: after outcome_unknown the command
// may still be applied, and it is retried only if it has an idempotency key. Code may report that a
// write was not applied only if that is certain.
//
// # Reads
//
// State is local and may lag behind. ReadIndex contacts a quorum and returns an index that includes
// every write acknowledged before the call. A node is ready once it has reached such an index after
// starting. If it finds no quorum for Config.StaleAfter, it serves the last committed state on its
// disk and reports Stale.
//
// # Membership
//
// The Raft configuration defines the members; gossip makes no decisions. A server id identifies a
// node together with its disk, so a node with a new disk is a new server (a new incarnation), which
// joins as a non-voter. The leader probes all servers, and internal/placement picks the next change:
// one at a time, and never one that would lose quorum. No IP addresses are stored: names are resolved
// on every dial. If all members have a region, and there are three or more, none gets a quorum.
//
// # Failures
//
//   - The leader is lost: the other nodes elect a new one in under a second, and writes wait for it.
//     With Timers.Probe, a leader that is only stalled gets more time.
//   - A quorum cannot connect to the leader: it hands over to a voter that they can reach.
//   - One link is cut: the leader hands over to a voter that reaches more nodes (watchSuccessors),
//     and the other nodes send their queries through the leader (ask).
//   - A link is slow: a transfer times out only when it stops making progress.
//   - Quorum is lost: writes and strong reads fail. Everything else keeps working.
//   - A clock is wrong: its node does not lead. If it has moved the log time into the future anyway,
//     the leader rewinds that once two clocks agree; see timekeeper.
//   - Disks are full: the cluster keeps working if a quorum has free space. Otherwise commands are
//     rejected, but elections still work, because the log reserves space for them.
//   - A disk hangs: the node stops sending, so that the other nodes elect a leader. If the disk
//     hangs for too long, Run returns an error.
//   - A disk fails: the node stops writing, leaves Raft and serves its state from memory.
//   - Data is corrupt: the node stops with an error that says what to do. It never repairs or
//     truncates its log, because it has acknowledged those entries.
//   - A node's state differs from the others': Diagnose reports it; see stateCheck.
//   - The disks of a majority are permanently lost: see Recovery. Nodes that were down during
//     a recovery refuse writes and proxies when they learn of it: see fence.
//
// # Tests
//
// Most whole-cluster tests run in simulated time; see simulated. TestSimulation adds random faults,
// and TestSimulationWithRegions also checks that the voters and the leadership settle.
// Package internal/test/faults injects faults into real processes, disks and networks.
package cluster
