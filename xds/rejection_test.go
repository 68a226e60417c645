package xds

import (
	"net"
	"sync"
	"testing"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/testkit"
	"github.com/org/envoy-control-plane/xds/content"
)

func TestRejectedContentIsParked(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newFixture(t)
		one := f.replace(cluster(t, "a", 1), listener(t, "l", 80))
		c := f.connect(method)
		c.subscribe(fsm.TypeCluster)
		good := c.accept("cluster a")
		f.wantSync("p1", one, "SYNCED", one)

		two := f.replace(cluster(t, "a", 2), listener(t, "l", 80))
		bad := c.want("cluster a")
		c.nack(bad, "cluster a is bad")
		c.wantNothing()
		f.wantSync("p1", two, "REJECTED", one)
		if p := f.sync("p1", two); p.RejectedDetail != "cluster a is bad" || p.RejectedType != fsm.TypeCluster {
			t.Fatalf("%v", p)
		}
		f.wantSync("p1", one, "SYNCED", one)
		want := bad.version
		if c.delta {
			want = bad.versions["a"]
		}
		k := f.typeOf(fsm.TypeCluster)
		if k.RejectedVersion != want || k.RejectedDetail != "cluster a is bad" || k.RejectedAt == 0 {
			t.Fatalf("type %v, want version %s", k, want)
		}
		testkit.Until(t, "the state knows", func() bool { return len(f.proxy("p1").GetRejections()) == 1 })
		r := f.proxy("p1").Rejections[0]
		if r.Version != want || r.Detail != "cluster a is bad" || r.Revision != two || len(r.Resources) != 1 || r.Resources[0] != "a" {
			t.Fatalf("rejection %v", r)
		}

		// The rejected cluster has not changed, so it is not sent.
		f.replace(cluster(t, "a", 2), listener(t, "l", 81))
		f.endpoints("x", 1)
		c.wantNothing()

		four := f.replace(cluster(t, "a", 3), listener(t, "l", 81))
		c.accept("cluster a")
		f.wantSync("p1", four, "SYNCED", four)
		testkit.Until(t, "the state knows", func() bool { return len(f.proxy("p1").GetRejections()) == 0 })
		if n := f.metric("ecp_xds_rejections_total", "cluster"); n != 1 {
			t.Errorf("%v rejections", n)
		}
		_ = good
	})
}

// A rollback to what the proxy has also removes what it may have applied of the rejected response.
func TestRollbackAfterRejection(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newFixture(t)
		f.replace(cluster(t, "a", 1))
		c := f.connect(method)
		c.subscribe(fsm.TypeCluster)
		c.accept("cluster a")
		f.replace(cluster(t, "a", 2), cluster(t, "b", 1))
		c.nack(c.want("cluster a b"), "no")
		c.nackEach("cluster a", "cluster b")
		c.wantNothing()
		rev := f.replace(cluster(t, "a", 1))
		c.accept(c.byProtocol("cluster a", "cluster a -b")) // b was never accepted
		c.wantNothing()
		f.wantSync("p1", rev, "SYNCED", rev)
	})
}

// In delta, other resources are still sent while a rejected one is parked.
func TestDeltaSendsOthersAfterRejection(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFixture(t)
		f.replace(cluster(t, "a", 1), cluster(t, "b", 1))
		c := f.connect(adsDelta)
		c.subscribe(fsm.TypeCluster)
		c.accept("cluster a b")
		f.replace(cluster(t, "a", 2), cluster(t, "b", 1))
		c.nack(c.want("cluster a"), "no")
		two := f.replace(cluster(t, "a", 2), cluster(t, "b", 2))
		c.accept("cluster b")
		f.wantSync("p1", two, "REJECTED", two-2)
		testkit.Until(t, "the state knows", func() bool { return len(f.proxy("p1").GetRejections()) == 1 })
		c.wantNothing()
		rev := f.replace(cluster(t, "a", 3), cluster(t, "b", 2))
		c.accept("cluster a")
		f.wantSync("p1", rev, "SYNCED", rev)
		testkit.Until(t, "the state knows", func() bool { return len(f.proxy("p1").GetRejections()) == 0 })
		// Subscribing to a rejected resource by name asks for another attempt.
		f.replace(cluster(t, "a", 4), cluster(t, "b", 2))
		c.nack(c.want("cluster a"), "no")
		c.wantNothing()
		c.subscribe(fsm.TypeCluster, "a")
		c.accept("cluster a")
	})
}

// In the state of the world, a response with other changes repeats the rejected resource.
func TestStateRepeatsARejectedResource(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFixture(t)
		f.replace(cluster(t, "a", 1), cluster(t, "b", 1))
		c := f.connect(adsState)
		c.subscribe(fsm.TypeCluster)
		c.accept("cluster a b")
		f.replace(cluster(t, "a", 2), cluster(t, "b", 1))
		c.nack(c.want("cluster a b"), "no")
		c.wantNothing()
		f.replace(cluster(t, "a", 2), cluster(t, "b", 2))
		c.nack(c.want("cluster a b"), "still no")
		c.wantNothing()
		// Types that need not be sent whole do not repeat it.
		f.endpoints("a", 1)
		f.endpoints("b", 1)
		c.subscribe(fsm.TypeEndpoints, "a", "b")
		c.accept("endpoints a b")
		f.endpoints("a", 2)
		c.nack(c.want("endpoints a"), "no", "a", "b")
		f.endpoints("b", 2)
		c.ack(c.want("endpoints b"), "a", "b")
		c.wantNothing()
		f.endpoints("a", 3)
		c.ack(c.want("endpoints a"), "a", "b")
		c.wantNothing()
	})
}

func TestRejectedFirstResponse(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newFixture(t)
		f.replace(cluster(t, "a", 1), listener(t, "l", 80), route(t, "r", "a"))
		c := f.connect(method)
		c.subscribe(fsm.TypeCluster)
		c.nack(c.want("cluster a"), "no")
		c.wantNothing()
		// Later steps of the change are still sent.
		c.subscribe(fsm.TypeListener)
		c.accept("listener l")
		c.subscribe(fsm.TypeRoute, "r")
		c.accept("route r")
		// A new stream gets the response once more.
		again := f.connect(method)
		c.close()
		again.subscribe(fsm.TypeCluster)
		again.accept("cluster a")
		testkit.Until(t, "the state knows", func() bool {
			p := f.proxy("p1")
			return len(p.GetRejections()) == 0 && len(p.GetStreams()) == 1
		})
	})
}

// While the proxy uses its old routes, the clusters that they need stay.
func TestRejectedRoutesKeepTheirClusters(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newFixture(t)
		f.replace(cluster(t, "a", 1), listener(t, "l", 80), route(t, "r", "a"))
		c := f.connect(method)
		c.subscribeAll([]string{"a"}, []string{"r"})
		f.replace(cluster(t, "b", 1), listener(t, "l", 80), route(t, "r", "bad"))
		c.accept(c.byProtocol("cluster a b", "cluster b"))
		c.nack(c.want("route r"), "no", "r")
		c.wantNothing()
		rev := f.replace(cluster(t, "b", 1), listener(t, "l", 80), route(t, "r", "b"))
		c.accept("route r")
		c.accept(c.byProtocol("cluster b", "cluster -a"))
		f.wantSync("p1", rev, "SYNCED", rev)
	})
}

func (f *fixture) retry(url string) uint32 {
	f.t.Helper()
	return f.ask(&fsmpb.Query{Query: &fsmpb.Query_Retry{Retry: &fsmpb.RetryQuery{
		Tenant: "default", Proxy: "p1", TypeUrl: url,
	}}}).GetRetry().GetRetried()
}

// When an operator asks for a retry, a rejected response is sent exactly once more.
func TestRetryOnRequest(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newFixture(t)
		f.replace(cluster(t, "a", 1))
		f.endpoints("a", 1)
		c := f.connect(method)
		c.subscribe(fsm.TypeCluster)
		c.accept("cluster a")
		c.subscribe(fsm.TypeEndpoints, "a")
		c.accept("endpoints a")
		rev := f.replace(cluster(t, "a", 2))
		c.nack(c.want("cluster a"), "no")
		c.want("endpoints a") // sent together with its cluster
		f.wantSync("p1", rev, "REJECTED", rev-1)
		if n := f.retry(fsm.TypeListener); n != 0 {
			t.Fatalf("%d responses of another type", n)
		}
		if n := f.retry(""); n != 1 {
			t.Fatalf("%d responses", n)
		}
		c.nack(c.want("cluster a"), "still no")
		c.wantNothing()
		if n := f.retry(fsm.TypeCluster); n != 1 {
			t.Fatalf("%d responses of the type", n)
		}
		c.accept("cluster a")
		f.wantSync("p1", rev, "SYNCED", rev)
		testkit.Until(t, "the state knows", func() bool { return len(f.proxy("p1").GetRejections()) == 0 })
		if n := f.retry(""); n != 0 {
			t.Fatalf("%d responses with nothing rejected", n)
		}
		if n := f.metric("ecp_xds_rejections_total", "cluster"); n != 2 {
			t.Fatalf("%v rejections", n)
		}
	})
}

func TestNonceOfAnotherStreamIsNoAnswer(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newFixture(t)
		f.replace(cluster(t, "a", 1))
		c, d := f.connect(method), f.connectAs(method, node("p2", "web", ""))
		c.subscribe(fsm.TypeCluster)
		r := c.want("cluster a")
		d.subscribe(fsm.TypeCluster)
		other := d.want("cluster a")
		if r.nonce == other.nonce {
			t.Fatal("two streams with one nonce")
		}
		c.nack(other, "not mine")
		c.ack(other)
		c.wantNothing()
		f.wantSync("p1", 0, "PENDING", 0)
		c.ack(r)
		f.wantSync("p1", 0, "SYNCED", 1)
	})
}

// After a rejection, the versions that a proxy claims are ignored: it is sent everything, and what
// it may have applied of the rejected response is removed. That holds on the node that got the
// rejection and on others.
func TestClaimsAfterARejection(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		for _, elsewhere := range []bool{false, true} {
			f := newFixture(t)
			conn := f.conn
			if elsewhere {
				conn = f.dial(f.startSecondNode())
			}
			f.replace(cluster(t, "a", 1), cluster(t, "c", 1))
			c := f.connect(method)
			c.subscribe(fsm.TypeCluster)
			good := c.accept("cluster a c")
			f.replace(cluster(t, "a", 2), cluster(t, "b", 1), cluster(t, "c", 1))
			c.nack(c.want(c.byProtocol("cluster a b c", "cluster a b")), "no")
			c.nackEach("cluster a", "cluster b")
			f.replace(cluster(t, "a", 1), cluster(t, "c", 1))
			c.want(c.byProtocol("cluster a c", "cluster a -b"))
			c.close()

			if elsewhere {
				check(t, f.others[0].Seen(t.Context(), f.current().Index()))
			}
			again := func() *client {
				next := f.connectOn(conn, method, node("p1", "web", ""))
				next.version = c.version
				if next.delta {
					next.resume(fsm.TypeCluster, good.versions)
				} else {
					next.subscribe(fsm.TypeCluster)
				}
				return next
			}
			next := again()
			next.want(c.byProtocol("cluster a c", "cluster a c -b"))
			next.close() // before it has accepted anything
			next = again()
			next.accept(c.byProtocol("cluster a c", "cluster a c -b"))
			next.wantNothing()
			f.wantSyncAt(elsewhere, "SYNCED")
			testkit.Until(t, "it has recovered", func() bool { return len(f.proxy("p1").GetRejections()) == 0 })
			next.close()
			again().wantNothing() // its claims count again
		}
	})
}

func (f *fixture) wantSyncAt(elsewhere bool, state string) {
	f.t.Helper()
	s := f.server
	if elsewhere {
		s = f.others[0]
	}
	testkit.Until(f.t, state, func() bool {
		for _, p := range s.answerFleet(f.t.Context(), &fsmpb.FleetQuery{Tenant: "default", Fleet: "web"}).Proxies {
			if p.State.String() == state {
				return true
			}
		}
		return false
	})
}

// detour is a proxy in front of the server. An Envoy knows only its address.
type detour struct {
	address string

	mu   sync.Mutex
	to   string // empty: connections are closed
	open []net.Conn
}

func startDetour(t testing.TB, to string) *detour {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	d := &detour{address: ln.Addr().String(), to: to}
	t.Cleanup(func() { _ = ln.Close(); d.redirect("") })
	go func() {
		for {
			client, err := ln.Accept()
			if err != nil {
				return // closed at the end of the test
			}
			d.connect(client)
		}
	}()
	return d
}

func (d *detour) connect(client net.Conn) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.to != "" {
		if server, err := net.Dial("tcp", d.to); err == nil {
			d.open = append(d.open, client)
			local.Pipe(client, server)
			return
		}
	}
	_ = client.Close()
}

// redirect closes all connections and forwards new ones to another address.
func (d *detour) redirect(to string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.to = to
	for _, c := range d.open {
		_ = c.Close()
	}
	d.open = nil
}

// A rollback reaches an Envoy that rejected a revision and was disconnected during the rollback. It
// also works if the Envoy reconnects to another node.
func TestRollbackAfterRejectionAndReconnect(t *testing.T) {
	bothEnvoys(t, func(t *testing.T, p content.Protocol) {
		f := newSocketFixture(t)
		d := startDetour(t, f.address)
		envoy := startEnvoy(t, p, d.address)
		first := []*fsmpb.Resource{staticCluster(t, "a", 1), staticCluster(t, "c", 1)}
		for _, address := range []string{f.address, f.startSecondNode()} {
			f.replace(first...)
			envoy.wantClusters("a:1s c:1s")
			f.replace(append(first[1:2:2], staticCluster(t, "a", 2), staticCluster(t, "b", 1), tlsCluster(t, "bad", "NONSENSE"))...)
			envoy.wantClusters("a:2s b:1s c:1s")
			d.redirect("")
			testkit.Until(t, "it is away", func() bool { return f.server.Streams() == 0 })
			f.replace(first...)
			d.redirect(address)
			envoy.wantClusters("a:1s c:1s")
		}
	})
}
