package xds

import (
	"testing"
	"time"

	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// inlineRoute describes an API listener with one route, which uses one cluster.
type inlineRoute struct {
	cluster  string
	weighted bool
	mirrored bool // calls go to cluster "a", and only their copies go to this cluster
	validate *wrapperspb.BoolValue
	name     string // of the route configuration
}

func (r inlineRoute) listener(t *testing.T, name string) *fsmpb.Resource {
	t.Helper()
	action := &routev3.RouteAction{ClusterSpecifier: &routev3.RouteAction_Cluster{Cluster: r.cluster}}
	switch {
	case r.weighted:
		action.ClusterSpecifier = &routev3.RouteAction_WeightedClusters{WeightedClusters: &routev3.WeightedCluster{
			Clusters: []*routev3.WeightedCluster_ClusterWeight{{Name: "a"}, {Name: r.cluster}},
		}}
	case r.mirrored:
		action.ClusterSpecifier = &routev3.RouteAction_Cluster{Cluster: "a"}
		action.RequestMirrorPolicies = []*routev3.RouteAction_RequestMirrorPolicy{{Cluster: r.cluster}}
	}
	host := &routev3.VirtualHost{Routes: []*routev3.Route{{Action: &routev3.Route_Route{Route: action}}}}
	routes := &routev3.RouteConfiguration{Name: r.name, ValidateClusters: r.validate, VirtualHosts: []*routev3.VirtualHost{host}}
	manager, err := anypb.New(&hcmv3.HttpConnectionManager{
		RouteSpecifier: &hcmv3.HttpConnectionManager_RouteConfig{RouteConfig: routes},
	})
	check(t, err)
	l := resource(t, fsm.TypeListener, name, &listenerv3.Listener{
		Name: name, ApiListener: &listenerv3.ApiListener{ApiListener: manager},
	})
	l.References = []*fsmpb.Reference{{Kind: fsmpb.Reference_CLUSTER, Name: r.cluster}}
	return l
}

// The routes inside a gRPC client's listener are checked like a route configuration (TestUnchecked).
func TestListenerWithAnUnknownCluster(t *testing.T) {
	known := inlineRoute{cluster: "a"}
	unknown := inlineRoute{cluster: "b"}
	for name, c := range map[string]struct {
		before, after inlineRoute
		wildcard      bool // the client subscribes as Envoy does
		promoted      bool
		rejected      bool
	}{
		"route":                   {before: known, after: unknown, rejected: true},
		"weighted route":          {before: known, after: inlineRoute{cluster: "b", weighted: true}, rejected: true},
		"validate_clusters true":  {before: known, after: inlineRoute{cluster: "b", validate: wrapperspb.Bool(true)}, rejected: true},
		"validate_clusters false": {before: known, after: inlineRoute{cluster: "b", validate: wrapperspb.Bool(false)}},
		"mirror":                  {before: known, after: inlineRoute{cluster: "b", mirrored: true}},
		"cluster exists":          {before: unknown, after: known},
		"cluster was missing":     {before: unknown, after: inlineRoute{cluster: "b", name: "changed"}},
		"Envoy":                   {before: known, after: unknown, wildcard: true},
		"after the canary step":   {before: known, after: unknown, promoted: true},
	} {
		t.Run(name, func(t *testing.T) {
			simulated(t, func(t *testing.T) {
				f := newRollouts(t)
				f.replace(cluster(t, "a", 1), c.before.listener(t, "l"))
				p := f.connect(adsState)
				names := []string{"l"}
				if c.wildcard {
					names = nil
				}
				p.subscribe(fsm.TypeListener, names...)
				p.ack(p.want("listener l"), names...)
				p.subscribe(fsm.TypeCluster, "a")
				p.ack(p.want("cluster a"), "a")
				testkit.Until(t, "the proxy is in the state", func() bool { return f.proxy("p1") != nil })
				f.advance()

				f.replace(cluster(t, "a", 1), c.after.listener(t, "l"))
				p.ack(p.want("listener l"), names...)
				if c.promoted {
					f.advance()
				}
				if !c.rejected {
					f.wantSync("p1", 2, "SYNCED", 2)
					return
				}
				wantUnknownCluster(t, f)

				// Another writer's change does not hide the error, and adding the cluster fixes it.
				f.replace(cluster(t, "a", 1), cluster(t, "other", 1), c.after.listener(t, "l"))
				wantUnknownCluster(t, f)
				f.replace(cluster(t, "a", 1), cluster(t, "b", 1), c.after.listener(t, "l"))
				f.wantSync("p1", 4, "SYNCED", 4)
			})
		})
	}
}

func wantUnknownCluster(t *testing.T, f *fixture) {
	t.Helper()
	a := f.count(time.Second)
	if a.Rejected != 1 {
		t.Fatalf("no rejection: %v", a)
	}
	if p := a.Others[0]; p.RejectedType != fsm.TypeListener || p.RejectedDetail != "listener l: unknown cluster 'b'" {
		t.Errorf("the rejection is %v", p)
	}
}
