package gateway

import (
	"fmt"

	xdsmatcherv3 "github.com/cncf/xds/go/xds/type/matcher/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	matchingv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/common/matching/v3"
	actionv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/common/matcher/action/v3"
	bufferv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/buffer/v3"
	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
	"github.com/org/envoy-control-plane/internal/gateway/routepolicy"
)

func (b *builder) requestBuffer(p *policy, spec *policyapi.BackendTrafficPolicySpec) *setting {
	at := specOf(p.id).field("requestBuffer")
	limit := b.bufferSize(p, at.field("limit"), spec.RequestBuffer.Limit)
	if b.written[p.id] {
		b.advise(Warning, at, "proxies hold each request in memory until its body is complete, so streaming uploads and gRPC streams stall")
	}
	return &setting{
		name: policyapi.FeatureBodyLimit, summary: fmt.Sprintf("a request body of at most %d bytes", limit.Value),
		filters: fixedFilter(routepolicy.BodyLimitFilter, &bufferv3.BufferPerRoute{
			Override: &bufferv3.BufferPerRoute_Buffer{Buffer: &bufferv3.Buffer{MaxRequestBytes: limit}},
		}),
	}
}

// bodyLimit returns the configuration of the disabled filter, whose limit each route replaces. It
// skips upgrades, whose requests never end. Envoy has removed Upgrade from all other requests.
func (g *generator) bodyLimit() proto.Message {
	header := func(name, pattern string) *predicate {
		regex := &xdsmatcherv3.RegexMatcher{
			Regex: pattern, EngineType: &xdsmatcherv3.RegexMatcher_GoogleRe2{GoogleRe2: &xdsmatcherv3.RegexMatcher_GoogleRE2{}},
		}
		return g.inputPredicate(&matcherv3.HttpRequestHeaderMatchInput{HeaderName: name},
			&xdsmatcherv3.StringMatcher{MatchPattern: &xdsmatcherv3.StringMatcher_SafeRegex{SafeRegex: regex}})
	}
	upgrade := andPredicate(header("upgrade", ".+"), header(":method", "GET"))
	return &matchingv3.ExtensionWithMatcher{
		ExtensionConfig: &corev3.TypedExtensionConfig{Name: "buffer", TypedConfig: g.pack(&bufferv3.Buffer{MaxRequestBytes: wrapperspb.UInt32(1)})},
		XdsMatcher:      firstMatch(&matcherCase{Predicate: upgrade, OnMatch: g.onMatch("action", &actionv3.SkipFilter{})}),
	}
}
