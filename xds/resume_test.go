package xds

import (
	"testing"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// resumeAll reconnects with what c has accepted, and subscribes in the given order.
func (f *fixture) resumeAll(c *client, have map[string]map[string]string, names map[string][]string, order ...string) *client {
	f.t.Helper()
	method := adsState
	if c.delta {
		method = adsDelta
	}
	next := f.connect(method)
	next.version = c.version
	for _, url := range order {
		if next.delta {
			next.resume(url, have[url], names[url]...)
		} else {
			next.subscribe(url, names[url]...)
		}
	}
	return next
}

// If a stream breaks during a change, the proxy loses no cluster that its routes still need, in
// both protocols and for any order of its requests.
func TestBrokenStreamKeepsTheOrder(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newFixture(t)
		f.replace(cluster(t, "a", 1), listener(t, "l", 80), route(t, "r", "a"))
		c := f.connect(method)
		have := map[string]map[string]string{}
		names := map[string][]string{fsm.TypeRoute: {"r"}}
		for _, url := range []string{fsm.TypeCluster, fsm.TypeListener, fsm.TypeRoute} {
			c.subscribe(url, names[url]...)
			r := c.next()
			c.ack(r)
			have[url] = r.versions
		}
		c.close()
		testkit.Until(t, "stream ended", func() bool { return f.server.Streams() == 0 })
		f.replace(cluster(t, "b", 1), listener(t, "l", 80), route(t, "r", "b"))

		c = f.resumeAll(c, have, names, fsm.TypeRoute, fsm.TypeListener)
		c.wantNothing() // the routes wait, because the proxy may still ask for clusters
		if c.delta {
			c.resume(fsm.TypeCluster, have[fsm.TypeCluster])
		} else {
			c.subscribe(fsm.TypeCluster)
		}
		c.accept(c.byProtocol("cluster a b", "cluster b"))
		c.accept("route r")
		c.accept(c.byProtocol("cluster b", "cluster -a"))
		c.wantNothing()
	})
}

// Removals wait until the proxy has asked for its routes, but not for ever.
func TestRemovalsWaitAfterReconnect(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		const grace = 3 * time.Second
		f := newFixture(t, func(c *Config) { c.WarmingGrace = grace })
		f.replace(cluster(t, "a", 1), cluster(t, "b", 1))
		c := f.connect(method)
		c.subscribe(fsm.TypeCluster)
		have := map[string]map[string]string{fsm.TypeCluster: c.accept("cluster a b").versions}
		c.close()
		f.replace(cluster(t, "b", 1))
		began := time.Now()
		c = f.resumeAll(c, have, nil, fsm.TypeCluster)
		if !c.delta {
			c.accept("cluster a b")
		}
		c.accept(c.byProtocol("cluster b", "cluster -a"))
		if d := time.Since(began); d < grace/2 {
			t.Fatalf("removed after %v", d)
		}
	})
}

// An unknown version is treated like that of the previous revision.
func TestUnknownVersionKeepsTheLastClusters(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFixture(t)
		f.replace(cluster(t, "a", 1), listener(t, "l", 80), route(t, "r", "a"))
		f.replace(cluster(t, "b", 1), listener(t, "l", 80), route(t, "r", "b"))
		c := f.connect(adsState)
		c.version[fsm.TypeCluster] = "of another control plane"
		c.subscribe(fsm.TypeCluster)
		c.accept("cluster a b")
		c.subscribe(fsm.TypeListener)
		c.accept("listener l")
		c.subscribe(fsm.TypeRoute, "r")
		c.accept("route r")
		c.accept("cluster b")
		c.wantNothing()
	})
}

// If a fleet is deleted while it has no proxies, later proxies get nothing.
func TestReconnectToADeletedFleet(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFixture(t)
		f.replace(cluster(t, "a", 1))
		c := f.connect(adsDelta)
		c.subscribe(fsm.TypeCluster)
		c.accept("cluster a")
		c.close()
		testkit.Until(t, "stream ended", func() bool { return f.server.Streams() == 0 })
		f.deleteFleet("default", "web")
		c = f.connect(adsDelta)
		c.subscribe(fsm.TypeCluster)
		c.wantNothing()
	})
}

// A stream that only asks for endpoints that do not exist is told so once more after WarmingGrace,
// and not again.
func TestEndpointsThatDoNotExist(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newFixture(t, func(c *Config) { c.WarmingGrace = c.ReportInterval })
		f.replace(cluster(t, "a", 1))
		c := f.connect(method)
		c.subscribe(fsm.TypeEndpoints, "ghost")
		c.accept(c.byProtocol("endpoints ghost", "endpoints -ghost"))
		c.wantNothing()
		c.wantNothing()
	})
}

// After another node sent a step of a change, the server guesses what the proxy has. If the proxy
// rejects a response because of that guess, the guess is not sent again.
func TestRejectedGuessIsDropped(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFixture(t)
		f.replace(cluster(t, "bad", 1))
		f.replace(cluster(t, "a", 1))
		f.replace(cluster(t, "b", 1))
		c := f.connect(adsState)
		c.version[fsm.TypeCluster] = "a step of another node"
		c.subscribe(fsm.TypeCluster)
		c.nack(c.want("cluster a b bad"), "bad is bad")
		c.accept("cluster b")
		c.wantNothing()
		f.wantSync("p1", 0, "SYNCED", f.lastRevision())
	})
}

// A claimed resource that no longer exists cannot be sent. If the proxy subscribes to it by name,
// it is told that the resource is gone.
func TestClaimedResourceIsGone(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFixture(t)
		f.replace(cluster(t, "a", 1), listener(t, "l", 80))
		c := f.connect(adsDelta)
		c.resume(fsm.TypeCluster, map[string]string{"a": "9-0000000000000001", "gone": "9-0000000000000002"})
		r := c.want("cluster a")
		c.subscribe(fsm.TypeCluster, "gone")
		c.ack(r)
		c.accept("cluster -gone")
		c.wantNothing()
	})
}

// If a wildcard is dropped and subscribed to again while a response is in flight, the proxy gets
// what it has dropped in between.
func TestWildcardSubscribedAgain(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFixture(t)
		f.replace(cluster(t, "a", 1), cluster(t, "b", 1))
		c := f.connect(adsDelta)
		c.subscribe(fsm.TypeCluster)
		c.accept("cluster a b")
		f.replace(cluster(t, "a", 2), cluster(t, "b", 1))
		r := c.want("cluster a")
		c.unsubscribe(fsm.TypeCluster, "*")
		c.subscribe(fsm.TypeCluster, "*")
		c.ack(r)
		c.accept("cluster a b")
		c.wantNothing()
	})
}
