// Package dialerror passes the reason for a failed connection from the transport to the cluster's
// health report.
package dialerror

import "fmt"

// Handshake means that a Raft port accepted a connection, but TLS or the exchange of identities
// failed for a reason other than a timeout.
type Handshake struct {
	Address string
	Err     error
	// Closed is set if the other side closed the connection without giving a reason. A node without
	// TLS does that, but so does a TCP proxy that cannot reach the node.
	Closed bool
}

func (e *Handshake) Error() string { return fmt.Sprintf("handshake with %s: %v", e.Address, e.Err) }

func (e *Handshake) Unwrap() error { return e.Err }
