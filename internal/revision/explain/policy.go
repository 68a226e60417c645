package explain

import (
	"maps"
	"slices"

	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/gateway/generated"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
	"github.com/org/envoy-control-plane/internal/revision"
)

// isGuard reports whether a network filter only records which HTTP filters a connection has.
func isGuard(f *listenerv3.Filter) bool {
	return f.GetName() == generated.GuardFilter && extensionName(f.GetTypedConfig(), "network") == "set_filter_state"
}

// assumeNewConnection removes the conditions that fail only on a connection that is older than the
// route's filters. It reports false for the route that answers on such a connection, and for a copy.
func assumeNewConnection(route *routev3.Route) bool {
	if m := route.GetMatch(); m != nil {
		m.FilterState = slices.DeleteFunc(m.FilterState, func(s *matcherv3.FilterStateMatcher) bool {
			return s.GetKey() == policyapi.PolicyFiltersState || s.GetKey() == policyapi.RawFiltersState
		})
	}
	return !revision.IsTwin(route)
}

// describePolicies adds the policies of the route that matches, with their features in the order of their names.
func (e *evaluation) describePolicies(p generated.RoutePolicies) {
	e.out.Policies, e.out.PolicyFeatures = p.Policies, nil
	for _, name := range slices.Sorted(maps.Keys(p.Features)) {
		f := p.Features[name]
		e.out.PolicyFeatures = append(e.out.PolicyFeatures, wire.PolicyFeature{Name: name, Policy: f.Policy, Summary: f.Summary})
	}
	for _, name := range p.Secrets {
		if !e.fleet.HasSecret(name) {
			e.warn("the fleet has no secret %s, so its users get 401", name)
		}
	}
}

// addPolicyProtection adds the protection that a route's policies give.
func addPolicyProtection(found []string, p generated.RoutePolicies) []string {
	for name, feature := range p.Features {
		switch name {
		case policyapi.FeatureAuthorization:
			if !feature.OnlyTokens { // such rules are part of the login
				found = appendNew(found, "allow_list")
			}
		case policyapi.FeatureBasicAuth, policyapi.FeatureAPIKey, policyapi.FeatureJWT, policyapi.FeatureOIDC,
			policyapi.FeatureExtAuth, policyapi.FeatureRateLimit:
			found = appendNew(found, name)
		}
	}
	return found
}
