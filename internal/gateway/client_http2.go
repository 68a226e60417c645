package gateway

import (
	"cmp"
	"math"

	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

func (b *builder) checkClientHTTP2(p *policy, spec *clientSpec) {
	if spec.HTTP2 == nil {
		return
	}
	check := func(field string, window policyapi.Quantity) {
		if size := window.Bytes(); window != "" && (size < math.MaxUint16 || size > math.MaxInt32) {
			b.rejectClient(p, "http2."+field, "must be at least 65535 and less than 2Gi")
		}
	}
	check("initialStreamWindowSize", spec.HTTP2.InitialStreamWindowSize)
	check("initialConnectionWindowSize", spec.HTTP2.InitialConnectionWindowSize)
}

func setClientHTTP2(m *hcmv3.HttpConnectionManager, h *policyapi.HTTP2) {
	if h == nil {
		return
	}
	options := http2Options(cmp.Or(uint32(h.InitialStreamWindowSize.Bytes()), clientStreamWindow),
		cmp.Or(uint32(h.InitialConnectionWindowSize.Bytes()), clientConnectionWindow))
	options.MaxConcurrentStreams = wrapperspb.UInt32(cmp.Or(h.MaxConcurrentStreams, http2Streams))
	options.OverrideStreamErrorOnInvalidHttpMessage = wrapperspb.Bool(h.OnInvalidMessage == "TerminateStream")
	m.Http2ProtocolOptions = options
}
