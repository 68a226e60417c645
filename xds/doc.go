// Package xds serves configuration to Envoy proxies over xDS. It supports the aggregated service
// (ADS) and the per-type services, in both the state-of-the-world and the delta protocol. It
// receives the replicated state through Applied and never modifies it. It owns the data that is not
// replicated: the responses that each stream was sent, ACKed and NACKed. Connections,
// disconnections and rejections are reported to the cluster in batches.
//
// Package content builds the responses, and package session decides which one a proxy is sent next.
// This package manages the streams: gRPC, proxy identity, the hub that wakes sessions, and
// reporting. Streams with the same subscription to endpoints or secrets form a group.
//
// A change is delivered as follows:
//
//  1. Applied records the change. It never blocks.
//  2. The fan-out goroutine updates views and groups, and calls pump for each affected stream.
//  3. pump takes the next response from the stream's session and passes it to gRPC.
//  4. The stream's reader goroutine passes the proxy's ACK or NACK to the session and calls pump
//     again.
//  5. When no further response is due, the stream wakes the callers that wait for it (progress.go).
//
// A probe (probe.go) temporarily adds clusters and a listener to the view of one stream.
//
// These invariants hold in addition to those of package session:
//
//   - A node that may lag behind a reconnecting proxy never sends it an older version than it
//     already has (stale.go).
//   - A client can consume only a limited amount of memory and replicated state. If it exceeds a
//     limit, its stream ends with a gRPC status that names the limit.
//
// The lock order is: a stream; then the hub, the reporter or the subscriptions; then views, sets
// and contents. Code that holds the hub's lock may therefore read only those fields of a stream
// that are atomic, immutable or owned by the hub. No lock is held while a response is sent.
//
// gRPC and the kernel account for most of an idle stream's memory and most of the time of an
// update. A custom HTTP/2 implementation would need much less memory, but untrusted clients can
// reach this port, and gRPC gets far more security scrutiny.
//
// CONFORMANCE.md lists the protocol's requirements and the tests that cover them.
package xds
