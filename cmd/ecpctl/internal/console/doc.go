// Package console implements "ecpctl console", which serves a node's web console on a loopback port
// and adds the caller's credentials to its requests.
//
// The console's files come from the node, so they always match its API. The browser never sees the
// credentials. It exchanges the code in a one-time URL for a random key, which is valid only for
// this process, and sends that key as its bearer token. The key is in the origin's storage and not
// in a cookie, because a browser sends the cookies of localhost to every port.
//
// A gate checks each request, and a relay forwards it. The HTTP server calls both concurrently.
package console
