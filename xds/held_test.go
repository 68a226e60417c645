package xds

import (
	"slices"
	"testing"
	"time"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

func (f *fixture) propose(v *fsmpb.RolloutVerdict) {
	f.t.Helper()
	v.Tenant, v.Fleet = "default", "web"
	f.do(&fsmpb.Command{By: "rollout", Op: &fsmpb.Command_StepRollouts{StepRollouts: &fsmpb.StepRollouts{
		Verdicts: []*fsmpb.RolloutVerdict{v},
	}}})
}

// setRole is the leader's verdict on a restarting proxy.
func (f *fixture) setRole(id string, role fsmpb.Experiment_Subject_Role) {
	f.t.Helper()
	fleet, _ := f.current().Fleet("default", "web")
	f.propose(&fsmpb.RolloutVerdict{Action: fsmpb.RolloutVerdict_EXPERIMENT, Experiment: &fsmpb.Experiment{
		Version: fleet.Experiment.GetVersion() + 1, Subjects: []*fsmpb.Experiment_Subject{{Proxy: id, Role: role}},
	}})
}

// completeProtection is the leader's verdict that the last step has delivered a protection.
func (f *fixture) completeProtection() {
	f.t.Helper()
	r, _ := f.current().Rollout("default", "web", 0)
	f.propose(&fsmpb.RolloutVerdict{To: r.To, Step: r.Step, Action: fsmpb.RolloutVerdict_ADVANCE, Protects: true})
}

// withSecondRevision returns the proxies p0 and p1. Revision 1 is stable, and both have accepted revision
// 2, whose rollout is in its last step. The timeout of cluster a is the number of its revision.
func withSecondRevision(t *testing.T, method string, change ...func(*Config)) (*fixture, []*client) {
	t.Helper()
	f := newRollouts(t, change...)
	clients := f.settledProxies(method, 2)
	f.replace(cluster(t, "a", 2), listener(t, "l", 80))
	f.advance()
	for _, c := range clients {
		c.ack(c.wantClusterOf(2))
	}
	return f, clients
}

// wantClusterOf returns the next response, which must have a revision's version of cluster a.
func (c *client) wantClusterOf(revision int64) *response {
	c.t.Helper()
	r := c.want("cluster a")
	if got := r.bodies["a"].(*clusterv3.Cluster).GetConnectTimeout().GetSeconds(); got != revision {
		c.t.Fatalf("got the cluster of revision %d, want that of %d", got, revision)
	}
	return r
}

// restart ends a client's stream, and connects a process that has nothing and asks for clusters.
func (f *fixture) restart(c *client, method, id string) *client {
	f.t.Helper()
	f.disconnect(c)
	c = f.connectAs(method, node(id, "web", ""))
	c.subscribe(fsm.TypeCluster)
	return c
}

func (f *fixture) disconnect(c *client) {
	f.t.Helper()
	before := f.server.Streams()
	c.close()
	testkit.Until(f.t, "the stream has ended", func() bool { return f.server.Streams() < before })
}

// wantRestarts waits until a proxy's record has exactly one restart with each of these revisions.
func (f *fixture) wantRestarts(id string, revisions ...uint64) {
	f.t.Helper()
	testkit.Until(f.t, "the restarts are recorded", func() bool {
		return len(f.proxy(id).GetRecentRestarts()) >= len(revisions) && f.server.reporter.idle()
	})
	var got []uint64
	for _, restart := range f.proxy(id).GetRecentRestarts() {
		got = append(got, restart.Revision)
	}
	if !slices.Equal(got, revisions) {
		f.t.Fatalf("%s has restarted with the revisions %v, want %v", id, got, revisions)
	}
}

func TestHeldProxyFollowsTheBaseline(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f, clients := withSecondRevision(t, method)
		held, other := clients[0], clients[1]
		f.setRole("p0", fsmpb.Experiment_Subject_HELD)
		held.ack(held.wantClusterOf(1))
		other.wantNothing()
		f.wantSync("p0", 0, "SYNCED", 1)

		// That the proxy once had revision 2 does not mean that it has the protection now.
		f.completeProtection()
		protection := held.wantClusterOf(2)
		f.wantSync("p0", 2, "PENDING", 1)
		held.ack(protection)
		f.wantSync("p0", 2, "SYNCED", 2)
		f.verdict(fsmpb.RolloutVerdict_BAKED)

		f.replace(cluster(t, "a", 3), listener(t, "l", 80))
		other.ack(other.wantClusterOf(3))
		for fleet, _ := f.current().Fleet("default", "web"); fleet.Proof.Spread < 3; {
			f.advance()
			fleet, _ = f.current().Fleet("default", "web")
		}
		held.wantNothing()
		f.verdict(fsmpb.RolloutVerdict_BAKED)
		held.ack(held.wantClusterOf(3))
	})
}

func TestRetriedProxyGetsItsRevisionAgain(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f, clients := withSecondRevision(t, method)
		c := clients[0]
		f.setRole("p0", fsmpb.Experiment_Subject_HELD)
		c.ack(c.wantClusterOf(1))
		f.setRole("p0", fsmpb.Experiment_Subject_RETRIED)
		c.ack(c.wantClusterOf(2))
		f.wantSync("p0", 2, "SYNCED", 2)
	})
}

// The proxy claims a newer version than the baseline has, which must not look like a stale node.
func TestHeldProxyGetsTheBaselineAfterAReconnect(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f, clients := withSecondRevision(t, method)
		f.disconnect(clients[0])
		f.setRole("p0", fsmpb.Experiment_Subject_HELD)
		c := f.connectAs(method, node("p0", "web", ""))
		c.version = clients[0].version
		if c.delta {
			r, _ := f.current().Revision("default", "web", 2)
			a, _ := r.Resource(fsm.TypeCluster, "a")
			c.resume(fsm.TypeCluster, map[string]string{"a": a.Version})
		} else {
			c.subscribe(fsm.TypeCluster)
		}
		c.wantClusterOf(1)
		f.wantRestarts("p0")
	})
}

func TestHeldProxyNeverStartsWithANewerRevision(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f, clients := withSecondRevision(t, method)
		f.do(&fsmpb.Command{Op: &fsmpb.Command_ControlRollout{ControlRollout: &fsmpb.ControlRollout{
			Tenant: "default", Fleet: "web", Action: fsmpb.ControlRollout_PROMOTE_FULL,
		}}})
		if first := f.current().Delivery("default", "web").First(); first != 2 {
			t.Fatalf("proxies start with revision %d", first)
		}
		f.setRole("p0", fsmpb.Experiment_Subject_HELD)
		clients[0].wantClusterOf(1)
		f.restart(clients[0], method, "p0").wantClusterOf(1)
		f.wantRestarts("p0", 1)
	})
}

func TestProxyStartsWithADeliveredProtection(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f, clients := withSecondRevision(t, method)
		// The rollout does not wait for this proxy, which has no listeners yet.
		starting := f.restart(clients[0], method, "p0")
		first := starting.wantClusterOf(1)
		f.completeProtection()
		check(t, f.server.Seen(t.Context(), f.current().Index()))
		starting.ack(first)
		starting.subscribe(fsm.TypeListener)
		starting.wantClusterOf(2)

		f.replace(cluster(t, "a", 3), listener(t, "l", 80))
		f.advance()
		f.restart(clients[1], method, "p1").wantClusterOf(2)
	})
}

func TestCrashOnTheFirstRevisionIsARestart(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f, clients := withSecondRevision(t, method, func(c *Config) { c.ProxyGrace = time.Minute })
		f.completeProtection()
		f.replace(cluster(t, "a", 3), listener(t, "l", 80))
		f.advance()
		c := clients[0]
		c.wantClusterOf(3)
		for range 3 {
			c = f.restart(c, method, "p0")
			c.wantClusterOf(2) // never acknowledged
		}
		f.disconnect(c)
		f.wantRestarts("p0", 3, 2, 2)
	})
}

func TestNobodyWaitsForAHeldProxy(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f, clients := withSecondRevision(t, method)
		f.setRole("p0", fsmpb.Experiment_Subject_HELD)
		clients[0].ack(clients[0].wantClusterOf(1))
		f.wantSync("p1", 2, "SYNCED", 2)
		f.wantSync("p0", 2, "PENDING", 1)
		a := f.ask(&fsmpb.Query{Query: &fsmpb.Query_Progress{Progress: &fsmpb.ProgressQuery{
			Tenant: "default", Fleet: "web", Revision: 2, WaitMs: 1000,
		}}})
		if a.GetProgress().GetWaited() {
			t.Error("the node has waited for the held proxy")
		}
	})
}

// A fleet follows only a few revisions at a time, so a hold must not keep their convergences open.
func TestConvergenceOmitsAHeldProxy(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f, clients := withSecondRevision(t, method, func(c *Config) { c.SummaryInterval = 10 * time.Millisecond })
		f.do(&fsmpb.Command{Op: &fsmpb.Command_ConfigureArchive{ConfigureArchive: &fsmpb.ConfigureArchive{
			Settings: &fsmpb.ArchiveSettings{Enabled: true},
		}}})
		f.advance()
		f.setRole("p0", fsmpb.Experiment_Subject_HELD)
		clients[0].ack(clients[0].wantClusterOf(1))
		f.replace(cluster(t, "a", 3), listener(t, "l", 80))
		clients[1].ack(clients[1].wantClusterOf(3))
		f.wantConvergence(3, "2: 1 synced, 0 rejected, 1 departed")
	})
}

func TestTrafficOfAHeldProxyIsNotCompared(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newRollouts(t)
		f.settledProxies(adsDelta, 3)
		f.setRole("p0", fsmpb.Experiment_Subject_HELD)
		f.replace(cluster(t, "a", 2), listener(t, "l", 80))
		for range 2 { // the first report is partly from before the step
			f.server.traffic.add(f.current(), Identity{"default", "web", "p0"}, &fsmpb.Traffic{Requests: 100}, time.Now())
		}
		if a := f.count(0); a.Rest == nil || a.Rest.GetNow().GetRequests() > 0 {
			t.Errorf("the rest of the fleet has served %v", a.Rest)
		}
	})
}
