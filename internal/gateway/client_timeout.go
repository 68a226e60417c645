package gateway

import (
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

func setClientTimeouts(m *hcmv3.HttpConnectionManager, t *policyapi.ClientTimeout) {
	if t == nil || t.HTTP == nil {
		return
	}
	set := func(to **durationpb.Duration, d policyapi.Duration) {
		if d != "" {
			*to = durationpb.New(d.Value())
		}
	}
	set(&m.RequestTimeout, t.HTTP.RequestReceivedTimeout)
	set(&m.CommonHttpProtocolOptions.IdleTimeout, t.HTTP.IdleTimeout)
	set(&m.StreamIdleTimeout, t.HTTP.StreamIdleTimeout)
}
