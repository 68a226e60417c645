package transport

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"

	"github.com/org/envoy-control-plane/fsm"
)

// TLS is how nodes prove who they are. The proof is checked when a connection begins, and an open
// connection outlives its certificate. Certificates of nodes cannot be revoked, so they should be
// short-lived.
type TLS struct {
	// Server and Client are the settings for incoming and outgoing connections. They verify that the
	// other side has a certificate of the nodes' authority.
	Server, Client *tls.Config
	// TrustDomain names the cluster in certificates.
	TrustDomain string
	// Dial: outgoing connections use TLS. They never fall back to plain, because whoever cuts
	// connections could force that. Only: plain incoming connections are refused.
	Dial, Only bool
}

// startsTLS is the first byte of a TLS connection. It tells TLS from a plain Hello, so one port
// takes both while a cluster changes over.
const startsTLS = 0x16

// prove returns the node id in the certificate of the other side, "" on a plain connection. The
// other side says that it is the server serverID, which must be one of this node. Incarnation and
// host do not count, so a certificate stays valid on a new disk and at a new address. Proxies and
// other clusters may have certificates of the same authority: they are refused.
func (t *TLS) prove(conn net.Conn, serverID string) (node string, err error) {
	c, ok := conn.(secureConn)
	switch {
	case !ok && t.Only:
		return "", fmt.Errorf("%s does not use TLS, which is required (--peer-tls=only)", serverID)
	case !ok:
		return "", nil
	}
	certs := c.ConnectionState().PeerCertificates
	if len(certs) == 0 {
		return "", fmt.Errorf("%s has no certificate", serverID)
	}
	who, err := fsm.PrincipalOf(certs[0].URIs, t.TrustDomain)
	switch {
	case err != nil:
		return "", fmt.Errorf("%s failed to authenticate as a control plane node: %w", serverID, err)
	case who.Kind != fsm.KindNode:
		return "", fmt.Errorf("%s presented a proxy certificate instead of a control plane node certificate: %s", serverID, certs[0].URIs[0])
	case !isOf(serverID, who.ID):
		return "", fmt.Errorf("%s presented the certificate of a different node, %s", serverID, who.ID)
	}
	return who.ID, nil
}

// isOf reports whether a server is one of a node: its id is "<node id>/<incarnation>".
func isOf(serverID, node string) bool {
	id, _, _ := strings.Cut(serverID, "/")
	return id == node
}

// secureConn is a TLS connection that closes at once. A tls.Conn would first send a last message. If the
// other side is dead, that takes up to 5 s, and Raft would wait for it.
type secureConn struct{ *tls.Conn }

// Close implements net.Conn.
func (c secureConn) Close() error { return c.NetConn().Close() }

// handshake returns the connection when the certificates are verified. In TLS 1.3 a client learns only
// from its first read that the server refuses its certificate.
func handshake(c *tls.Conn) (net.Conn, error) {
	if err := c.HandshakeContext(context.Background()); err != nil { // the connection has a deadline
		return nil, fmt.Errorf("TLS: %w", err)
	}
	return secureConn{c}, nil
}

// startedConn is a connection whose first bytes have been read already.
type startedConn struct {
	net.Conn
	start []byte
}

// Read implements net.Conn.
func (c *startedConn) Read(b []byte) (int, error) {
	if len(c.start) == 0 {
		return c.Conn.Read(b)
	}
	n := copy(b, c.start)
	c.start = c.start[n:]
	return n, nil
}

// ended reports whether an error only means that a connection has ended, as when a node stops. Other
// errors are about who is at the other end.
func ended(err error) bool {
	var op *net.OpError
	if errors.As(err, &op) {
		return op.Op != "remote error" // crypto/tls calls it so if the other side says what is wrong
	}
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, io.ErrClosedPipe) ||
		errors.Is(err, net.ErrClosed) || errors.Is(err, os.ErrDeadlineExceeded)
}
