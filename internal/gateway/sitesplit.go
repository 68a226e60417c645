package gateway

import (
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// keepSideOfSplit makes the hash that selects a client's endpoint also select its side of
// "ecpctl expose --split". Other weighted backends are chosen for each request, as in Envoy Gateway.
func keepSideOfSplit(action *routev3.RouteAction, x *rule) {
	weighted := action.GetWeightedClusters()
	if weighted != nil && x.route.object.GetAnnotations()[policyapi.AnnotationSplit] != "" {
		weighted.RandomValueSpecifier = &routev3.WeightedCluster_UseHashPolicy{UseHashPolicy: wrapperspb.Bool(true)}
	}
}
