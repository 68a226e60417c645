package xds

import (
	"testing"

	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

func (c *client) unsubscribe(url string, names ...string) {
	c.t.Helper()
	c.send(&discoveryv3.DeltaDiscoveryRequest{TypeUrl: url, ResourceNamesUnsubscribe: names})
}

func (c *client) resume(url string, have map[string]string, names ...string) {
	c.t.Helper()
	c.send(&discoveryv3.DeltaDiscoveryRequest{
		TypeUrl: url, ResourceNamesSubscribe: names, InitialResourceVersions: have,
	})
}

func TestDeltaSendsWhatChanged(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFixture(t)
		f.replace(cluster(t, "a", 1), cluster(t, "b", 1))
		c := f.connect(adsDelta)
		c.subscribe(fsm.TypeCluster)
		c.accept("cluster a b")
		f.replace(cluster(t, "a", 1), cluster(t, "b", 2), cluster(t, "c", 1))
		c.accept("cluster b c")
		f.replace(cluster(t, "c", 1))
		c.accept("cluster -a -b")
		c.wantNothing()
	})
}

func TestDeltaEmptyWildcardIsAnswered(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFixture(t)
		f.replace(cluster(t, "a", 1))
		c := f.connect(adsDelta)
		c.subscribe(fsm.TypeListener)
		c.accept("listener")
		c.wantNothing()
		f.replace(cluster(t, "a", 1), listener(t, "l", 80))
		c.accept("listener l")
	})
}

func TestDeltaAbsentNames(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFixture(t)
		f.replace(cluster(t, "a", 1))
		c := f.connect(adsDelta)
		c.subscribe(fsm.TypeEndpoints, "a", "b")
		c.accept("endpoints -a -b")
		c.wantNothing()
		f.endpoints("b", 1)
		c.accept("endpoints b")
		f.deleteEndpoints("b")
		c.accept("endpoints -b")
		// Each new subscription to a missing name is answered.
		c.subscribe(fsm.TypeEndpoints, "b")
		c.accept("endpoints -b")
		c.subscribe(fsm.TypeRoute, "r")
		c.accept("route -r")
		f.replace(cluster(t, "a", 1), route(t, "r", "a"))
		c.accept("route r")
	})
}

func TestDeltaSubscribeAgainIsAnswered(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFixture(t)
		f.replace(cluster(t, "a", 1))
		f.endpoints("a", 1)
		f.endpoints("b", 1)
		c := f.connect(adsDelta)
		c.subscribe(fsm.TypeEndpoints, "a", "b")
		c.accept("endpoints a b")
		c.subscribe(fsm.TypeEndpoints, "a") // already subscribed
		c.accept("endpoints a")
		c.unsubscribe(fsm.TypeEndpoints, "b")
		c.wantNothing()
		f.endpoints("b", 2)
		c.wantNothing()
		c.subscribe(fsm.TypeEndpoints, "b")
		c.accept("endpoints b")
		c.unsubscribe(fsm.TypeEndpoints, "b")
		c.subscribe(fsm.TypeEndpoints, "b")
		c.accept("endpoints b")
		c.wantNothing()
	})
}

func TestDeltaWildcardNextToNames(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFixture(t)
		f.replace(cluster(t, "a", 1))
		c := f.connect(adsDelta)
		c.subscribe(fsm.TypeCluster) // an empty list is the older form of a wildcard
		c.accept("cluster a")
		c.subscribe(fsm.TypeCluster, "ghost")
		c.accept("cluster -ghost")
		f.replace(cluster(t, "a", 1), cluster(t, "b", 1))
		c.accept("cluster b") // names do not end a wildcard
		c.subscribe(fsm.TypeCluster, "b")
		c.accept("cluster b")
		// The wildcard still covers b, so it is sent again.
		c.unsubscribe(fsm.TypeCluster, "b")
		c.accept("cluster b")
		c.unsubscribe(fsm.TypeCluster, "ghost")
		c.accept("cluster -ghost")
		c.subscribe(fsm.TypeCluster, "a")
		c.accept("cluster a")
		c.unsubscribe(fsm.TypeCluster, "*")
		c.wantNothing()
		f.replace(cluster(t, "a", 2), cluster(t, "b", 2))
		c.accept("cluster a")
		c.subscribe(fsm.TypeCluster, "*")
		c.accept("cluster b")
	})
}

func TestDeltaNamesAloneAreNoWildcard(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFixture(t)
		f.replace(cluster(t, "a", 1), cluster(t, "b", 1))
		c := f.connect(adsDelta)
		c.resume(fsm.TypeCluster, nil, "a")
		c.accept("cluster a")
		f.replace(cluster(t, "a", 1), cluster(t, "b", 2))
		c.wantNothing()
		f.replace(cluster(t, "b", 2))
		c.accept("cluster -a")
	})
}

func TestDeltaReconnect(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFixture(t)
		f.replace(cluster(t, "a", 1), cluster(t, "b", 1), route(t, "r", "a"))
		f.endpoints("a", 1)
		c := f.connect(adsDelta)
		c.subscribe(fsm.TypeCluster)
		clusters := c.accept("cluster a b")
		c.subscribe(fsm.TypeEndpoints, "a", "b")
		endpoints := c.accept("endpoints a -b")
		c.subscribe(fsm.TypeRoute, "r")
		routes := c.accept("route r")
		c.close()

		bytes := f.metric("ecp_xds_push_bytes_total")
		c = f.connect(adsDelta)
		c.resume(fsm.TypeCluster, clusters.versions)
		c.resume(fsm.TypeEndpoints, endpoints.versions, "a")
		c.resume(fsm.TypeRoute, routes.versions, "r")
		c.wantNothing()
		if got := f.metric("ecp_xds_push_bytes_total"); got != bytes {
			t.Fatalf("%v bytes sent to a proxy that had everything", got-bytes)
		}
		testkit.Until(t, "synced", func() bool { return f.syncOf("p1", 0) == "SYNCED" })
		c.close()

		// A resource with equal content counts as up to date even if its index differs. Changed,
		// removed and new resources are sent.
		f.replace(cluster(t, "b", 2), cluster(t, "c", 1), route(t, "r", "x"))
		f.replace(cluster(t, "b", 2), cluster(t, "c", 1), route(t, "r", "a"))
		c = f.connect(adsDelta)
		c.resume(fsm.TypeCluster, clusters.versions)
		c.accept("cluster b c")
		c.accept("cluster -a")
		c.resume(fsm.TypeRoute, routes.versions, "r")
		c.wantNothing()
		// On a new stream, a missing name is answered again.
		c.resume(fsm.TypeEndpoints, endpoints.versions, "a", "b")
		c.accept("endpoints -b")
		c.wantNothing()
	})
}

func TestDeltaResumeForeignVersions(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFixture(t)
		f.replace(cluster(t, "a", 1))
		c := f.connect(adsDelta)
		c.resume(fsm.TypeCluster, map[string]string{"a": "v7", "gone": "17-0123456789abcdef"})
		c.accept("cluster a")
		c.accept("cluster -gone")
		c.wantNothing()
	})
}
