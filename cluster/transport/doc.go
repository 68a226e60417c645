// Package transport owns the Raft port: one TCP listener for Raft and for the RPCs
// between nodes.
//
// Every connection begins with a Hello that carries the caller's cluster id, its server id, and the
// server id it wants to reach. A server rejects a Raft connection unless it is addressed to exactly
// its own server id (node id and incarnation) and cluster, so a node whose disk was wiped never
// responds under its old identity. An RPC connection may omit the target, because a node that is
// looking for a cluster needs responses from all nodes, including those of other clusters. After
// the response, the Welcome, the connection is handed to Raft or gRPC.
//
// With mTLS, the certificates of both ends must match the nodes named in this handshake.
//
// While Raft's main loop is busy, the transport responds to heartbeats itself, but only to those
// that change no state. It calls into Raft only from Raft's own goroutine. It validates messages
// before Raft sees them, because some malformed messages would make Raft panic. It delays the
// requests of an idle leader that would tell a follower nothing new. It splits large batches of
// entries, and counts the timeout of a request from its last progress, so that a follower on a slow
// link catches up.
//
// The package never stores an IP address: it resolves names on every dial.
package transport
