package gateway

import (
	"slices"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/gateway/generated"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// setsProxyHeaders reports whether a route describes the client and the URL to its backends. With trusted
// hops, the load balancer does that.
func (r *route) setsProxyHeaders(l *listener) bool {
	isRequested := r.object.GetAnnotations()[policyapi.AnnotationProxyHeaders] == wire.ProxyHeadersSet
	return isRequested && l.port.gateway.TrustedHops == 0
}

// addProxyHeaders precedes the headers that a rule's filters set, so that those win. Envoy adds headers
// after it has removed any, and before it rewrites the host.
func addProxyHeaders(e *routev3.Route) {
	var headers []*corev3.HeaderValueOption
	for _, h := range generated.ProxyHeaders() {
		// Every site removes both headers, for the nodes that do not set them. A removal that the user has
		// asked for differs from that one by its name in lower case.
		if !slices.Contains(e.RequestHeadersToRemove, h.Key) {
			headers = append(headers, overwrite(h.Key, h.Value))
		}
	}
	e.RequestHeadersToAdd = append(headers, e.RequestHeadersToAdd...)
}
