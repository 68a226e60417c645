// Package progress tells a slow transfer from one that has stalled.
//
// A finished Write proves little, because the kernel's send buffer holds megabytes that a slow link
// needs many seconds to deliver. The package therefore asks the kernel how many bytes the peer has
// acknowledged. That needs no support from the peer. Behind a TCP proxy, the count includes the
// bytes that the proxy has buffered.
//
// All functions and methods are safe for concurrent use.
package progress

import (
	"net"
	"syscall"
)

// Acked returns how many bytes the peer has acknowledged on a connection, or 0 if that is unknown.
func Acked(conn net.Conn) uint64 {
	switch c := conn.(type) {
	case interface{ NetConn() net.Conn }: // TLS
		return Acked(c.NetConn())
	case interface{ Acked() uint64 }: // a simulated network
		return c.Acked()
	case syscall.Conn:
		return socketAcked(c)
	}
	return 0
}
