package progress

import (
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// CheckEvery is the time between two checks of a transfer. Most requests finish sooner, and so
	// cause no system call.
	CheckEvery = 250 * time.Millisecond
	// writeBytes is the size of one write to the connection. Where Acked is unknown, finished writes
	// are the only sign of progress.
	writeBytes = 64 << 10
)

// Conn is the client's side of a connection that carries one request at a time. Its deadline counts
// from the request's last progress instead of from its start. Traffic on other connections to the
// same peer, such as heartbeats, does not count.
type Conn struct {
	net.Conn
	extended func()
	written  atomic.Uint64

	mu      sync.Mutex
	request *request // nil unless a request with a deadline awaits its response
}

// request is the state of one request. Conn.mu guards it.
type request struct {
	timeout time.Duration
	timer   *time.Timer
	// count is the sum of the written and the acknowledged bytes at the previous check, if checked.
	count   uint64
	checked bool
}

// NewConn wraps conn. It calls extended whenever progress has moved a deadline.
func NewConn(conn net.Conn, extended func()) *Conn { return &Conn{Conn: conn, extended: extended} }

// SetDeadline implements net.Conn. It begins a request, which may go without progress for as long
// as t is away.
func (c *Conn) SetDeadline(t time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.endRequest()
	if timeout := time.Until(t); timeout > 0 {
		r := &request{timeout: timeout}
		r.timer = time.AfterFunc(CheckEvery, func() {
			if c.check(r) {
				c.extended()
			}
		})
		c.request = r
	}
	return c.Conn.SetDeadline(t)
}

// check extends the deadline if the request has made progress since the previous check.
func (c *Conn) check(r *request) (extended bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.request != r {
		return false
	}
	count := c.written.Load() + Acked(c.Conn)
	extended = r.checked && count > r.count
	if extended {
		_ = c.Conn.SetDeadline(time.Now().Add(r.timeout)) // fails only if the connection is closed
	}
	r.count = count
	r.checked = true
	r.timer.Reset(CheckEvery)
	return extended
}

// endRequest stops the checks; c.mu is held.
func (c *Conn) endRequest() {
	if c.request != nil {
		c.request.timer.Stop()
		c.request = nil
	}
}

// Write implements net.Conn.
func (c *Conn) Write(b []byte) (int, error) {
	total := 0
	for piece := range slices.Chunk(b, writeBytes) {
		n, err := c.Conn.Write(piece)
		total += n
		c.written.Add(uint64(n))
		if err != nil {
			return total, err
		}
	}
	return total, nil
}

// Read implements net.Conn. The first byte of the response, or an error, ends the request.
func (c *Conn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.endRequest()
	return n, err
}

// Close implements net.Conn.
func (c *Conn) Close() error {
	c.mu.Lock()
	c.endRequest()
	c.mu.Unlock()
	return c.Conn.Close()
}
