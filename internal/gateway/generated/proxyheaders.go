package generated

import (
	"slices"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
)

// ProxyHeaders returns the request headers with which a site describes the client and the URL.
func ProxyHeaders() []*corev3.HeaderValue {
	return []*corev3.HeaderValue{
		{Key: "x-real-ip", Value: "%DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT%"},
		{Key: "x-forwarded-host", Value: "%REQ(:authority)%"},
	}
}

// IsProxyHeader reports whether a header is one of [ProxyHeaders]. The values of a rule's filters never are,
// because their percent signs are escaped.
func IsProxyHeader(h *corev3.HeaderValue) bool {
	return slices.ContainsFunc(ProxyHeaders(), func(own *corev3.HeaderValue) bool {
		return own.Key == h.GetKey() && own.Value == h.GetValue()
	})
}
