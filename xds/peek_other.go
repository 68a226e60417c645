//go:build !linux

package xds

import "net"

func peek(conn net.Conn, enough func([]byte) bool) (net.Conn, []byte, error) {
	return readFirst(conn, enough)
}

func closedByPeer(net.Conn) bool { return false }
