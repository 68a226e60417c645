package xds

import (
	"errors"
	"io"
	"net"
	"sync/atomic"
	"syscall"
)

// An Envoy that is stopped ends its TLS connections with a close_notify alert. One that crashes or is
// killed does not, and its kernel closes the socket instead. That is evidence of a crash, if the proxy
// then returns as a new process. It is no proof, because a TCP proxy in between can drop the alert. A
// timeout says nothing, and neither does a stream that the node has ended.

// cutDetector is a connection below TLS that notices whether the peer ends it without close_notify.
// Package tls never reads beyond that alert, so any FIN or reset that a read meets has come without it.
type cutDetector struct {
	net.Conn

	isCut atomic.Bool
}

func (c *cutDetector) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) {
		c.isCut.Store(true)
	}
	return n, err
}

// wasCut reports whether the proxy's side has ended the connection without close_notify. c is nil for a
// plain connection, which gives no evidence.
func (c *provenConn) wasCut() bool { return c != nil && c.socket.isCut.Load() }
