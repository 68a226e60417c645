package xds

import (
	"testing"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

const managerA, managerB = "gateway/a/manager@1", "gateway/b/manager@1"

// withManagers returns a listener and the extensions that it refers to.
func withManagers(t testing.TB, port int, extensions ...string) []*fsmpb.Resource {
	resources := []*fsmpb.Resource{listener(t, "l", port)}
	for _, name := range extensions {
		resources[0].References = append(resources[0].References, &fsmpb.Reference{Kind: fsmpb.Reference_EXTENSION, Name: name})
		resources = append(resources, extension(t, name))
	}
	return resources
}

// subscribeOneByOne subscribes to extensions as Envoy does while it loads a listener.
func (c *client) subscribeOneByOne(names ...string) {
	c.t.Helper()
	for i := range names {
		if c.delta {
			c.subscribe(fsm.TypeExtension, names[i])
		} else {
			c.subscribe(fsm.TypeExtension, names[:i+1]...)
		}
	}
}

// A NACK of "x" must not reach Envoy's wait for the managers.
func TestManagersPrecedeOtherExtensions(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		const timeout = time.Second
		f := newFixture(t, func(c *Config) { c.GateTimeout = timeout })
		names := []string{"x", managerA, managerB}
		rev := f.replace(withManagers(t, 80, names...)...)
		c := f.connect(method)
		c.subscribe(fsm.TypeCluster)
		c.accept("cluster")
		c.subscribe(fsm.TypeListener)
		listeners := c.want("listener l")
		time.Sleep(2 * timeout) // loading thousands of filter chains takes a while
		c.subscribeOneByOne(names...)
		c.wantNothing()
		c.ack(listeners)
		managers := c.want("extension " + managerA + " " + managerB)
		f.wantSync("p1", rev, "PENDING", 0)

		rev = f.replace(withManagers(t, 81, names...)...)
		c.wantNothing() // the listener must not overtake "x"
		c.ack(managers, names...)
		c.ack(c.want("extension x"), names...)
		c.accept("listener l")
		c.wantNothing()
		f.wantSync("p1", rev, "SYNCED", rev)
	})
}

// The old listener needs its manager while the new one is warming, and a rollback needs it while it drains.
func TestManagersAreNeverRemoved(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newFixture(t, func(c *Config) { c.WarmingGrace = time.Millisecond })
		f.replace(withManagers(t, 80, managerA)...)
		c := f.connect(method)
		have := c.subscribeWithExtension(managerA)

		rev := f.replace(listener(t, "l", 81))
		have[fsm.TypeListener] = c.accept("listener l").versions
		c.wantNothing()
		f.wantSync("p1", rev, "SYNCED", rev)

		c.close()
		testkit.Until(t, "stream ended", func() bool { return f.server.Streams() == 0 })
		c = f.resumeAll(c, have, map[string][]string{fsm.TypeExtension: {managerA}}, fsm.TypeCluster, fsm.TypeListener, fsm.TypeExtension)
		if c.delta {
			c.accept("cluster")
		} else {
			c.ack(c.want("extension "+managerA), managerA) // its version does not say whether it has the manager
		}
		c.wantNothing()
		f.wantSync("p1", rev, "SYNCED", rev)
	})
}

func TestBlockListsAreNeverRemoved(t *testing.T) {
	simulated(t, func(t *testing.T) {
		const name = "gateway/tcp-80/block-list"
		f := newFixture(t)
		f.replace(listener(t, "l", 80), extension(t, name))
		c := f.connect(adsDelta)
		c.subscribeWithExtension(name)
		rev := f.replace(listener(t, "l", 81))
		c.accept("listener l")
		c.wantNothing()
		f.wantSync("p1", rev, "SYNCED", rev)
	})
}

// The filter that waits for the listener's ACK may still use the cluster, however long that takes.
func TestClusterRemovalWaitsForHeldExtensions(t *testing.T) {
	simulated(t, func(t *testing.T) {
		const timeout = time.Second
		f := newFixture(t, func(c *Config) { c.GateTimeout = timeout })
		f.replace(listener(t, "l", 80), extension(t, "x"), cluster(t, "old", 1))
		c := f.connect(adsDelta)
		c.subscribeWithExtension("x")

		f.replace(withManagers(t, 81, "x", managerA)...)
		listeners := c.want("listener l")
		time.Sleep(2 * timeout)
		c.wantNothing()
		c.subscribeOneByOne(managerA)
		c.ack(listeners)
		c.accept("extension " + managerA)
		c.accept("cluster -old")
	})
}

// A listener may ask for its managers after the next revision has replaced them. Without them, the
// NACK of "x" would activate that listener, and it would close all connections.
func TestReplacedManagersPrecedeOtherExtensions(t *testing.T) {
	const replacement = "gateway/a/manager@2"
	for _, failover := range []string{"none", "plain", "after a rejection"} {
		t.Run(failover, func(t *testing.T) {
			bothProtocols(t, func(t *testing.T, method string) {
				f := newFixture(t)
				first := f.replace(withManagers(t, 80, "x", managerA)...)
				c := f.connect(method)
				c.subscribe(fsm.TypeCluster)
				c.accept("cluster")
				if failover == "after a rejection" {
					c.subscribe(fsm.TypeExtension, "x")
					c.nack(c.want("extension x"), "no", "x")
					f.wantSync("p1", first, "REJECTED", 0)
				}
				c.subscribe(fsm.TypeListener)
				listeners := c.want("listener l")
				f.replace(withManagers(t, 81, "x", replacement)...)
				if failover == "none" {
					c.subscribeOneByOne("x", managerA)
					c.ack(listeners)
				} else {
					c.close()
					testkit.Until(t, "stream ended", func() bool { return f.server.Streams() == 0 })
					c = f.connect(method)
					c.subscribe(fsm.TypeExtension, "x", managerA)
				}
				c.ack(c.want("extension "+managerA), "x", managerA)
				c.want("extension x")
			})
		})
	}
}

func TestReplacedManagerIsNotResentAfterNACK(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newFixture(t)
		f.replace(withManagers(t, 80, managerA)...)
		f.replace(listener(t, "l", 81))
		c := f.connect(method)
		names := []string{managerA, "gateway/unknown/manager@1"}
		c.subscribe(fsm.TypeExtension, names...)
		c.nack(c.want("extension "+managerA), "no", names...)
		c.wantNothing()
	})
}
