package gateway

import (
	"slices"
	"testing"

	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"
)

func TestSiteLookalikesSpareTheHeadersOfALogin(t *testing.T) {
	f := &filters{request: []*gatewayv1.HTTPHeaderFilter{{Set: []gatewayv1.HTTPHeader{{Name: "X_User", Value: "a"}}}}}
	login := &routePolicies{set: policySet{skipLoginSlot: {}}, strip: []string{"X-User"}}
	for _, policies := range []*routePolicies{nil, login} {
		e := &routev3.Route{}
		removeSiteLookalikes(e, f, policies)
		removed := e.RequestHeadersToRemove
		if slices.Contains(removed, "x-user") != (policies == nil) || !slices.Contains(removed, "x.user") {
			t.Errorf("with the policies %v, the route removes %v", policies, removed)
		}
	}
}
