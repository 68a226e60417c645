package xds

import (
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// byProtocol returns the text for the client's protocol.
func (c *client) byProtocol(state, delta string) string {
	if c.delta {
		return delta
	}
	return state
}

// subscribeAll subscribes to clusters, endpoints, listeners and routes, and accepts them.
func (c *client) subscribeAll(endpoints []string, routes []string) {
	c.t.Helper()
	c.subscribe(fsm.TypeCluster)
	c.ack(c.next())
	c.subscribe(fsm.TypeEndpoints, endpoints...)
	c.ack(c.next())
	c.subscribe(fsm.TypeListener)
	c.ack(c.next())
	c.subscribe(fsm.TypeRoute, routes...)
	c.ack(c.next())
	c.wantNothing()
}

func TestMakeBeforeBreak(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newFixture(t)
		f.replace(cluster(t, "a", 1), listener(t, "l", 80), route(t, "r", "a"))
		f.endpoints("a", 1)
		f.endpoints("b", 2)
		c := f.connect(method)
		c.subscribeAll([]string{"a"}, []string{"r"})

		rev := f.replace(cluster(t, "b", 1), listener(t, "l", 81), route(t, "r", "b"))
		clusters := c.want(c.byProtocol("cluster a b", "cluster b"))
		c.wantNothing() // listeners and routes wait for the ACK
		if w := f.streams("default", "web")[0].WaitingFor; !strings.Contains(w, "cluster: acknowledgement") {
			t.Fatalf("waits for %q", w)
		}
		// Endpoints do not wait for the ACK, because Envoy sends it only after it has them.
		if c.delta {
			c.subscribe(fsm.TypeEndpoints, "b")
			c.accept("endpoints b")
		} else {
			c.subscribe(fsm.TypeEndpoints, "a", "b")
			c.ack(c.want("endpoints b"), "a", "b")
		}
		c.wantNothing()
		c.ack(clusters)
		listeners := c.want("listener l")
		c.wantNothing() // routes wait for the ACK of the listeners
		c.ack(listeners)
		routes := c.want("route r")
		c.wantNothing() // removals come last
		c.ack(routes)
		f.wantSync("p1", rev, "PENDING", rev-1)
		c.accept(c.byProtocol("cluster b", "cluster -a"))
		c.wantNothing()
		f.wantSync("p1", rev, "SYNCED", rev)
	})
}

func TestListenersGoBeforeClusters(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newFixture(t)
		f.replace(cluster(t, "a", 1), listener(t, "l1", 80), route(t, "r", "a"))
		c := f.connect(method)
		c.subscribeAll([]string{"a"}, []string{"r"})
		f.replace(cluster(t, "b", 1), listener(t, "l2", 81), route(t, "r", "b"))
		c.accept(c.byProtocol("cluster a b", "cluster b"))
		c.accept(c.byProtocol("listener l1 l2", "listener l2"))
		c.accept("route r")
		listeners := c.want(c.byProtocol("listener l2", "listener -l1"))
		c.wantNothing()
		c.ack(listeners)
		c.accept(c.byProtocol("cluster b", "cluster -a"))
		c.wantNothing()
		testkit.Until(t, "it waits for nothing", func() bool { return f.streams("default", "web")[0].WaitingFor == "" })
	})
}

// Envoy cannot add a listener while another one has its address. So the two change in one step.
func TestListenerTakesOverAnAddress(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newFixture(t)
		f.replace(cluster(t, "a", 1), listener(t, "old", 80), listener(t, "other", 90))
		c := f.connect(method)
		c.subscribe(fsm.TypeCluster)
		c.accept("cluster a")
		c.subscribe(fsm.TypeListener)
		c.accept("listener old other")
		f.replace(cluster(t, "a", 1), listener(t, "new", 80))
		c.accept(c.byProtocol("listener new other", "listener new -old"))
		c.accept(c.byProtocol("listener new", "listener -other"))
		c.wantNothing()
	})
}

func TestGatesOpenByTimeout(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		const gate = 150 * time.Millisecond
		f := newFixture(t, func(c *Config) { c.GateTimeout = gate })
		f.replace(cluster(t, "a", 1), listener(t, "l", 80), route(t, "r", "a"))
		c := f.connect(method)
		c.subscribeAll([]string{"a"}, []string{"r"})
		f.replace(cluster(t, "b", 1), listener(t, "l", 81), route(t, "r", "b"))
		clusters := c.want(c.byProtocol("cluster a b", "cluster b"))
		began := time.Now()
		listeners := c.want("listener l")
		if d := time.Since(began); d < gate-20*time.Millisecond {
			t.Fatalf("the gate opened after %v", d)
		}
		if w := f.streams("default", "web")[0].WaitingFor; !strings.Contains(w, "overdue") {
			t.Fatalf("waits for %q", w)
		}
		routes := c.want("route r") // the gate of the listeners has opened too
		c.ack(listeners)
		c.ack(routes)
		c.wantNothing() // one response of a type at a time
		c.ack(clusters)
		c.accept(c.byProtocol("cluster b", "cluster -a"))
		c.wantNothing()
	})
}

// Newer content is sent although a response has had no answer for GateTimeout. Resources of that
// response that no longer exist are removed.
func TestChangeOvertakesUnansweredResponse(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newFixture(t, func(c *Config) { c.GateTimeout = 50 * time.Millisecond })
		f.replace(cluster(t, "a", 1), cluster(t, "c", 1))
		c := f.connect(method)
		c.subscribe(fsm.TypeCluster)
		c.accept("cluster a c")
		f.replace(cluster(t, "a", 2), cluster(t, "b", 1), cluster(t, "c", 1))
		late := c.want(c.byProtocol("cluster a b c", "cluster a b"))
		c.wantNothing() // it is not sent again
		rev := f.replace(cluster(t, "a", 1), cluster(t, "c", 1))
		r := c.want(c.byProtocol("cluster a c", "cluster a -b"))
		c.ack(late) // an answer to a response that was given up
		f.wantSync("p1", rev, "PENDING", rev-2)
		c.ack(r)
		f.wantSync("p1", rev, "SYNCED", rev)
		c.wantNothing()
	})
}

// A change that comes during another one joins it. The newest state counts, and removals stay last.
func TestChangesDuringAChange(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newFixture(t)
		f.replace(cluster(t, "a", 1), listener(t, "l", 80), route(t, "r", "a"))
		c := f.connect(method)
		c.subscribeAll([]string{"a"}, []string{"r"})
		f.replace(cluster(t, "b", 1), listener(t, "l", 80), route(t, "r", "b"))
		r := c.want(c.byProtocol("cluster a b", "cluster b"))
		f.replace(cluster(t, "c", 1), listener(t, "l", 80), route(t, "r", "c"))
		rev := f.replace(cluster(t, "d", 1), listener(t, "l", 80), route(t, "r", "d"))
		c.wantNothing()
		c.ack(r)
		c.accept(c.byProtocol("cluster a b d", "cluster d"))
		c.accept("route r")
		c.accept(c.byProtocol("cluster d", "cluster -a -b"))
		c.wantNothing()
		f.wantSync("p1", rev, "SYNCED", rev)
	})
}

func TestEndpointsFollowAChangedCluster(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newFixture(t)
		f.replace(cluster(t, "a", 1), cluster(t, "b", 1))
		f.endpoints("a", 1)
		f.endpoints("b", 2)
		c := f.connect(method)
		c.subscribe(fsm.TypeCluster)
		c.accept("cluster a b")
		c.subscribe(fsm.TypeEndpoints, "a", "b")
		c.accept("endpoints a b")
		f.replace(cluster(t, "a", 2), cluster(t, "b", 1))
		clusters := c.want(c.byProtocol("cluster a b", "cluster a"))
		c.ack(c.want("endpoints a"), "a", "b") // before the clusters are accepted
		c.ack(clusters)
		c.wantNothing()
		// This also works if the endpoints change while a response is in flight.
		f.endpoints("b", 3)
		r := c.want("endpoints b")
		f.replace(cluster(t, "a", 3), cluster(t, "b", 1))
		c.ack(c.want(c.byProtocol("cluster a b", "cluster a")))
		c.wantNothing()
		c.ack(r, "a", "b")
		c.ack(c.want("endpoints a"), "a", "b")
		c.wantNothing()
	})
}

func TestReconnectWithChangedClusterGetsItsEndpoints(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFixture(t)
		f.replace(cluster(t, "a", 1))
		f.endpoints("a", 1)
		c := f.connect(adsDelta)
		c.subscribe(fsm.TypeCluster)
		clusters := c.accept("cluster a")
		c.subscribe(fsm.TypeEndpoints, "a")
		endpoints := c.accept("endpoints a")
		c.close()
		f.replace(cluster(t, "a", 2))
		for _, clustersFirst := range []bool{true, false} {
			c = f.connect(adsDelta)
			if clustersFirst {
				c.resume(fsm.TypeCluster, clusters.versions)
				c.accept("cluster a")
				c.resume(fsm.TypeEndpoints, endpoints.versions, "a")
			} else {
				c.resume(fsm.TypeEndpoints, endpoints.versions, "a")
				c.wantNothing()
				c.resume(fsm.TypeCluster, clusters.versions)
				c.accept("cluster a")
			}
			c.accept("endpoints a")
			c.wantNothing()
			c.close()
		}
	})
}

// At most one response of a type is in flight. The newest content is sent next.
func TestOneResponseInFlight(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newFixture(t)
		f.replace(cluster(t, "a", 1))
		f.endpoints("a", 1)
		c := f.connect(method)
		c.subscribe(fsm.TypeEndpoints, "a")
		r := c.want("endpoints a")
		for port := uint32(2); port < 50; port++ {
			f.endpoints("a", port)
		}
		c.wantNothing()
		c.ack(r)
		r = c.accept("endpoints a")
		c.wantNothing()
		want, _ := f.current().Endpoints("default", "a")
		if got := marshal(t, r.bodies["a"]); string(got) != string(want.Body) {
			t.Fatal("not the newest endpoints")
		}
	})
}

// One pump uses one revision for all types, even if a newer one arrives meanwhile.
func TestPumpUsesOneRevision(t *testing.T) {
	s, state := offline(t)
	st := s.fuzzStream(2, 1, &wire{codec: newCodec()})
	defer st.close()
	for _, code := range []int{8, 2} { // cluster a and all routes
		st.fuzzRequest(t, code)
	}
	for range 3 {
		st.ackNewest(t, 1)
	}
	st.mu.Lock()
	defer st.mu.Unlock()
	before := st.view.Load()
	change(t, s, state, 3) // of a and of the route
	if f := st.session.Next(before, time.Now()).Frame; f != nil {
		t.Fatalf("a turn sends %s of a revision that came meanwhile", f.To.Kind.Name())
	}
	if f := st.session.Next(st.view.Load(), time.Now()).Frame; f == nil || f.To.Kind.URL != fsm.TypeCluster {
		t.Fatalf("the next turn sends %v first", f)
	}
}
