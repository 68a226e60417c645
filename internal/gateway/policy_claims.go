package gateway

import (
	"slices"
	"strconv"
	"strings"

	networkinputsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/matching/common_inputs/network/v3"
	metadatamatcherv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/matching/input_matchers/metadata/v3"
	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"

	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// tokenProvider returns the JWT provider of a principal, and whether [policyapi.AccountSettings] apply to it.
func (p *policy) tokenProvider(jwt *policyapi.JWTPrincipal) (name string, account bool) {
	if s := p.extended.security.Accounts; s != nil && jwt.Provider == policyapi.SettingsMarker {
		return s.Provider, true
	}
	return jwt.Provider, false
}

// claimIsOneOf matches a claim, or an item of it if it is a list. Dots in the name select nested claims.
func (g *generator) claimIsOneOf(provider, name string, list bool, values ...string) *predicate {
	var matchers []*matcherv3.ValueMatcher
	for _, value := range values {
		matchers = append(matchers, stringValue(exactString(value)))
	}
	return g.claimMatches(provider, strings.Split(name, "."), list, matchers)
}

// accountHas is like claimIsOneOf, with the comparisons of [policyapi.AccountSettings].
func (g *generator) accountHas(provider, name string, list bool, values ...string) *predicate {
	var matchers []*matcherv3.ValueMatcher
	for _, value := range values {
		m := exactString(value)
		m.IgnoreCase = name == policyapi.EmailClaim // Envoy folds only ASCII
		if m.IgnoreCase && isDomain(value) {
			m.MatchPattern = &matcherv3.StringMatcher_Suffix{Suffix: value}
		}
		matchers = append(matchers, stringValue(m))
		if value == "true" || value == "false" {
			matchers = append(matchers, &matcherv3.ValueMatcher{MatchPattern: &matcherv3.ValueMatcher_BoolMatch{BoolMatch: value == "true"}})
		} else if n, err := strconv.ParseInt(value, 10, 53); err == nil && strconv.FormatInt(n, 10) == value { // exact as a float64
			number := &matcherv3.DoubleMatcher{MatchPattern: &matcherv3.DoubleMatcher_Exact{Exact: float64(n)}}
			matchers = append(matchers, &matcherv3.ValueMatcher{MatchPattern: &matcherv3.ValueMatcher_DoubleMatch{DoubleMatch: number}})
		}
	}
	whole := g.claimMatches(provider, []string{name}, list, matchers)
	if path := strings.Split(name, "."); len(path) > 1 && !slices.Contains(path, "") {
		return orPredicate(whole, g.claimMatches(provider, path, list, matchers))
	}
	if name == policyapi.EmailClaim {
		return andPredicate(whole, g.addressIsTrusted(provider))
	}
	return whole
}

// addressIsUnambiguous matches the tokens whose address has at most one "@", or is one of the values.
// Otherwise "@corp.test" would admit a@other.test@corp.test, whose mail may go to other.test.
func (g *generator) addressIsUnambiguous(provider string, list bool, values []string) *predicate {
	twice := &matcherv3.StringMatcher{MatchPattern: &matcherv3.StringMatcher_SafeRegex{
		SafeRegex: &matcherv3.RegexMatcher{Regex: `(?s).*@.*@.*`},
	}}
	ambiguous := g.claimMatches(provider, []string{policyapi.EmailClaim}, list, []*matcherv3.ValueMatcher{stringValue(twice)})
	alternatives := []*predicate{notPredicate(ambiguous)}
	for _, value := range values {
		if !isDomain(value) && strings.Count(value, "@") > 1 {
			alternatives = append(alternatives, g.accountHas(provider, policyapi.EmailClaim, list, value))
		}
	}
	return orPredicate(alternatives...)
}

// isDomain reports whether a value for the claim email stands for all addresses of a domain.
func isDomain(value string) bool { return strings.HasPrefix(value, "@") }

// addressIsTrusted matches the tokens whose email_verified is true or "true". It also matches those
// without that claim, because Entra ID never sends it.
func (g *generator) addressIsTrusted(provider string) *predicate {
	anyValue := &matcherv3.ValueMatcher{MatchPattern: &matcherv3.ValueMatcher_PresentMatch{PresentMatch: true}}
	present := g.claimMatches(provider, []string{policyapi.EmailVerifiedClaim}, false, []*matcherv3.ValueMatcher{anyValue})
	return orPredicate(notPredicate(present), g.accountHas(provider, policyapi.EmailVerifiedClaim, false, "true"))
}

func (g *generator) claimMatches(provider string, path []string, list bool, matchers []*matcherv3.ValueMatcher) *predicate {
	input := &networkinputsv3.DynamicMetadataInput{Filter: tokenNamespace}
	for _, key := range append([]string{provider}, path...) {
		input.Path = append(input.Path, &networkinputsv3.DynamicMetadataInput_PathSegment{
			Segment: &networkinputsv3.DynamicMetadataInput_PathSegment_Key{Key: key},
		})
	}
	var alternatives []*predicate
	for _, m := range matchers {
		if list {
			m = &matcherv3.ValueMatcher{MatchPattern: &matcherv3.ValueMatcher_ListMatch{
				ListMatch: &matcherv3.ListMatcher{MatchPattern: &matcherv3.ListMatcher_OneOf{OneOf: m}},
			}}
		}
		alternatives = append(alternatives, g.customPredicate(input, &metadatamatcherv3.Metadata{Value: m}))
	}
	return orPredicate(alternatives...)
}

func stringValue(m *matcherv3.StringMatcher) *matcherv3.ValueMatcher {
	return &matcherv3.ValueMatcher{MatchPattern: &matcherv3.ValueMatcher_StringMatch{StringMatch: m}}
}
