package gossip

import (
	"bufio"
	"bytes"
	"compress/lzw"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/hashicorp/memberlist"

	"github.com/org/envoy-control-plane/internal/pending"
)

const (
	// maxMessage bounds the first message of a connection, packed and unpacked. A member takes at most 800 bytes
	// in it, so there is room for 1,300, those included that have just gone.
	maxMessage = 1 << 20
	// maxPending bounds the connections that are open at the same time. Each node opens one in 15 s, and one to
	// each address when it starts.
	maxPending = 64
)

// The types of messages, from memberlist. Nodes compress whatever they send over a connection.
const (
	typePing       = 0
	typePushPull   = 6
	typeCompressed = 9
	typeEncrypted  = 10
)

// transport gives memberlist a connection when its first message is here as a whole. memberlist itself would hold
// 20 MiB of each connection before it looks at the key, and make room for as many members as a plain one announces.
type transport struct {
	*memberlist.NetTransport

	// encrypted and plain say which messages the node takes.
	encrypted, plain bool
	log              *slog.Logger
	pending          *pending.Conns
	admitted         chan net.Conn
	ctx              context.Context //nolint:containedctx // it ends with Shutdown, which memberlist calls
	cancel           context.CancelFunc
	wg               sync.WaitGroup
}

var _ memberlist.NodeAwareTransport = (*transport)(nil)

// newTransport opens the port.
func newTransport(cfg Config, conf *memberlist.NetTransportConfig) (*transport, error) {
	under, err := memberlist.NewNetTransport(conf)
	if err != nil {
		return nil, err
	}
	t := &transport{
		NetTransport: under, encrypted: len(cfg.Keys) > 0, plain: len(cfg.Keys) == 0 || cfg.AcceptPlain,
		log: cfg.Log, pending: pending.New(maxPending), admitted: make(chan net.Conn),
	}
	t.ctx, t.cancel = context.WithCancel(context.Background())
	t.wg.Go(t.accept)
	return t, nil
}

// StreamCh implements memberlist.Transport.
func (t *transport) StreamCh() <-chan net.Conn { return t.admitted }

// Shutdown implements memberlist.Transport. The port is closed first: until then, somebody must take its connections.
func (t *transport) Shutdown() error {
	err := t.NetTransport.Shutdown()
	t.cancel()
	t.wg.Wait()
	return err
}

func (t *transport) accept() {
	for {
		select {
		case conn := <-t.NetTransport.StreamCh():
			t.wg.Go(func() { t.admit(conn) })
		case <-t.ctx.Done():
			return
		}
	}
}

// admit reads the first message, and passes the connection on.
func (t *transport) admit(conn net.Conn) {
	leave := t.pending.Add(conn, conn.RemoteAddr())
	stop := context.AfterFunc(t.ctx, func() { conn.Close() })
	defer stop()
	first, err := t.receive(conn)
	if err != nil {
		leave()
		conn.Close()
		if !errors.Is(err, io.EOF) {
			t.log.Debug("gossip: refused a connection", "remote", conn.RemoteAddr().String(), "error", err)
		}
		return
	}
	select {
	case t.admitted <- &startedConn{Conn: conn, first: bytes.NewReader(first), leave: leave}:
	case <-t.ctx.Done():
		leave()
	}
}

func (t *transport) receive(conn net.Conn) ([]byte, error) {
	if err := conn.SetDeadline(time.Now().Add(dialTimeout)); err != nil {
		return nil, err
	}
	return readFirst(conn, t.encrypted, t.plain)
}

// startedConn is a connection whose first message has been read. Nodes send no second one.
type startedConn struct {
	net.Conn

	first *bytes.Reader
	leave func() bool
}

// Read implements net.Conn.
func (c *startedConn) Read(b []byte) (int, error) { return c.first.Read(b) }

// Close implements net.Conn.
func (c *startedConn) Close() error {
	c.leave()
	return c.Conn.Close()
}

// readFirst reads the first message of a connection. Of one that the node does not take, it reads only the type:
// memberlist then says why.
func readFirst(from io.Reader, encrypted, plain bool) ([]byte, error) {
	var kept bytes.Buffer
	from = io.TeeReader(io.LimitReader(from, maxMessage), &kept)
	head := make([]byte, 1)
	if _, err := io.ReadFull(from, head); err != nil {
		return nil, err
	}
	var err error
	switch kind := head[0]; {
	case kind == typeEncrypted && encrypted:
		err = readEncrypted(from)
	case kind == typeEncrypted || !plain:
	case kind == typeCompressed:
		err = readCompressed(from)
	default:
		err = fmt.Errorf("a message has type %d, which control plane nodes do not send", kind)
	}
	return kept.Bytes(), err
}

func readEncrypted(from io.Reader) error {
	size := make([]byte, 4)
	if _, err := io.ReadFull(from, size); err != nil {
		return err
	}
	n := binary.BigEndian.Uint32(size)
	if n > maxMessage-5 {
		return fmt.Errorf("a message of %d bytes is larger than the limit of %d", n, maxMessage)
	}
	_, err := io.CopyN(io.Discard, from, int64(n)) // readFirst keeps it
	return err
}

// readCompressed reads a plain message. It checks all that memberlist makes room for before it has the bytes.
func readCompressed(from io.Reader) error {
	var packed struct {
		Algo uint8
		Buf  []byte
	}
	if err := codec.NewDecoder(bufio.NewReader(from), &codec.MsgpackHandle{}).Decode(&packed); err != nil {
		return fmt.Errorf("decode a plaintext message: %w", err)
	}
	unpacking := lzw.NewReader(bytes.NewReader(packed.Buf), lzw.LSB, 8)
	defer unpacking.Close()
	message, err := io.ReadAll(io.LimitReader(unpacking, maxMessage+1))
	switch {
	case err != nil:
		return fmt.Errorf("decompress a plaintext message: %w", err)
	case len(message) > maxMessage:
		return fmt.Errorf("a decompressed message exceeds the limit of %d bytes", maxMessage)
	case len(message) == 0:
		return errors.New("a message is empty")
	case message[0] == typePing:
		return nil
	case message[0] != typePushPull:
		return fmt.Errorf("a message has type %d, which control plane nodes do not send", message[0])
	}
	var header struct {
		Nodes, UserStateLen int
		Join                bool
	}
	if err := codec.NewDecoderBytes(message[1:], &codec.MsgpackHandle{}).Decode(&header); err != nil {
		return fmt.Errorf("decode the header of a push/pull message: %w", err)
	}
	if header.Nodes < 0 || header.Nodes > len(message) || header.UserStateLen != 0 {
		return fmt.Errorf("invalid push/pull message: its size is %d bytes, and it declares %d members and %d bytes of user state",
			len(message), header.Nodes, header.UserStateLen)
	}
	return nil
}
