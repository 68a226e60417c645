package gateway

import (
	"slices"
	"strings"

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

// removeSiteLookalikes removes the other spellings of the request headers that a site sets or removes. The
// route lists them, because a pattern needs a filter, and adding that would drain the site's connections.
func removeSiteLookalikes(e *routev3.Route, f *filters, policies *routePolicies) {
	var names []string
	for _, change := range f.request {
		for _, h := range change.Set {
			names = append(names, listLookalikes(strings.ToLower(string(h.Name)))...)
		}
		for _, name := range change.Remove {
			// Only the user's removals are in lower case. One of a lookalike must spare the real header.
			if name == strings.ToLower(name) && !strings.ContainsAny(name, "_.") {
				names = append(names, listLookalikes(name)...)
			}
		}
	}
	if policies != nil && policies.controlsAccess() {
		// The client's values of these headers are gone already, so any that remain come from the login.
		for _, supplied := range policies.strip {
			names = slices.DeleteFunc(names, func(name string) bool { return strings.EqualFold(name, supplied) })
		}
	}
	e.RequestHeadersToRemove = append(slices.Clip(e.RequestHeadersToRemove), slices.DeleteFunc(names, isManagedHeader)...)
}

// isManagedHeader reports whether a header frames the body or comes from the proxy. A site that sets
// X_Forwarded_Proto must not lose X-Forwarded-Proto.
func isManagedHeader(name string) bool {
	return slices.Contains([]string{
		"content-length", "content-type", "transfer-encoding", "x-forwarded-for", "x-forwarded-proto", "x-request-id",
	}, name)
}
