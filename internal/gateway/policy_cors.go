package gateway

import (
	"slices"
	"strconv"
	"strings"

	mutationv3 "github.com/envoyproxy/go-control-plane/envoy/config/common/mutation_rules/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	headermutationv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/header_mutation/v3"
	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"
	"google.golang.org/protobuf/proto"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/org/envoy-control-plane/internal/gateway/generated"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// cors works like a CORS filter on each rule that has none.
func (b *builder) cors(_ *policy, spec *policyapi.SecurityPolicySpec) *setting {
	c := spec.CORS
	f := &gatewayv1.HTTPCORSFilter{
		AllowOrigins: convertNames[gatewayv1.CORSOrigin](c.AllowOrigins), AllowCredentials: &c.AllowCredentials,
		AllowMethods:  convertNames[gatewayv1.HTTPMethodWithWildcard](c.AllowMethods),
		AllowHeaders:  convertNames[gatewayv1.HTTPHeaderName](c.AllowHeaders),
		ExposeHeaders: convertNames[gatewayv1.HTTPHeaderName](c.ExposeHeaders),
	}
	summary := "no cross-origin requests"
	if len(c.AllowOrigins) > 0 {
		summary = "cross-origin requests from " + joinNames(c.AllowOrigins)
	}
	config := corsPolicy(f)
	for i, origin := range c.AllowOrigins {
		if strings.HasSuffix(origin, "://*") { // unlike in a route's filter, it matches any port
			config.AllowOriginStringMatch[i].MatchPattern = &matcherv3.StringMatcher_Prefix{Prefix: strings.ToLower(strings.TrimSuffix(origin, "*"))}
		}
	}
	if c.MaxAge != "" {
		config.MaxAge = strconv.Itoa(int(c.MaxAge.Value().Seconds()))
	}
	anyOrigin := slices.Contains(c.AllowOrigins, "*") && !c.AllowCredentials
	return &setting{
		name: policyapi.FeatureCORS, summary: summary, cors: f, filters: fixedFilter(corsFilter, config),
		route: func(g *generator, e *routev3.Route, x *rule) {
			fromIngress := x.route.object.GetLabels()[kinds.LabelIngressAccess] != ""
			if anyOrigin && fromIngress {
				g.sendWildcardOrigin(e)
			}
			vary := varyOrigin()
			if !slices.ContainsFunc(e.ResponseHeadersToAdd, func(h *corev3.HeaderValueOption) bool { return proto.Equal(h, vary) }) {
				e.ResponseHeadersToAdd = append(slices.Clip(e.ResponseHeadersToAdd), vary)
			}
		},
	}
}

// sendWildcardOrigin responds with a literal "*", as ingress-nginx does. Envoy's CORS filter repeats the
// origin, so a backend that allows credentials would let any page read the responses for a signed-in user.
func (g *generator) sendWildcardOrigin(e *routev3.Route) {
	wildcard := &mutationv3.HeaderMutation{Action: &mutationv3.HeaderMutation_Append{Append: &corev3.HeaderValueOption{
		Header:       &corev3.HeaderValue{Key: "access-control-allow-origin", Value: "*"},
		AppendAction: corev3.HeaderValueOption_OVERWRITE_IF_EXISTS,
	}}}
	// Only this filter sees a response after the CORS filter.
	e.TypedPerFilterConfig[generated.LateHeadersFilter] = g.pack(&headermutationv3.HeaderMutationPerRoute{
		Mutations: &headermutationv3.Mutations{ResponseMutations: []*mutationv3.HeaderMutation{wildcard}},
	})
	// A converted route may be attached to a listener that lacks the filter.
	e.ResponseHeadersToRemove = append(slices.Clip(e.ResponseHeadersToRemove), "access-control-allow-credentials")
}

func convertNames[T ~string](names []string) (out []T) {
	for _, name := range names {
		out = append(out, T(name))
	}
	return out
}
