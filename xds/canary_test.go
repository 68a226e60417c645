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

// canary asks for one proxy by name. It returns nil if the proxy has no stream.
func (f *fixture) canary(id string) *fsmpb.ProxySync {
	f.t.Helper()
	fleet, _ := f.current().Fleet("default", "web")
	a, err := f.server.Answer(f.t.Context(), &fsmpb.Query{Query: &fsmpb.Query_Rollout{Rollout: &fsmpb.RolloutQuery{
		Tenant: "default", Fleet: "web", Revision: fleet.Revision, MinIndex: f.current().Index(), Canaries: []string{id},
	}}})
	check(f.t, err)
	if all := a.GetRollout().Canaries; len(all) > 0 {
		return all[0]
	}
	return nil
}

func TestCanaryIsReportedByName(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newRollouts(t)
		c := f.settledProxies(method, 1)[0]
		c.subscribe(fsm.TypeRoute, "r")
		f.replace(cluster(t, "a", 1), listener(t, "l", 80), route(t, "r", "a"))
		for r := c.next(); ; r = c.next() { // with delta, the route may first be reported as missing
			if c.ack(r, "r"); r.bodies["r"] != nil {
				break
			}
		}
		time.Sleep(time.Minute)

		f.replace(cluster(t, "a", 2), listener(t, "l", 80), route(t, "r", "a"))
		sent := c.want("cluster a")
		if p := f.canary("p0"); p.State != fsmpb.ProxySync_PENDING || p.Revision != 2 {
			t.Errorf("before the ACK: %v", p)
		}
		c.ack(sent)
		time.Sleep(2 * time.Second)
		if p := f.canary("p0"); p.State != fsmpb.ProxySync_SYNCED || p.AppliedMs < 1900 || p.AppliedMs > 2000 {
			t.Errorf("after the ACK: %v", p)
		}

		f.advance()

		// Routes alone need no time to settle.
		time.Sleep(time.Minute)
		f.replace(cluster(t, "a", 2), listener(t, "l", 80), route(t, "r", "b"))
		c.ack(c.want("route r"), "r")
		time.Sleep(100 * time.Millisecond)
		if p := f.canary("p0"); p.State != fsmpb.ProxySync_SYNCED || p.AppliedMs < 50_000 {
			t.Errorf("after a route: %v", p)
		}
	})
}

func TestRolloutLearnsOfDeparturesImmediately(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newRollouts(t, func(c *Config) { c.ProxyGrace = time.Hour })
		clients := f.settledProxies(method, 3)
		f.replace(cluster(t, "a", 2), listener(t, "l", 80))
		canary, others := f.trial(clients)
		canary.want("cluster a")
		canary.close()
		others[0].close()
		time.Sleep(time.Second)
		r, _ := f.current().Rollout("default", "web", 0)
		if absent := r.Trial.Absent; len(absent) != 1 || absent[0].Proxy != r.Trial.Canaries[0] {
			t.Errorf("%v", r.Trial)
		}
		other := fmt.Sprint("p", slices.Index(clients, others[0]))
		if len(f.proxy(other).Streams) == 0 {
			t.Error("an ordinary disconnection is not deferred")
		}
		if p := f.canary(other); p != nil {
			t.Errorf("%v", p)
		}
		time.Sleep(time.Second)
		if len(f.proxy(other).Streams) > 0 {
			t.Error("the disconnection of a proxy that the leader asks for is still deferred")
		}
	})
}

func TestRestartsOnTheStableRevisionAreReported(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newRollouts(t)
		c := f.settledProxies(method, 1)[0]
		for restarts := range 2 {
			if p := f.proxy("p0"); len(p.StableRestarts) != restarts {
				t.Fatalf("after %d restarts: %v", restarts, p)
			}
			c.close()
			testkit.Until(t, "it is gone", func() bool { return f.server.Streams() == 0 })
			c = f.connectAs(method, node("p0", "web", ""))
			c.subscribe(fsm.TypeCluster)
			c.accept("cluster a")
			time.Sleep(time.Second)
		}
	})
}

func TestRejectedResponseIsResent(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newFixture(t)
		revision := f.replace(listener(t, "l", 80))
		c := f.connect(method)
		c.subscribe(fsm.TypeListener)
		sent, index := c.want("listener l"), uint64(0)
		time.Sleep(2 * allTypesAfter) // the stream's types are reported then
		for i, backoff := range []int{2, 4, 8, 16, 32, 60, 60} {
			c.nack(sent, "port in use")
			time.Sleep(time.Duration(backoff-1) * time.Second)
			c.wantNothing()
			if i == 0 {
				index = f.current().Index()
			}
			sent = c.want("listener l")
			f.wantSync("p1", revision, "REJECTED", 0)
		}
		if p := f.proxy("p1"); f.current().Index() != index || len(p.Rejections) != 1 {
			t.Errorf("%d writes after the first NACK: %v", f.current().Index()-index, p)
		}
		c.ack(sent)
		f.wantSync("p1", revision, "SYNCED", revision)
		testkit.Until(t, "the state knows", func() bool { return len(f.proxy("p1").GetRejections()) == 0 })
		time.Sleep(time.Hour)
		c.wantNothing()
	})
}
