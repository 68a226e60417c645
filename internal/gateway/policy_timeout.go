package gateway

import (
	"cmp"
	"fmt"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	upstreamhttpv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/upstreams/http/v3"
	"google.golang.org/protobuf/types/known/durationpb"
	"k8s.io/utils/ptr"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

func (b *builder) backendTimeout(p *policy, spec *policyapi.BackendTrafficPolicySpec) *setting {
	tcp, limits := ptr.Deref(spec.Timeout.TCP, policyapi.BackendTCPTimeout{}), ptr.Deref(spec.Timeout.HTTP, policyapi.BackendHTTPTimeout{})
	connect := b.positiveDuration(p, specOf(p.id).field("timeout.tcp.connectTimeout"), tcp.ConnectTimeout)
	s := &setting{name: "timeout", summary: "custom timeouts"}
	if total := limits.RequestTimeout.Value(); total > 0 {
		s.summary = fmt.Sprintf("a response within %v, unless the rule has timeouts", total)
	}
	s.route = forwarding(func(_ *generator, action *routev3.RouteAction, x *rule) {
		own := ptr.Deref(x.timeouts, gatewayv1.HTTPRouteTimeouts{})
		if limits.RequestTimeout != "" && own.Request == nil && own.BackendRequest == nil {
			total := limits.RequestTimeout.Value()
			action.Timeout = durationpb.New(total)
			// As for a rule's timeouts, the idle timeout must not end a request earlier.
			if total == 0 || total > max(streamIdleTimeout, action.GetIdleTimeout().AsDuration()) {
				action.IdleTimeout = action.Timeout
			}
		}
		if limits.StreamIdleTimeout != "" {
			action.IdleTimeout = durationpb.New(limits.StreamIdleTimeout.Value())
		}
	})
	if connect == 0 && limits.ConnectionIdleTimeout == "" {
		return s
	}
	s.cluster = func(g *generator, c *clusterv3.Cluster, _ *backend) {
		c.ConnectTimeout = durationpb.New(cmp.Or(connect, connectTimeout))
		if limits.ConnectionIdleTimeout != "" {
			g.editHTTPOptions(c, func(options *upstreamhttpv3.HttpProtocolOptions) {
				options.CommonHttpProtocolOptions.IdleTimeout = durationpb.New(limits.ConnectionIdleTimeout.Value())
			})
		}
	}
	return s
}
