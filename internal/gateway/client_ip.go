package gateway

import (
	"net/netip"
	"strconv"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	earlymutationv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/http/early_header_mutation/header_mutation/v3"
	customheaderv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/http/original_ip_detection/custom_header/v3"
	xffv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/http/original_ip_detection/xff/v3"
	typev3 "github.com/envoyproxy/go-control-plane/envoy/type/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

func (b *builder) checkClientIP(p *policy, spec *clientSpec) {
	if spec.ClientIPDetection == nil || spec.ClientIPDetection.XForwardedFor == nil {
		return
	}
	for i, cidr := range spec.ClientIPDetection.XForwardedFor.TrustedCIDRs {
		if _, err := netip.ParsePrefix(cidr); err != nil {
			b.rejectClient(p, "clientIPDetection.xForwardedFor.trustedCIDRs["+strconv.Itoa(i)+"]", "%q is not a CIDR such as 10.0.0.0/8", cidr)
		}
	}
}

// setClientIP configures the detection, which may be nil. forgeable names further headers to remove if Envoy
// no longer sanitizes them.
func (g *generator) setClientIP(m *hcmv3.HttpConnectionManager, d *policyapi.ClientIPDetection, forgeable ...string) {
	var config proto.Message
	switch {
	case d == nil:
		return
	case d.CustomHeader != nil:
		header := &customheaderv3.CustomHeaderConfig{HeaderName: d.CustomHeader.Name}
		if config = header; d.CustomHeader.FailClosed {
			header.RejectWithStatus = &typev3.HttpStatus{Code: typev3.StatusCode_Forbidden}
		}
	case d.XForwardedFor.NumTrustedHops != nil:
		m.XffNumTrustedHops = *d.XForwardedFor.NumTrustedHops
		return
	default:
		trusted := &xffv3.XffTrustedCidrs{}
		for _, cidr := range d.XForwardedFor.TrustedCIDRs {
			trusted.Cidrs = append(trusted.Cidrs, cidrRange(cidr))
		}
		config = &xffv3.XffConfig{XffTrustedCidrs: trusted, SkipXffAppend: wrapperspb.Bool(false)}
	}
	// Envoy refuses to combine an extension with either setting.
	m.UseRemoteAddress, m.XffNumTrustedHops = wrapperspb.Bool(false), 0
	m.OriginalIpDetectionExtensions = []*corev3.TypedExtensionConfig{{Name: fsm.GeneratedPrefix + "client-ip", TypedConfig: g.pack(config)}}
	// It then keeps these headers from any client, although logs and redirects trust them.
	remove := headerMutations(&policyapi.HeaderChanges{Remove: append([]string{originalHost, originalPath}, forgeable...)})
	m.EarlyHeaderMutationExtensions = append(m.EarlyHeaderMutationExtensions, &corev3.TypedExtensionConfig{
		Name: fsm.GeneratedPrefix + "original-url", TypedConfig: g.pack(&earlymutationv3.HeaderMutation{Mutations: remove}),
	})
}
