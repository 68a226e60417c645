package cluster

import (
	"context"
	"fmt"
	"net"
	"strconv"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/cluster/clusterpb"
	"github.com/org/envoy-control-plane/internal/wait"
)

// network connects sites. It can be split into groups. A site can be frozen: its
// connections stay open, but carry nothing. The RPC connections that a site has opened
// can be silenced.
type network struct {
	mu    sync.Mutex
	of    map[int]int // site by port
	group map[int]int // group by site
	conns map[net.Conn][2]int

	frozen map[int]bool
	dialed map[int][]*frozenConn // by the site that dialled

	pausedUntil map[int]time.Time
	unreachable map[[2]int]bool // from, to
	firewalls   map[int]firewall

	// shaping slows the links; nil: it does not. Set it before the first site starts.
	shaping *shaping
	callers map[string]int // site by the local address of a dialled connection
}

func newNetwork() *network {
	return &network{
		of: map[int]int{}, group: map[int]int{}, conns: map[net.Conn][2]int{},
		frozen: map[int]bool{}, dialed: map[int][]*frozenConn{},
		pausedUntil: map[int]time.Time{}, unreachable: map[[2]int]bool{}, callers: map[string]int{},
		firewalls: map[int]firewall{},
	}
}

// pause delays everything that a site sends or receives, and loses nothing.
func (w *network) pause(site int, d time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.pausedUntil[site] = time.Now().Add(d)
}

// drop loses all packets on the connections between two sites, so that new ones time out.
func (w *network) drop(a, b int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.unreachable[[2]int{a, b}], w.unreachable[[2]int{b, a}] = true, true
}

// firewall filters the packets to a site's Raft port. The connections that the site opens still work.
type firewall struct {
	reject       bool // instead of dropping packets
	keepExisting bool // it filters only new connections
	proxy        bool // a proxy accepts each new connection, and then closes it
}

// block puts a site behind a firewall, until unblock.
func (w *network) block(site int, f firewall) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.firewalls[site] = f
	if f.reject && !f.keepExisting {
		w.closeTo(site)
	}
}

func (w *network) unblock(site int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.drops(site) {
		w.closeTo(site) // the connections have lost bytes, which this network does not retransmit
	}
	delete(w.firewalls, site)
}

// drops reports whether a firewall drops the packets of existing connections; w.mu is held.
func (w *network) drops(site int) bool {
	f, blocked := w.firewalls[site]
	return blocked && !f.keepExisting
}

// closeTo closes the connections that a site has accepted; w.mu is held.
func (w *network) closeTo(site int) {
	for conn, ends := range w.conns {
		if ends[1] == site {
			conn.Close()
		}
	}
}

// freeze stops a site as SIGSTOP stops a process.
func (w *network) freeze(site int, on bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.frozen[site] = on
}

// silence loses everything that a site writes on its present RPC connections. Later
// connections work.
func (w *network) silence(site int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, c := range w.dialed[site] {
		c.silent = c.rpc
	}
}

// frozenConn loses what is written while one of its ends is frozen.
type frozenConn struct {
	net.Conn
	w    *network
	ends [2]int

	// Only for connections that a site has dialled; guarded by w.mu.
	writes      int
	rpc, silent bool
}

func (c *frozenConn) Write(b []byte) (int, error) {
	var hello clusterpb.Hello
	c.w.mu.Lock()
	if c.writes++; c.writes == 2 { // the first write is the version, the second the Hello with its length
		c.rpc = proto.Unmarshal(b[2:], &hello) == nil && hello.GetKind() == clusterpb.Hello_RPC
	}
	lost := c.silent || c.w.frozen[c.ends[0]] || c.w.frozen[c.ends[1]] || c.w.unreachable[c.ends]
	if dialled := c.ends[0] != c.ends[1]; dialled && c.w.drops(c.ends[1]) {
		lost = true
	}
	delay := max(time.Until(c.w.pausedUntil[c.ends[0]]), time.Until(c.w.pausedUntil[c.ends[1]]))
	c.w.mu.Unlock()
	time.Sleep(delay)
	if lost {
		return len(b), nil
	}
	return c.Conn.Write(b)
}

// siteListener names the site in the connections that it accepts.
type siteListener struct {
	net.Listener
	w    *network
	site int
}

func (l *siteListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return l.w.shape(&frozenConn{Conn: conn, w: l.w, ends: [2]int{l.site, l.site}}, func() (from, to int) {
		l.w.mu.Lock()
		defer l.w.mu.Unlock()
		return l.site, l.w.callers[conn.RemoteAddr().String()]
	}), nil
}

// shape applies w.shaping, if any, to a connection.
func (w *network) shape(conn net.Conn, ends func() (from, to int)) net.Conn {
	if w.shaping == nil {
		return conn
	}
	return &shapedConn{Conn: conn, shaping: w.shaping, ends: ends}
}

// plug connects site i.
func (w *network) plug(i int, c *Config, d *Deps) {
	w.of[c.RaftPort], w.of[c.GossipPort] = i, i
	d.env.dial = func(ctx context.Context, netw, address string) (net.Conn, error) {
		return w.dial(ctx, i, netw, address)
	}
	d.env.listen = func(ctx context.Context, netw, address string) (net.Listener, error) {
		ln, err := wires.Listen(ctx, netw, address)
		return &siteListener{Listener: ln, w: w, site: i}, err
	}
	d.env.gossip = wires.gossip(func(port int) bool {
		_, ok := w.to(i, fmt.Sprintf("127.0.0.1:%d", port))
		return ok
	})
}

// split puts the given sites into a group of their own. heal ends it.
func (w *network) split(sites ...int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, i := range sites {
		w.group[i] = 1
	}
	for conn, ends := range w.conns {
		if w.group[ends[0]] != w.group[ends[1]] {
			conn.Close()
		}
	}
}

// whole reports whether there is no split.
func (w *network) whole() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.group) == 0
}

func (w *network) heal() {
	w.mu.Lock()
	defer w.mu.Unlock()
	clear(w.group)
}

// to returns the site at an address, and whether it can be reached.
func (w *network) to(from int, address string) (to int, ok bool) {
	_, port, _ := net.SplitHostPort(address)
	p, _ := strconv.Atoi(port)
	w.mu.Lock()
	defer w.mu.Unlock()
	to, known := w.of[p]
	return to, !known || w.group[from] == w.group[to]
}

func (w *network) dial(ctx context.Context, from int, netw, address string) (net.Conn, error) {
	to, ok := w.to(from, address)
	if !ok {
		return nil, errTest
	}
	w.mu.Lock()
	dropped := w.unreachable[[2]int{from, to}]
	filter, blocked := w.firewalls[to]
	w.mu.Unlock()
	switch {
	case filter.proxy:
		conn, proxy := net.Pipe()
		return conn, proxy.Close()
	case filter.reject:
		return nil, errSimRefused
	case dropped || blocked:
		<-ctx.Done()
		return nil, ctx.Err()
	}
	if w.shaping != nil && !wait.Sleep(ctx, w.shaping.roundTrip()) { // the TCP handshake
		return nil, ctx.Err()
	}
	conn, err := wires.Dial(ctx, netw, address)
	if err != nil {
		return nil, err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.group[from] != w.group[to] {
		conn.Close()
		return nil, errTest
	}
	w.conns[conn] = [2]int{from, to}
	c := &frozenConn{Conn: conn, w: w, ends: [2]int{from, to}}
	w.dialed[from] = append(w.dialed[from], c)
	w.callers[conn.LocalAddr().String()] = from
	return w.shape(c, func() (int, int) { return from, to }), nil
}
