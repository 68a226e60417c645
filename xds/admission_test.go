package xds

import (
	"context"
	"fmt"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"golang.org/x/net/http2"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// New streams wait to be admitted, in order of arrival. Open streams are not affected.
func TestNewStreamsWaitToBeAdmitted(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newFixture(t, func(c *Config) { c.Admissions = 1 })
		f.replace(cluster(t, "a", 1))
		before := f.connectAs(method, node("before", "web", ""))
		before.subscribe(fsm.TypeCluster)
		before.accept("cluster a")

		leave, err := f.server.admission.enter(context.Background())
		check(t, err)
		waiting := func(n int) {
			t.Helper()
			testkit.Until(t, "they wait", func() bool { return f.metric("ecp_xds_streams_waiting") == float64(n) })
		}
		var late []*client
		for i := range 3 {
			c := f.connectAs(method, node(fmt.Sprintf("late%d", i), "web", ""))
			c.subscribe(fsm.TypeCluster)
			late = append(late, c)
			waiting(i + 1)
		}
		if n := f.server.Streams(); n != 1 {
			t.Fatalf("%d streams have records", n)
		}
		f.replace(cluster(t, "a", 2))
		before.accept("cluster a")

		// A stream that ends while it waits takes no slot.
		late[1].cancel()
		waiting(2)
		leave()
		leave()
		late[0].accept("cluster a")
		late[2].accept("cluster a")
		waiting(0)
		testkit.Until(t, "all but one are there", func() bool { return f.server.Streams() == 3 })
		if !f.server.admission.slots.TryAcquire(1) || f.server.admission.slots.TryAcquire(1) {
			t.Fatal("not all turns were given back, or more")
		}
	})
}

// A proxy that does not read its first response, or sends no request, does not block others.
func TestSilentProxiesDoNotBlockAdmission(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newFixture(t, func(c *Config) { c.Admissions = 1 })
		f.replace(cluster(t, "a", 1))
		f.connectAs(method, node("mute", "web", "")) // sends no request
		waits := f.connectAs(method, node("p1", "none", ""))
		waits.subscribe(fsm.TypeCluster) // no response is due
		refused := f.connectAs(method, node("", "web", ""))
		refused.subscribe(fsm.TypeCluster)
		if refused.end() == nil {
			t.Fatal("taken in")
		}
		c := f.connectAs(method, node("p2", "web", ""))
		c.subscribe(fsm.TypeCluster)
		c.accept("cluster a")
	})
}

func TestBudget(t *testing.T) {
	b := newBudget(100)
	ctx, cancel := context.WithCancel(context.Background())
	check(t, b.acquire(ctx, 60))
	check(t, b.acquire(ctx, 40))
	done := make(chan error, 1)
	go func() { done <- b.acquire(context.Background(), 100) }()
	testkit.Until(t, "it waits", func() bool { return b.waiting.Load() == 100 })

	// Beyond the bound, acquire fails at once.
	if err := b.acquire(ctx, 301); status.Code(err) != codes.ResourceExhausted || !strings.Contains(err.Error(), "100 bytes") {
		t.Fatalf("refused with %v", err)
	}
	// If its context ends, acquire stops waiting.
	gone := make(chan error, 1)
	go func() { gone <- b.acquire(ctx, 50) }()
	testkit.Until(t, "both wait", func() bool { return b.waiting.Load() == 150 })
	cancel()
	if err := <-gone; err == nil {
		t.Fatal("acquired")
	}
	b.slots.Release(60)
	b.slots.Release(40)
	check(t, <-done)
	if n := b.waiting.Load(); n != 0 {
		t.Fatalf("%d bytes wait", n)
	}
}

// Large requests wait for the budget, small ones do not.
func TestLargeRequestsWaitForTheBudget(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newFixture(t, func(c *Config) { c.DecodeBudget = 1 << 20 })
		f.replace(cluster(t, "a", 1))
		f.endpoints("a", 1)
		names := manyNames(5000)
		check(t, f.server.budget.acquire(context.Background(), 1<<20))
		large := f.connect(method)
		large.subscribe(fsm.TypeEndpoints, append(names, "a")...)
		large.wantNothing()
		small := f.connectAs(method, node("p2", "web", ""))
		small.subscribe(fsm.TypeEndpoints, "a")
		small.accept("endpoints a")
		f.server.budget.slots.Release(1 << 20)
		if n := large.next().count(); n != len(names)+1 {
			t.Fatalf("%d names answered", n)
		}
		// Requests that were handled hold nothing of it.
		testkit.Until(t, "the budget is free", func() bool {
			if !f.server.budget.slots.TryAcquire(1 << 20) {
				return false
			}
			f.server.budget.slots.Release(1 << 20)
			return true
		})
	})
}

// Many proxies that send large requests at the same time all get their responses.
func TestManyLargeRequests(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newFixture(t, func(c *Config) { c.DecodeBudget = 4 << 20 })
		f.replace(cluster(t, "a", 1))
		names := manyNames(5000)
		var clients []*client
		for i := range 20 { // fewer than may wait
			c := f.connectAs(method, node(fmt.Sprintf("p%d", i), "web", ""))
			c.subscribe(fsm.TypeEndpoints, names...)
			clients = append(clients, c)
		}
		for _, c := range clients {
			c.next()
		}
	})
}

// If too many requests wait, further ones are refused. The error names the limit.
func TestTooManyLargeRequests(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFixture(t, func(c *Config) { c.DecodeBudget = 128 << 10 })
		f.replace(cluster(t, "a", 1))
		check(t, f.server.budget.acquire(context.Background(), 128<<10))
		defer f.server.budget.slots.Release(128 << 10)
		names := manyNames(5000)
		var clients []*client
		for i := range 6 {
			c := f.connectAs(adsDelta, node(fmt.Sprintf("p%d", i), "web", ""))
			c.subscribe(fsm.TypeEndpoints, names...)
			clients = append(clients, c)
		}
		refused := func() (n int) {
			for _, c := range clients {
				select {
				case err := <-c.ended:
					c.ended <- err
					if status.Code(err) != codes.ResourceExhausted || !strings.Contains(err.Error(), "131072 bytes") {
						t.Fatalf("ended with %v", err)
					}
					n++
				default:
				}
			}
			return n
		}
		testkit.Until(t, "those beyond the bound are refused", func() bool { return refused() == 6-waitingFactor })
	})
}

// The bound on the size of names counts over all requests of a stream.
func TestNamesOfAStreamAreBounded(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFixture(t, func(c *Config) { c.MaxRecvMsgSize = 1 << 20 })
		c := f.connect(adsDelta)
		long := strings.Repeat("n", 10_000)
		for i := range 110 {
			c.subscribe(fsm.TypeEndpoints, long+fmt.Sprintf("%d", i))
		}
		if err := c.end(); status.Code(err) != codes.ResourceExhausted || !strings.Contains(err.Error(), "1048576 bytes") {
			t.Fatalf("ended with %v", err)
		}
	})
}

// An idle stream keeps nothing of its requests in memory.
func TestIdleStreamsKeepNoRequest(t *testing.T) {
	s := New(Config{}, Deps{})
	in := &inbox{server: s, delta: true}
	b := marshal(t, &discoveryv3.DeltaDiscoveryRequest{Node: node("p", "web", ""), ResourceNamesSubscribe: []string{"a"}})
	check(t, newCodec().Unmarshal(mem.BufferSlice{mem.SliceBuffer(b)}, in))
	r := in.request
	check(t, r.decodeRaw())
	if r.Node == nil || r.Sub == nil {
		t.Fatalf("%+v", r)
	}
	in.release()
	if in.request != nil || r.Node != nil || subscribed(s) != 0 {
		t.Fatalf("%+v of %+v", in, r)
	}
}

func TestHelloTimeout(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newFixture(t, func(c *Config) { c.FirstRequestTimeout = 50 * time.Millisecond })
		c := f.connect(method)
		if err := c.end(); status.Code(err) != codes.DeadlineExceeded {
			t.Fatalf("ended with %v", err)
		}
	})
}

// manyNames returns n names of about 100 bytes.
func manyNames(n int) []string {
	names := make([]string, n)
	for i := range names {
		names[i] = fmt.Sprintf("%0100d", i)
	}
	return names
}

// connectSilently connects, but sends no request.
func (f *fixture) connectSilently() net.Conn {
	f.t.Helper()
	conn, err := net.Dial("tcp", f.address)
	check(f.t, err)
	f.t.Cleanup(func() { _ = conn.Close() })
	_, err = conn.Write([]byte(http2.ClientPreface))
	check(f.t, err)
	return conn
}

// Few connections are handled at the same time. Silent ones delay the others only for a moment.
func TestHandshakesAreLimited(t *testing.T) {
	bothProtocolsIn(t, realTime, func(t *testing.T, method string) {
		f := newSocketFixture(t, func(c *Config) { c.Handshakes = 1 })
		f.replace(cluster(t, "a", 1))
		f.limiter.slots <- struct{}{}
		const silents = 4
		for range silents {
			f.connectSilently()
		}
		testkit.Until(t, "all silent connections wait", func() bool { return f.metric("ecp_xds_connections_waiting") == silents })
		opened := make(chan time.Time, 1)
		go func() {
			for f.metric("ecp_xds_connections_waiting") <= silents {
				time.Sleep(time.Millisecond)
			}
			opened <- time.Now()
			<-f.limiter.slots
		}()
		c := f.connectAs(method, node("p", "web", ""))
		c.subscribe(fsm.TypeCluster)
		c.accept("cluster a")
		if took := time.Since(<-opened); took < silents*handshakeTime {
			t.Fatalf("after %v: it has not waited for the %d before it", took, silents)
		}
		testkit.Until(t, "no connection waits", func() bool { return f.metric("ecp_xds_connections_waiting") == 0 })
	})
}

// A connection frees its slot with its first request.
func TestFirstRequestFreesTheSlot(t *testing.T) {
	s := New(Config{Handshakes: 1}, Deps{})
	d := s.newHandshakeLimiter(1)
	_, auth, err := d.ServerHandshake(nil)
	check(t, err)
	if len(d.slots) != 1 {
		t.Fatal("the connection has no slot")
	}
	releaseHandshake(peer.NewContext(context.Background(), &peer.Peer{AuthInfo: auth}))
	if len(d.slots) != 0 {
		t.Fatal("the connection keeps its slot")
	}
	releaseHandshake(peer.NewContext(context.Background(), &peer.Peer{AuthInfo: auth}))
	time.Sleep(2 * handshakeTime) // the slot must not be freed twice
}

// When the server drains, waiting connections are told so at once.
func TestDrainRefusesWaitingConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(Config{Handshakes: 1}, Deps{})
		d := s.newHandshakeLimiter(1)
		s.closeLeaving()
		began := time.Now()
		for range 3 {
			_, _, err := d.ServerHandshake(nil)
			check(t, err)
		}
		if took := time.Since(began); took > 0 {
			t.Fatalf("they have waited for %v", took)
		}
	})
}
