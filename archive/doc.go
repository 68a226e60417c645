// Package archive copies every committed event, exactly once, from the outbox in the replicated
// state to Postgres, and serves history queries from there.
//
// It owns the Postgres connections, the cursor, the partitions and their retention. Writes, reads
// of the current state and xDS never wait for it.
//
// The Run goroutine does all the writing, and only while the node is the leader: it stores events
// and aggregates them for reports. The goroutine that applies the Raft log calls Applied, which
// only wakes Run. All other methods may be called from any goroutine.
//
// # Exactly-once delivery
//
// A timeline is one epoch of one cluster. Within a timeline, a sequence number (seq) identifies one
// event, and the outbox has no gaps. Postgres holds one cursor per timeline. Each batch is written
// in one transaction:
//
//  1. The writer advances the cursor, provided that it is at the expected position and has the
//     writer's Raft term.
//  2. It stores the events after the old position, the changes that they made, and the proxies that
//     they refer to.
//  3. After the commit, it acknowledges the new position to the cluster. The outbox keeps these
//     events for the replay window and then drops them.
//
// The cursor in Postgres is the only source of truth for which events are stored; the position
// acknowledged to the cluster may differ. A writer trusts its copy of the cursor only as long as
// every database call succeeds. Any error, including a failed COMMIT, ends the session, and the
// next session reads the cursor under a lock. A new leader writes its Raft term to the cursor,
// which fences off batches from earlier leaders.
//
// The cursor and the rows change atomically. If Postgres loses its most recent transactions, it
// loses both, and the writer resumes from the earlier position. Events that the outbox has dropped
// by then are recorded as a row in archive_gaps.
//
// # Past revisions
//
// An event holds only a revision's changes, so a past revision is built from a chain of events
// (chain.go). If a fleet's chain is broken, for example by a gap, the leader copies the fleet's
// revisions from memory as a new base (base.go), while no batch is pending (base_queue.go).
//
// # Reverted disks
//
// If the nodes' data is reverted to an earlier copy, the cluster reuses sequence numbers and terms
// that Postgres already has. So a leader compares the stored events with its own before it claims
// the cursor, and starts a new epoch if the database is ahead of the state (revert.go). The new
// timeline branches off after the last shared event. The lost events stay in the old timeline.
//
// A clone of the cluster that uses the same database looks the same, except that both timelines
// continue. A cluster that is restored from a backup therefore replays revocations from all
// branches, but only those grants that have no later rival (rights_plan.go, branches.go).
// It leaves alone what its own users have changed in the meantime (rights_users.go).
//
// # Database outages
//
// While Postgres is down, events accumulate in the outbox and writes continue. When the outbox is
// full, the cluster either rejects configuration changes or drops the oldest events, depending on
// --archive-overflow. Writes that keep traffic working always pass, so a long outage can leave a gap
// with either setting. A database error never loses an event, because the writer retries. An event
// is quarantined only if Postgres rejects its content, so that it does not block the events after
// it (quarantine.go).
//
// Denied requests and administrative actions are not events. Every node stores its own, and keeps a
// limited number in memory during an outage (audit_queue.go).
//
// # Partitions and retention
//
// Event tables have one partition per month of log time, in UTC. The leader creates partitions in
// advance, and drops whole months once their retention period has passed. A row that matches no
// partition goes to the default partition, so the writer continues even if partitions cannot be
// created (partition.go).
//
// # Queries
//
// Reports that cover many proxies read aggregates, which the leader computes from stored events
// when no batch is pending (digest.go). All other queries read the events. A cluster that was
// bootstrapped or restored from a backup inherits the history of the earlier timeline, up to the
// point where the two diverged (history.go). The indexes for filters are built in the background
// (indexes.go), and package readpool spreads queries over read replicas.
//
// Package archive/rollup writes proxy metrics independently. This package manages their partitions
// and serves their report.
package archive
