package gateway

import (
	"fmt"
	"math"
	"net/http"

	xdsmatcherv3 "github.com/cncf/xds/go/xds/type/matcher/v3"
	accesslogv3 "github.com/envoyproxy/go-control-plane/envoy/config/accesslog/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	matchingv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/common/matching/v3"
	actionv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/common/matcher/action/v3"
	bufferv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/buffer/v3"
	faultv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/fault/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"
	typev3 "github.com/envoyproxy/go-control-plane/envoy/type/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/org/envoy-control-plane/internal/gateway/generated"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

func (b *builder) requestBuffer(p *policy, spec *policyapi.BackendTrafficPolicySpec) *setting {
	at := specOf(p.id).field("requestBuffer")
	limit := b.bufferSize(p, at.field("limit"), spec.RequestBuffer.Limit)
	if b.written[p.id] {
		b.advise(Warning, at, "proxies hold each request in memory until its body is complete, so streaming uploads and gRPC streams stall")
	}
	return &setting{
		name: policyapi.FeatureBodyLimit, summary: fmt.Sprintf("a request body of at most %d bytes", limit.Value),
		filters:   fixedFilter(generated.BodyLimitFilter, bufferUpTo(int64(limit.Value))),
		withLogin: func(*generator, *routeTable) map[string]proto.Message { return limitAfterLogin(int64(limit.Value)) },
	}
}

func bufferUpTo(size int64) proto.Message {
	buffer := &bufferv3.Buffer{MaxRequestBytes: wrapperspb.UInt32(uint32(min(size, math.MaxUint32)))}
	return &bufferv3.BufferPerRoute{Override: &bufferv3.BufferPerRoute_Buffer{Buffer: buffer}}
}

// limitAfterLogin limits a body that arrives while a login waits for its server. Envoy holds the start of
// such a body and stops reading. The buffer filter does not check that part, and Envoy resumes only if it
// fills at most half of the buffer. So the buffer is larger than the limit, which applies to
// Content-Length instead: first as the client has declared it, and then as the buffer filter has set it.
func limitAfterLogin(limit int64) map[string]proto.Message {
	const held = 2 * (retryBufferBytes + clientStreamWindow) // with a margin
	refuse := refuseLongerThan(limit)
	return map[string]proto.Message{
		generated.DeclaredSizeFilter: refuse, generated.BodyLimitFilter: bufferUpTo(2 * max(limit, held)), generated.BufferedSizeFilter: refuse,
	}
}

// refuseLongerThan configures a fault filter. It inverts the allowed range, since a length can overflow
// int64. A request without the header still does not match.
func refuseLongerThan(limit int64) proto.Message {
	refuse := unavailableFilter()
	refuse.Abort.ErrorType = &faultv3.FaultAbort_HttpStatus{HttpStatus: http.StatusRequestEntityTooLarge}
	refuse.Headers = []*routev3.HeaderMatcher{{
		Name: "content-length", InvertMatch: true,
		HeaderMatchSpecifier: &routev3.HeaderMatcher_RangeMatch{RangeMatch: &typev3.Int64Range{End: limit + 1}},
	}}
	return refuse
}

// tooLargeReply gives the refusals of [refuseLongerThan] the body of Envoy's own, instead of "fault filter abort".
func (g *generator) tooLargeReply() *hcmv3.LocalReplyConfig {
	refused := g.replyFilter(http.StatusRequestEntityTooLarge, "response.code_details == 'fault_filter_abort'") // not an error page
	return &hcmv3.LocalReplyConfig{Mappers: []*hcmv3.ResponseMapper{{Body: inline("Payload Too Large"), Filter: refused}}}
}

// replyFilter matches the local replies that have a status code and satisfy a CEL expression.
func (g *generator) replyFilter(code uint32, expression string) *logFilter {
	status := &accesslogv3.StatusCodeFilter{Comparison: &accesslogv3.ComparisonFilter{Value: &corev3.RuntimeUInt32{DefaultValue: code}}}
	return allOf(
		&logFilter{FilterSpecifier: &accesslogv3.AccessLogFilter_StatusCodeFilter{StatusCodeFilter: status}},
		g.expressionFilter(expression),
	)
}

func (g *generator) bodyLimitFilters() []*hcmv3.HttpFilter {
	return []*hcmv3.HttpFilter{
		g.disabledFilter(generated.DeclaredSizeFilter, &faultv3.HTTPFault{}),
		g.disabledFilter(generated.BodyLimitFilter, g.bodyLimit()),
		g.disabledFilter(generated.BufferedSizeFilter, &faultv3.HTTPFault{}),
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
	skip := orPredicate(upgrade, g.limitedWithoutBuffer())
	return &matchingv3.ExtensionWithMatcher{
		ExtensionConfig: &corev3.TypedExtensionConfig{Name: "buffer", TypedConfig: g.pack(&bufferv3.Buffer{MaxRequestBytes: wrapperspb.UInt32(1)})},
		XdsMatcher:      firstMatch(&matcherCase{Predicate: skip, OnMatch: g.onMatch("action", &actionv3.SkipFilter{})}),
	}
}
