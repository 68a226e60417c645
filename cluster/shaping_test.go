package cluster

import (
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// packetBytes is how much a connection sends before it lets the others on its link take a turn.
const packetBytes = 8 << 10

// shaping gives the links of a network a delay and a bandwidth.
type shaping struct {
	mu    sync.Mutex
	delay time.Duration // in one direction
	// queued is an additional delay towards a site, as behind a router with a long queue.
	queued map[int]time.Duration
	// rate limits each direction of a site's link, in bytes per second.
	rate map[int]int
	// free is when each direction of a site's link has sent its packets.
	free map[direction]time.Time
	// stallAfter makes each connection stop delivering after so many bytes; 0: never.
	stallAfter uint64
	// stalls holds the time from each stall until its sender closed the connection.
	stalls []time.Duration
}

type direction struct {
	site    int
	inbound bool
}

func newShaping() *shaping {
	return &shaping{queued: map[int]time.Duration{}, rate: map[int]int{}, free: map[direction]time.Time{}}
}

func (s *shaping) change(do func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	do()
}

func (s *shaping) roundTrip() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return 2 * s.delay
}

// reserve returns when a packet has been sent, and how long it then takes to arrive.
func (s *shaping) reserve(from, to, size int) (sent time.Time, delay time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	sent = time.Now()
	for _, d := range []direction{{from, false}, {to, true}} {
		if rate := s.rate[d.site]; rate > 0 {
			busy := max(0, s.free[d].Sub(sent))
			sent = sent.Add(busy + time.Duration(size)*time.Second/time.Duration(rate))
			s.free[d] = sent
		}
	}
	return sent, s.delay + s.queued[to]
}

// shapedConn sends at the pace of its link. Its send buffer has no limit, so a finished Write says
// nothing about delivery.
type shapedConn struct {
	net.Conn
	shaping *shaping
	ends    func() (from, to int)
	acked   atomic.Uint64

	mu        sync.Mutex
	buffer    []byte
	sending   bool
	closed    bool
	stalledAt time.Time
	arrived   chan struct{} // closed when the latest packet has arrived; nil before the first
}

// Acked replaces the kernel's counter for package progress.
func (c *shapedConn) Acked() uint64 { return c.acked.Load() }

func (c *shapedConn) Write(b []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return 0, net.ErrClosed
	}
	c.buffer = append(c.buffer, b...)
	if !c.sending {
		c.sending = true
		go c.send()
	}
	return len(b), nil
}

// send empties the buffer.
func (c *shapedConn) send() {
	from, to := c.ends()
	for packet := c.nextPacket(); packet != nil; packet = c.nextPacket() {
		sent, delay := c.shaping.reserve(from, to, len(packet))
		time.Sleep(time.Until(sent))
		previous := c.arrived
		arrived := make(chan struct{})
		c.arrived = arrived
		time.AfterFunc(delay, func() {
			defer close(arrived)
			if previous != nil {
				<-previous
			}
			if _, err := c.Conn.Write(packet); err == nil {
				c.acked.Add(uint64(len(packet)))
			}
		})
	}
}

// nextPacket takes a packet from the buffer. It returns nil if there is nothing to send.
func (c *shapedConn) nextPacket() []byte {
	var stallAfter uint64
	c.shaping.change(func() { stallAfter = c.shaping.stallAfter })
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed || len(c.buffer) == 0 {
		c.sending = false
		return nil
	}
	if stallAfter > 0 && c.acked.Load() >= stallAfter {
		c.stalledAt = time.Now()
		return nil
	}
	size := min(packetBytes, len(c.buffer))
	packet := slices.Clone(c.buffer[:size])
	c.buffer = c.buffer[size:]
	return packet
}

func (c *shapedConn) Close() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.closed && !c.stalledAt.IsZero() {
		c.shaping.change(func() { c.shaping.stalls = append(c.shaping.stalls, time.Since(c.stalledAt)) })
	}
	c.closed = true
	return c.Conn.Close()
}
