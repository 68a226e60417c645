package xds

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/gateway/generated"
	"github.com/org/envoy-control-plane/xds/content"
)

// nackEach rejects the responses with which a delta stream searches a rejected response.
func (c *client) nackEach(responses ...string) {
	c.t.Helper()
	if !c.delta {
		return
	}
	for _, r := range responses {
		c.nack(c.want(r), "no")
	}
	synctest.Wait()
}

func TestSearchAmongManyResources(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newFixture(t)
		f.replace(cluster(t, "a", 1))
		var names []string
		for i := range 5000 {
			names = append(names, fmt.Sprint("s", i))
			f.endpoints(names[i], 1)
		}
		c := f.connect(method)
		c.subscribe(fsm.TypeEndpoints, names...)
		responses := 0
		for left := len(names); left > 0; responses++ {
			r := c.next()
			isBad := slices.Contains(r.names, "s77")
			if isBad {
				c.nack(r, "no", names...)
			} else {
				c.ack(r, names...)
			}
			if !isBad || len(r.names) == 1 {
				left -= len(r.names)
			}
		}
		if responses > 27 {
			t.Errorf("the search took %d responses, want two for each halving", responses)
		}
		resent := c.want("endpoints s77")
		if got := f.sync("p1", 0); got.RejectedDetail != "no (service s77)" {
			t.Errorf("got %v", got)
		}
		c.ack(resent, names...)
		f.wantSync("p1", 0, "SYNCED", 1)
	})
}

func TestRepeatedExtensionsStayCandidates(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newFixture(t)
		f.replace(extension(t, "a"), extension(t, "b"))
		c := f.connect(method)
		c.subscribe(fsm.TypeExtension, "a", "b")
		c.nack(c.want("extension a b"), "no", "a", "b")
		c.ack(c.want("extension a"), "a", "b")
		c.ack(c.want("extension b"), "a", "b")
		time.Sleep(time.Hour) // simulated
		c.wantNothing()
		if got := f.sync("p1", 0); got.RejectedDetail != "no (candidates: a, b)" {
			t.Errorf("got %v", got)
		}
	})
}

// The rejected listener may be the replacement of the removed one.
func TestRejectedChangeRemovesNoListener(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newRollouts(t)
		c := f.settledProxies(method, 1)[0]
		f.mu.Lock()
		f.down = true // no rollback
		f.mu.Unlock()
		f.replace(cluster(t, "a", 1), listener(t, "m", 81))
		c.nack(c.want(c.byProtocol("listener l m", "listener m")), "Error adding/updating listener(s) m: busy\n")
		c.wantNothing()
		if a := f.count(time.Second); a.Rejected != 1 {
			t.Errorf("got %v", a)
		}
	})
}

func TestTouches(t *testing.T) {
	simulated(t, func(t *testing.T) {
		// routes takes pairs of a hostname and a cluster.
		routes := func(pairs ...string) *fsmpb.Resource {
			table := &routev3.RouteConfiguration{Name: "r"}
			var references []*fsmpb.Reference
			for pair := range slices.Chunk(pairs, 2) {
				action := &routev3.RouteAction{ClusterSpecifier: &routev3.RouteAction_Cluster{Cluster: pair[1]}}
				table.VirtualHosts = append(table.VirtualHosts, &routev3.VirtualHost{
					Name: pair[0], Domains: pair[:1], Routes: []*routev3.Route{{Name: pair[1], Action: &routev3.Route_Route{Route: action}}},
				})
				references = append(references, &fsmpb.Reference{Kind: fsmpb.Reference_CLUSTER, Name: pair[1]})
			}
			res := resource(t, fsm.TypeRoute, "r", table)
			res.References = references
			return res
		}
		f := newFixture(t)
		store := func(timeout int, table *fsmpb.Resource) *fsm.Revision {
			l := listener(t, "l", 80)
			l.References = []*fsmpb.Reference{{Kind: fsmpb.Reference_ROUTE, Name: "r"}}
			number := f.replace(l, table, cluster(t, "a", timeout), cluster(t, "b", 1))
			revision, _ := f.current().Revision("default", "web", number)
			return revision
		}
		baseline := store(1, routes("x", "a"))
		for name, test := range map[string]struct {
			to                  *fsm.Revision
			endpoints, listener bool
		}{
			"a site with another cluster":  {store(1, routes("x", "a", "y", "b")), false, true},
			"a site with the same cluster": {store(1, routes("x", "a", "y", "a")), true, true},
			"the cluster":                  {store(2, routes("x", "a")), true, true},
			"another site's challenge":     {store(1, routes("x", "a", "y", generated.ChallengeRoute)), false, false},
		} {
			v := content.NewView(test.to, nil)
			if got := v.Touches(baseline, content.KindOf(fsm.TypeEndpoints), "a"); got != test.endpoints {
				t.Errorf("%s touches the endpoints: %t", name, got)
			}
			if got := v.Touches(baseline, content.KindOf(fsm.TypeListener), "l"); got != test.listener {
				t.Errorf("%s touches the listener: %t", name, got)
			}
		}
	})
}
