package xds

import (
	"bytes"
	"context"
	"io"
	"net"
	"slices"
	"strings"
	"time"

	"golang.org/x/net/http2"
	"google.golang.org/grpc/metadata"
)

// A gRPC application uses the first of a name's addresses that completes the HTTP/2 handshake, and
// returns to it however often its streams are refused. So a draining node closes the application's
// connections before that handshake.
//
// An Envoy's connection must stay open. A load balancer that prefers the node with the fewest
// connections would otherwise send every Envoy to the draining node, which would have none.
//
// The two differ in their first bytes: Envoy sends its first request without waiting for the server's
// SETTINGS frame, whereas gRPC's libraries wait for it.

const (
	// eagerRequestWait is how long a draining node waits for a request on a new connection. Envoy
	// sends it together with the preface, and gRPC tries its next address after the same time.
	eagerRequestWait = 250 * time.Millisecond
	// maxBeforeRequest limits the bytes before the first request. Envoy sends about 100.
	maxBeforeRequest = 4 << 10
)

// screenWhileDraining returns the connection to serve, or io.EOF if the node drains and the client
// waits for the HTTP/2 handshake. gRPC closes a connection with that error without logging it. socket is
// the connection below TLS, or conn itself.
func (s *Server) screenWhileDraining(conn, socket net.Conn) (net.Conn, error) {
	if !s.draining.Load() {
		return conn, nil
	}
	late := time.AfterFunc(eagerRequestWait, func() { _ = socket.Close() })
	start, err := readUntilRequest(conn)
	if inTime := late.Stop(); err != nil || !inTime {
		return nil, io.EOF
	}
	return &startedConn{Conn: conn, unread: start}, nil
}

// readUntilRequest returns the start of an HTTP/2 connection, up to and including the header of its
// first HEADERS frame. It leaves the validation to gRPC.
func readUntilRequest(conn io.Reader) ([]byte, error) {
	var start bytes.Buffer
	r := io.TeeReader(io.LimitReader(conn, maxBeforeRequest), &start)
	for skip := len(http2.ClientPreface); ; {
		if _, err := io.CopyN(io.Discard, r, int64(skip)); err != nil {
			return nil, err
		}
		header, err := http2.ReadFrameHeader(r)
		if err != nil {
			return nil, err
		}
		if header.Type == http2.FrameHeaders {
			return start.Bytes(), nil
		}
		skip = int(header.Length)
	}
}

// refuseWhileDraining returns the error for a new stream on a draining node. It closes the connection
// of a gRPC application, which may have had no stream to end when the drain began.
func (s *Server) refuseWhileDraining(ctx context.Context) error {
	namesLibrary := func(agent string) bool { return strings.Contains(agent, "grpc-") }
	if slices.ContainsFunc(metadata.ValueFromIncomingContext(ctx, "user-agent"), namesLibrary) {
		s.conns.closeSoon(map[string]struct{}{peerAddress(ctx): {}})
	}
	return errDraining()
}
