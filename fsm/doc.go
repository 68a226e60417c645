// Package fsm is the control plane's replicated state machine. It defines the state (tenants,
// fleets, revisions, endpoints, proxies and the archive's outbox), the commands that change it, and
// its snapshots. The package is pure: it has no I/O, clock, randomness or goroutines.
//
// A State is an immutable version of all replicated data. Its rows are protobuf messages, the same
// ones as in snapshots, stored in immutable radix trees. Apply produces the next State by copying
// the path to each changed row and sharing the rest. As a result, any goroutine may read a State
// while Apply runs on another, taking a snapshot never blocks writes, and a dry run is an Apply
// whose result is discarded. A row in a State is never modified. Large generated resources are
// stored in chunks, and assembled when they are read (stored.go).
//
// Only one goroutine calls Apply: the one that reads the Raft log.
//
// # Determinism
//
// The same log entries produce the same bytes on every node, with every binary that can apply them.
//
//   - The package does no I/O and reads no clock, random source or environment. The current time is
//     the timestamp that the leader puts in each entry, which never decreases.
//   - Apply never decodes an Envoy message. The node that proposes a resource attaches the
//     references and addresses that Apply needs, so nothing depends on the version of
//     go-control-plane.
//   - Secrets arrive encrypted, and fsm has no key.
//   - Settings that affect a decision are part of the state, never command-line flags of a node.
//   - Apply cannot fail. A command that is rejected, is unknown or causes a panic changes nothing,
//     and its Result has an error code.
//
// The leader batches many commands into one entry. They share a log index and a timestamp, because
// the order of concurrent writes has no meaning.
//
// # Feature levels
//
// The state's feature level, not the binary's version, determines which commands exist and how they
// behave. The level is set through the log and only increases, so every binary replays an entry at
// the level at which it was first applied. Any change to the behaviour of Apply, even a bug fix,
// must be gated on a new level (level.go). The logs in testdata/pins detect a change that is not.
//
// Apply rejects a command that is too new for the level, but not every field that is. Older binaries
// ignore a field that they do not know, or store it without acting on it, so their state could differ
// from that of a binary that knows it. Only the API keeps such fields out of the log at an old level:
// it checks RequiredLevel before it proposes a command (api/internal/rest/write.go). Any other code
// that proposes a new field must check the level itself.
//
// # Quotas
//
// All data that can grow is accounted in bytes, per tenant. The state holds one number, the budget,
// from which the quotas are derived (budget.go). Only writes that grow the current configuration
// are rejected; deleting or shrinking it always succeeds. Old history and stored responses to
// idempotent requests are evicted automatically, and new proxies are not recorded while the quota
// for proxy records is exhausted. A tenant may use at most half of each quota, so that it cannot
// starve the others.
//
// # Events
//
// Each change appends an event to the outbox. Observers receive the same events; there is no other
// change feed. Event sequence numbers have no gaps, either in the cluster or within a tenant
// (outbox.go).
//
// Rollouts, which deliver a revision to the proxies in steps, are explained in rollout.go and
// fsm/rolloutstate, Gateway API documents in document.go, and enrolment in agent.go.
package fsm
