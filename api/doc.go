// Package api serves the REST API. It validates requests, turns writes into commands for the Raft
// log, and serves reads from the node's in-memory state.
//
// Whether a write is valid for the current state is decided by fsm's Apply, which gives the same
// result on every node. The package never modifies values that fsm returns. It reaches Raft, the
// xDS streams and the archive only through the interfaces in deps.go.
//
// # Request handling
//
// The table in route.go lists the method, path, operation, required role and kind of every route.
// It drives the router, the metrics, authorisation and the test against the OpenAPI document.
// Server.handle finds the route, checks the origin, the token, the query, the names in the path and
// the caller's permissions, and then calls the handler.
//
// A read gets a state with the consistency that the request asks for (consistency.go). The body of
// a write is decoded into a type of package wire (internal/decode). One function per body type
// checks the limits and builds the command, and the leader returns its result (write.go). Warnings
// about valid but suspicious configuration come from internal/lint.
//
// A change to Gateway API documents is translated on the receiving node (translate.go and
// internal/translation). Apply rejects the command if the fleet has changed in the meantime, and the
// node then translates it again.
//
// Writes of revisions, endpoints and secrets share one pipeline (pipeline.go). A handler only builds
// the command and states the caller's intent. The safety checks compare the states before and after
// the command (internal/review), so they do not depend on the route.
//
// A handler announces expensive decoding or encoding with charge (cost.go), so that one tenant's
// large requests cannot occupy every CPU (internal/turn).
//
// # Errors
//
// Every error has a stable code, which package wire maps to an HTTP status. A response lists all
// validation errors in a body, each with its path. An error without a code is a bug, and its text
// only goes to the log. Unclear messages from package fsm are reworded in reword.go.
//
// This node may lag behind the one that accepted a write. Before it responds with 404 or 409, it
// therefore checks again with a state that a quorum has confirmed. If there is no leader, the
// response is 503.
//
// # Permissions
//
// authenticate turns a token into a principal with grants (internal/authn), and authorize compares
// the grants with the role and scope of the route. Handlers never inspect tokens. List handlers
// omit items that the caller may not see. A caller without a role in a tenant or fleet gets the
// same 404 as for a name that does not exist; only callers who may see it get 403. Callers cannot
// grant a role that they do not have themselves.
//
// Denied requests are counted, logged and archived, but never enter the Raft log, because
// unauthenticated clients could otherwise fill it.
//
// # Idempotent retries
//
// The response to a write is built from the command's result alone, so a retry with the same
// Idempotency-Key gets the same response as the first attempt and changes nothing. Only warnings
// are recomputed, so that they describe the current state and proxies.
//
// # Events
//
// An event stream (internal/stream) has no queue. It reads from its own position in package feed,
// and older events from the archive. Positions are event numbers assigned by the Raft log, so a
// client can resume on any node. They are valid within an epoch, which ends with a restore or a
// recovery.
//
// # Goroutines
//
// Handlers run on net/http's goroutines. In addition, the package starts goroutines to serve and to
// shut down, one for each cluster-wide query that requests share (coalescer.go), one in package
// feed while events are being streamed, and short-lived ones for WebSocket pings and for validating
// documents.
package api
