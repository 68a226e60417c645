package e2e

import (
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/local"
)

// startCutter starts a TCP proxy for the nodes' xDS ports. It forwards each connection to
// a random node, and closes it after a random time of at most 150 ms. Every fourth
// connection gets up to a second, so that a busy machine makes progress too. cuts returns how
// many connections it has closed.
func startCutter(t *testing.T, nodes []*launch.Node) (address string, cuts func() int64) {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = ln.Close() })
	var total atomic.Int64
	go func() {
		for n := 1; ; n++ {
			client, err := ln.Accept()
			if err != nil {
				return // closed at the end of the test
			}
			node, err := net.Dial("tcp", nodes[rand.IntN(len(nodes))].XDS())
			if err != nil {
				_ = client.Close()
				continue
			}
			local.Pipe(client, node)
			longest := 150 * time.Millisecond
			if n%4 == 0 {
				longest = time.Second
			}
			time.AfterFunc(rand.N(longest), func() {
				total.Add(1)
				_, _ = client.Close(), node.Close()
			})
		}
	}()
	return ln.Addr().String(), total.Load
}

// detour is a TCP proxy that forwards all connections to one node. Each call of turn
// selects the next node.
type detour struct {
	address string

	mu   sync.Mutex
	at   int
	open []net.Conn
}

func startDetour(t testing.TB, nodes []*launch.Node) *detour {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = ln.Close() })
	d := &detour{address: ln.Addr().String()}
	go func() {
		for {
			client, err := ln.Accept()
			if err != nil {
				return // closed at the end of the test
			}
			d.lead(client, nodes)
		}
	}()
	return d
}

func (d *detour) lead(client net.Conn, nodes []*launch.Node) {
	d.mu.Lock()
	defer d.mu.Unlock()
	node, err := net.Dial("tcp", nodes[d.at%len(nodes)].XDS())
	if err != nil {
		_ = client.Close()
		return
	}
	d.open = append(d.open, client)
	local.Pipe(client, node)
}

// turn closes all open connections and selects the next node.
func (d *detour) turn() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.at++
	for _, c := range d.open {
		_ = c.Close()
	}
	d.open = nil
}
