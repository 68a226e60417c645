// Package session implements the xDS protocol for one stream of one proxy, as a state machine with
// no locks, clock or gRPC server. Handle takes a request, Next returns the next response that is
// due, and Facts returns events about the proxy, such as NACKs. Host provides the synchronous
// lookups that a session needs.
//
// The main files are:
//
//	type.go       the data kept for each resource type
//	progress.go   the delivery states of a type, and all transitions between them
//	handle.go     requests that create or change a subscription
//	answer.go     ACKs and NACKs
//	gates.go      the order of responses: make before break
//	response.go   computing the next response of a type
//	resend.go     sending rejected responses again
//	isolation.go  finding the rejected resources of a response, and delivering the others
//	fault.go      the standing rejection of one resource
//	whole.go      rejected clusters and listeners
//	removal.go    removals beside a rejection
//	baseline.go   ignoring rejections and missing secrets that a change did not cause
//	burst.go      handling consecutive subscriptions together
//	manager.go    serving connection managers that a later change has replaced
//	stale.go      protecting a reconnecting proxy from a node that lags
//	warming.go    serving an Envoy that reconnects while its clusters warm
//	heartbeat.go  TTL renewal
//	probe.go      keeping probes out of the proxy's status
//	sync.go       the proxy's sync status, and why it is pending
//	unchecked.go  routes to missing clusters, which gRPC clients accept
//
// The resources that the proxy rejects are parked, or the whole response if they cannot be told
// apart: they are not sent again, the valid remainder of the change is still sent, and its removals
// are postponed. A resource is unparked when it changes, when the proxy subscribes to it, when a
// resource that depends on it changes (unparkNeeded), after a backoff (resend.go), or when Retry is
// called.
//
// # Invariants
//
//   - Responses are not queued. Each one is computed from the latest state, so a slow proxy skips
//     outdated versions. At most one response per type is in flight.
//   - Updates are make-before-break: clusters first, then listeners, then routes, and removals
//     last. Each step waits at a gate until the previous step is ACKed or NACKed, but never for
//     longer than GateTimeout.
//   - After a NACK, the versions that the proxy claims to have are not trusted.
//   - A proxy is synced only if it also has the dependencies of its resources.
package session
