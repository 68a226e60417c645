package xds

import (
	"context"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/fsm"
)

// restarted returns a new server that has only a state, which may be stale, and no cluster to
// propose to.
func restarted(t *testing.T, st *fsm.State) *fixture {
	t.Helper()
	f := newFixture(t)
	f.setState(st, false)
	f.server.ServeStale(st.Index())
	return f
}

// setState gives the server a state, with or without a majority.
func (f *fixture) setState(st *fsm.State, majority bool) {
	f.t.Helper()
	f.mu.Lock()
	f.state, f.down = st, !majority
	f.server.Applied(st, nil)
	f.mu.Unlock()
	check(f.t, f.server.Seen(f.t.Context(), st.Index()))
}

// catchUp gives the server the newest state and ends the stale phase.
func (f *fixture) catchUp(st *fsm.State) {
	f.t.Helper()
	f.setState(st, true)
	check(f.t, f.server.EndStale(context.Background(), st.Index()))
}

// A new proxy is configured from a stale state.
func TestStaleStateConfiguresANewProxy(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newFixture(t)
		f.replace(cluster(t, "a", 1), listener(t, "l", 80))
		old := f.current()
		f.replace(cluster(t, "b", 1), listener(t, "l", 81))

		s := restarted(t, old)
		c := s.connect(method)
		c.subscribe(fsm.TypeCluster)
		c.accept("cluster a")
		c.subscribe(fsm.TypeListener)
		c.accept("listener l")
		c.wantNothing()
		s.catchUp(f.current())
		c.accept(c.byProtocol("cluster a b", "cluster b"))
		c.accept("listener l")
		c.accept(c.byProtocol("cluster b", "cluster -a"))
		c.wantNothing()
	})
}

// Resources that a proxy has from a newer state are neither replaced nor removed, and not sent
// without a body when the proxy subscribes to them. All others are updated, but removals wait.
func TestStaleStateKeepsNewerResources(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFixture(t)
		f.replace(cluster(t, "behind", 1), cluster(t, "gone", 1), cluster(t, "changed", 1), cluster(t, "same", 1))
		first := f.connect(adsDelta)
		first.subscribe(fsm.TypeCluster)
		have := first.accept("cluster behind changed gone same").versions
		f.replace(cluster(t, "behind", 2), cluster(t, "changed", 1), cluster(t, "same", 1), cluster(t, "more", 1))
		old := f.current()
		first.accept("cluster behind more")
		first.accept("cluster -gone")
		f.replace(cluster(t, "behind", 2), cluster(t, "changed", 2), cluster(t, "same", 1), cluster(t, "new", 1))
		r := first.accept("cluster changed new")
		have["changed"], have["new"] = r.versions["changed"], r.versions["new"]
		newest := f.current()

		s := restarted(t, old)
		c := s.connect(adsDelta)
		c.resume(fsm.TypeCluster, have)
		c.accept("cluster behind more")
		c.wantNothing()
		c.subscribe(fsm.TypeCluster, "new")
		c.wantNothing()
		s.catchUp(newest)
		c.accept("cluster -gone -more")
		c.wantNothing()
	})
}

// In the state of the world it is unknown which version is newer. The proxy gets only the types
// that it does not have.
func TestStaleStateKeepsOtherVersions(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFixture(t)
		f.replace(cluster(t, "a", 1), listener(t, "l", 80))
		f.endpoints("a", 1)
		old := f.current()
		f.replace(cluster(t, "b", 1), listener(t, "l", 80))
		c := f.connect(adsState)
		c.subscribe(fsm.TypeCluster)
		c.accept("cluster b")
		c.subscribe(fsm.TypeListener)
		c.accept("listener l")
		have := c.version

		s := restarted(t, old)
		c = s.connect(adsState)
		c.version = have
		c.subscribe(fsm.TypeCluster)
		c.wantNothing()
		c.subscribe(fsm.TypeListener)
		c.subscribe(fsm.TypeEndpoints, "a")
		c.accept("endpoints a")
		c.wantNothing()
		if w := s.streams("default", "web")[0].WaitingFor; w != "cluster: a control plane quorum (the proxy's version may be newer)" {
			t.Errorf("waits for %q", w)
		}
		f.replace(cluster(t, "b", 1), cluster(t, "c", 1), listener(t, "l", 80))
		s.catchUp(f.current())
		c.accept("cluster b c")
		c.wantNothing()
	})
}

// Versions from another control plane count as newer.
func TestStaleStateKeepsForeignVersions(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFixture(t)
		f.replace(cluster(t, "a", 1), cluster(t, "b", 1))
		s := restarted(t, f.current())
		c := s.connect(adsDelta)
		c.resume(fsm.TypeCluster, map[string]string{"a": "2026-11-26", "x": "v1"})
		c.accept("cluster b")
		c.wantNothing()
		s.catchUp(f.current())
		c.accept("cluster a")
		c.accept("cluster -x")
		c.wantNothing()
	})
}

// If a proxy comes from a node that is ahead, its resources are not replaced by older ones. The
// stream waits until this node has caught up.
func TestProxyThatIsAhead(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFixture(t)
		f.replace(cluster(t, "a", 1))
		old := f.current()
		f.replace(cluster(t, "a", 2))
		check(t, f.server.Seen(t.Context(), f.current().Index()))
		first := f.connect(adsDelta)
		first.subscribe(fsm.TypeCluster)
		have := first.accept("cluster a").versions

		behind := newFixture(t)
		behind.setState(old, false) // only this test gives it states
		c := behind.connect(adsDelta)
		c.resume(fsm.TypeCluster, have)
		c.wantNothing()
		behind.setState(f.current(), false)
		c.wantNothing()
	})
}

// Versions from another cluster, which this one never reaches, do not delay a proxy.
func TestUnreachableVersionsAreReplaced(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFixture(t)
		f.replace(cluster(t, "a", 1))
		began := time.Now()
		c := f.connect(adsDelta)
		c.resume(fsm.TypeCluster, map[string]string{"a": fsm.Version(1_000_000, []byte("another cluster's"))})
		c.accept("cluster a")
		if took := time.Since(began); took > time.Second {
			t.Errorf("the stream waited for %s", took)
		}
	})
}

// After a restore revisions begin again at a lower number. What a proxy has accepted before says nothing about
// the new ones.
func TestRevisionsAfterARestore(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f, backup := newFixture(t), newFixture(t)
		f.begin("first")
		backup.begin("second")
		backup.replace(cluster(t, "a", 1))
		c := f.connect(method)
		c.subscribe(fsm.TypeCluster)
		for n := range 3 {
			f.replace(cluster(t, "a", n+1))
			c.accept("cluster a")
		}

		f.setState(backup.current(), true)
		c.accept("cluster a")
		f.wantSync("p1", 0, "SYNCED", 1)
		f.replace(cluster(t, "a", 4))
		r := c.want("cluster a")
		f.wantSync("p1", 0, "PENDING", 1)
		c.ack(r)
		f.wantSync("p1", 0, "SYNCED", 2)
	})
}
