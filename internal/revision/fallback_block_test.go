package revision

import (
	"testing"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/org/envoy-control-plane/internal/envoy/encoded"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

func TestGuardIsNeitherBlockNorFixedResponse(t *testing.T) {
	for _, test := range []struct {
		status  uint32
		isGuard bool
	}{{421, true}, {503, true}, {421, false}} {
		fields := map[string]*structpb.Value{policyapi.MetadataUnavailable: structpb.NewBoolValue(test.isGuard)}
		route := encoded.Marshal(&routev3.Route{
			Metadata: &corev3.Metadata{FilterMetadata: map[string]*structpb.Struct{policyapi.MetadataNamespace: {Fields: fields}}},
			Action:   &routev3.Route_DirectResponse{DirectResponse: &routev3.DirectResponseAction{Status: test.status}},
		})
		host := Host{Body: encoded.Append(nil, encoded.HostRoutes, route), Generated: true}
		for summary := range host.Summaries() {
			if summary.Fixed == test.isGuard || isBlock(route) == test.isGuard {
				t.Errorf("%+v: fixed %v, block %v", test, summary.Fixed, isBlock(route))
			}
		}
	}
}
