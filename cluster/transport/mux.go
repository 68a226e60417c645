package transport

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/credentials"

	"github.com/org/envoy-control-plane/cluster/clusterpb"
	"github.com/org/envoy-control-plane/internal/pending"
)

// A Gatekeeper decides which nodes may connect.
type Gatekeeper interface {
	// Admit returns why an incoming connection is refused, or "".
	Admit(h *clusterpb.Hello) string
	// Welcome describes this node.
	Welcome() *clusterpb.Welcome
	// Believe returns why the server that answered a call is refused, or "".
	Believe(w *clusterpb.Welcome) string
}

// Mux shares one listener between Raft and RPC.
type Mux struct {
	ln         net.Listener
	gatekeeper Gatekeeper
	tls        *TLS
	log        *slog.Logger

	raft, rpc *queue
	// plain and secure count the open connections without and with TLS.
	plain, secure atomic.Int64
	refusals      Sampler
	// pending has the connections that have not finished their Hello.
	pending *pending.Conns

	mu    sync.Mutex
	conns map[net.Conn]struct{} // without a Hello yet
	wg    sync.WaitGroup
}

// maxPending bounds the connections without a Hello that are open at the same time. A node has a few to each other one.
const maxPending = 1024

// NewMux makes a Mux that owns ln. Without t it takes plain connections only.
func NewMux(ln net.Listener, gatekeeper Gatekeeper, t *TLS, log *slog.Logger) *Mux {
	return &Mux{
		ln: ln, gatekeeper: gatekeeper, tls: t, log: log,
		raft: newQueue(ln.Addr()), rpc: newQueue(ln.Addr()),
		conns: map[net.Conn]struct{}{}, pending: pending.New(maxPending),
	}
}

// Raft returns the listener for Raft.
func (m *Mux) Raft() net.Listener { return m.raft }

// RPC returns the listener for gRPC, whose server needs the credentials Callers.
func (m *Mux) RPC() net.Listener { return m.rpc }

// Connections returns the number of open incoming connections, without and with TLS.
func (m *Mux) Connections() (plain, secure int64) { return m.plain.Load(), m.secure.Load() }

// Run accepts connections until ctx ends, then closes the listener.
func (m *Mux) Run(ctx context.Context) error {
	stop := context.AfterFunc(ctx, m.Close)
	defer stop()
	defer m.wg.Wait()
	defer m.Close()
	for {
		conn, err := m.ln.Accept()
		if err != nil {
			if ctx.Err() != nil || errors.Is(err, net.ErrClosed) {
				return nil
			}
			m.log.Warn("cannot accept a connection on the Raft port", "error", err)
			select {
			case <-ctx.Done():
			case <-time.After(50 * time.Millisecond):
			}
			continue
		}
		if !m.track(conn, true) {
			conn.Close()
			continue
		}
		m.wg.Go(func() { m.serve(conn) })
	}
}

// serve reads the Hello and passes the connection to Raft or gRPC.
func (m *Mux) serve(raw net.Conn) {
	defer m.track(raw, false)
	release := m.pending.Add(raw, raw.RemoteAddr())
	g, err := m.exchangeHello(raw)
	release()
	if err != nil {
		m.log.Debug("refused a connection to the Raft port", "remote", raw.RemoteAddr().String(), "error", err)
		raw.Close()
		return
	}
	g.open.Add(1)
	if g.caller.Hello.Kind == clusterpb.Hello_RAFT {
		m.raft.put(g)
		return
	}
	m.rpc.put(g)
}

// exchangeHello exchanges Hello and Welcome.
func (m *Mux) exchangeHello(raw net.Conn) (*acceptedConn, error) {
	if err := raw.SetDeadline(time.Now().Add(helloTimeout)); err != nil {
		return nil, err
	}
	conn, h, err := receiveHello(raw, m.tls)
	if err != nil {
		if !ended(err) && !errors.Is(err, errNotPeer) {
			m.warn(raw, err)
		}
		return nil, err
	}
	g := &acceptedConn{Conn: conn, caller: Caller{Hello: h}, open: &m.plain}
	g.caller.SecurityLevel = credentials.NoSecurity
	welcome := m.gatekeeper.Welcome()
	if m.tls != nil {
		g.caller.Node, err = m.tls.prove(conn, h.Source)
	}
	if g.caller.Node != "" {
		g.open, g.caller.SecurityLevel = &m.secure, credentials.PrivacyAndIntegrity
	}
	if err != nil {
		m.warn(raw, err)
		welcome = &clusterpb.Welcome{ServerId: welcome.ServerId, Refusal: err.Error()} // no more for strangers
	} else {
		welcome.Refusal = m.gatekeeper.Admit(h)
	}
	if err := writeMessage(conn, welcome); err != nil {
		return nil, err
	}
	if welcome.Refusal != "" {
		return nil, fmt.Errorf("refused a connection from %s to %s: %s", h.Source, h.Target, welcome.Refusal)
	}
	return g, raw.SetDeadline(time.Time{})
}

// warn logs why a node cannot connect. A host gets one line in a while.
func (m *Mux) warn(conn net.Conn, reason error) {
	remote := conn.RemoteAddr().String()
	host, _, _ := net.SplitHostPort(remote)
	if m.refusals.Fresh(host) {
		m.log.Warn("refused a node", "remote", remote, "reason", reason.Error())
	}
}

// track registers a connection until its Hello has arrived. It reports false if the Mux
// is closed.
func (m *Mux) track(conn net.Conn, on bool) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.conns == nil {
		return false
	}
	if on {
		m.conns[conn] = struct{}{}
	} else {
		delete(m.conns, conn)
	}
	return true
}

// Close ends Run.
func (m *Mux) Close() {
	m.ln.Close()
	m.raft.Close()
	m.rpc.Close()
	m.mu.Lock()
	defer m.mu.Unlock()
	for conn := range m.conns {
		conn.Close()
	}
	m.conns = nil
}

// queue is a net.Listener fed by a Mux.
type queue struct {
	addr  net.Addr
	conns chan net.Conn
	done  chan struct{}
	once  sync.Once
}

func newQueue(addr net.Addr) *queue {
	return &queue{addr: addr, conns: make(chan net.Conn), done: make(chan struct{})}
}

func (q *queue) put(conn net.Conn) {
	select {
	case q.conns <- conn:
	case <-q.done:
		conn.Close()
	}
}

// Accept implements net.Listener.
func (q *queue) Accept() (net.Conn, error) {
	select {
	case conn := <-q.conns:
		return conn, nil
	case <-q.done:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (q *queue) Close() error {
	q.once.Do(func() { close(q.done) })
	return nil
}

// Addr implements net.Listener.
func (q *queue) Addr() net.Addr { return q.addr }
