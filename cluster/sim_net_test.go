package cluster

import (
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"
)

// simNet carries messages in simulated time. Their order is not kept.
type simNet struct {
	// dropsEntries makes every request with log entries time out, while heartbeats arrive.
	dropsEntries atomic.Bool

	trace *simTrace
	// closed ends everything that is in progress.
	closed chan struct{}
	wg     sync.WaitGroup

	mu      sync.Mutex
	rand    *rand.Rand
	nodes   map[string]*simNode // the running ones, by host
	weather map[simLink]*simWeather
	changed chan struct{} // closed when a cut may have ended
}

// simLink is one direction between two hosts.
type simLink struct{ from, to string }

// simWeather is the behaviour of a link.
type simWeather struct {
	// cut holds messages back until it ends, or loses them.
	cut bool
	// latency is the longest time that a message takes.
	latency time.Duration
	// Of a thousand messages, so many are lost, repeated, or late by up to simLate.
	lost, again, late int
	// rate is the bandwidth in bytes per second; 0: unlimited. The link is busy until free.
	rate int
	free time.Time
}

const (
	simLatency = 2 * time.Millisecond
	simLate    = 3 * time.Second
	// simPacket is how many bytes a message sends before it lets the others on its link take a turn.
	simPacket = 256
)

func newSimNet(r *rand.Rand, trace *simTrace) *simNet {
	return &simNet{
		trace: trace, closed: make(chan struct{}), rand: r, nodes: map[string]*simNode{}, weather: map[simLink]*simWeather{},
		changed: make(chan struct{}),
	}
}

// on returns the weather of a link; n.mu is held.
func (n *simNet) on(l simLink) *simWeather {
	w := n.weather[l]
	if w == nil {
		w = &simWeather{latency: simLatency}
		n.weather[l] = w
	}
	return w
}

// change changes the weather of links.
func (n *simNet) change(links []simLink, do func(*simWeather)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, l := range links {
		do(n.on(l))
	}
	close(n.changed)
	n.changed = make(chan struct{})
}

// at returns the node that runs on a host, nil if there is none.
func (n *simNet) at(host string) *simNode {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.nodes[host]
}

// connect makes a node reachable at its host; nil: no node.
func (n *simNet) connect(host string, x *simNode) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.nodes[host] = x
}

func (n *simNet) cut(l simLink) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.on(l).cut
}

// often draws an event with a probability of so many in a thousand.
func (n *simNet) often(perMille int) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.rand.IntN(1000) < perMille
}

// upTo draws a duration.
func (n *simNet) upTo(d time.Duration) time.Duration {
	n.mu.Lock()
	defer n.mu.Unlock()
	return time.Duration(n.rand.Int64N(int64(d) + 1))
}

// pause waits. It reports false if the simulation ends first.
func (n *simNet) pause(d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-n.closed:
		return false
	}
}

// repetitions returns the delays after which a message is sent again. Snapshots are rare, and late
// ones are dangerous, so each is repeated twice at about the same time, even on a sound link.
func (n *simNet) repetitions(m *simMessage) []time.Duration {
	n.mu.Lock()
	defer n.mu.Unlock()
	isSnapshot := m.body != nil
	if !isSnapshot && n.rand.IntN(1000) >= n.on(m.link).again {
		return nil
	}
	later := time.Duration(n.rand.Int64N(int64(simLate)))
	if isSnapshot {
		return []time.Duration{later, later + time.Millisecond}
	}
	return []time.Duration{later}
}

// travel carries a message over a link. It reports false if the message is lost.
func (n *simNet) travel(l simLink) bool {
	n.mu.Lock()
	w := n.on(l)
	delay := time.Duration(n.rand.Int64N(int64(w.latency) + 1))
	if n.rand.IntN(1000) < w.late {
		delay += time.Duration(n.rand.Int64N(int64(simLate)))
	}
	lost := n.rand.IntN(1000) < w.lost
	n.mu.Unlock()
	return n.pause(delay) && !lost && n.past(l)
}

// transmit waits until a link has had the bandwidth for a message, and calls progress after each
// packet. It reports false if the simulation ends first.
func (n *simNet) transmit(l simLink, size int, progress func(bytes int)) bool {
	for ; size > 0; size -= simPacket {
		packet := min(size, simPacket)
		wait, limited := n.reserve(l, packet)
		if !limited {
			progress(size)
			return true
		}
		if !n.pause(wait) {
			return false
		}
		progress(packet)
	}
	return true
}

// reserve returns how long a packet takes to leave, including its wait for earlier packets. A cut
// link is not limited, because it holds back whole messages.
func (n *simNet) reserve(l simLink, bytes int) (wait time.Duration, limited bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	w := n.on(l)
	if w.rate == 0 || w.cut {
		return 0, false
	}
	wait = max(0, time.Until(w.free)) + time.Duration(bytes)*time.Second/time.Duration(w.rate)
	w.free = time.Now().Add(wait)
	return wait, true
}

// limitBandwidth is the fault that limits the links of a host to between 1 and 32 KiB/s. The
// simulation's commands are small, so that is slow enough for a backlog to take many seconds.
func limitBandwidth(s *simulation, h *simHost, salt uint64) (end func()) {
	links := linksBetween([]string{h.id}, s.ids())
	s.net.change(links, func(w *simWeather) { w.rate = 1 << (10 + salt%6) })
	return func() { s.net.change(links, func(w *simWeather) { w.rate = 0 }) }
}

// past waits until a link is not cut. Half of the messages that wait are lost.
func (n *simNet) past(l simLink) bool {
	for held := false; ; held = true {
		n.mu.Lock()
		cut, changed := n.on(l).cut, n.changed
		lost := held && n.rand.IntN(2) == 0
		n.mu.Unlock()
		if !cut {
			return !lost
		}
		select {
		case <-changed:
		case <-n.closed:
			return false
		}
	}
}

var (
	errSimRefused = errors.New("connection refused")
	errSimReset   = errors.New("connection reset")
	errSimTimeout = errors.New("i/o timeout")
)

// linksBetween returns the links between two groups of hosts, in both directions.
func linksBetween(a, b []string) (links []simLink) {
	for _, x := range a {
		for _, y := range b {
			if x != y {
				links = append(links, simLink{x, y}, simLink{y, x})
			}
		}
	}
	return links
}
