package gateway

import (
	"fmt"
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
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/wrapperspb"
	"k8s.io/utils/ptr"

	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
	"github.com/org/envoy-control-plane/internal/gateway/routepolicy"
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
	var summaries []string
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
		d := b.rateDescriptor(p, at.item("rules", i), strconv.Itoa(i), r.ClientSelectors)
		config.RateLimits = append(config.RateLimits, &routev3.RateLimit{Actions: d.actions})
		config.Descriptors = append(config.Descriptors, &ratelimitv3.LocalRateLimitDescriptor{Entries: d.entries, TokenBucket: tokenBucket(r.Limit)})
	}
	if config.TokenBucket == nil { // Envoy requires one
		config.TokenBucket = tokenBucket(policyapi.Rate{Requests: math.MaxUint32, Unit: "Second"})
	}
	return &setting{name: policyapi.FeatureRateLimit, summary: strings.Join(summaries, "; "), filters: fixedFilter(routepolicy.RateLimitFilter, config)}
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
}

func (d *rateDescriptor) add(key, value string, action *routev3.RateLimit_Action) {
	d.actions, d.entries = append(d.actions, action), append(d.entries, &ratelimitv3.RateLimitDescriptor_Entry{Key: key, Value: value})
}

func (b *builder) rateDescriptor(p *policy, at Location, name string, selectors []policyapi.RateLimitSelector) (d rateDescriptor) {
	// The name keeps rules with the same selectors apart.
	d.add("generic_key", name, &routev3.RateLimit_Action{ActionSpecifier: &routev3.RateLimit_Action_GenericKey_{
		GenericKey: &routev3.RateLimit_Action_GenericKey{DescriptorValue: name},
	}})
	for i, s := range selectors {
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
		d.selectAddresses(prefix, s.SourceCIDR.Type == "Distinct")
	}
	return d
}

func (d *rateDescriptor) selectAddresses(prefix netip.Prefix, distinct bool) {
	bits := wrapperspb.UInt32(uint32(prefix.Bits()))
	mask := &routev3.RateLimit_Action_MaskedRemoteAddress{V6PrefixMaskLen: bits}
	if prefix.Addr().Is4() {
		mask = &routev3.RateLimit_Action_MaskedRemoteAddress{V4PrefixMaskLen: bits}
	}
	d.add("masked_remote_address", prefix.Masked().String(), &routev3.RateLimit_Action{
		ActionSpecifier: &routev3.RateLimit_Action_MaskedRemoteAddress_{MaskedRemoteAddress: mask},
	})
	if distinct {
		d.add("remote_address", "", &routev3.RateLimit_Action{
			ActionSpecifier: &routev3.RateLimit_Action_RemoteAddress_{RemoteAddress: &routev3.RateLimit_Action_RemoteAddress{}},
		})
	}
}

func (b *builder) selectHeader(p *policy, at Location, d *rateDescriptor, h policyapi.RateLimitHeader) {
	name := strings.ToLower(h.Name)
	if name == "host" {
		name = ":authority" // Envoy renames the header
	}
	value := exactString(ptr.Deref(h.Value, ""))
	switch h.Type {
	case "Distinct":
		d.add(name, "", &routev3.RateLimit_Action{ActionSpecifier: &routev3.RateLimit_Action_RequestHeaders_{
			RequestHeaders: &routev3.RateLimit_Action_RequestHeaders{HeaderName: name, DescriptorKey: name},
		}})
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
