package gateway

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	ratelimitv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/common/ratelimit/v3"
	localratelimitv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/local_ratelimit/v3"
	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"
	typev3 "github.com/envoyproxy/go-control-plane/envoy/type/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/wrapperspb"
	"k8s.io/utils/ptr"

	"github.com/org/envoy-control-plane/internal/envoy/lint"
	"github.com/org/envoy-control-plane/internal/gateway/generated"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// maxRateLimitClients is the number of distinct addresses or header values whose requests one rule of
// a rate limit counts. Above it, a proxy forgets the count that it has used least recently.
const maxRateLimitClients = 10_000

// rateLimit gives each Envoy route its own token buckets. A request takes a token for every rule
// whose selectors it matches, or else for the rule without selectors.
func (b *builder) rateLimit(p *policy, spec *policyapi.BackendTrafficPolicySpec) *setting {
	at := specOf(p.id).field("rateLimit.local")
	if spec.RateLimit.Local == nil || len(spec.RateLimit.Local.Rules) == 0 {
		return nil
	}
	config := &localratelimitv3.LocalRateLimit{
		StatPrefix: "gateway", FilterEnabled: millionths(million), FilterEnforced: millionths(million),
		EnableXRatelimitHeaders:         ratelimitv3.XRateLimitHeadersRFCVersion_DRAFT_VERSION_03,
		AlwaysConsumeDefaultTokenBucket: wrapperspb.Bool(false), MaxDynamicDescriptors: wrapperspb.UInt32(maxRateLimitClients),
	}
	b.setRetryAfter(at, config, spec.RateLimit.Local.Rules)
	early := proto.CloneOf(config) // the rules that count before logins
	var summaries, distinct []string
	for i, r := range spec.RateLimit.Local.Rules {
		if summary := describeRateLimit(r); !slices.Contains(summaries, summary) {
			summaries = append(summaries, summary)
		}
		if len(r.ClientSelectors) == 0 {
			if config.TokenBucket != nil {
				b.rejectField(p, at.item("rules", i), "only one rule can be without clientSelectors")
			}
			config.TokenBucket = tokenBucket(r.Limit)
			continue
		}
		d := b.rateDescriptor(p, at.item("rules", i), strconv.Itoa(i), r)
		distinct = append(distinct, d.distinctHeaders...)
		bucket := tokenBucket(r.Limit)
		if factor := p.extended.traffic.RateLimit.BurstFactor; factor > 1 && countsAddresses(r) {
			bucket.MaxTokens = uint32(min(uint64(bucket.MaxTokens)*uint64(factor), math.MaxUint32))
		}
		d.addTo(config, bucket) // an early rule too, since it exempts from the rule without selectors
		if p.extended.traffic.RateLimit.BeforeLogin && countsAddresses(r) {
			d.addTo(early, bucket)
		}
	}
	early.TokenBucket = tokenBucket(policyapi.Rate{Requests: math.MaxUint32, Unit: "Second"}) // Envoy requires one
	config.TokenBucket = cmp.Or(config.TokenBucket, early.TokenBucket)
	filters := map[string]proto.Message{}
	if len(early.Descriptors) > 0 {
		filters[generated.ClientLimitFilter] = early
	}
	if len(early.Descriptors) < len(spec.RateLimit.Local.Rules) { // only one filter may report its count
		filters[generated.RateLimitFilter], early.EnableXRatelimitHeaders = config, ratelimitv3.XRateLimitHeadersRFCVersion_OFF
	}
	if distinct != nil {
		filters[generated.DigestFilter] = digestHeaders(distinct)
	}
	s := &setting{
		name: policyapi.FeatureRateLimit, summary: strings.Join(summaries, "; "),
		checksAddress: slices.ContainsFunc(spec.RateLimit.Local.Rules, selectsAddresses),
		filters:       func(*generator, *routeTable) map[string]proto.Message { return filters },
	}
	if p.belongsToSite() && len(early.Descriptors) > 0 {
		s.withOnlyPassword = func(*generator, *routeTable) map[string]proto.Message {
			exempting := maps.Clone(filters)
			exempting[generated.ClientLimitFilter] = exemptChallenges(early)
			return exempting
		}
	}
	return s
}

// exemptChallenges returns a limit that counts only the requests with an Authorization header. Many
// clients send each request without the password first, and would get only half of the rate.
//
// It is safe only if a password is the route's only login, because a request without the header then
// always gets 401 and tests nothing. An authorization server could accept a cookie, or add the header.
func exemptChallenges(limit *localratelimitv3.LocalRateLimit) *localratelimitv3.LocalRateLimit {
	const header = "authorization"
	present := &routev3.HeaderMatcher{Name: header, HeaderMatchSpecifier: &routev3.HeaderMatcher_PresentMatch{PresentMatch: true}}
	action := &routev3.RateLimit_Action{ActionSpecifier: &routev3.RateLimit_Action_HeaderValueMatch_{
		HeaderValueMatch: &routev3.RateLimit_Action_HeaderValueMatch{DescriptorValue: header, Headers: []*routev3.HeaderMatcher{present}},
	}}
	limit = proto.CloneOf(limit)
	for _, rule := range limit.RateLimits {
		rule.Actions = append(rule.Actions, action)
	}
	for _, d := range limit.Descriptors {
		d.Entries = append(d.Entries, &ratelimitv3.RateLimitDescriptor_Entry{Key: "header_match", Value: header})
	}
	return limit
}

// setRetryAfter tells refused clients the time in which they regain a request. Every Envoy can send a
// fixed time, but if the rules differ, it depends on the rule that has refused the request.
func (b *builder) setRetryAfter(at Location, config *localratelimitv3.LocalRateLimit, rules []policyapi.RateLimitRule) {
	seconds := func(r policyapi.RateLimitRule) int {
		return int(math.Ceil(float64(tokenBucket(r.Limit).FillInterval.Seconds) / float64(max(r.Limit.Requests, 1))))
	}
	wait := seconds(rules[0])
	if slices.ContainsFunc(rules, func(r policyapi.RateLimitRule) bool { return seconds(r) != wait }) {
		config.EnableRetryAfterHeader = true
		b.usesNewer(at, lint.RetryAfter)
	} else {
		config.ResponseHeadersToAdd = replaceHeader("retry-after", strconv.Itoa(wait))
	}
}

func selectsAddresses(r policyapi.RateLimitRule) bool {
	for _, s := range r.ClientSelectors {
		if s.SourceCIDR != nil {
			return true
		}
	}
	return false
}

// countsAddresses reports whether [policyapi.RateLimitSettings] apply to a rule. Strangers could use up any
// count that is shared, and a header may come from the login.
func countsAddresses(r policyapi.RateLimitRule) bool {
	s := r.ClientSelectors
	return len(s) == 1 && len(s[0].Headers) == 0 && s[0].SourceCIDR != nil && s[0].SourceCIDR.Type == "Distinct"
}

// checkRateLimitSettings only warns about unused settings, so that a program that does not know them can
// still remove a limit. limit may be nil.
func (b *builder) checkRateLimitSettings(p *policy, limit *policyapi.RateLimit) {
	switch s := p.extended.traffic.RateLimit; {
	case s == policyapi.RateLimitSettings{}:
	case s.IPv6Prefix > 128:
		b.rejectField(p, settingsAt(p.id), "rateLimit.ipv6Prefix must be at most 128")
	case limit == nil || limit.Local == nil || !slices.ContainsFunc(limit.Local.Rules, countsAddresses):
		b.advise(Warning, settingsAt(p.id), "rateLimit has no effect without a rule whose only selector is a sourceCIDR of the type Distinct")
	}
}

func tokenBucket(rate policyapi.Rate) *typev3.TokenBucket {
	const day = 24 * time.Hour
	units := map[string]time.Duration{
		"Second": time.Second, "Minute": time.Minute, "Hour": time.Hour, "Day": day, "Week": 7 * day, "Month": 30 * day, "Year": 365 * day,
	}
	return &typev3.TokenBucket{
		MaxTokens: rate.Requests, TokensPerFill: wrapperspb.UInt32(rate.Requests), FillInterval: durationpb.New(units[rate.Unit]),
	}
}

// rateDescriptor has the actions that describe a request, and the entry that each must produce for a
// rule to apply. An entry without a value matches any, and has a bucket for each.
type rateDescriptor struct {
	actions []*routev3.RateLimit_Action
	entries []*ratelimitv3.RateLimitDescriptor_Entry
	// distinctHeaders are the headers whose digests the actions need.
	distinctHeaders []string
}

func (d *rateDescriptor) add(key, value string, action *routev3.RateLimit_Action) {
	d.actions, d.entries = append(d.actions, action), append(d.entries, &ratelimitv3.RateLimitDescriptor_Entry{Key: key, Value: value})
}

func (d *rateDescriptor) addTo(config *localratelimitv3.LocalRateLimit, bucket *typev3.TokenBucket) {
	config.RateLimits = append(config.RateLimits, &routev3.RateLimit{Actions: d.actions})
	config.Descriptors = append(config.Descriptors, &ratelimitv3.LocalRateLimitDescriptor{Entries: d.entries, TokenBucket: bucket})
}

func (b *builder) rateDescriptor(p *policy, at Location, name string, r policyapi.RateLimitRule) (d rateDescriptor) {
	// The name keeps rules with the same selectors apart.
	d.add("generic_key", name, &routev3.RateLimit_Action{ActionSpecifier: &routev3.RateLimit_Action_GenericKey_{
		GenericKey: &routev3.RateLimit_Action_GenericKey{DescriptorValue: name},
	}})
	var narrowest netip.Prefix
	for i, s := range r.ClientSelectors {
		at := at.item("clientSelectors", i)
		for j, h := range s.Headers {
			b.selectHeader(p, at.item("headers", j), &d, h)
		}
		if s.SourceCIDR == nil {
			continue
		}
		prefix, err := netip.ParsePrefix(s.SourceCIDR.Value)
		if err != nil || prefix.Addr().Is4In6() {
			b.rejectField(p, at.field("sourceCIDR.value"), "%q is not an address range such as 203.0.113.0/24 or 2001:db8::/32", s.SourceCIDR.Value)
			continue
		}
		if narrowest.IsValid() && !narrowest.Overlaps(prefix) {
			b.advise(Warning, at.field("sourceCIDR"), "this rule limits nothing, because a request must match all of its selectors, "+
				"and no address is in both %s and %s; write one rule for each range", narrowest, prefix)
		} else if prefix.Bits() > narrowest.Bits() {
			narrowest = prefix
		}
		d.selectNetwork(prefix.Masked().String(), prefix.Addr().Is4(), uint32(prefix.Bits()))
		switch bits := p.extended.traffic.RateLimit.IPv6Prefix; {
		case bits > 0 && prefix.Addr().Is6() && countsAddresses(r):
			d.selectNetwork("", false, bits)
		case s.SourceCIDR.Type == "Distinct":
			d.add("remote_address", "", &routev3.RateLimit_Action{
				ActionSpecifier: &routev3.RateLimit_Action_RemoteAddress_{RemoteAddress: &routev3.RateLimit_Action_RemoteAddress{}},
			})
		}
	}
	return d
}

// selectNetwork matches one network, or for "" counts each network of that prefix length separately.
func (d *rateDescriptor) selectNetwork(network string, ipv4 bool, length uint32) {
	bits := wrapperspb.UInt32(length)
	mask := &routev3.RateLimit_Action_MaskedRemoteAddress{V6PrefixMaskLen: bits}
	if ipv4 {
		mask = &routev3.RateLimit_Action_MaskedRemoteAddress{V4PrefixMaskLen: bits}
	}
	d.add("masked_remote_address", network, &routev3.RateLimit_Action{
		ActionSpecifier: &routev3.RateLimit_Action_MaskedRemoteAddress_{MaskedRemoteAddress: mask},
	})
}

func (b *builder) selectHeader(p *policy, at Location, d *rateDescriptor, h policyapi.RateLimitHeader) {
	name := strings.ToLower(h.Name)
	if name == "host" {
		name = ":authority" // Envoy renames the header
	}
	value := exactString(ptr.Deref(h.Value, ""))
	switch h.Type {
	case "Distinct":
		d.add(name, "", digestAction(name))
		d.distinctHeaders = append(d.distinctHeaders, name)
		return
	case "RegularExpression":
		checked, err := b.regexes.checked.get(value.GetExact(), checkPattern)
		if err != nil {
			b.rejectField(p, at.field("value"), "%v", err)
		} else if checked.onlyUTF8 {
			b.rejectField(p, at.field("value"), `Envoy matches bytes, so write both ends of a range as bytes, as in [\xe9-\xfc]`)
		}
		value.MatchPattern = &matcherv3.StringMatcher_SafeRegex{SafeRegex: checked.matcher}
	}
	d.add("header_match", name, &routev3.RateLimit_Action{ActionSpecifier: &routev3.RateLimit_Action_HeaderValueMatch_{
		HeaderValueMatch: &routev3.RateLimit_Action_HeaderValueMatch{
			DescriptorValue: name, ExpectMatch: wrapperspb.Bool(!h.Invert), Headers: []*routev3.HeaderMatcher{headerMatcher(name, value)},
		},
	}})
}

func describeRateLimit(r policyapi.RateLimitRule) string {
	text := fmt.Sprintf("at most %d requests per %s", r.Limit.Requests, strings.ToLower(r.Limit.Unit))
	for _, s := range r.ClientSelectors {
		if c := s.SourceCIDR; c != nil {
			if c.Type == "Distinct" {
				text += " per client address"
			}
			if !strings.HasSuffix(c.Value, "/0") {
				text += " from " + c.Value
			}
		}
		for _, h := range s.Headers {
			if h.Type == "Distinct" {
				text += " per value of " + h.Name
			} else {
				text += " depending on " + h.Name // the value may be a credential
			}
		}
	}
	return shorten(text)
}
