package xds

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/orphan"
)

func TestBehindNodeServesAProxyThatKeepsReturning(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newRollouts(t)
		f.replace(cluster(t, "a", 1))
		served := func(id string) bool {
			before := f.server.Streams()
			switch c := f.connectAs(method, node(id, "web", "")); {
			case id == "new":
				c.subscribe(fsm.TypeCluster)
			case c.delta:
				c.resume(fsm.TypeCluster, map[string]string{"a": "1"})
			default:
				c.version[fsm.TypeCluster] = "1"
				c.subscribe(fsm.TypeCluster)
			}
			time.Sleep(time.Second)
			return f.server.Streams() > before
		}
		first, metrics := f.registered("p1"), f.measure(f.conn)
		first.accept("cluster a")
		check(t, metrics.Send(gauges(node("p1", "web", ""), "x")))
		f.isBehind.Store(true)
		wantEnd(t, metrics, codes.Unavailable, "behind")
		time.Sleep(time.Second)
		if p := f.proxy("p1"); !p.Dismissed || orphan.PendingUntil(p).IsZero() {
			t.Fatalf("a rollout would count the proxy as lost: %v", p)
		}
		for i := range 7 {
			if served("p1") {
				t.Fatalf("attempt %d was served", i)
			}
		}
		if !served("p1") {
			t.Fatal("the proxy is still refused")
		}
		check(t, f.measure(f.conn).Send(gauges(node("p1", "web", ""), "y")))
		for i, want := range []bool{false, false, true} {
			if got := served("new"); got != want {
				t.Fatalf("attempt %d of a proxy without a configuration: served is %t", i, got)
			}
		}
		time.Sleep(searchEvery - 2*refuseFor)
		if open := f.server.tracked(); len(open) != 1 || open[0].id.Proxy != "p1" || f.meters.len() != 1 {
			t.Errorf("%d xDS and %d metrics streams, want only those of p1", len(open), f.meters.len())
		}
		time.Sleep(2 * refuseFor)
		if f.server.Streams() != 0 {
			t.Error("the proxy was not sent to search again")
		}
		f.isBehind.Store(false)
		time.Sleep(handoverStep)
		synctest.Wait()
		if !served("p1") {
			t.Error("a node that has caught up refuses the proxy")
		}
	})
}

// All proxies leave if there is another node. Otherwise most of them are never disturbed.
func TestHandoverStopsIfProxiesReturn(t *testing.T) {
	t.Parallel()
	const proxies = 2000
	for _, quorum := range []bool{true, false} {
		h := newHandover(nil)
		h.active.Store(true)
		var all []*stream
		for i := range proxies {
			all = append(all, &stream{id: Identity{Proxy: fmt.Sprint(i)}})
		}
		now := time.Now()
		for range handoverSteps {
			now = now.Add(handoverStep)
			for _, st := range h.due(all, proxies/handoverSteps+1, now) {
				if !quorum {
					h.refuses(st.id, now)
				}
			}
		}
		if sent := len(h.searches); quorum && sent != proxies || !quorum && sent > proxies/4 {
			t.Errorf("quorum %t: %d of %d proxies were sent away", quorum, sent, proxies)
		}
	}
}

func TestRebalancingSparesARollout(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newRollouts(t)
		clients := f.settledProxies(adsDelta, 3)
		f.replace(cluster(t, "a", 2), listener(t, "l", 80))
		canary, _ := f.trial(clients)
		canary.accept("cluster a")
		b := newBalancer(f.server)
		for _, want := range []int{0, 3} {
			time.Sleep(2 * time.Minute)
			b.move(3, time.Now())
			if len(b.movedAt) != want {
				t.Fatalf("%d proxies were moved, want %d", len(b.movedAt), want)
			}
			f.verdict(fsmpb.RolloutVerdict_PAUSE)
		}
	})
}
