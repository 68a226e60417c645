package gateway

import (
	"cmp"
	"reflect"
	"slices"

	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
	"github.com/org/envoy-control-plane/internal/gateway/routepolicy"
)

// checkSkipLogin requires the form of a policy that keeps the listener's login where the annotation is ignored.
func (b *builder) checkSkipLogin(p *policy) {
	if p.skipsLogin() && (!p.merges || len(p.settings) > 0) {
		b.rejectField(p, settingsAt(p.id), "skipLogin needs a spec that has only targets and mergeType")
	}
}

// skipsLogin reports whether a policy, which may be nil, only takes the logins out of the policies that its
// targets would have without it.
func (p *policy) skipsLogin() bool {
	return p != nil && p.invalid == "" && p.extended.security.SkipLogin
}

// loginExemption returns the most specific SecurityPolicy of a rule if that skips the login, or else nil.
func (b *builder) loginExemption(r *route, rule string) *policy {
	const kind = policyapi.KindSecurityPolicy
	if p := cmp.Or(b.claims[scope{kind, r.id, rule}], b.claims[scope{kind, r.id, ""}]); p.skipsLogin() {
		return p
	}
	return nil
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
				return map[string]proto.Message{routepolicy.AuthorizationFilter: g.routeAuthorization(s.policy, a, false)}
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
