// Package divergence detects that the archive has events which the replicated state does not have,
// and starts a new epoch in that case.
//
// That happens when the disks of a cluster are reverted to an earlier copy, such as a snapshot of a
// virtual machine. The cluster then reuses sequence numbers and Raft terms. It may do so for a long
// time before it reaches the database, so comparing the numbers alone is not enough.
//
// A writer calls Ahead before it claims an epoch's cursor. If the archive is ahead, the writer
// stores and acknowledges nothing, and calls Resolve. Before it creates an epoch that has a parent,
// it calls Branch. Hence the cluster only acknowledges events that it shares with the archive, and a
// comparison can start at the last acknowledged event.
//
// Events that the outbox has dropped cannot be compared. A revert therefore goes unnoticed if,
// before the database is reached, the cluster has passed the archive's cursor and term, and the
// outbox has dropped all events up to that cursor. While the log time stands still, a lost event
// without a request ID is also mistaken for a new one that differs only outside of its [Mark].
//
// The package has no database code, so that the simulation in package cluster runs the same
// decisions as package archive. It has no state, and any goroutine may call it.
package divergence
