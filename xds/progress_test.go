package xds

import (
	"context"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// TestNewsOfProgress: who waits for a revision is woken at the moment when a look may show more.
func TestNewsOfProgress(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newFixture(t, func(c *Config) { c.WarmingGrace = 4 * time.Second })
		ask := func() (waited bool, took time.Duration) {
			t.Helper()
			began := time.Now() // simulated
			a := f.ask(&fsmpb.Query{Query: &fsmpb.Query_Progress{Progress: &fsmpb.ProgressQuery{
				Tenant: "default", Fleet: "web", MinIndex: f.current().Index(), WaitMs: time.Minute.Milliseconds(),
			}}})
			return a.GetProgress().GetWaited(), time.Since(began)
		}
		comes := func(what string, after time.Duration) {
			t.Helper()
			if waited, took := ask(); !waited || took < after || took > after+10*time.Millisecond {
				t.Errorf("%s after %s: it waited %v for %s", what, after, waited, took)
			}
		}
		none := func(what string) {
			t.Helper()
			if waited, took := ask(); waited || took > 10*time.Millisecond {
				t.Errorf("%s: it waited %v for %s", what, waited, took)
			}
		}
		none("there is no proxy")

		f.replace(cluster(t, "a", 1), listener(t, "l", 80))
		var clients [2]*client
		for i, id := range []string{"p0", "p1"} {
			clients[i] = f.connectAs(method, node(id, "web", ""))
			clients[i].subscribe(fsm.TypeCluster)
			clients[i].accept("cluster a")
		}
		comes("the time for other types is over", 4*time.Second)
		none("all proxies have all")

		f.replace(cluster(t, "a", 2), listener(t, "l", 80))
		one, two := clients[0].want("cluster a"), clients[1].want("cluster a")
		time.AfterFunc(time.Second, func() { clients[0].ack(one) })
		time.AfterFunc(2*time.Second, func() { clients[1].ack(two) })
		comes("the last proxy has it, and asks for no endpoints of the cluster", 6*time.Second)

		f.replace(cluster(t, "a", 3), listener(t, "l", 80))
		one = clients[0].want("cluster a")
		clients[1].want("cluster a")
		time.AfterFunc(time.Second, func() { f.replace(cluster(t, "a", 4), listener(t, "l", 80)) })
		comes("another revision", time.Second)
		time.AfterFunc(time.Second, func() { clients[0].nack(one, "bad") })
		time.AfterFunc(2*time.Second, func() { clients[0].nack(clients[0].want("cluster a"), "bad") })
		comes("a rejection", 2*time.Second)
		none("a proxy has rejected it")

		clients[0].close()
		testkit.Until(t, "the stream has ended", func() bool { return len(f.streams("default", "web")) == 1 })
		time.AfterFunc(time.Second, clients[1].close)
		comes("the stream's end", time.Second)
	})
}

// A proxy that rejects something else does not disturb who waits.
func TestRejectionsOfOthersWakeNobody(t *testing.T) {
	st := &stream{}
	others, all := &waiter{goal: goal{ignores: func(x *stream) bool { return x == st }}}, &waiter{}
	var ws waiters
	ws.all.Store(&[]*waiter{others, all})
	ws.tell(st, true)
	if others.over.Load() || !all.over.Load() {
		t.Errorf("woken: %v and %v, want only the second", others.over.Load(), all.over.Load())
	}
}

// The status of a fleet must not say that a proxy is synced while it may still reject new endpoints.
func TestStatusAwaitsTheResponseToEndpoints(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newFixture(t)
		c, one := f.asksForEndpoints(method)
		c.accept("endpoints a")
		f.wantSync("p1", one, "SYNCED", one)
		want := func(what, state string, limit time.Duration) {
			t.Helper()
			began := time.Now() // simulated
			if p := f.sync("p1", one); p.GetState().String() != state || time.Since(began) > limit {
				t.Errorf("%s: %v after %s, want %s", what, p, time.Since(began), state)
			}
		}
		const delay = 100 * time.Millisecond

		f.endpoints("a", 2)
		unanswered := c.want("endpoints a")
		want("no response", "PENDING", liveResponseWait+delay)
		want("still no response", "PENDING", delay)
		c.ack(unanswered)
		f.wantSync("p1", one, "SYNCED", one)

		f.endpoints("a", 3)
		first := c.want("endpoints a")
		f.endpoints("a", 4) // It is sent only after the response to the first.
		time.AfterFunc(delay, func() { c.ack(first) })
		time.AfterFunc(2*delay, func() { c.nack(c.want("endpoints a"), "malformed", "a") })
		want("a rejection after an ACK", "REJECTED", 3*delay)

		f.endpoints("a", 5)
		c.accept("endpoints a")
		f.replace(cluster(t, "a", 2))
		c.accept("cluster a")
		c.want("endpoints a") // unchanged
		f.endpoints("a", 6)
		want("a change behind unchanged endpoints", "PENDING", liveResponseWait+delay)
	})
}

// A slow proxy is pending, and its node answers well before the caller gives up.
func TestStatusMeetsItsDeadline(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFixture(t)
		c, one := f.asksForEndpoints(adsDelta)
		c.accept("endpoints a")
		f.wantSync("p1", one, "SYNCED", one)
		f.endpoints("a", 2)
		first := c.want("endpoints a")
		f.endpoints("a", 3)
		time.AfterFunc(700*time.Millisecond, func() { c.ack(first) })
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		a := f.server.answerFleet(ctx, &fsmpb.FleetQuery{Tenant: "default", Fleet: "web"})
		if ctx.Err() != nil || a.Proxies[0].State != fsmpb.ProxySync_PENDING {
			t.Errorf("%v, %v", a, ctx.Err())
		}
	})
}

func TestStatusIgnoresEndpointsAfterTheLastSubscription(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFixture(t)
		c, one := f.asksForEndpoints(adsDelta)
		c.accept("endpoints a")
		f.endpoints("a", 2)
		c.want("endpoints a")
		c.unsubscribe(fsm.TypeEndpoints, "a")
		f.wantSync("p1", one, "SYNCED", one)
	})
}

// With constant changes, a response is always in flight. That must not keep the proxy pending.
func TestStatusConvergesWhileEndpointsChange(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newFixture(t)
		c, one := f.asksForEndpoints(method)
		inFlight, done := c.want("endpoints a"), make(chan struct{})
		go func() {
			defer close(done)
			for n := range uint32(5) {
				f.endpoints("a", n+2)
				time.Sleep(time.Second) // longer than liveResponseWait
				c.ack(inFlight)
				inFlight = c.want("endpoints a")
			}
		}()
		time.Sleep(1250 * time.Millisecond)
		if p := f.sync("p1", one); p.GetState() != fsmpb.ProxySync_SYNCED {
			t.Errorf("the proxy accepts every change, but is %v", p)
		}
		<-done
	})
}
