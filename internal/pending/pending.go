package pending

import (
	"io"
	"net"
	"sync"
)

// Conns holds connections until they are released. Its methods are safe for concurrent use.
type Conns struct {
	max int

	mu    sync.Mutex
	count int
	// from has the connections of each address, the oldest first. No list is empty.
	from map[string][]*entry
}

// entry is a connection that has not proved anything yet.
type entry struct {
	conn   io.Closer
	closed bool // by Conns
}

// New returns a Conns for at most limit connections.
func New(limit int) *Conns { return &Conns{max: limit, from: map[string][]*entry{}} }

// Add adds a connection from an address. If there are too many then, one is closed. release removes the
// connection, and reports whether it is still open; it may be called more than once.
func (c *Conns) Add(conn io.Closer, from net.Addr) (release func() (open bool)) {
	host := hostOf(from)
	e := &entry{conn: conn}
	c.mu.Lock()
	c.from[host] = append(c.from[host], e)
	c.count++
	var last *entry
	if c.count > c.max {
		last = c.removeOldest()
	}
	c.mu.Unlock()
	if last != nil {
		_ = last.conn.Close() // nobody waits for what it would say
	}
	return func() bool {
		c.mu.Lock()
		defer c.mu.Unlock()
		if !e.closed {
			c.remove(host, e)
		}
		return !e.closed
	}
}

// removeOldest removes the oldest connection of the address that has the most; c.mu is held.
func (c *Conns) removeOldest() *entry {
	most := ""
	for host, conns := range c.from {
		if len(conns) > len(c.from[most]) {
			most = host
		}
	}
	e := c.from[most][0]
	c.remove(most, e)
	e.closed = true
	return e
}

// remove forgets a connection, if it is there; c.mu is held.
func (c *Conns) remove(host string, e *entry) {
	conns := c.from[host]
	for i, other := range conns {
		if other != e {
			continue
		}
		c.count--
		if len(conns) == 1 {
			delete(c.from, host)
			return
		}
		copy(conns[i:], conns[i+1:])
		conns[len(conns)-1] = nil
		c.from[host] = conns[:len(conns)-1]
		return
	}
}

// hostOf returns the host with an address. Who has one address of IPv6 usually has 2^64 of them.
func hostOf(a net.Addr) string {
	tcp, ok := a.(*net.TCPAddr)
	switch {
	case a == nil:
		return ""
	case !ok:
		return a.String()
	case tcp.IP.To4() == nil && len(tcp.IP) == net.IPv6len:
		return string(tcp.IP[:8])
	}
	return tcp.IP.String()
}
