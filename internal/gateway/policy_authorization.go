package gateway

import (
	"cmp"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	xdsmatcherv3 "github.com/cncf/xds/go/xds/type/matcher/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	rbacv3 "github.com/envoyproxy/go-control-plane/envoy/config/rbac/v3"
	rbacfilterv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/rbac/v3"
	networkrbacv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/rbac/v3"
	networkinputsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/matching/common_inputs/network/v3"
	ipmatcherv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/matching/input_matchers/ip/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/org/envoy-control-plane/internal/gateway/document"
	"github.com/org/envoy-control-plane/internal/gateway/generated"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// tokenNamespace is the dynamic metadata in which each JWT provider stores a payload under its name.
const tokenNamespace = "envoy.filters.http.jwt_authn" //nolint:gosec // not a credential

const actionAllow = "Allow"

// authorization applies the first rule that matches a request.
func (b *builder) authorization(p *policy, spec *policyapi.SecurityPolicySpec) *setting {
	a := spec.Authorization
	for i, r := range a.Rules {
		at := specOf(p.id).item("authorization.rules", i).field("principal")
		if len(r.Principal.ClientCIDRs) == 0 && r.Principal.JWT == nil {
			b.rejectField(p, at, "a principal needs clientCIDRs or jwt")
		}
		jwt := cmp.Or(r.Principal.JWT, &policyapi.JWTPrincipal{})
		_, account := p.tokenProvider(jwt)
		if account && r.Action != actionAllow { // an unverified address would escape the rule
			b.rejectField(p, specOf(p.id).item("authorization.rules", i).field("action"), "the setting accounts applies only to Allow rules")
		}
		for j, claim := range jwt.Claims {
			if !account && slices.Contains(strings.Split(claim.Name, "."), "") { // Envoy would reject the whole route configuration
				b.rejectField(p, at.item("jwt.claims", j).field("name"), "a dot selects a nested claim, so it needs a name on each side")
			}
		}
		for j, cidr := range r.Principal.ClientCIDRs {
			if prefix, err := netip.ParsePrefix(cidr); err != nil || prefix.Addr().Is4In6() {
				b.rejectField(p, at.item("clientCIDRs", j),
					"%q is not a CIDR range such as 203.0.113.0/24, 203.0.113.7/32 or 2001:db8::/32", cidr)
			}
		}
	}
	if !p.merges {
		b.checkInheritedProviders(p, nil)
	}
	a = p.requireVerified(a)
	checksAddress := slices.ContainsFunc(a.Rules, func(r policyapi.AuthorizationRule) bool { return len(r.Principal.ClientCIDRs) > 0 })
	return &setting{
		name: policyapi.FeatureAuthorization, summary: describeAuthorization(a),
		onlyTokens: len(a.Rules) > 0 && !checksAddress, checksAddress: checksAddress,
		filters: func(g *generator, _ *routeTable) map[string]proto.Message {
			return map[string]proto.Message{generated.AuthorizationFilter: g.routeAuthorization(p, a, true)}
		},
		// The later filter still has all rules, since older connections may lack the earlier one.
		withLogin: func(g *generator, _ *routeTable) map[string]proto.Message {
			return map[string]proto.Message{
				generated.AddressFilter:       g.routeAuthorization(p, addressRules(a), false),
				generated.AuthorizationFilter: g.routeAuthorization(p, a, true),
			}
		},
	}
}

func (g *generator) routeAuthorization(p *policy, a *policyapi.Authorization, tokens bool) proto.Message {
	return &rbacfilterv3.RBACPerRoute{Rbac: &rbacfilterv3.RBAC{Matcher: g.authorizationMatcher(p, a, tokens)}}
}

// addressRules assumes the most favorable token: it drops that condition from the rules that allow. Without
// the other rules for tokens, the result denies only the addresses from which nobody is admitted.
func addressRules(a *policyapi.Authorization) *policyapi.Authorization {
	out := &policyapi.Authorization{DefaultAction: a.DefaultAction}
	for _, r := range a.Rules {
		switch {
		case r.Principal.JWT != nil && r.Action != actionAllow:
		case len(r.Principal.ClientCIDRs) == 0:
			out.DefaultAction = actionAllow
			return out
		default:
			r.Principal.JWT = nil
		}
		out.Rules = append(out.Rules, r)
	}
	return out
}

// securitySpec returns an empty spec for nil, and for other kinds.
func (p *policy) securitySpec() *policyapi.SecurityPolicySpec {
	if p != nil {
		if object, ok := p.object.(*document.SecurityPolicy); ok {
			return &object.Spec
		}
	}
	return &policyapi.SecurityPolicySpec{}
}

// checkInheritedProviders rejects the rules for a JWT provider that neither a policy nor the one that it
// inherits from has, since a rule that denies would never match. inherited may be nil.
func (b *builder) checkInheritedProviders(p, inherited *policy) {
	spec := p.securitySpec()
	if spec.Authorization == nil || p.invalid != "" {
		return
	}
	providers := cmp.Or(spec.JWT, inherited.securitySpec().JWT, &policyapi.JWT{}).Providers
	for i, r := range spec.Authorization.Rules {
		if r.Principal.JWT == nil {
			continue
		}
		name, _ := p.tokenProvider(r.Principal.JWT)
		if !slices.ContainsFunc(providers, func(x policyapi.JWTProvider) bool { return x.Name == name }) {
			b.rejectField(p, specOf(p.id).item("authorization.rules", i).field("principal.jwt.provider"),
				"spec.jwt.providers has no provider named %q", name)
		}
	}
}

// describeAuthorization says which clients are admitted.
func describeAuthorization(a *policyapi.Authorization) string {
	var allowed, denied []string
	for _, r := range a.Rules {
		var parts []string
		if cidrs := r.Principal.ClientCIDRs; len(cidrs) > 0 {
			parts = append(parts, "a client address in "+joinNames(cidrs))
		}
		if jwt := r.Principal.JWT; jwt != nil {
			for _, claim := range jwt.Claims {
				parts = append(parts, "a token with "+claim.Name+"="+strings.Join(claim.Values, "|"))
			}
			if len(jwt.Scopes) > 0 {
				parts = append(parts, "a token with the scopes "+joinNames(jwt.Scopes))
			}
		}
		if r.Action == actionAllow {
			allowed = append(allowed, strings.Join(parts, " and "))
		} else {
			denied = append(denied, strings.Join(parts, " and "))
		}
	}
	summary := strings.Join(allowed, " or ")
	switch {
	case a.DefaultAction == actionAllow:
		summary = "any client"
	case allowed == nil:
		return "an Allow rule, of which there is none"
	}
	if denied != nil {
		summary += ", except with " + strings.Join(denied, " or ")
	}
	return summary
}

// streamAuthorization returns the network filters that enforce the policies of a TCPRoute or TLSRoute.
func (g *generator) streamAuthorization(rp *routePolicies, statPrefix string) (filters []*listenerv3.Filter) {
	if rp == nil {
		return nil
	}
	for _, s := range rp.settings {
		if s.name == policyapi.FeatureAuthorization {
			config := &networkrbacv3.RBAC{StatPrefix: statPrefix, Matcher: g.authorizationMatcher(s.policy, s.policy.securitySpec().Authorization, false)}
			filters = append(filters, &listenerv3.Filter{
				Name: generated.AuthorizationFilter, ConfigType: &listenerv3.Filter_TypedConfig{TypedConfig: g.pack(config)},
			})
		}
	}
	return filters
}

// authorizationMatcher returns the rules for requests, or for connections, which have no token.
func (g *generator) authorizationMatcher(p *policy, a *policyapi.Authorization, tokens bool) *xdsmatcherv3.Matcher {
	decide := func(name, action string) *xdsmatcherv3.Matcher_OnMatch {
		decision := &rbacv3.Action{Name: name, Action: rbacv3.RBAC_DENY}
		if action == actionAllow {
			decision.Action = rbacv3.RBAC_ALLOW
		}
		return g.onMatch("action", decision)
	}
	var cases []*matcherCase
	size := 0 // each value of a claim repeats the claim's name
	for i, r := range a.Rules {
		if (r.Principal.JWT == nil || tokens) && g.fits(size) {
			cases = append(cases, &matcherCase{Predicate: g.principal(p, r), OnMatch: decide(cmp.Or(r.Name, "rule-"+strconv.Itoa(i)), r.Action)})
			size += proto.Size(cases[len(cases)-1])
		}
	}
	matcher := firstMatch(cases...)
	matcher.OnNoMatch = decide("default", a.DefaultAction)
	return matcher
}

func (g *generator) principal(owner *policy, r policyapi.AuthorizationRule) *predicate {
	p := r.Principal
	var all []*predicate
	if len(p.ClientCIDRs) > 0 {
		all = append(all, g.clientIsIn(p.ClientCIDRs))
	}
	if jwt := p.JWT; jwt != nil {
		provider, account := owner.tokenProvider(jwt)
		for _, claim := range jwt.Claims {
			has := g.claimIsOneOf
			if account || claim.ValueType == valueTypeAccount {
				has = g.accountHas
			}
			all = append(all, has(provider, claim.Name, claim.ValueType == "StringArray", claim.Values...))
			namesDomain := claim.Name == policyapi.EmailClaim && account && slices.ContainsFunc(claim.Values, isDomain)
			if namesDomain && r.Action == actionAllow {
				all = append(all, g.addressIsUnambiguous(provider, claim.ValueType == "StringArray", claim.Values))
			}
			exactAddress := claim.Name == policyapi.EmailClaim && !account
			if exactAddress && owner.isSiteClaimRule(r) { // accountHas includes this condition
				all = append(all, g.addressIsTrusted(provider))
			}
		}
		for _, name := range jwt.Scopes {
			all = append(all, orPredicate(g.claimIsOneOf(provider, "scope", true, name), g.claimIsOneOf(provider, "scp", true, name)))
		}
	}
	return andPredicate(all...)
}

// clientIsIn matches the clients whose address is in one of some valid ranges.
func (g *generator) clientIsIn(cidrs []string) *predicate {
	ranges := &ipmatcherv3.Ip{StatPrefix: "client_cidrs"}
	for _, cidr := range cidrs {
		ranges.CidrRanges = append(ranges.CidrRanges, cidrRange(cidr))
	}
	return g.customPredicate(&networkinputsv3.SourceIPInput{}, ranges)
}

// cidrRange converts a range from a valid policy.
func cidrRange(cidr string) *corev3.CidrRange {
	prefix := netip.MustParsePrefix(cidr).Masked()
	return &corev3.CidrRange{AddressPrefix: prefix.Addr().String(), PrefixLen: wrapperspb.UInt32(uint32(prefix.Bits()))}
}
