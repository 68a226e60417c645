// Package rest has what the handlers of several subjects share: the request ([Call]), its [Response],
// the rows of the route table ([Route]), pagination, and access to the cluster ([Node]). It imports
// no subject.
//
// # Reads
//
// [Node.Read] gives a handler a state with the consistency that the request asks for. This node may
// lag behind the one that accepted a write. Before it responds with 404 or 409, it therefore checks
// again with a state that a quorum has confirmed. If there is no leader, the response is 503.
//
// # Writes
//
// The body of a write is decoded into a type of package wire ([DecodeBody]). One function per body
// type checks the limits and builds the command, and [Node.Propose] returns the leader's result.
//
// The response is built from that result alone, so a retry with the same Idempotency-Key gets the
// same response as the first attempt and changes nothing. Only warnings are recomputed, so that they
// describe the current state and proxies.
//
// # Cost
//
// A handler announces expensive decoding or encoding with [Call.Charge], so that one tenant's large
// requests cannot occupy every CPU; see package turn.
//
// # Goroutines
//
// A Call belongs to the goroutine of its request. A Node is safe for concurrent use. A [Coalescer]
// starts one goroutine for each query that requests share.
package rest
