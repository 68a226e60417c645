package transport

import (
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/cluster/clusterpb"
)

// magic begins every connection. Its last byte is the version.
const magic = "ECP\x01"

// maxHelloBytes bounds a Hello or Welcome.
const maxHelloBytes = 4096

// helloTimeout bounds the exchange of Hello and Welcome, with the TLS handshake before it.
const helloTimeout = 5 * time.Second

// RefusedError is the refusal of a connection by the other node.
type RefusedError struct {
	// ServerID and ClusterID of the node that refused.
	ServerID, ClusterID string
	Reason              string
}

func (e *RefusedError) Error() string {
	return fmt.Sprintf("refused by %s: %s", e.ServerID, e.Reason)
}

var (
	errNotPeer = errors.New("the remote end is not a control plane node")
	errNoTLS   = errors.New("the peer uses TLS, but this node does not (--peer-tls)")
)

// sendHello opens a dialled connection. After a refusal it returns the Welcome and an
// error.
func sendHello(conn io.ReadWriter, h *clusterpb.Hello) (*clusterpb.Welcome, error) {
	if _, err := io.WriteString(conn, magic); err != nil {
		return nil, err
	}
	if err := writeMessage(conn, h); err != nil {
		return nil, err
	}
	welcome := &clusterpb.Welcome{}
	if err := readMessage(conn, welcome); err != nil {
		return nil, err
	}
	if welcome.Refusal != "" {
		return welcome, &RefusedError{ServerID: welcome.ServerId, ClusterID: welcome.ClusterId, Reason: welcome.Refusal}
	}
	return welcome, nil
}

// receiveHello reads the beginning of an accepted connection. If that is TLS, the connection goes on
// within it.
func receiveHello(raw net.Conn, t *TLS) (net.Conn, *clusterpb.Hello, error) {
	conn := raw
	start, err := readStart(conn)
	if err == nil && start[0] == startsTLS {
		if t == nil {
			return nil, nil, errNoTLS
		}
		if conn, err = handshake(tls.Server(&startedConn{Conn: raw, start: start}, t.Server)); err == nil {
			start, err = readStart(conn)
		}
	}
	if err != nil {
		return nil, nil, err
	}
	if string(start) != magic {
		return nil, nil, errNotPeer
	}
	h := &clusterpb.Hello{}
	return conn, h, readMessage(conn, h)
}

func readStart(r io.Reader) ([]byte, error) {
	start := make([]byte, len(magic))
	_, err := io.ReadFull(r, start)
	return start, err
}

func writeMessage(w io.Writer, m proto.Message) error {
	body, err := proto.Marshal(m)
	if err != nil {
		return err
	}
	if len(body) > maxHelloBytes {
		return fmt.Errorf("a handshake message of %d bytes is too long", len(body))
	}
	frame := binary.BigEndian.AppendUint16(make([]byte, 0, 2+len(body)), uint16(len(body)))
	_, err = w.Write(append(frame, body...))
	return err
}

// readMessage reads exactly one message: the bytes after it belong to Raft or gRPC.
func readMessage(r io.Reader, m proto.Message) error {
	var size [2]byte
	if _, err := io.ReadFull(r, size[:]); err != nil {
		return err
	}
	n := binary.BigEndian.Uint16(size[:])
	if n > maxHelloBytes {
		return fmt.Errorf("a handshake message of %d bytes is too long", n)
	}
	body := make([]byte, n)
	if _, err := io.ReadFull(r, body); err != nil {
		return err
	}
	return proto.Unmarshal(body, m)
}
