package xds

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"runtime"
	"strings"
	"testing"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"golang.org/x/net/http2"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/test/testkit"
	"github.com/org/envoy-control-plane/xds/session"
)

func TestConfiguresAProxy(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newFixture(t)
		f.replace(cluster(t, "a", 1), cluster(t, "b", 1), listener(t, "l", 80), route(t, "r", "a"))
		f.endpoints("a", 1)
		f.endpoints("b", 2)
		c := f.connect(method)
		c.subscribe(fsm.TypeCluster)
		r := c.accept("cluster a b")
		if got := r.bodies["a"]; got == nil {
			t.Fatal("no body")
		}
		c.subscribe(fsm.TypeEndpoints, "a", "b")
		c.accept("endpoints a b")
		c.subscribe(fsm.TypeListener)
		c.accept("listener l")
		c.subscribe(fsm.TypeRoute, "r")
		c.accept("route r")
		c.wantNothing()

		f.endpoints("a", 3)
		c.ack(c.want("endpoints a"), "a", "b")
		f.replace(cluster(t, "a", 1), cluster(t, "b", 1), listener(t, "l", 80), route(t, "r", "b"))
		c.accept("route r")
		c.wantNothing()
	})
}

func TestMalformedNodes(t *testing.T) {
	number := node("p", "web", "")
	number.Metadata = &structpb.Struct{Fields: map[string]*structpb.Value{"tenant": structpb.NewNumberValue(1)}}
	for name, c := range map[string]struct {
		node *corev3.Node
		want string
	}{
		"none":          {nil, "node.id"},
		"no id":         {node("", "web", ""), "node.id"},
		"no cluster":    {node("p", "", ""), "node.cluster"},
		"odd id":        {node("p\x00", "web", ""), "node.id"},
		"long id":       {node(strings.Repeat("p", 2000), "web", ""), "node.id"},
		"odd cluster":   {node("p", "Web Servers", ""), "node.cluster"},
		"odd tenant":    {node("p", "web", "../etc"), "tenant"},
		"tenant number": {number, "tenant"},
	} {
		bothProtocols(t, func(t *testing.T, method string) {
			f := newFixture(t)
			c1 := f.connectAs(method, c.node)
			c1.subscribe(fsm.TypeCluster)
			if err := c1.end(); status.Code(err) != codes.InvalidArgument || !strings.Contains(err.Error(), c.want) {
				t.Fatalf("%s: ended with %v, want %q", name, err, c.want)
			}
		})
	}
}

func TestUnknownFleetWaits(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newFixture(t)
		c := f.connectAs(method, node("p1", "edge", "later"))
		c.subscribe(fsm.TypeCluster)
		c.subscribe(fsm.TypeListener)
		c.wantNothing()
		if w := f.streams("later", "edge")[0].WaitingFor; !strings.Contains(w, "fleet") {
			t.Fatalf("waits for %q", w)
		}
		f.tenant("later")
		f.fleet("later", "edge")
		c.wantNothing()
		f.replaceIn("later", "edge", cluster(t, "a", 1))
		c.accept("cluster a")
		c.accept("listener")
		c.wantNothing()
		// Proxies of a deleted fleet keep what they have.
		f.deleteFleet("later", "edge")
		c.wantNothing()
		f.replaceIn("later", "edge", cluster(t, "b", 1))
		c.accept(c.byProtocol("cluster a b", "cluster b"))
		c.accept(c.byProtocol("cluster b", "cluster -a"))
	})
}

func TestTenantsAndFleetsAreSeparate(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFixture(t)
		f.tenant("acme")
		f.replaceIn("default", "web", cluster(t, "a", 1))
		f.replaceIn("default", "edge", cluster(t, "b", 1))
		f.replaceIn("acme", "web", cluster(t, "c", 1))
		f.endpointsIn("default", "svc", 1)
		f.endpointsIn("acme", "svc", 2)
		web := f.connectAs(adsState, node("p", "web", ""))
		edge := f.connectAs(adsDelta, node("p", "edge", ""))
		acme := f.connectAs(adsDelta, node("p", "web", "acme"))
		for c, want := range map[*client]string{web: "cluster a", edge: "cluster b", acme: "cluster c"} {
			c.subscribe(fsm.TypeCluster)
			c.accept(want)
			c.subscribe(fsm.TypeEndpoints, "svc")
			c.accept("endpoints svc")
		}
		pushes := f.metric("ecp_xds_pushes_total")
		f.replaceIn("default", "edge", cluster(t, "b", 2))
		edge.accept("cluster b")
		edge.wantNothing()
		f.endpointsIn("acme", "svc", 3)
		acme.accept("endpoints svc")
		web.wantNothing()
		edge.wantNothing()
		acme.wantNothing()
		// All fleets of a tenant have the same endpoints.
		f.endpointsIn("default", "svc", 4)
		web.accept("endpoints svc")
		edge.accept("endpoints svc")
		acme.wantNothing()
		if got := f.metric("ecp_xds_pushes_total") - pushes; got != 4 {
			t.Fatalf("%v pushes, want 4", got)
		}
	})
}

// A frame is encoded once for all streams.
func TestFramesAreShared(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newFixture(t)
		f.replace(cluster(t, "a", 1), cluster(t, "b", 1))
		f.endpoints("a", 1)
		f.endpoints("b", 1)
		var clients []*client
		for _, id := range []string{"p1", "p2", "p3", "p4", "p5"} {
			c := f.connectAs(method, node(id, "web", ""))
			c.subscribe(fsm.TypeCluster)
			c.accept("cluster a b")
			c.subscribe(fsm.TypeEndpoints, "b", "a")
			c.accept("endpoints a b")
			clients = append(clients, c)
		}
		// Twice: for the first stream while it is the only one, and for all others.
		if n := f.metric("ecp_xds_frames_encoded_total"); n != 4 {
			t.Fatalf("%v frames encoded for the first configuration, want 4", n)
		}
		if n, _ := f.server.subs.Len(); n != 2 {
			t.Fatalf("%d subscriptions for one set of names and one wildcard", n)
		}
		f.endpoints("a", 2)
		for _, c := range clients {
			c.ack(c.want("endpoints a"), "a", "b")
		}
		f.replace(cluster(t, "a", 1), cluster(t, "b", 2))
		for _, c := range clients {
			c.accept(c.byProtocol("cluster a b", "cluster b"))
			c.ack(c.want("endpoints b"), "a", "b")
		}
		if n := f.metric("ecp_xds_frames_encoded_total"); n != 7 {
			t.Fatalf("%v frames encoded after two changes, want 7", n)
		}
	})
}

// A client that never reads delays nobody, and its memory on the server is bounded.
func TestAStalledClientDelaysNobody(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newFixture(t)
		big := make([]*fsmpb.Resource, 0, 40)
		for i := range 40 {
			big = append(big, listener(t, strings.Repeat("x", 20_000)+fmt.Sprintf("%02d", i), 1000+i))
		}
		f.replace(append(big, cluster(t, "a", 1))...)
		f.endpoints("a", 1)
		ctx, cancel := context.WithCancel(context.Background())
		defer cancel()
		stalled, err := discoveryv3.NewAggregatedDiscoveryServiceClient(f.dial(f.address)).StreamAggregatedResources(ctx)
		check(t, err)
		check(t, stalled.Send(&discoveryv3.DiscoveryRequest{Node: node("slow", "web", ""), TypeUrl: fsm.TypeListener}))
		for _, url := range []string{fsm.TypeEndpoints, fsm.TypeRoute, fsm.TypeCluster, fsm.TypeRuntime} {
			check(t, stalled.Send(&discoveryv3.DiscoveryRequest{TypeUrl: url, ResourceNames: []string{"a"}}))
		}
		c := f.connect(method)
		c.subscribe(fsm.TypeEndpoints, "a")
		c.accept("endpoints a")
		c.subscribe(fsm.TypeCluster)
		c.accept("cluster a")
		for i := range 100 {
			f.endpoints("a", uint32(i+2)) // returns although one client does not read
			c.accept("endpoints a")
		}
		c.wantNothing()
		if n := len(f.streams("default", "", "slow")[0].Types); n == 0 {
			t.Fatal("the stalled stream is not there")
		}
	})
}

func TestLimits(t *testing.T) {
	names := make([]string, 101)
	for i := range names {
		names[i] = fmt.Sprintf("%03d", i)
	}
	limit := func(c *Config) { c.MaxNames = 100 }
	bothProtocols(t, func(t *testing.T, method string) {
		f := newFixture(t, limit)
		f.replace(cluster(t, "a", 1))
		c := f.connect(method)
		c.subscribe(fsm.TypeCluster, names...)
		if err := c.end(); status.Code(err) != codes.ResourceExhausted || !strings.Contains(err.Error(), "100") {
			t.Fatalf("ended with %v", err)
		}
		c = f.connect(method)
		for i := range session.MaxTypes + 1 {
			c.subscribe(fmt.Sprintf("type.googleapis.com/test.T%d", i), "x")
		}
		if err := c.end(); status.Code(err) != codes.ResourceExhausted {
			t.Fatalf("ended with %v", err)
		}
		c = f.connect(method)
		c.subscribe("")
		if err := c.end(); status.Code(err) != codes.InvalidArgument {
			t.Fatalf("ended with %v", err)
		}
	})
	simulated(t, func(t *testing.T) {
		f := newFixture(t, limit)
		d := f.connect(adsDelta)
		d.subscribe(fsm.TypeEndpoints, names[:60]...)
		d.subscribe(fsm.TypeEndpoints, names[41:]...)
		if err := d.end(); status.Code(err) != codes.ResourceExhausted {
			t.Fatalf("ended with %v", err)
		}
		e := f.connect(adsDelta)
		long := strings.Repeat("n", 10_000)
		e.subscribe(fsm.TypeEndpoints, long)
		e.accept("endpoints -" + long)
	})
}

// An unknown type is served like the others.
func TestOtherTypes(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newFixture(t)
		const url = fsm.TypePrefix + "envoy.config.core.v3.GrpcService"
		f.replace(cluster(t, "a", 1), resource(t, url, "g", &corev3.GrpcService{}))
		c := f.connect(method)
		c.subscribe(url, "g")
		if r := c.next(); len(r.names) != 1 || r.url != url {
			t.Fatalf("got %v", r)
		}
	})
}

func TestLongTypeURL(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFixture(t)
		c := f.connect(adsDelta)
		c.subscribe(strings.Repeat("t", session.MaxTypeURL+1), "x")
		if err := c.end(); status.Code(err) != codes.InvalidArgument {
			t.Fatalf("ended with %v", err)
		}
	})
}

func TestDrain(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFixture(t)
		f.replace(cluster(t, "a", 1))
		var clients []*client
		for i := range 20 {
			c := f.connectAs([]string{adsState, adsDelta}[i%2], node(fmt.Sprintf("p%d", i), "web", ""))
			c.subscribe(fsm.TypeCluster)
			c.accept("cluster a")
			clients = append(clients, c)
		}
		testkit.Until(t, "registered", func() bool { return f.streamsOf("p19") == 1 && f.server.reporter.idle() })
		ctx, cancel := context.WithTimeout(context.Background(), testkit.Patience)
		defer cancel()
		f.server.Drain(ctx)
		check(t, ctx.Err())
		for _, c := range clients {
			if err := c.end(); status.Code(err) != codes.Unavailable || status.Convert(err).Message() != "draining" {
				t.Fatalf("ended with %v", err)
			}
		}
		if n := f.server.Streams(); n != 0 {
			t.Fatalf("%d streams after the drain", n)
		}
		for p := range f.current().AllProxies() {
			if len(p.Streams) != 0 {
				t.Fatalf("%s still has streams", p.Id)
			}
		}
		for e := range f.current().Events(0) {
			if d := e.GetProxyDisconnected(); d != nil && d.Reason != "draining" {
				t.Fatalf("disconnected because %q", d.Reason)
			}
		}
		late := f.connect(adsState)
		if err := late.end(); status.Code(err) != codes.Unavailable {
			t.Fatalf("ended with %v", err)
		}
	})
}

func TestLaggingStreamsAreCounted(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFixture(t, func(c *Config) { c.GateTimeout = 20 * time.Millisecond })
		f.replace(cluster(t, "a", 1))
		slow, quick := f.connect(adsDelta), f.connectAs(adsState, node("p2", "web", ""))
		slow.subscribe(fsm.TypeCluster)
		quick.subscribe(fsm.TypeCluster)
		r := slow.want("cluster a")
		quick.accept("cluster a")
		testkit.Until(t, "one lags", func() bool { return f.metric("ecp_xds_lagging_streams") == 1 })
		slow.ack(r)
		testkit.Until(t, "none lags", func() bool { return f.metric("ecp_xds_lagging_streams") == 0 })
	})
}

// Streams that never answer keep what they were sent, no matter how often their fleet changes
// afterwards.
func TestLaggingStreamsAreBounded(t *testing.T) {
	alone(t, func(t *testing.T) {
		f := newFixture(t)
		big := func(n int) *fsmpb.Resource {
			r := cluster(t, "a", n)
			r.Body = textField(r.Body, 15_000, strings.Repeat("x", 64<<10)) // an unknown field
			r.Hash = fsm.ResourceHash(r.Body, nil, int64(n))
			return r
		}
		f.replace(big(1))
		for range 10 {
			c := f.connect(adsDelta)
			c.subscribe(fsm.TypeCluster)
			c.next()
		}
		heap := func() uint64 {
			var m runtime.MemStats
			runtime.GC()
			runtime.ReadMemStats(&m)
			return m.HeapAlloc
		}
		for n := range 700 { // more than the revisions and events that the state keeps
			f.replace(big(n + 2))
		}
		before := heap()
		for n := range 400 {
			f.replace(big(n + 1000))
		}
		if after := heap(); after > before+8<<20 {
			t.Errorf("%d bytes before, %d after", before, after)
		}
	})
}

// After a thousand streams have ended, nothing is left of them: no goroutine, subscription, group,
// fleet, timer or report.
func TestStreamsDoNotLeak(t *testing.T) {
	f := newSocketFixture(t)
	f.replace(withTTL(cluster(t, "a", 1), testTTL), listener(t, "l", 80), route(t, "r", "a"))
	f.endpoints("a", 1)
	one := func(i int) {
		c := f.connectTTL([]string{adsState, adsDelta}[i%2])
		c.subscribe(fsm.TypeCluster)
		c.next()
		c.subscribe(fsm.TypeEndpoints, "a", fmt.Sprintf("%d", i))
		if i%3 == 0 {
			c.subscribe(fsm.TypeRoute, fmt.Sprintf("%d", i)) // waits at a gate, with a timer
		}
		c.close()
	}
	one(0)
	settled := func() bool { return f.server.Streams() == 0 && f.server.reporter.idle() }
	testkit.Until(t, "the first is gone", settled)
	before := runtime.NumGoroutine()
	for i := range 1000 {
		one(i)
	}
	testkit.Until(t, "all are gone", settled)
	testkit.Until(t, "goroutines ended", func() bool { return runtime.NumGoroutine() <= before })
	f.server.hub.mu.Lock()
	fleets, idle, groups, services := len(f.server.hub.fleets), len(f.server.hub.idleFleets), len(f.server.hub.groups), len(f.server.hub.byName)
	f.server.hub.mu.Unlock()
	f.server.heartbeats.mu.Lock()
	heartbeats := len(f.server.heartbeats.dueAt) + len(f.server.heartbeats.due)
	f.server.heartbeats.mu.Unlock()
	r := f.server.reporter
	r.mu.Lock()
	reports := len(r.open) + len(r.queued) + len(r.inFlight) + len(r.queue)
	r.mu.Unlock()
	if n := subscribed(f.server) + fleets + groups + services + heartbeats + reports; n != 0 || idle != 1 {
		t.Fatalf("left: %d subscriptions, %d fleets, %d groups, %d services, %d heartbeats, %d reports, %d idle fleets",
			subscribed(f.server), fleets, groups, services, heartbeats, reports, idle)
	}
	if n := f.streamsOf("p1"); n != 0 {
		t.Fatalf("%d streams registered", n)
	}
}

// tappedConn is a connection whose received bytes are also copied to another reader.
type tappedConn struct {
	net.Conn
	to *io.PipeWriter
}

func (c tappedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	_, _ = c.to.Write(b[:n])
	return n, err
}

func (c tappedConn) Close() error { return errors.Join(c.to.Close(), c.Conn.Close()) }

// gRPC must not measure the path to a proxy: that would cost a ping and its answer for each
// request. Large requests must still work.
func TestRequestsCostNoPings(t *testing.T) {
	f := newSocketFixture(t)
	from, to := io.Pipe()
	pings := make(chan int)
	go func() {
		n := 0
		for frames := http2.NewFramer(nil, from); ; {
			frame, err := frames.ReadFrame()
			if err != nil {
				pings <- n
				return
			}
			if p, ok := frame.(*http2.PingFrame); ok && !p.IsAck() {
				n++
			}
		}
	}()
	conn, err := grpc.NewClient("passthrough:///"+f.address, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
			c, err := (&net.Dialer{}).DialContext(ctx, "tcp", address)
			return tappedConn{c, to}, err
		}))
	check(t, err)
	c := f.connectOn(conn, "/envoy.service.endpoint.v3.EndpointDiscoveryService/DeltaEndpoints", node("p1", "web", ""))
	names := manyNames(30_000) // some megabytes, more than the windows
	c.subscribe(fsm.TypeEndpoints, names...)
	r := c.next()
	if n := r.count(); n != len(names) {
		t.Fatalf("%d names answered", n)
	}
	c.ack(r)
	for range 20 {
		c.subscribe(fsm.TypeEndpoints, names[0])
		c.accept("endpoints -" + names[0])
	}
	c.close()
	check(t, conn.Close())
	if n := <-pings; n > 0 {
		t.Errorf("%d pings", n)
	}
}
