package gateway

import (
	"reflect"
	"slices"

	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/internal/gateway/generated"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// checkSkipLogin requires a spec that closes the targets wherever the annotation is ignored. It must name
// each rule, so that it cannot open a whole site, or one that is added later.
func (b *builder) checkSkipLogin(p *policy, spec *policyapi.SecurityPolicySpec) {
	closed := &policyapi.SecurityPolicySpec{Targets: spec.Targets, Authorization: &policyapi.Authorization{DefaultAction: "Deny"}}
	broad := func(ref policyapi.TargetRef) bool {
		return ref.SectionName == "" || ref.Kind != "HTTPRoute" && ref.Kind != "GRPCRoute"
	}
	switch {
	case !reflect.DeepEqual(spec, closed):
		b.rejectField(p, settingsAt(p.id), "skipLogin needs a spec that has only targets and authorization: {defaultAction: Deny}")
	case len(spec.TargetSelectors) > 0 || slices.ContainsFunc(spec.Refs(), broad):
		b.rejectField(p, settingsAt(p.id), "skipLogin applies only to rules of an HTTPRoute or GRPCRoute; name each with sectionName")
	}
}

// skipsLogin reports whether a policy, which may be nil, only takes the logins out of the policies that its
// targets would have without it.
func (p *policy) skipsLogin() bool {
	return p != nil && p.invalid == "" && p.extended.security.SkipLogin
}

// hasLogin reports whether a policy, which may be nil, has a login.
func (p *policy) hasLogin() bool {
	return p != nil && slices.ContainsFunc(p.settings, (*setting).isLogin)
}

// withoutLogins returns the settings for the targets of a policy that skips the login. Backends still trust
// the headers that a login sets, so those are still removed.
func withoutLogins(settings []*setting) (kept []*setting, strip []string) {
	for _, s := range settings {
		switch {
		case s.isLogin():
			strip = append(strip, s.strip...)
		case s.name == policyapi.FeatureAuthorization:
			a := addressRules(s.policy.securitySpec().Authorization)
			a.Rules = slices.DeleteFunc(a.Rules, func(r policyapi.AuthorizationRule) bool { return r.Principal.JWT != nil })
			a.Rules = slices.CompactFunc(a.Rules, func(x, y policyapi.AuthorizationRule) bool {
				return x.Action == y.Action && reflect.DeepEqual(x.Principal, y.Principal)
			})
			if len(a.Rules) == 0 && a.DefaultAction == actionAllow {
				continue
			}
			addresses := *s
			addresses.summary = describeAuthorization(a)
			addresses.filters = func(g *generator, _ *routeTable) map[string]proto.Message {
				return map[string]proto.Message{generated.AuthorizationFilter: g.routeAuthorization(s.policy, a, false)}
			}
			kept = append(kept, &addresses)
		default:
			kept = append(kept, s)
		}
	}
	return kept, strip
}

// hidePasswords keeps hideCredentials in force for routes that skip the login, because browsers send the
// password to every path. Other credentials, such as a webhook's token, are meant for the backend.
func (rp *routePolicies) hidePasswords(routes []*routev3.Route) (out []*routev3.Route) {
	hides := func(p *policy) bool { return p != nil && p.extended.security.BasicAuth.HideCredentials }
	if rp.set[skipLoginSlot] == nil || !slices.ContainsFunc(rp.set[:], hides) {
		return routes
	}
	basic := &matcherv3.StringMatcher{MatchPattern: &matcherv3.StringMatcher_Prefix{Prefix: "Basic "}, IgnoreCase: true}
	for _, e := range routes {
		twin := proto.CloneOf(e)
		twin.Match.Headers = append(twin.Match.Headers, headerMatcher("authorization", basic))
		twin.RequestHeadersToRemove = append(twin.RequestHeadersToRemove, "authorization")
		out = append(out, twin, e)
	}
	return out
}
