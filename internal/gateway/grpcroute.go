package gateway

import (
	"net/http"
	"strings"

	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"
	"k8s.io/utils/ptr"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"
)

// addGRPCRoute adds a GRPCRoute. It may share a hostname with HTTPRoutes, although the specification
// would have one of them rejected: serving REST and gRPC under one name is common, and unambiguous
// if gRPC matches come first.
func (b *builder) addGRPCRoute(id string, object *gatewayv1.GRPCRoute) {
	r := b.newRoute(id, object)
	for i := range object.Spec.Rules {
		spec, x := &object.Spec.Rules[i], b.newRule(r)
		matches := spec.Matches
		if len(matches) == 0 {
			matches = make([]gatewayv1.GRPCRouteMatch, 1)
		}
		for j := range matches {
			x.matches = append(x.matches, b.grpcMatch(x, x.at.item("matches", j), &matches[j]))
		}
		b.addFilters(x, &x.filters, x.at, httpFilters(spec.Filters))
		for j, ref := range spec.BackendRefs {
			b.addRuleBackend(x, x.at.item("backendRefs", j), ref.BackendRef, httpFilters(ref.Filters))
		}
	}
	r.summarizeRules()
	b.attach(r, object.Spec.ParentRefs, object.Spec.Hostnames)
}

// httpFilters converts gRPC filters, which are a subset of the HTTP filters.
func httpFilters(filters []gatewayv1.GRPCRouteFilter) (out []gatewayv1.HTTPRouteFilter) {
	for _, f := range filters {
		out = append(out, gatewayv1.HTTPRouteFilter{
			RequestHeaderModifier: f.RequestHeaderModifier, ResponseHeaderModifier: f.ResponseHeaderModifier,
			RequestMirror: f.RequestMirror, ExtensionRef: f.ExtensionRef,
		})
	}
	return out
}

// grpcMatch returns nil if the match is invalid.
func (b *builder) grpcMatch(x *rule, at Location, spec *gatewayv1.GRPCRouteMatch) *match {
	call := ptr.Deref(spec.Method, gatewayv1.GRPCMethodMatch{})
	service, method := ptr.Deref(call.Service, ""), ptr.Deref(call.Method, "")
	m, valid := &match{envoy: prefixMatch("/"), rank: rank{rankGRPC, len(service), len(method)}}, true
	regex := ptr.Deref(call.Type, "") == gatewayv1.GRPCMethodMatchRegularExpression
	switch {
	case service == "" && method == "":
	case regex || service == "": // an exact method contains no special characters
		pattern := "/" + b.namePattern(x, at.field("method.service"), service) + "/" + b.namePattern(x, at.field("method.method"), method)
		matcher := b.checkRegex(x, at.field("method"), pattern)
		m.envoy.PathSpecifier, valid = &routev3.RouteMatch_SafeRegex{SafeRegex: matcher}, matcher != nil
	case method == "":
		m.envoy = prefixMatch("/" + strings.TrimPrefix(service, ".") + "/")
	default:
		m.envoy.PathSpecifier = &routev3.RouteMatch_Path{Path: "/" + strings.TrimPrefix(service, ".") + "/" + method}
	}
	for i, h := range spec.Headers {
		regex := ptr.Deref(h.Type, "") == gatewayv1.GRPCHeaderMatchRegularExpression
		valid = b.addHeader(x, m.envoy, at.item("headers", i), string(h.Name), h.Value, regex) && valid
	}
	if m.rank[3] = len(m.envoy.Headers); !valid {
		return nil
	}
	// The path alone could also match the requests of an HTTPRoute. Envoy's own test for gRPC would
	// exclude gRPC-Web, whose content types have the same prefix.
	contentType := &matcherv3.StringMatcher{MatchPattern: &matcherv3.StringMatcher_Prefix{Prefix: "application/grpc"}, IgnoreCase: true}
	m.envoy.Headers = append(m.envoy.Headers, headerMatcher("content-type", contentType))
	return m
}

// grpcWebPreflight returns the match for the CORS preflight request that precedes a browser's call to
// another origin. It has no content type, but announces the header X-Grpc-Web.
func grpcWebPreflight(call *routev3.RouteMatch) *routev3.RouteMatch {
	headers := []*routev3.HeaderMatcher{headerMatcher(":method", exactString(http.MethodOptions)), announces("x-grpc-web")}
	for _, h := range call.Headers {
		switch h.Name {
		case "content-type":
		case ":authority", "origin":
			headers = append(headers, h)
		default:
			headers = append(headers, announces(h.Name))
		}
	}
	return &routev3.RouteMatch{PathSpecifier: call.PathSpecifier, Headers: headers}
}

// matchesNothing replaces an invalid pattern for a service or method.
const matchesNothing = `\b\B`

// namePattern returns the pattern for a service or method as part of the pattern for a path. Anchors
// could never match there, so they are removed. An invalid pattern matches nothing.
func (b *builder) namePattern(x *rule, at Location, pattern string) string {
	if pattern == "" {
		return "[^/]+"
	}
	inner, err := b.regexes.unanchored.get(pattern, withoutAnchors)
	if err != nil {
		b.rejectValue(x, at, "%v; the syntax is that of RE2", err)
		return matchesNothing
	}
	return "(?:" + inner + ")"
}
