// Package localnode connects root to the node that init or join has installed on this machine.
//
// Whoever can read the node's JWT secret is already an administrator, so the package signs
// short-lived tokens in memory. They leave the process only over a TLS connection to the node's own
// address, after the peer has presented this node's certificate.
//
// The node's files are the only source of settings. The package reads the few that it needs itself,
// because the server's configuration package links the whole server and rejects a file with any
// unrelated error. A test in package setup checks that both read the files alike.
//
// A Node is safe for concurrent use.
package localnode
