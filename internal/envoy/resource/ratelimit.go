package resource

import (
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	localratelimitv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/local_ratelimit/v3"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// rateLimit warns about a local rate limit that can never reject a request. A filter without limits is
// fine: it only lets routes set their own.
func (r *reader) rateLimit(m protoreflect.Message) {
	limit, ok := m.Interface().(*localratelimitv3.LocalRateLimit)
	if !ok || limit.GetTokenBucket() == nil && len(limit.GetDescriptors()) == 0 {
		return
	}
	check := func(field string, share *corev3.RuntimeFractionalPercent) {
		if share.GetDefaultValue().GetNumerator() == 0 && share.GetRuntimeKey() == "" {
			r.ps.warn(join(r.at.String(), field), "", "the rate limit rejects no request, because %s is 0%%, which is the default; "+
				"set it to {default_value: {numerator: 100}}, or give it a runtime_key to turn it on later", field)
		}
	}
	check("filter_enabled", limit.GetFilterEnabled())
	check("filter_enforced", limit.GetFilterEnforced())
}
