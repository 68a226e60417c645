// Package statecheck finds nodes whose replicated state differs from that of the others.
//
// The same log must give the same state, but a bug or a bit flip can break that without a trace,
// and a snapshot then spreads the damage. So each node's Hasher hashes the state at indexes that
// all nodes choose alike, probes carry these checkpoints, and each node's Tracker compares them.
// That needs no log entry, no feature level and no leader.
//
// The check only reports. It never stops or repairs a node, because a false alarm would then be an
// outage, and because a majority can be wrong.
//
// Raft's goroutine calls Hasher.Applied. All methods are safe for concurrent use.
package statecheck
