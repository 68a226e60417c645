package explain

import (
	"cmp"
	"errors"
	"net/http"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	corsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/cors/v3"
	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

// corsPolicy is the CORS filter's per-route configuration, or its deprecated form in a route.
type corsPolicy interface {
	GetAllowOriginStringMatch() []*matcherv3.StringMatcher
	GetFilterEnabled() *corev3.RuntimeFractionalPercent
	GetForwardNotMatchingPreflights() *wrapperspb.BoolValue
}

var errUndecidedCORS = errors.New("the CORS filter may answer only a random share of such preflight requests")

// runCORS answers a preflight request. Each setting comes from the most specific policy that has it.
func (x *exchange) runCORS(filter string, overrides []*anypb.Any) error {
	origin := x.headers["origin"]
	if x.headers[":method"] != http.MethodOptions || origin == "" || x.headers["access-control-request-method"] == "" {
		return nil
	}
	if x.route.GetRoute() == nil { // the filter ignores redirects and direct responses
		return nil
	}
	if x.hasClusterOverride(filter) {
		return errUndecidedCORS
	}
	policies, err := x.corsPolicies(overrides)
	if err != nil || len(policies) == 0 {
		return err
	}
	switch percent, err := x.percent(policies[0].GetFilterEnabled()); {
	case err != nil || percent == 0:
		return err
	case percent < 100:
		return errUndecidedCORS
	}
	var origins []*matcherv3.StringMatcher
	var forward *wrapperspb.BoolValue
	for _, p := range policies {
		if forward = cmp.Or(forward, p.GetForwardNotMatchingPreflights()); len(origins) == 0 {
			origins = p.GetAllowOriginStringMatch()
		}
	}
	for _, m := range origins {
		for _, value := range []string{"*", origin} { // a matcher for "*" allows every origin
			if allowed, _, err := x.matchString(m, value); err != nil {
				return err
			} else if allowed {
				x.respond(http.StatusOK, "the CORS policy answers the preflight request, and allows origin %s", origin)
				return nil
			}
		}
	}
	if forward != nil && !forward.GetValue() {
		x.respond(http.StatusOK, "the CORS policy answers the preflight request, but does not allow origin %s", origin)
	} else {
		x.note("the CORS policy does not allow origin %s, so it does not answer the preflight request", origin)
	}
	return nil
}

// corsPolicies returns the policies for the route, the most specific first.
func (x *exchange) corsPolicies(overrides []*anypb.Any) (policies []corsPolicy, err error) {
	for _, config := range overrides {
		policy := &corsv3.CorsPolicy{}
		if err := unpack(config, policy); err != nil {
			return nil, err
		}
		policies = append(policies, policy)
	}
	if len(policies) > 0 {
		return policies, nil
	}
	//nolint:staticcheck // Envoy still reads the deprecated fields
	for _, policy := range []*routev3.CorsPolicy{x.route.GetRoute().GetCors(), x.host.GetCors()} {
		if policy != nil {
			policies = append(policies, policy)
		}
	}
	return policies, nil
}
