package xds

import (
	"bytes"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/netip"
	"testing"
	"time"

	"golang.org/x/net/http2"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// knock opens a connection and sends the beginning of a first message.
func (f *fixture) knock(start string) net.Conn {
	f.t.Helper()
	conn, err := f.network.Dial(f.t.Context(), "tcp", f.address)
	check(f.t, err)
	f.t.Cleanup(func() { _ = conn.Close() })
	_, err = conn.Write([]byte(start))
	check(f.t, err)
	return conn
}

// Connections that begin a message and do not end it hold no slot, so a proxy does not wait for them.
func TestIncompleteFirstMessages(t *testing.T) {
	for name, start := range map[string]string{
		"TLS, one byte":      "\x16",
		"TLS, half a hello":  "\x16\x03\x01\x01\x00\x01\x00\x00\xfc\x03\x03",
		"plain, one byte":    "P",
		"plain, half of PRI": "PRI * HTTP/2.0\r\n",
	} {
		t.Run(name, func(t *testing.T) {
			simulated(t, func(t *testing.T) {
				a := newAuthority(t)
				f := newFixture(t, a.serve, func(c *Config) { c.Handshakes = 1 })
				f.replace(cluster(t, "a", 1))
				for range 200 {
					f.knock(start)
				}
				on := f.conn
				if start[0] == recordHandshake {
					on = f.dialAs(a.issue(fleetName, time.Hour))
				}
				began := time.Now()
				c := f.connectOn(on, adsDelta, node("p", "web", ""))
				c.subscribe(fsm.TypeCluster)
				c.accept("cluster a")
				if took := time.Since(began); took >= handshakeTime {
					t.Errorf("the proxy has waited for %v", took)
				}
			})
		})
	}
}

// The same over real sockets, where the node looks at the bytes of plain connections without reading them.
func TestFirstMessageInParts(t *testing.T) {
	f := newSocketFixture(t)
	conn := f.knock(http2.ClientPreface[:1])
	testkit.Until(t, "the connection is pending", func() bool { return f.pending.size() == 1 })
	for _, b := range []byte(http2.ClientPreface[1:]) {
		_, err := conn.Write([]byte{b})
		check(t, err)
	}
	testkit.Until(t, "the connection is no longer pending", func() bool { return f.pending.size() == 0 })
	_, err := conn.Write([]byte{0, 0, 0, 4, 0, 0, 0, 0, 0}) // empty settings
	check(t, err)
	_, err = io.ReadFull(conn, make([]byte, 9))
	check(t, err)

	_, err = f.knock("GET / HTTP/1.1\r\n").Read(make([]byte, 1))
	if err == nil {
		t.Error("HTTP/1 gets an answer")
	}
}

// A connection that sends nothing, or does not end the handshake, is closed after pendingTime.
func TestPendingConnectionsEnd(t *testing.T) {
	simulated(t, func(t *testing.T) {
		a := newAuthority(t)
		f := newFixture(t, a.serve)
		for _, conn := range []net.Conn{f.knock(""), f.knock("\x16"), f.knock("PRI"), f.knock(string(firstHello(t)))} {
			began := time.Now()
			_, err := io.Copy(io.Discard, conn)
			if took := time.Since(began); took > pendingTime {
				t.Errorf("closed after %v: %v", took, err)
			}
		}
		testkit.Until(t, "nobody is left", func() bool { return f.pending.size() == 0 })
	})
}

func (p *pendingConns) size() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.count
}

// from is a connection from an address.
type from struct {
	net.Conn

	address string
	closed  bool
}

func (c *from) RemoteAddr() net.Addr {
	return net.TCPAddrFromAddrPort(netip.MustParseAddrPort(c.address))
}
func (c *from) Close() error { c.closed = true; return nil }

// If too many connections are pending, the host with the most loses its oldest ones. An IPv6
// network is one host.
func TestTooManyPendingConnections(t *testing.T) {
	l := newPendingConns()
	enter := func(address string) *from {
		c := &from{address: address}
		g := l.add(c)
		t.Cleanup(func() { l.remove(g) })
		return c
	}
	proxy, second := enter("10.0.0.1:1"), enter("[2001:db8:1::1]:1")
	var flood []*from
	for i := range 2 * maxPending {
		flood = append(flood, enter([]string{"[2001:db8::1]:1", "[2001:db8::2]:1"}[i%2]))
	}
	late := enter("10.0.0.2:1")
	if proxy.closed || second.closed || late.closed {
		t.Error("the flood pushes out another host")
	}
	if first, last := flood[0], flood[len(flood)-1]; !first.closed || last.closed {
		t.Errorf("the oldest is closed: %v, the newest %v", first.closed, last.closed)
	}
	if l.size() != maxPending {
		t.Errorf("%d pending connections", l.size())
	}
}

// heard is a connection whose client has sent something and waits for the answer.
type heard struct {
	net.Conn

	sent  *bytes.Reader
	asked bool // for more than was sent, before there was an answer
	wrote bool
}

var errNoMore = errors.New("nothing more was sent")

func (c *heard) Read(b []byte) (int, error) {
	if c.sent.Len() == 0 {
		c.asked = c.asked || !c.wrote
		return 0, errNoMore
	}
	return c.sent.Read(b)
}

func (c *heard) Write(b []byte) (int, error) { c.wrote = true; return len(b), nil }
func (c *heard) Close() error                { return nil }

// firstHello returns the first message of a TLS client.
func firstHello(t testing.TB) []byte {
	t.Helper()
	client, server := net.Pipe()
	defer client.Close()
	defer server.Close()
	go func() { _ = tls.Client(client, &tls.Config{InsecureSkipVerify: true}).Handshake() }()
	hello, err := readHello(server)
	check(t, err)
	return hello
}

// Whatever readHello takes for a whole message, TLS answers without waiting for the client.
func FuzzClientHello(f *testing.F) {
	hello := firstHello(f)
	content := hello[recordHeader:]
	parts := append([]byte{recordHandshake, 3, 1, 0, 3}, content[:3]...)
	parts = append(append(parts, recordHandshake, 3, 1, byte((len(content)-3)>>8), byte(len(content)-3)), content[3:]...)
	for _, seed := range [][]byte{hello, hello[:100], parts, []byte("\x16\x03\x01\x00\x00"), []byte("\x16\x03\x01\x40\x01"), []byte("\x16\x03\x01\x00\x04\x01\x00\x00\x00")} {
		f.Add(seed)
	}
	a := newAuthority(f)
	var c Config
	a.serve(&c)
	f.Fuzz(func(t *testing.T, sent []byte) {
		got, err := readHello(bytes.NewReader(sent))
		if err != nil {
			return
		}
		if len(got) > maxHello || !bytes.HasPrefix(sent, got) {
			t.Fatalf("%d bytes of %d", len(got), len(sent))
		}
		conn := &heard{sent: bytes.NewReader(got)}
		_ = tls.Server(conn, c.TLS.Server).Handshake()
		if conn.asked {
			t.Fatal("TLS waits for the client")
		}
	})
}

func TestStartedConnReleasesWhatItHasReplayed(t *testing.T) {
	c := &startedConn{unread: make([]byte, 2, maxHello)}
	_, err := io.ReadFull(c, make([]byte, 2))
	check(t, err)
	if c.unread != nil {
		t.Errorf("the connection keeps a buffer of %d bytes", cap(c.unread))
	}
}
