package xds

import (
	"testing"
	"time"

	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// TestUnchecked: a client that asks for clusters by name, as gRPC does, accepts a route to a cluster that
// does not exist. That counts as a rejection.
func TestUnchecked(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newRollouts(t)
		to := func(name string) *fsmpb.Resource {
			r := route(t, "r", name)
			r.References = []*fsmpb.Reference{{Kind: fsmpb.Reference_CLUSTER, Name: name}}
			return r
		}
		f.replace(cluster(t, "a", 1), to("a"))
		c := f.connectAs(adsState, node("p0", "web", ""))
		c.subscribe(fsm.TypeRoute, "r")
		c.accept("route r")
		c.subscribe(fsm.TypeCluster, "a")
		c.accept("cluster a")
		testkit.Until(t, "the proxy is in the state", func() bool { return f.proxy("p0") != nil })
		f.advance()
		f.replace(cluster(t, "a", 1), to("b"))
		c.accept("route r")
		a := f.count(time.Second)
		if a.Rejected != 1 || a.Others[0].RejectedType != fsm.TypeRoute || a.Others[0].RejectedDetail != "route r: unknown cluster 'b'" {
			t.Errorf("%v", a)
		}
	})
}

// The canary's view shares the route configurations that it does not validate with the revision's
// own view. A proxy that has them is still synced with later revisions that leave them unchanged.
func TestSyncedAfterACheckedRevision(t *testing.T) {
	optedOut := &routev3.RouteConfiguration{Name: "r", ValidateClusters: wrapperspb.Bool(false)}
	for name, requested := range map[string]string{"validate_clusters is false": "r", "another route is checked": "other"} {
		t.Run(name, func(t *testing.T) {
			bothProtocols(t, func(t *testing.T, method string) {
				f := newRollouts(t)
				f.replace(route(t, "r", "a"), route(t, "other", "a"))
				c := f.connect(method)
				c.subscribe(fsm.TypeRoute, requested)
				c.accept("route " + requested)
				testkit.Until(t, "the proxy is in the state", func() bool { return f.proxy("p1") != nil })
				f.advance()

				changed := route(t, "r", "missing")
				if requested == "r" {
					changed = resource(t, fsm.TypeRoute, "r", optedOut)
				}
				changed.References = []*fsmpb.Reference{{Kind: fsmpb.Reference_CLUSTER, Name: "missing"}}
				f.replace(changed, route(t, "other", "a"))
				if requested == "r" {
					c.accept("route r")
				}
				f.wantSync("p1", 2, "SYNCED", 2)
				f.advance()
				f.wantSync("p1", 2, "SYNCED", 2)

				f.replace(changed, route(t, "other", "a"), listener(t, "unrequested", 80))
				f.wantSync("p1", 3, "SYNCED", 3)
				c.wantNothing()
			})
		})
	}
}
