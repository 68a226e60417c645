package xds

import (
	"fmt"
	"testing"

	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

func TestStateNamesAlone(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFixture(t)
		f.replace(cluster(t, "a", 1), cluster(t, "b", 1))
		c := f.connect(adsState)
		c.subscribe(fsm.TypeCluster, "b", "missing")
		c.ack(c.want("cluster b"), "b", "missing")
		f.replace(cluster(t, "a", 2), cluster(t, "b", 1))
		c.wantNothing() // a is not subscribed to
		f.replace(cluster(t, "a", 2), cluster(t, "b", 1), cluster(t, "missing", 1))
		c.ack(c.want("cluster b missing"), "b", "missing")
	})
}

func TestStateStarNextToNames(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFixture(t)
		f.replace(cluster(t, "a", 1))
		c := f.connect(adsState)
		c.subscribe(fsm.TypeCluster, "*", "x")
		r := c.want("cluster a")
		c.ack(r, "*", "x")
		f.replace(cluster(t, "a", 1), cluster(t, "x", 1))
		r = c.want("cluster a x")
		c.ack(r, "*", "x")
		// Leaving out "*" ends the wildcard. After that, an empty list is no wildcard.
		c.send(&discoveryv3.DiscoveryRequest{TypeUrl: fsm.TypeCluster, ResourceNames: []string{"x"}, ResponseNonce: r.nonce, VersionInfo: r.version})
		r = c.want("cluster x")
		c.ack(r, "x")
		f.replace(cluster(t, "a", 2), cluster(t, "x", 1))
		c.wantNothing()
		c.send(&discoveryv3.DiscoveryRequest{TypeUrl: fsm.TypeCluster, ResponseNonce: r.nonce, VersionInfo: r.version})
		c.ack(c.want("cluster"))
		f.replace(cluster(t, "a", 2), cluster(t, "x", 2))
		c.wantNothing()
	})
}

func TestStateRemovesByLeavingOut(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFixture(t)
		f.replace(cluster(t, "a", 1), cluster(t, "b", 1))
		c := f.connect(adsState)
		c.subscribe(fsm.TypeCluster)
		c.accept("cluster a b")
		f.replace(cluster(t, "a", 1))
		c.accept("cluster a")
		f.replace()
		c.accept("cluster")
		c.wantNothing()
	})
}

func TestStateAbsentEndpointsAreAnEmptyAssignment(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFixture(t)
		f.replace(cluster(t, "a", 1))
		c := f.connect(adsState)
		c.subscribe(fsm.TypeEndpoints, "a")
		r := c.accept("endpoints a")
		if m := r.bodies["a"].(interface{ String() string }).String(); m != `cluster_name:"a"` {
			t.Fatalf("assignment %q, want an empty one", m)
		}
		c.wantNothing()
		f.endpoints("a", 1)
		c.accept("endpoints a")
		f.deleteEndpoints("a")
		r = c.accept("endpoints a")
		if m := r.bodies["a"].(interface{ String() string }).String(); m != `cluster_name:"a"` {
			t.Fatalf("assignment %q after it was deleted, want an empty one", m)
		}
	})
}

func TestStateEmptyNameAsksForNothing(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFixture(t)
		f.endpoints("a", 1)
		c := f.connect(adsState)
		c.subscribe(fsm.TypeEndpoints, "")
		c.wantNothing()
		c.subscribe(fsm.TypeEndpoints, "", "a", "b")
		c.ack(c.want("endpoints a b"), "", "a", "b")
		c.wantNothing()
	})
}

func TestStateAbsentRouteBlocksNothing(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFixture(t)
		f.replace(cluster(t, "a", 1), route(t, "r", "a"))
		c := f.connect(adsState)
		c.subscribe(fsm.TypeRoute, "ghost")
		c.wantNothing()
		c.subscribe(fsm.TypeCluster)
		c.accept("cluster a")
		c.subscribe(fsm.TypeRoute, "ghost", "r")
		c.ack(c.want("route r"), "ghost", "r")
		f.replace(cluster(t, "a", 1), route(t, "r", "a"), route(t, "ghost", "a"))
		c.ack(c.want("route ghost"), "ghost", "r")
		testkit.Until(t, "synced", func() bool { return f.syncOf("p1", 0) == "SYNCED" })
	})
}

// Envoy repeats the nonce of an accepted response when a warming cluster needs its endpoints. It
// must get a response although nothing has changed.
func TestStateRepeatedNonceIsAnswered(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFixture(t)
		f.replace(cluster(t, "a", 1))
		f.endpoints("a", 1)
		f.endpoints("b", 1)
		c := f.connect(adsState)
		c.subscribe(fsm.TypeEndpoints, "a", "b")
		r := c.accept("endpoints a b")
		c.wantNothing()
		c.ack(r)
		r = c.want("endpoints a b")
		c.ack(r)
		c.wantNothing()
		// If the request also has a new name, everything is sent too.
		c.ack(r, "a", "b", "c")
		r = c.want("endpoints a b c")
		c.ack(r)
		c.wantNothing()
	})
}

func TestStateStaleNonce(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFixture(t)
		f.replace(cluster(t, "a", 1))
		f.endpoints("a", 1)
		f.endpoints("b", 1)
		c := f.connect(adsState)
		c.subscribe(fsm.TypeEndpoints, "a")
		r := c.want("endpoints a")
		// With another nonce than that of the response in flight, the request is no ACK. Its names
		// still count.
		c.send(&discoveryv3.DiscoveryRequest{
			TypeUrl: fsm.TypeEndpoints, ResourceNames: []string{"a", "b"}, ResponseNonce: "other", VersionInfo: r.version,
		})
		c.wantNothing()
		if s := f.typeOf(fsm.TypeEndpoints); s.Acked != "" || s.Names != 2 {
			t.Fatalf("after a stale nonce: %v", s)
		}
		c.ack(r, "a", "b")
		c.ack(c.want("endpoints b"), "a", "b")
		c.wantNothing()
	})
}

func TestStateUnsubscribedNamesAreNotSent(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFixture(t)
		f.replace(cluster(t, "a", 1))
		f.endpoints("a", 1)
		f.endpoints("b", 1)
		c := f.connect(adsState)
		c.subscribe(fsm.TypeEndpoints, "a", "b")
		r := c.want("endpoints a b")
		c.ack(r, "a")
		c.wantNothing()
		f.endpoints("b", 2)
		c.wantNothing()
		f.endpoints("a", 2)
		r = c.want("endpoints a")
		c.ack(r, "a")
		// A name that is subscribed to again is sent again.
		c.ack(r, "a", "b")
		c.ack(c.want("endpoints a b"), "a", "b")
	})
}

func TestStateReconnectUpToDate(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFixture(t)
		f.replace(cluster(t, "a", 1), listener(t, "l", 80), route(t, "r", "a"))
		f.endpoints("a", 1)
		asks := func(c *client) {
			c.subscribe(fsm.TypeCluster)
			c.subscribe(fsm.TypeEndpoints, "a")
			c.subscribe(fsm.TypeListener)
			c.subscribe(fsm.TypeRoute, "r")
		}
		c := f.connect(adsState)
		asks(c)
		for range 4 {
			c.ack(c.next())
		}
		again := f.connect(adsState)
		again.version = c.version
		c.close()
		bytes := f.metric("ecp_xds_push_bytes_total")
		asks(again)
		again.wantNothing()
		if got := f.metric("ecp_xds_push_bytes_total"); got != bytes {
			t.Fatalf("%v bytes sent to a proxy that had everything", got-bytes)
		}
		testkit.Until(t, "synced", func() bool { return f.syncOf("p1", 0) == "SYNCED" })
		f.endpoints("a", 2)
		again.accept("endpoints a")
		// If something has changed in between, everything is sent.
		third := f.connect(adsState)
		third.version = again.version
		again.close()
		f.replace(cluster(t, "a", 2), listener(t, "l", 80), route(t, "r", "a"))
		asks(third)
		third.accept("cluster a")
		third.accept("endpoints a")
		third.wantNothing()
	})
}

// An Envoy whose stream broke while its clusters warm asks only for endpoints until they have
// warmed.
func TestEndpointsOfAWarmingEnvoy(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newFixture(t, func(c *Config) { c.WarmingGrace = c.ReportInterval * 20 })
		f.replace(cluster(t, "a", 1))
		f.endpoints("a", 1)
		first := f.connect(method)
		first.subscribe(fsm.TypeEndpoints, "a")
		r := first.accept("endpoints a")
		first.close()

		c := f.connect(method)
		reask := func(c *client) {
			if c.delta {
				c.send(&discoveryv3.DeltaDiscoveryRequest{
					TypeUrl: fsm.TypeEndpoints, ResourceNamesSubscribe: []string{"a"}, InitialResourceVersions: r.versions,
				})
				return
			}
			c.version[fsm.TypeEndpoints] = r.version
			c.subscribe(fsm.TypeEndpoints, "a")
		}
		reask(c)
		c.wantNothing()
		c.accept("endpoints a") // after WarmingGrace
		c.wantNothing()

		// A proxy that asks for clusters is not warming.
		other := f.connect(method)
		reask(other)
		other.subscribe(fsm.TypeCluster)
		other.accept("cluster a")
		// The cluster was sent, so its endpoints are sent too.
		other.accept("endpoints a")
		other.wantNothing()
	})
}

func TestSingleServices(t *testing.T) {
	t.Parallel()
	for _, s := range []struct{ name, url, names, want string }{
		{"cluster.v3.ClusterDiscoveryService/%sClusters", fsm.TypeCluster, "", "cluster a"},
		{"endpoint.v3.EndpointDiscoveryService/%sEndpoints", fsm.TypeEndpoints, "a", "endpoints a"},
		{"listener.v3.ListenerDiscoveryService/%sListeners", fsm.TypeListener, "", "listener l"},
		{"route.v3.RouteDiscoveryService/%sRoutes", fsm.TypeRoute, "r", "route r"},
	} {
		for _, p := range []string{"Stream", "Delta"} {
			t.Run(p+" "+fsm.ShortType(s.url), func(t *testing.T) {
				simulated(t, func(t *testing.T) {
					f := newFixture(t)
					f.replace(cluster(t, "a", 1), listener(t, "l", 80), route(t, "r", "a"))
					f.endpoints("a", 1)
					c := f.connect("/envoy.service." + fmt.Sprintf(s.name, p))
					var names []string
					if s.names != "" {
						names = []string{s.names}
					}
					c.subscribe("", names...) // the type can be omitted
					c.accept(s.want)
					c.wantNothing()
					if c.delta {
						c.send(&discoveryv3.DeltaDiscoveryRequest{TypeUrl: fsm.TypeSecret})
					} else {
						c.send(&discoveryv3.DiscoveryRequest{TypeUrl: fsm.TypeSecret})
					}
					if err := c.end(); status.Code(err) != codes.InvalidArgument {
						t.Fatalf("another type on a single service: %v", err)
					}
				})
			})
		}
	}
}
