// Package agentapi is the protocol between control plane nodes and the machines that join them:
// proxy agents and new nodes. It has the token format, the messages, the snapshot format and a
// client, and imports only the standard library.
//
// The protocol is JSON over HTTP/1.1 on the xDS port, selected by [ALPN]. A client presents a
// self-signed certificate, of which the node uses only the public key. Each connection carries one
// request, so an idle agent costs the nodes no connection. Each request therefore has a full TLS
// handshake. Session resumption would save only the signatures, about a fifth of a sync's CPU time,
// and would let a ticket stand in for the machine's key.
//
// Agents and nodes are upgraded separately. Fields and error codes may be added, but never renamed
// or removed, and both sides ignore fields that they do not know.
package agentapi
