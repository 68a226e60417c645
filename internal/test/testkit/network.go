package testkit

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strconv"
	"sync"
	"time"
)

// Network is an in-memory network for tests in simulated time, which does not advance while a
// goroutine waits for a real network. The zero value is ready to use.
type Network struct {
	mu        sync.Mutex
	listeners map[string]*memoryListener
	ports     int // number of ports in use so far
}

// free returns an address that was never used. The caller holds n.mu.
func (n *Network) free(host string) string {
	n.ports++
	return net.JoinHostPort(host, strconv.Itoa(1<<16+n.ports))
}

// Listen has the signature of net.ListenConfig.Listen.
func (n *Network) Listen(_ context.Context, _, address string) (net.Listener, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.listeners == nil {
		n.listeners = map[string]*memoryListener{}
	}
	if host, port, _ := net.SplitHostPort(address); port == "0" {
		address = n.free(host)
	}
	if n.listeners[address] != nil {
		return nil, fmt.Errorf("listen on %s: in use", address)
	}
	l := &memoryListener{network: n, address: memoryAddr(address), conns: make(chan net.Conn, 128), done: make(chan struct{})}
	n.listeners[address] = l
	return l, nil
}

// Dial has the signature of net.Dialer.DialContext.
func (n *Network) Dial(ctx context.Context, _, address string) (net.Conn, error) {
	n.mu.Lock()
	l := n.listeners[address]
	local := memoryAddr(n.free("127.0.0.1"))
	n.mu.Unlock()
	if l == nil {
		return nil, fmt.Errorf("dial %s: connection refused", address)
	}
	there, back := newPipe(), newPipe()
	select {
	case l.conns <- &memoryConn{in: there, out: back, local: l.address, remote: local}:
	case <-l.done:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	select {
	case <-l.done: // the listener may have closed without accepting the connection
		return nil, fmt.Errorf("dial %s: connection refused", address)
	default:
		return &memoryConn{in: back, out: there, local: local, remote: l.address}, nil
	}
}

type memoryAddr string

func (memoryAddr) Network() string  { return "tcp" }
func (a memoryAddr) String() string { return string(a) }

type memoryListener struct {
	network *Network
	address memoryAddr
	conns   chan net.Conn
	done    chan struct{}
	once    sync.Once
}

func (l *memoryListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.done:
		return nil, net.ErrClosed
	}
}

func (l *memoryListener) Close() error {
	l.once.Do(func() {
		l.network.mu.Lock()
		delete(l.network.listeners, string(l.address))
		l.network.mu.Unlock()
		close(l.done)
		for {
			select {
			case c := <-l.conns:
				c.Close()
			default:
				return
			}
		}
	})
	return nil
}

func (l *memoryListener) Addr() net.Addr { return l.address }

// latency is how long written bytes take to arrive. Without it, simulated time would
// stand still in a test that writes without a pause.
const latency = 2 * time.Millisecond

// pipe is one direction of a connection; it holds any number of bytes.
type pipe struct {
	mu       sync.Mutex
	changed  *sync.Cond
	sent     []segment
	ended    error // what a reader gets after the last byte
	deadline time.Time
	timer    *time.Timer
}

type segment struct {
	arrive time.Time
	bytes  []byte
}

func newPipe() *pipe {
	p := &pipe{}
	p.changed = sync.NewCond(&p.mu)
	return p
}

func (p *pipe) end(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ended == nil {
		p.ended = err
	}
	if p.timer != nil {
		p.timer.Stop()
	}
	p.changed.Broadcast()
}

// wake wakes all readers after a while, so that they check the pipe again.
func (p *pipe) wake(after time.Duration) *time.Timer {
	return time.AfterFunc(after, func() {
		p.mu.Lock() // a reader between its check and Wait must not miss this
		defer p.mu.Unlock()
		p.changed.Broadcast()
	})
}

type memoryConn struct {
	in, out       *pipe
	local, remote memoryAddr
}

func (c *memoryConn) Read(b []byte) (int, error) {
	c.in.mu.Lock()
	defer c.in.mu.Unlock()
	for {
		now := time.Now()
		switch {
		case !c.in.deadline.IsZero() && !now.Before(c.in.deadline):
			return 0, os.ErrDeadlineExceeded
		case len(c.in.sent) == 0 && c.in.ended != nil:
			return 0, c.in.ended
		case len(c.in.sent) > 0:
			first := &c.in.sent[0]
			if wait := first.arrive.Sub(now); wait > 0 {
				c.in.wake(wait)
				break
			}
			n := copy(b, first.bytes)
			if first.bytes = first.bytes[n:]; len(first.bytes) == 0 {
				c.in.sent = c.in.sent[1:]
			}
			return n, nil
		}
		c.in.changed.Wait()
	}
}

func (c *memoryConn) Write(b []byte) (int, error) {
	c.out.mu.Lock()
	defer c.out.mu.Unlock()
	if c.out.ended != nil {
		return 0, net.ErrClosed
	}
	c.out.sent = append(c.out.sent, segment{time.Now().Add(latency), slices.Clone(b)})
	c.out.changed.Broadcast()
	return len(b), nil
}

func (c *memoryConn) Close() error {
	c.in.end(net.ErrClosed)
	c.out.end(io.EOF)
	return nil
}

func (c *memoryConn) LocalAddr() net.Addr  { return c.local }
func (c *memoryConn) RemoteAddr() net.Addr { return c.remote }

func (c *memoryConn) SetDeadline(t time.Time) error    { return c.SetReadDeadline(t) }
func (c *memoryConn) SetWriteDeadline(time.Time) error { return nil } // a write never blocks
func (c *memoryConn) SetReadDeadline(t time.Time) error {
	c.in.mu.Lock()
	defer c.in.mu.Unlock()
	if c.in.timer != nil {
		c.in.timer.Stop()
		c.in.timer = nil
	}
	if c.in.deadline = t; !t.IsZero() && c.in.ended == nil {
		c.in.timer = c.in.wake(time.Until(t))
	}
	return nil
}
