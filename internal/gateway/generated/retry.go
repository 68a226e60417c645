package generated

import (
	"slices"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
)

// RetryHeader with the value RetryReads makes Envoy repeat a GET or HEAD request that gets no response.
// Envoy removes the header from clients' requests, and does not forward it. No filter of a rule has that
// value, because their percent signs are escaped.
const (
	RetryHeader = "x-envoy-retry-on"
	RetryReads  = "%CEL(request.method in ['GET','HEAD'] ? 'reset' : '')%"
)

// WithoutRetryHeader returns a copy of the headers that a route or virtual host adds, without [RetryReads].
func WithoutRetryHeader(headers []*corev3.HeaderValueOption) []*corev3.HeaderValueOption {
	return slices.DeleteFunc(slices.Clone(headers), func(h *corev3.HeaderValueOption) bool {
		return h.GetHeader().GetKey() == RetryHeader && h.GetHeader().GetValue() == RetryReads
	})
}
