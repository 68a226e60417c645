// Package client is a typed client for the REST API.
//
// A [Client] is configured with several nodes of one cluster. It sends each request to the node
// that responded last, and fails over to the next node when a connection fails or a node is
// temporarily unavailable. A call returns when a node gives a definitive response, when its context
// is done, or after Options.RetryFor.
//
// Every attempt of a write carries the same Idempotency-Key, so the write is applied at most once.
// If no attempt gets a definitive response and one of them may have been applied, the error is
// [ErrOutcomeUnknown].
//
// A client has read-your-writes consistency across nodes: each read sends the log index (min_index)
// and epoch of the latest response. After a restore or disaster recovery, one read fails with
// wire.CodeEpochChanged, because data that the client has seen may have been rolled back. The next
// read adopts the new epoch.
//
// A client also works with the nodes of the previous release. Nodes reject unknown parameters and
// fields, so an option is sent only if it is set.
//
// A Client is safe for concurrent use. The package interprets responses by status and error code,
// never by message text.
package client
