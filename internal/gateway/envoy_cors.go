package gateway

import (
	"cmp"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"

	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	corsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/cors/v3"
	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"
	"k8s.io/utils/ptr"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"
)

// withPreflight returns a route, followed by one for its preflight requests if they would not match
// it. A preflight request only announces the method and the headers of the actual request.
//
// The second route forwards nothing, although the CORS filter runs only on routes that have a
// backend: the filter answers every OPTIONS request in which the two required headers have a value.
func withPreflight(e *routev3.Route, f *gatewayv1.HTTPCORSFilter) []*routev3.Route {
	if f == nil {
		return []*routev3.Route{e}
	}
	const requestMethod = "access-control-request-method"
	notEmpty := &matcherv3.StringMatcher{MatchPattern: &matcherv3.StringMatcher_SafeRegex{SafeRegex: regexMatcher(".+")}}
	headers := []*routev3.HeaderMatcher{
		headerMatcher(":method", exactString(http.MethodOptions)), headerMatcher("origin", notEmpty), headerMatcher(requestMethod, notEmpty),
	}
	differs := false
	for _, h := range e.Match.Headers {
		switch {
		case h.Name == ":method":
			h, differs = headerMatcher(requestMethod, h.GetStringMatch()), true
		case isAnnounced(h.Name, f):
			h, differs = announces(h.Name), true
		}
		headers = append(headers, h)
	}
	if !differs {
		return []*routev3.Route{e}
	}
	preflight := proto.CloneOf(e)
	preflight.Match.Headers = headers
	return []*routev3.Route{e, preflight}
}

// announces matches the preflight requests that list a header.
func announces(name string) *routev3.HeaderMatcher {
	listed := &matcherv3.StringMatcher{MatchPattern: &matcherv3.StringMatcher_Contains{Contains: name}, IgnoreCase: true}
	return headerMatcher("access-control-request-headers", listed)
}

// isAnnounced reports whether a filter lets scripts send a header, so that a preflight request lists
// its name instead of having it.
func isAnnounced(name string, f *gatewayv1.HTTPCORSFilter) bool {
	return name != ":authority" && name != "origin" && slices.ContainsFunc(f.AllowHeaders, func(allowed gatewayv1.HTTPHeaderName) bool {
		return allowed == "*" || strings.EqualFold(string(allowed), name)
	})
}

// corsPolicy relies on Envoy to echo the request's origin, method and headers for "*", which is
// required for requests with credentials.
func corsPolicy(f *gatewayv1.HTTPCORSFilter) *corsv3.CorsPolicy {
	p := &corsv3.CorsPolicy{
		AllowMethods: allowedNames(f.AllowMethods), AllowHeaders: allowedNames(f.AllowHeaders), ExposeHeaders: joinNames(f.ExposeHeaders),
		MaxAge: strconv.Itoa(int(cmp.Or(f.MaxAge, 5))), ForwardNotMatchingPreflights: wrapperspb.Bool(false),
	}
	if ptr.Deref(f.AllowCredentials, false) {
		p.AllowCredentials = wrapperspb.Bool(true)
		p.ExposeHeaders = joinNames(slices.DeleteFunc(slices.Clone(f.ExposeHeaders), func(h gatewayv1.HTTPHeaderName) bool { return h == "*" }))
	}
	for _, allowed := range f.AllowOrigins {
		origin := strings.ToLower(string(allowed))
		scheme, _, _ := strings.Cut(origin, ":")
		origin = strings.TrimSuffix(origin, ":"+strconv.Itoa(int(defaultPort(scheme)))) // browsers omit it
		m := exactString(origin)
		if origin != "*" && strings.Contains(origin, "*") {
			m.MatchPattern = &matcherv3.StringMatcher_SafeRegex{SafeRegex: regexMatcher(strings.Replace(regexp.QuoteMeta(origin), `\*`, "[a-z0-9._-]+", 1))}
		}
		p.AllowOriginStringMatch = append(p.AllowOriginStringMatch, m)
	}
	return p
}

// allowedNames drops the names beside "*", which Envoy recognizes only if it is alone.
func allowedNames[T ~string](names []T) string {
	if slices.Contains(names, "*") {
		return "*"
	}
	return joinNames(names)
}

func joinNames[T ~string](names []T) string {
	var out []string
	for _, name := range names {
		out = append(out, string(name))
	}
	return strings.Join(out, ", ")
}
