package xds

import (
	"fmt"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/test/testkit"
	"github.com/org/envoy-control-plane/xds/content"
)

// asked shows which of these resources the proxies ask for, and how many have started.
func (f *fixture) asked(keys ...*fsmpb.ResourceKey) string {
	f.t.Helper()
	a, err := f.server.Answer(f.t.Context(), &fsmpb.Query{Query: &fsmpb.Query_Asked{Asked: &fsmpb.AskedQuery{
		Tenant: "default", Fleet: "web", Resources: keys,
	}}})
	check(f.t, err)
	out := fmt.Sprint(a.GetAsked().GetAsked(), " started ", a.GetAsked().GetStarted())
	for _, k := range a.GetAsked().GetLacking() {
		out += " lacks " + fsm.ShortType(k.TypeUrl) + " " + k.Name
	}
	return out
}

func (f *fixture) wantAsked(want string, keys ...*fsmpb.ResourceKey) {
	f.t.Helper()
	testkit.Until(f.t, "asked: "+want, func() bool { return f.asked(keys...) == want })
}

func key(url, name string) *fsmpb.ResourceKey { return &fsmpb.ResourceKey{TypeUrl: url, Name: name} }

// TestAsked: names that only a bootstrap has count, and an Envoy that still starts says nothing about what
// it does not ask for.
func TestAsked(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newFixture(t)
		f.tenant("default")
		f.fleet("default", "web")
		f.replace(cluster(t, "a", 1), route(t, "main", "a"))
		all := []*fsmpb.ResourceKey{
			key(fsm.TypeCluster, "a"), key(fsm.TypeListener, "in"), key(fsm.TypeRoute, "main"), key(fsm.TypeRoute, "mian"),
			key(fsm.TypeRuntime, "layer"), key(fsm.TypePrefix+"envoy.config.route.v3.Route", "part"),
		}
		f.wantAsked("[] started 0", all...)
		c := f.connect(method)
		c.subscribe(fsm.TypeCluster)
		clusters := c.want("cluster a")
		time.Sleep(f.server.config.StartTime + time.Second)
		f.wantAsked("[0] started 0", all...)
		c.ack(clusters)
		f.wantAsked("[0] started 0", all...)
		time.Sleep(f.server.config.StartTime + time.Second)
		f.wantAsked("[0] started 1", all...)
		c.subscribe(fsm.TypeRuntime, "layer")
		f.wantAsked("[0 4] started 1 lacks runtime layer", all...)
		f.wantAsked("[] started 1")
	})
}

// TestAskedForRoutes: an Envoy with listeners of its own asks for their routes when it has started.
func TestAskedForRoutes(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newFixture(t)
		f.tenant("default")
		f.fleet("default", "web")
		f.replace(cluster(t, "a", 1), route(t, "main", "a"))
		c := f.connect(method)
		c.subscribe(fsm.TypeRoute, "main", "other")
		f.wantAsked("[0] started 1 lacks route other", key(fsm.TypeRoute, "main"), key(fsm.TypeRoute, "mian"))
	})
}

// TestAskedForListeners: an Envoy that has its listeners has asked for everything; a client that asks for
// listeners by name has not.
func TestAskedForListeners(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newFixture(t)
		f.tenant("default")
		f.fleet("default", "web")
		f.replace(listener(t, "in", 1))
		envoy := f.connect(method)
		envoy.subscribe(fsm.TypeListener)
		f.wantAsked("[0] started 0", key(fsm.TypeListener, "new"))
		envoy.accept("listener in")
		f.wantAsked("[0] started 1", key(fsm.TypeListener, "new"))
		envoy.close()
		grpc := f.connectAs(method, node("p2", "web", ""))
		grpc.subscribe(fsm.TypeListener, "in")
		grpc.ack(grpc.want("listener in"), "in")
		time.Sleep(2 * f.server.config.StartTime)
		f.wantAsked("[0] started 0", key(fsm.TypeListener, "new"))
	})
}

// TestAskedForVirtualHosts: Envoy begins with a wildcard, and needs the hosts of its own routes.
func TestAskedForVirtualHosts(t *testing.T) {
	for _, c := range []struct {
		asked, host string
		want        bool
	}{
		{"main/shop.example.com", "main/shop", true},
		{"main/shop", "main/shop", true},
		{"other/shop", "main/shop", false},
		{"shop", "main/shop", false},
	} {
		n := typeNames{fsm.TypeVirtualHost, &content.Subscription{Wildcard: true, Names: []string{c.asked}}}
		if got := n.has(c.host); got != c.want {
			t.Errorf("%q for %q: %v", c.asked, c.host, got)
		}
	}
}

// With stop_early, the node visits no proxy after the first that asks for everything.
func TestAskedStopsEarly(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFixture(t)
		f.replace(listener(t, "in", 1))
		for _, id := range []string{"p1", "p2"} {
			c := f.connectAs(adsDelta, node(id, "web", ""))
			c.subscribe(fsm.TypeListener)
			c.accept("listener in")
		}
		listeners := key(fsm.TypeListener, "in")
		f.wantAsked("[0] started 2", listeners)
		started := func(keys ...*fsmpb.ResourceKey) uint32 {
			q := &fsmpb.AskedQuery{Tenant: "default", Fleet: "web", Resources: keys, StopEarly: true}
			return f.server.answerAsked(q).GetStarted()
		}
		if n := started(listeners); n != 1 {
			t.Errorf("it visited %d proxies, although the first asks for the listener", n)
		}
		if n := started(listeners, key(fsm.TypeCluster, "a")); n != 2 {
			t.Errorf("it visited %d proxies, although none asks for the cluster", n)
		}
	})
}
