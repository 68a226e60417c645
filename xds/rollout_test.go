package xds

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// newRollouts is a fixture whose cluster brings changes to proxies by rollouts.
func newRollouts(t *testing.T, change ...func(*Config)) *fixture {
	t.Helper()
	f := newFixture(t, change...)
	f.begin("e")
	return f
}

func (f *fixture) begin(epoch string) {
	f.t.Helper()
	f.do(&fsmpb.Command{Op: &fsmpb.Command_InitCluster{InitCluster: &fsmpb.InitCluster{
		Identity: &fsmpb.Identity{ClusterId: "c", Epoch: epoch}, FeatureLevel: fsm.SupportedLevel,
	}}})
}

// advance is the leader's verdict that the present step of the rollout has passed.
func (f *fixture) advance() { f.t.Helper(); f.verdict(fsmpb.RolloutVerdict_ADVANCE) }

func (f *fixture) verdict(action fsmpb.RolloutVerdict_Action) {
	f.t.Helper()
	r, _ := f.current().Rollout("default", "web", 0)
	f.do(&fsmpb.Command{By: "rollout", Op: &fsmpb.Command_StepRollouts{StepRollouts: &fsmpb.StepRollouts{Verdicts: []*fsmpb.RolloutVerdict{{
		Tenant: "default", Fleet: "web", To: r.To, Step: r.Step, Action: action,
	}}}}})
}

// count asks how far the proxies are that should have the newest revision.
func (f *fixture) count(wait time.Duration) *fsmpb.RolloutAnswer {
	f.t.Helper()
	fleet, _ := f.current().Fleet("default", "web")
	a, err := f.server.Answer(f.t.Context(), &fsmpb.Query{Query: &fsmpb.Query_Rollout{Rollout: &fsmpb.RolloutQuery{
		Tenant: "default", Fleet: "web", Revision: fleet.Revision, MinIndex: f.current().Index(), WaitMs: wait.Milliseconds(),
	}}})
	check(f.t, err)
	return a.GetRollout()
}

// settled connects so many proxies, which accept the first revision.
func (f *fixture) settledProxies(method string, n int) (clients []*client) {
	f.t.Helper()
	f.replace(cluster(f.t, "a", 1), listener(f.t, "l", 80))
	for i := range n {
		c := f.connectAs(method, node(fmt.Sprint("p", i), "web", ""))
		c.subscribe(fsm.TypeCluster)
		c.accept("cluster a")
		c.subscribe(fsm.TypeListener)
		c.accept("listener l")
		clients = append(clients, c)
	}
	testkit.Until(f.t, "the proxies are in the state", func() bool {
		return len(slices.Collect(f.current().ProxiesOf("default", "web"))) == n
	})
	f.advance()
	return clients
}

// trial returns the proxy that tries the newest revision, and the others.
func (f *fixture) trial(clients []*client) (*client, []*client) {
	f.t.Helper()
	r, _ := f.current().Rollout("default", "web", 0)
	var i int
	_, err := fmt.Sscanf(r.Steps[0].Reach.Proxies[0], "p%d", &i)
	check(f.t, err)
	return clients[i], slices.Delete(slices.Clone(clients), i, i+1)
}

func TestOneProxyTriesAChange(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newRollouts(t)
		clients := f.settledProxies(method, 3)
		f.replace(cluster(t, "a", 2), listener(t, "l", 80))
		trial, others := f.trial(clients)
		sent := trial.want("cluster a")
		others[0].wantNothing()
		if a := f.count(time.Second); a.Proxies != 1 || a.Pending != 1 {
			t.Errorf("%v", a)
		}
		trial.ack(sent)
		f.advance()
		for _, c := range others {
			c.accept("cluster a")
		}
		if a := f.count(5 * time.Second); a.Proxies != 3 || a.Synced != 3 {
			t.Errorf("%v", a)
		}
	})
}

// The state tells which proxies ask for some types only, so that others try changes of the rest.
func TestTypesAreReported(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newRollouts(t)
		f.settledProxies(method, 1)
		c := f.connectAs(method, node("some", "web", ""))
		c.subscribe(fsm.TypeCluster)
		c.accept("cluster a")
		time.Sleep(2 * allTypesAfter) // simulated
		if all, some := f.proxy("p0").Types, f.proxy("some").Types; len(all) > 0 || !slices.Equal(some, []string{fsm.TypeCluster}) {
			t.Errorf("%v and %v", all, some)
		}
		c.close()
		c = f.connectAs(method, node("some", "web", ""))
		c.subscribe(fsm.TypeCluster)
		c.subscribe(fsm.TypeListener)
		time.Sleep(2 * allTypesAfter)
		if now := f.proxy("some").Types; len(now) > 0 {
			t.Errorf("it asks for all, the state says %v", now)
		}
	})
}

func TestRolloutDoesNotWaitForProxyThatLeaves(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newRollouts(t)
		clients := f.settledProxies(method, 2)
		f.replace(cluster(t, "a", 2), listener(t, "l", 80))
		f.advance()
		clients[0].accept("cluster a")
		clients[1].want("cluster a")
		time.AfterFunc(time.Second, clients[1].close)
		began := time.Now() // simulated
		if a := f.count(time.Minute); a.Proxies != 1 || a.Synced != 1 || time.Since(began) > 2*time.Second {
			t.Errorf("after %v: %v", time.Since(began), a)
		}
	})
}

func TestRejectedChangeDisturbsNobodyElse(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newRollouts(t)
		clients := f.settledProxies(method, 3)
		f.replace(cluster(t, "a", 1), cluster(t, "b", 1), listener(t, "l", 81))
		trial, others := f.trial(clients)
		trial.accept(trial.byProtocol("cluster a b", "cluster b"))
		trial.nack(trial.want("listener l"), "no such filter")
		testkit.Until(t, "the fleet goes back", func() bool {
			fleet, _ := f.current().Fleet("default", "web")
			return fleet.Revision == 3
		})
		trial.accept("listener l")
		trial.accept(trial.byProtocol("cluster a", "cluster -b"))
		for _, c := range others {
			c.wantNothing()
		}
		if a := f.count(5 * time.Second); a.Proxies != 3 || a.Synced != 3 {
			t.Errorf("%v", a)
		}
	})
}

// A proxy that has just started is served what others have accepted, and only then the target.
func TestNewProxyBeginsWithTheStableRevision(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newRollouts(t)
		clients := f.settledProxies(method, 2)
		f.replace(cluster(t, "a", 2), listener(t, "l", 80), listener(t, "m", 81))
		f.advance()
		for _, c := range clients {
			c.accept("cluster a")
			c.accept(c.byProtocol("listener l m", "listener m"))
		}
		c := f.connectAs(method, node("new", "web", ""))
		c.subscribe(fsm.TypeCluster)
		stable := c.accept("cluster a")
		c.subscribe(fsm.TypeListener)
		c.accept("listener l")
		target := c.accept("cluster a")
		c.accept(c.byProtocol("listener l m", "listener m"))
		if stable.bodies["a"] == nil || target.bodies["a"] == nil || fmt.Sprint(stable.bodies["a"]) == fmt.Sprint(target.bodies["a"]) {
			t.Errorf("first %v, then %v", stable.bodies, target.bodies)
		}
		testkit.Until(t, "it is no restart", func() bool { return f.server.reporter.idle() })
		if p := f.proxy("new"); len(p.RecentRestarts) > 0 {
			t.Errorf("%v", p)
		}
		// It restarts four times, while the others keep running.
		for range 4 {
			c.close()
			testkit.Until(t, "it is gone", func() bool { return f.server.Streams() == 2 })
			c = f.connectAs(method, node("new", "web", ""))
			c.subscribe(fsm.TypeCluster)
			c.accept("cluster a")
			c.subscribe(fsm.TypeListener)
			c.accept("listener l")
			c.accept("cluster a")
		}
		f.wantRestarts("new", 2, 2, 2, 2)
	})
}

// Once the target is stable, a new proxy is served nothing older.
func TestNewProxyBeginsWithTheNewestStableRevision(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newRollouts(t)
		clients := f.settledProxies(method, 1)
		f.replace(cluster(t, "b", 1), listener(t, "l", 80))
		clients[0].accept(clients[0].byProtocol("cluster a b", "cluster b"))
		clients[0].accept(clients[0].byProtocol("cluster b", "cluster -a"))
		f.advance()
		f.verdict(fsmpb.RolloutVerdict_BAKED)
		c := f.connectAs(method, node("new", "web", ""))
		c.subscribe(fsm.TypeCluster)
		c.accept("cluster b")
	})
}

// Below fsm.LevelRetention, the stable revision may have left the history while it was baking.
func TestNewProxySkipsAMissingStableRevision(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newFixture(t)
		f.do(&fsmpb.Command{Op: &fsmpb.Command_InitCluster{InitCluster: &fsmpb.InitCluster{
			Identity: &fsmpb.Identity{ClusterId: "c", Epoch: "e"}, FeatureLevel: fsm.LevelRetention - 1,
		}}})
		f.do(&fsmpb.Command{Op: &fsmpb.Command_PutFleet{PutFleet: &fsmpb.PutFleet{
			Tenant: "default", Name: "web", Settings: &fsmpb.FleetSettings{RevisionHistoryLimit: 1},
		}}})
		for _, name := range []string{"stable", "baking", "newest"} {
			f.replace(cluster(t, name, 1))
			f.advance()
		}
		f.do(&fsmpb.Command{By: "rollout", Op: &fsmpb.Command_StepRollouts{StepRollouts: &fsmpb.StepRollouts{
			Verdicts: []*fsmpb.RolloutVerdict{{Tenant: "default", Fleet: "web", To: 2, Action: fsmpb.RolloutVerdict_BAKED}},
		}}})
		first := f.current().Delivery("default", "web").First()
		if _, kept := f.current().Revision("default", "web", first); kept {
			t.Fatalf("the stable revision %d is still in memory", first)
		}

		c := f.connectAs(method, node("new", "web", ""))
		c.subscribe(fsm.TypeCluster)
		c.accept("cluster newest")
	})
}

// restore restores a state as a backup of the cluster.
func (f *fixture) restore(backup *fsm.State, epoch string) {
	f.t.Helper()
	now := f.current()
	restored, results, _ := now.ApplyWith(now.Index()+1, &fsmpb.Entry{Stamp: time.Now().UnixNano(), Commands: []*fsmpb.Command{{
		Op: &fsmpb.Command_RestoreState{RestoreState: &fsmpb.RestoreState{Sha256: []byte("backup"), Epoch: epoch}},
	}}}, func([]byte) *fsm.State { return backup })
	if fsm.ResultError(results[0]) != nil {
		f.t.Fatal(results[0])
	}
	f.setState(restored, true)
}

// After each restore of the same backup, proxies that have its content are in sync.
func TestRestoresKeepProxiesInSync(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newRollouts(t)
		first := f.settledProxies(method, 1)[0]
		f.replace(cluster(t, "a", 2), listener(t, "l", 80))
		first.accept("cluster a")
		f.do(&fsmpb.Command{Op: &fsmpb.Command_RollbackFleet{RollbackFleet: &fsmpb.RollbackFleet{Tenant: "default", Fleet: "web", To: 1}}})
		first.accept("cluster a")
		backup, names := f.current(), []string{"p0"}
		for n := range 3 {
			f.restore(backup, fmt.Sprint("epoch ", n))
			c := f.connectAs(method, node(fmt.Sprint("p", n+1), "web", ""))
			names = append(names, fmt.Sprint("p", n+1))
			c.subscribe(fsm.TypeCluster)
			c.accept("cluster a")
			c.subscribe(fsm.TypeListener)
			c.accept("listener l")
			f.do(&fsmpb.Command{Op: &fsmpb.Command_ControlRollout{ControlRollout: &fsmpb.ControlRollout{
				Tenant: "default", Fleet: "web", Action: fsmpb.ControlRollout_PROMOTE_FULL,
			}}})
			for _, p := range names {
				f.wantSync(p, 3, "SYNCED", 3)
			}
			f.advance()
			f.verdict(fsmpb.RolloutVerdict_BAKED)
			for _, p := range names {
				f.wantSync(p, 3, "SYNCED", 3)
			}
		}
	})
}

// A proxy that reconnects with what it has is sent nothing twice, on whichever revision it is.
func TestReconnectsDuringARollout(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newRollouts(t)
		clients := f.settledProxies(method, 3)
		first := map[string]map[string]string{}
		for _, url := range []string{fsm.TypeCluster, fsm.TypeListener} {
			first[url] = map[string]string{}
			r, _ := f.current().Revision("default", "web", 1)
			for res := range r.Resources(url) {
				first[url][res.Name] = res.Version
			}
		}
		f.replace(cluster(t, "a", 2), listener(t, "l", 80))
		trial, others := f.trial(clients)
		newer := trial.accept("cluster a")
		for _, c := range []*client{trial, others[0]} {
			have := map[string]map[string]string{fsm.TypeCluster: first[fsm.TypeCluster], fsm.TypeListener: first[fsm.TypeListener]}
			if c == trial {
				have[fsm.TypeCluster] = newer.versions
			}
			c.close()
			testkit.Until(t, "it is gone", func() bool { return f.server.Streams() == 2 })
			again := f.connectAs(method, node(fmt.Sprint("p", slices.Index(clients, c)), "web", ""))
			again.version = c.version
			for _, url := range []string{fsm.TypeCluster, fsm.TypeListener} {
				if again.delta {
					again.resume(url, have[url])
				} else {
					again.subscribe(url)
				}
			}
			again.wantNothing()
		}
	})
}

// The end of a stream is reported late, so the cluster still considers the proxy connected when the
// next revision is created. That revision must not be accused when the proxy starts again.
func TestRevisionCreatedWhileAProxyIsDownIsNotBlamed(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newRollouts(t, func(c *Config) { c.ProxyGrace = time.Minute })
		c := f.settledProxies(method, 1)[0]
		f.replace(cluster(t, "a", 2), listener(t, "l", 80))
		c.want("cluster a")
		restart := func(meanwhile func()) {
			t.Helper()
			c.close()
			testkit.Until(t, "the stream has ended", func() bool { return f.server.Streams() == 0 })
			meanwhile()
			c = f.connectAs(method, node("p0", "web", ""))
			c.subscribe(fsm.TypeCluster)
			c.accept("cluster a")
			c.subscribe(fsm.TypeListener)
			c.accept("listener l")
			c.want("cluster a")     // offered, but never acknowledged
			time.Sleep(time.Second) // simulated
		}
		restart(func() {})
		restart(func() { f.replace(cluster(t, "a", 3), listener(t, "l", 80)) })
		restart(func() {})
		f.wantRestarts("p0", 2, 2, 3)
	})
}
