package gateway

import (
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// splitOf returns the weighted clusters of "ecpctl expose --split" in a rule's action, or nil.
func splitOf(action *routev3.RouteAction, x *rule) *routev3.WeightedCluster {
	if x.route.object.GetAnnotations()[policyapi.AnnotationSplit] == "" {
		return nil
	}
	return action.GetWeightedClusters()
}

func markSplit(action *routev3.RouteAction, x *rule) {
	if weighted := splitOf(action, x); weighted != nil {
		weighted.RuntimeKeyPrefix = policyapi.SplitMark
	}
}

// keepSideOfSplit makes the hash that selects a client's endpoint also select its side of a split. Other
// weighted backends are chosen for each request, as in Envoy Gateway.
func keepSideOfSplit(action *routev3.RouteAction, x *rule) {
	if weighted := splitOf(action, x); weighted != nil {
		weighted.RandomValueSpecifier = &routev3.WeightedCluster_UseHashPolicy{UseHashPolicy: wrapperspb.Bool(true)}
	}
}
