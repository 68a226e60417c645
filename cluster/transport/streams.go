package transport

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/org/envoy-control-plane/cluster/clusterpb"
	"github.com/org/envoy-control-plane/cluster/internal/progress"
)

// ErrCut is the error of every dial after Cut(true).
var ErrCut = errors.New("outgoing Raft traffic is suspended: a write to the store is hanging")

// maxDialTime bounds the time that a heartbeat loses on an unreachable host.
const maxDialTime = 2 * time.Second

// Address makes a Raft server address. It includes the server id: Raft tells servers
// apart by their address, so two incarnations must not share one.
func Address(serverID, hostPort string) raft.ServerAddress {
	return raft.ServerAddress(serverID + "@" + hostPort)
}

// SplitAddress reverses Address.
func SplitAddress(a raft.ServerAddress) (serverID, hostPort string) {
	serverID, hostPort, ok := strings.Cut(string(a), "@")
	if !ok {
		return "", string(a)
	}
	return serverID, hostPort
}

// Streams is Raft's stream layer over a Mux and a Dialer.
type Streams struct {
	in     net.Listener
	dialer *Dialer
	local  raft.ServerAddress
	// lookup returns other hosts and ports at which a server may be.
	lookup func(serverID string) []string

	mu       sync.Mutex
	cut      bool
	closed   bool
	accepted map[net.Conn]struct{}
	dialed   map[net.Conn]struct{}
	// progressed is when a slow transfer to each server last made progress.
	progressed map[string]time.Time
}

// NewStreams makes the stream layer of the server with the address local.
func NewStreams(in net.Listener, dialer *Dialer, local raft.ServerAddress, lookup func(serverID string) []string) *Streams {
	return &Streams{
		in: in, dialer: dialer, local: local, lookup: lookup,
		accepted: map[net.Conn]struct{}{}, dialed: map[net.Conn]struct{}{}, progressed: map[string]time.Time{},
	}
}

// Dial implements raft.StreamLayer.
func (s *Streams) Dial(address raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	s.mu.Lock()
	cut := s.cut
	s.mu.Unlock()
	if cut {
		return nil, ErrCut
	}
	id, hostPort := SplitAddress(address)
	ctx, cancel := context.WithTimeout(context.Background(), min(timeout, maxDialTime))
	defer cancel()
	conn, err := s.dialer.ConnectAny(ctx, clusterpb.Hello_RAFT, id, append([]string{hostPort}, s.lookup(id)...))
	if err != nil {
		return nil, err
	}
	return s.track(progress.NewConn(conn, func() { s.noteProgress(id) }), s.dialed, true)
}

// transferGap is how long a slow transfer may pause, as between two requests, and still be active.
const transferGap = 5 * time.Second

func (s *Streams) noteProgress(serverID string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.progressed, func(_ string, at time.Time) bool { return time.Since(at) > transferGap })
	s.progressed[serverID] = time.Now()
}

// Transferring reports whether a slow transfer to a server is making progress.
func (s *Streams) Transferring(serverID string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.Since(s.progressed[serverID]) <= transferGap
}

// Accept implements net.Listener.
func (s *Streams) Accept() (net.Conn, error) {
	conn, err := s.in.Accept()
	if err != nil {
		return nil, err
	}
	return s.track(conn, s.accepted, false)
}

// track registers a connection, so that Cut and Close can close it.
func (s *Streams) track(conn net.Conn, in map[net.Conn]struct{}, outgoing bool) (net.Conn, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed || (s.cut && outgoing) {
		conn.Close()
		return nil, net.ErrClosed
	}
	t := &trackedConn{Conn: conn}
	t.forget = func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(in, t)
	}
	in[t] = struct{}{}
	return t, nil
}

// Cut stops or resumes outgoing connections. Incoming ones still work.
func (s *Streams) Cut(on bool) {
	s.mu.Lock()
	s.cut = on
	s.mu.Unlock()
	if on {
		s.drop(s.dialed)
	}
}

// Quiet reports whether the node opens no connections (after Cut or Close), and whether
// it accepts none (after Close).
func (s *Streams) Quiet() (cut, closed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.cut || s.closed, s.closed
}

// Close implements net.Listener. It closes every connection.
func (s *Streams) Close() error {
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	err := s.in.Close()
	s.drop(s.dialed)
	s.drop(s.accepted)
	return err
}

func (s *Streams) drop(conns map[net.Conn]struct{}) {
	s.mu.Lock()
	all := make([]net.Conn, 0, len(conns))
	for conn := range conns {
		all = append(all, conn)
	}
	s.mu.Unlock()
	for _, conn := range all {
		conn.Close()
	}
}

// Addr implements net.Listener: the server's own Raft address.
func (s *Streams) Addr() net.Addr { return serverAddr(s.local) }

type serverAddr string

func (serverAddr) Network() string  { return "tcp" }
func (a serverAddr) String() string { return string(a) }

// trackedConn removes itself from Streams when it is closed.
type trackedConn struct {
	net.Conn
	once   sync.Once
	forget func()
}

// Close implements net.Conn.
func (c *trackedConn) Close() error {
	c.once.Do(c.forget)
	if err := c.Conn.Close(); err != nil {
		return fmt.Errorf("close: %w", err)
	}
	return nil
}
