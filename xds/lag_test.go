package xds

import (
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// neverWarming keeps endpoints from being resent to a stream that does not ask for clusters.
func neverWarming(c *Config) { c.WarmingGrace = 24 * time.Hour }

// lag stops passing new states to the fixture's server, which can still propose commands. It
// returns a stream to a second node, which stays up to date.
func (f *fixture) lag(method string) (ahead *client) {
	f.t.Helper()
	address := f.startSecondNode()
	check(f.t, f.server.Seen(f.t.Context(), f.current().Index()))
	f.mu.Lock()
	f.apply = false
	f.mu.Unlock()
	return f.connectOn(f.dial(address), method, node("p1", "web", ""))
}

// endLag passes the newest state and all later ones to the fixture's server.
func (f *fixture) endLag() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.apply, f.down = true, false
	f.server.Applied(f.state, nil)
}

// moveHere reconnects a proxy to the fixture's server. It claims the resources of the responses.
func (f *fixture) moveHere(from *client, method string, has ...*response) *client {
	f.t.Helper()
	from.close()
	c := f.connect(method)
	c.version = from.version
	for _, r := range has {
		var names []string
		if r.url != fsm.TypeCluster && r.url != fsm.TypeListener {
			names = r.names
		}
		if c.delta {
			c.resume(r.url, r.versions, names...)
		} else {
			c.subscribe(r.url, names...)
		}
	}
	return c
}

// A node is ready once it has applied a read index, which may be long outdated by then. However
// long it lags afterwards, it must not send older endpoints.
func TestLaggingNodeDoesNotDowngrade(t *testing.T) {
	for name, c := range map[string]struct{ startsStale, cutOff bool }{
		"ready": {}, "ready after the proxy connected": {startsStale: true}, "cut off": {cutOff: true},
	} {
		t.Run(name, func(t *testing.T) {
			bothProtocols(t, func(t *testing.T, method string) {
				f := newFixture(t, neverWarming)
				f.endpoints("a", 1)
				readyAt, ahead := f.current().Index(), f.lag(method)
				f.endpoints("a", 2)
				check(t, f.others[0].Seen(t.Context(), f.current().Index()))
				ahead.subscribe(fsm.TypeEndpoints, "a")
				has := ahead.accept("endpoints a")
				if c.startsStale {
					f.server.ServeStale(readyAt)
				}
				f.mu.Lock()
				f.down = c.cutOff
				f.mu.Unlock()

				p := f.moveHere(ahead, method, has)
				p.wantNothing()
				check(t, f.server.EndStale(t.Context(), readyAt))
				time.Sleep(time.Hour) // simulated
				p.wantNothing()
				f.endLag()
				time.Sleep(time.Minute)
				p.wantNothing()
				f.endpoints("a", 3)
				if got := p.want("endpoints a").bodies["a"]; !proto.Equal(got, assignment("a", 3)) {
					t.Errorf("got %v", got)
				}
			})
		})
	}
}

// A lagging node must not replay a change that was reverted before the proxy connected.
func TestLaggingNodeDoesNotReplayChanges(t *testing.T) {
	for name, c := range map[string]struct {
		method string
		lag    time.Duration
	}{"sotw": {adsState, time.Second}, "delta": {adsDelta, time.Hour}} {
		t.Run(name, func(t *testing.T) {
			simulated(t, func(t *testing.T) {
				f := newFixture(t, neverWarming)
				f.endpoints("a", 1)
				ahead := f.lag(c.method)
				f.endpoints("a", 2)
				reverted := f.current()
				f.endpoints("a", 1)
				check(t, f.others[0].Seen(t.Context(), f.current().Index()))
				ahead.subscribe(fsm.TypeEndpoints, "a")
				p := f.moveHere(ahead, c.method, ahead.accept("endpoints a"))
				time.Sleep(c.lag) // simulated
				f.server.Applied(reverted, nil)
				p.wantNothing()
				f.endLag()
				time.Sleep(time.Minute)
				p.wantNothing()
			})
		})
	}
}

// A node can know a revision, but not that its rollout has reached the proxy. No version shows that.
func TestLaggingNodeDoesNotUndoARolloutStep(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newRollouts(t)
		f.settledProxies(method, 3)[1].close()
		testkit.Until(t, "p1 cannot be the canary", func() bool { return len(f.proxy("p1").Streams) == 0 })
		f.replace(cluster(t, "a", 1), cluster(t, "b", 1), listener(t, "l", 81))
		ahead := f.lag(method)
		f.advance()
		f.advance()
		f.verdict(fsmpb.RolloutVerdict_BAKED)
		check(t, f.others[0].Seen(t.Context(), f.current().Index()))
		ahead.subscribe(fsm.TypeCluster)
		clusters := ahead.accept("cluster a b")
		ahead.subscribe(fsm.TypeListener)
		p := f.moveHere(ahead, method, clusters, ahead.accept("listener l"))
		time.Sleep(time.Hour) // simulated
		p.wantNothing()
		f.endLag()
		f.wantSync("p1", 2, "SYNCED", 2)
		p.wantNothing()
	})
}

// Without a quorum, a reconnecting proxy still gets empty responses and the resources that it lacks.
func TestUnconfirmedStreamIsServed(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newFixture(t)
		f.replace(cluster(t, "a", 1))
		f.endpoints("a", 1)
		c := f.connect(method)
		c.subscribe(fsm.TypeCluster)
		has := c.accept("cluster a")
		f.mu.Lock()
		f.down = true
		f.mu.Unlock()

		began := time.Now() // simulated
		c = f.moveHere(c, method, has)
		c.subscribe(fsm.TypeListener)
		c.accept("listener")
		if took := time.Since(began); took > time.Second {
			t.Errorf("an empty response took %v", took)
		}
		c.subscribe(fsm.TypeEndpoints, "a")
		c.accept("endpoints a")
	})
}

// A restore or a rollback that a proxy has missed reaches it promptly, although a restore brings
// back older versions.
func TestReconnectingProxyGetsOlderContent(t *testing.T) {
	for name, revert := range map[string]func(f *fixture, backup *fsm.State){
		"restore": func(f *fixture, backup *fsm.State) { f.restore(backup, "next") },
		"rollback": func(f *fixture, _ *fsm.State) {
			f.do(&fsmpb.Command{Op: &fsmpb.Command_RollbackFleet{RollbackFleet: &fsmpb.RollbackFleet{Tenant: "default", Fleet: "web", To: 1}}})
		},
	} {
		t.Run(name, func(t *testing.T) {
			bothProtocols(t, func(t *testing.T, method string) {
				f := newRollouts(t)
				f.replace(cluster(t, "a", 1))
				backup := f.current()
				f.replace(cluster(t, "a", 2))
				check(t, f.server.Seen(t.Context(), f.current().Index()))
				c := f.connect(method)
				c.subscribe(fsm.TypeCluster)
				has := c.accept("cluster a")
				c.close()
				testkit.Until(t, "the end is reported", func() bool { return f.server.Streams() == 0 && f.server.reporter.idle() })
				revert(f, backup)

				began := time.Now() // simulated
				got := f.moveHere(c, method, has).accept("cluster a")
				if took := time.Since(began); proto.Equal(got.bodies["a"], has.bodies["a"]) || took > time.Second {
					t.Errorf("after %v: %v", took, got.bodies)
				}
			})
		})
	}
}
