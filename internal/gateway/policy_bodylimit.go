package gateway

import (
	"fmt"
	"maps"
	"slices"
	"strconv"

	"cel.dev/expr"
	xdsmatcherv3 "github.com/cncf/xds/go/xds/type/matcher/v3"
	xdstypev3 "github.com/cncf/xds/go/xds/type/v3"
	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	bodysizev3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/body_size_limit/v3"
	localratelimitv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/local_ratelimit/v3"
	codecv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/upstream_codec/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	upstreamhttpv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/upstreams/http/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/org/envoy-control-plane/internal/envoy/lint"
	"github.com/org/envoy-control-plane/internal/gateway/generated"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// bufferChunkedMark is the key in the metadata of a cluster whose chunked HTTP/1.1 requests are buffered.
const bufferChunkedMark = "ecp.buffer-chunked"

// streamingLimit limits bodies without holding them. The route refuses a declared excess, and the
// cluster counts the bytes. The route also has the buffer of requestBuffer as a fallback, which skips
// the requests that [generator.limitedWithoutBuffer] matches.
func (b *builder) streamingLimit(p *policy, spec *policyapi.BackendTrafficPolicySpec) *setting {
	size, at := p.extended.traffic.BodyLimit, settingsAt(p.id)
	if size == nil {
		return nil
	}
	limit := int64(size.Bytes())
	if limit == 0 {
		b.rejectField(p, at, "bodyLimit must be a size such as 4096, 200M or 10Gi, not %.40q", *size)
	} else if spec.RequestBuffer != nil {
		b.rejectField(p, at, "bodyLimit and requestBuffer both limit request bodies; remove one of them")
	}
	b.usesNewer(at, lint.BodySizeLimit)
	// Some backends, such as WSGI servers, read a body without Content-Length as empty and report success.
	// A site's limit therefore lets the buffer add that header, unless that would take too much memory.
	bufferChunked := p.belongsToSite() && limit <= policyapi.MaxBufferedSiteBytes
	return &setting{
		name: policyapi.FeatureBodyLimit, summary: fmt.Sprintf("a request body of at most %d bytes", limit),
		filters: func(*generator, *routeTable) map[string]proto.Message {
			return map[string]proto.Message{generated.DeclaredSizeFilter: refuseLongerThan(limit), generated.BodyLimitFilter: bufferUpTo(limit)}
		},
		withLogin: func(*generator, *routeTable) map[string]proto.Message { return limitAfterLogin(limit) },
		cluster: func(g *generator, c *clusterv3.Cluster, _ *backend) {
			g.countBodies(c, size.Bytes(), bufferChunked)
		},
		split: exemptFromCounting,
	}
}

// exemptFromCounting precedes each forwarding route with one for upgrades, because the cluster's filter
// would count a WebSocket's frames. A matcher around that filter could not be optional.
func exemptFromCounting(g *generator, routes []*routev3.Route) (out []*routev3.Route) {
	for _, e := range routes {
		if e.GetRoute() == nil { // Envoy responds without reading the body
			delete(e.TypedPerFilterConfig, generated.BodyLimitFilter)
			out = append(out, e)
			continue
		}
		// The two routes share the configuration of their filters, which can be large.
		filters := e.TypedPerFilterConfig
		e.TypedPerFilterConfig = nil
		upgrade := proto.CloneOf(e)
		e.TypedPerFilterConfig, upgrade.TypedPerFilterConfig = filters, maps.Clone(filters)
		upgrade.TypedPerFilterConfig[generated.StreamedSizeFilter] = g.pack(&routev3.FilterConfig{Disabled: true, IsOptional: true})
		upgrade.Match.Headers = append(upgrade.Match.Headers, &routev3.HeaderMatcher{Name: "upgrade"})
		// Other protocols than WebSocket may start with a POST. Its body cannot evade the limit: an Envoy that
		// has the cluster's filter forwards nothing before the 101, and an older one relies on the buffer.
		if !slices.ContainsFunc(e.GetRoute().GetUpgradeConfigs(), isOtherUpgrade) {
			upgrade.Match.Headers = append(upgrade.Match.Headers, headerMatcher(":method", exactString("GET")))
		}
		out = append(out, upgrade, e)
	}
	return out
}

// countBodies adds the limit to a cluster, and marks it. The filter has no per-route configuration, so
// in a listener each new limit would drain connections and slow down the other sites.
func (g *generator) countBodies(c *clusterv3.Cluster, limit uint64, bufferChunked bool) {
	g.editHTTPOptions(c, func(options *upstreamhttpv3.HttpProtocolOptions) {
		counter := g.pack(&xdstypev3.TypedStruct{ // an Any of an unknown type breaks an older Envoy's /config_dump
			TypeUrl: g.pack(&bodysizev3.BodySizeLimit{}).GetTypeUrl(),
			Value:   &structpb.Struct{Fields: map[string]*structpb.Value{"max_request_bytes": structpb.NewStringValue(strconv.FormatUint(limit, 10))}},
		})
		options.HttpFilters = []*hcmv3.HttpFilter{
			{Name: generated.StreamedSizeFilter, IsOptional: true, ConfigType: &hcmv3.HttpFilter_TypedConfig{TypedConfig: counter}},
			{Name: "envoy.filters.http.upstream_codec", ConfigType: &hcmv3.HttpFilter_TypedConfig{TypedConfig: g.pack(&codecv3.UpstreamCodec{})}},
		}
		// A matcher cannot read Envoy's version. So the mark is a message that every Envoy knows, with a
		// field that was released together with the filter. It limits no rate.
		mark := g.pack(&localratelimitv3.LocalRateLimit{StatPrefix: "version_probe", EnableRetryAfterHeader: true})
		c.Metadata = &corev3.Metadata{TypedFilterMetadata: map[string]*anypb.Any{generated.StreamedSizeFilter: mark}}
		if bufferChunked {
			c.Metadata.FilterMetadata = map[string]*structpb.Struct{bufferChunkedMark: {}}
		}
	})
}

// limitedWithoutBuffer matches a request for a cluster that countBodies has marked, if the request has
// a length or Envoy is new enough to count. [bufferChunkedMark] excludes HTTP/1.1 from the second case, so
// that gRPC still streams. An expression that fails does not match, so the limit holds.
// Envoy's matchers accept CEL only as a syntax tree.
func (g *generator) limitedWithoutBuffer() *predicate {
	call := func(operator string, operands ...*expr.Expr) *expr.Expr {
		return &expr.Expr{ExprKind: &expr.Expr_CallExpr{CallExpr: &expr.Expr_Call{Function: operator, Args: operands}}}
	}
	attribute := func(root string, fields ...string) *expr.Expr {
		e := &expr.Expr{ExprKind: &expr.Expr_IdentExpr{IdentExpr: &expr.Expr_Ident{Name: root}}}
		for _, field := range fields {
			e = &expr.Expr{ExprKind: &expr.Expr_SelectExpr{SelectExpr: &expr.Expr_Select{Operand: e, Field: field}}}
		}
		return e
	}
	text := func(value string) *expr.Expr {
		constant := &expr.Constant{ConstantKind: &expr.Constant_StringValue{StringValue: value}}
		return &expr.Expr{ExprKind: &expr.Expr_ConstExpr{ConstExpr: constant}}
	}
	has := func(table *expr.Expr, key string) *expr.Expr { return call("@in", text(key), table) }
	marked := has(attribute("xds", "cluster_metadata", "typed_filter_metadata"), generated.StreamedSizeFilter)
	declared := has(attribute("request", "headers"), "content-length")
	counts := attribute("xds", "cluster_metadata", "typed_filter_metadata", generated.StreamedSizeFilter, "enable_retry_after_header")
	http1 := call("_==_", attribute("request", "protocol"), text("HTTP/1.1"))
	needsLength := call("_&&_", http1, has(attribute("xds", "cluster_metadata", "filter_metadata"), bufferChunkedMark))
	streams := call("_&&_", counts, call("!_", needsLength))
	condition := &xdstypev3.CelExpression{CelExprParsed: &expr.ParsedExpr{Expr: call("_&&_", marked, call("_||_", declared, streams))}}
	return g.customPredicate(&xdsmatcherv3.HttpAttributesCelMatchInput{}, &xdsmatcherv3.CelMatcher{ExprMatch: condition})
}
