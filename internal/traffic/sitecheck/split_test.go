package sitecheck_test

import (
	"strings"
	"testing"
	"time"

	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// canary starts the name of a backend that gets a tenth of a rule's requests, beside "old".
const canary = "canary "

func splitAction(backend string) *routev3.RouteAction {
	return &routev3.RouteAction{ClusterSpecifier: &routev3.RouteAction_WeightedClusters{WeightedClusters: &routev3.WeightedCluster{
		RuntimeKeyPrefix: policyapi.SplitMark,
		Clusters: []*routev3.WeightedCluster_ClusterWeight{
			{Name: "old", Weight: wrapperspb.UInt32(90)}, {Name: backend, Weight: wrapperspb.UInt32(10)},
		},
	}}}
}

// backendOf returns the backend of a route, as in the type route.
func backendOf(action *routev3.RouteAction) string {
	if weighted := action.GetWeightedClusters(); weighted != nil {
		return weighted.Clusters[1].Name
	}
	return action.GetCluster()
}

// choose returns the backend for one request.
func (w *world) choose(backend string) string {
	name, isSplit := strings.CutPrefix(backend, canary)
	if isSplit && w.rand.IntN(10) > 0 {
		return "old"
	}
	return name
}

func TestSplits(t *testing.T) {
	t.Parallel()
	for backend, want := range map[string]fsmpb.SiteCheck_Result{
		"new": fsmpb.SiteCheck_PASSED, "500": fsmpb.SiteCheck_SUSPECT, "closed": fsmpb.SiteCheck_SUSPECT,
	} {
		scenario(t, backend, func(w *world) { w.want(w.apply(shop(canary+backend), wiki("old")), want, 0, "") })
	}
	scenario(t, "usual errors", func(w *world) {
		w.errorShare = 0.06
		w.run(2 * time.Minute)
		w.want(w.apply(shop(canary+"new"), wiki("old")), fsmpb.SiteCheck_PASSED, 0, "")
	})
}
