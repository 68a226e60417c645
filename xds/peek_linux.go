package xds

import (
	"errors"
	"io"
	"net"
	"syscall"

	"golang.org/x/net/http2"
)

// peek waits until enough bytes of a connection have arrived, and returns them: at most as many as the
// preface of HTTP/2 has. A TCP connection stays as it is, because gRPC pools buffers only for those.
func peek(conn net.Conn, enough func([]byte) bool) (net.Conn, []byte, error) {
	tcp, ok := conn.(*net.TCPConn)
	if !ok {
		return readFirst(conn, enough)
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return nil, nil, err
	}
	var (
		start  [len(http2.ClientPreface)]byte
		n      int
		failed error
	)
	err = raw.Read(func(fd uintptr) (done bool) {
		for {
			n, _, failed = syscall.Recvfrom(int(fd), start[:], syscall.MSG_PEEK)
			switch failed {
			case syscall.EINTR:
			case syscall.EAGAIN:
				return false
			default: // with too few bytes, it is called again when more have arrived
				return failed != nil || n == 0 || enough(start[:n])
			}
		}
	})
	switch {
	case err != nil:
		return nil, nil, err
	case failed != nil:
		return nil, nil, failed
	case n == 0:
		return nil, nil, io.EOF
	}
	return conn, start[:n], nil
}

// closedByPeer reports whether the other end has closed or reset a connection that has no unread
// data. It does not wait.
func closedByPeer(conn net.Conn) (closed bool) {
	tcp, ok := conn.(*net.TCPConn)
	if !ok {
		return false
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return false
	}
	_ = raw.Control(func(fd uintptr) { // if it fails, so does the next read
		var next [1]byte
		n, _, err := syscall.Recvfrom(int(fd), next[:], syscall.MSG_PEEK|syscall.MSG_DONTWAIT)
		closed = err == nil && n == 0 || errors.Is(err, syscall.ECONNRESET)
	})
	return closed
}
