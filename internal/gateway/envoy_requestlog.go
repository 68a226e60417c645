package gateway

import (
	"net/http"
	"time"

	accesslogv3 "github.com/envoyproxy/go-control-plane/envoy/config/accesslog/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	celfilterv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/access_loggers/filters/cel/v3"
	grpclogv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/access_loggers/grpc/v3"
	statevaluev3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/common/set_filter_state/v3"
	setstatev3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/set_filter_state/v3"
	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/xdscluster"
)

// Proxies send failed and slow requests to the nodes, but only those of connections that a network
// filter has marked. That filter is a resource of its own, so a node can limit the number of
// reporting proxies by serving an empty one, which drains no listener.
const (
	requestLogMark       = "ecp.requests"
	requestLogBatchBytes = 64 << 10
	slowRequest          = time.Second
)

// markConnections returns the network filter that precedes a manager with the request logger.
func (g *generator) markConnections(uses *usage) *listenerv3.Filter {
	const name = xdscluster.RequestLog
	uses.refer(fsmpb.Reference_EXTENSION, name)
	if !g.has(fsm.TypeExtension, name) {
		mark := &setstatev3.Config{OnNewConnection: []*statevaluev3.FilterStateValue{{
			Key: &statevaluev3.FilterStateValue_ObjectKey{ObjectKey: requestLogMark}, FactoryKey: "envoy.string",
			Value: &statevaluev3.FilterStateValue_FormatString{FormatString: textFormat("1")},
		}}}
		g.add(fsm.TypeExtension, name, g.marshal(&corev3.TypedExtensionConfig{Name: name, TypedConfig: g.pack(mark)}), newUsage())
	}
	// Without a default, Envoy would close every connection while the resource is missing.
	empty := g.pack(&setstatev3.Config{})
	return &listenerv3.Filter{Name: name, ConfigType: &listenerv3.Filter_ConfigDiscovery{
		ConfigDiscovery: &corev3.ExtensionConfigSource{ConfigSource: ads(), DefaultConfig: empty, TypeUrls: []string{empty.TypeUrl}},
	}}
}

// requestLogger returns the logger that sends failed and slow requests to the nodes.
func (g *generator) requestLogger() *accesslogv3.AccessLog {
	logger := g.logger("envoy.access_loggers.http_grpc", &grpclogv3.HttpGrpcAccessLogConfig{
		CommonConfig: &grpclogv3.CommonGrpcAccessLogConfig{
			LogName: "failed", GrpcService: grpcService(xdscluster.Name), TransportApiVersion: corev3.ApiVersion_V3,
			BufferSizeBytes: wrapperspb.UInt32(requestLogBatchBytes),
		},
		AdditionalRequestHeadersToLog:   []string{"x-envoy-original-host"},
		AdditionalResponseHeadersToLog:  []string{"grpc-status"},
		AdditionalResponseTrailersToLog: []string{"grpc-status"},
	})
	// CEL is the most expensive test, so successful requests must not reach it.
	logger.Filter = allOf(failedOrSlow(), g.expressionFilter("'"+requestLogMark+"' in filter_state"))
	return logger
}

type logFilter = accesslogv3.AccessLogFilter

func (g *generator) expressionFilter(cel string) *logFilter {
	return &logFilter{FilterSpecifier: &accesslogv3.AccessLogFilter_ExtensionFilter{ExtensionFilter: &accesslogv3.ExtensionFilter{
		Name:       "envoy.access_loggers.extension_filters.cel",
		ConfigType: &accesslogv3.ExtensionFilter_TypedConfig{TypedConfig: g.pack(&celfilterv3.ExpressionFilter{Expression: cel})},
	}}}
}

func failedOrSlow() *logFilter {
	atLeast := func(n uint32) *accesslogv3.ComparisonFilter {
		return &accesslogv3.ComparisonFilter{Op: accesslogv3.ComparisonFilter_GE, Value: &corev3.RuntimeUInt32{DefaultValue: n}}
	}
	isGRPC := headerMatcher("content-type", &matcherv3.StringMatcher{MatchPattern: &matcherv3.StringMatcher_Prefix{Prefix: "application/grpc"}})
	notOK := &accesslogv3.GrpcStatusFilter{Statuses: []accesslogv3.GrpcStatusFilter_Status{accesslogv3.GrpcStatusFilter_OK}, Exclude: true}
	return &logFilter{FilterSpecifier: &accesslogv3.AccessLogFilter_OrFilter{OrFilter: &accesslogv3.OrFilter{Filters: []*logFilter{
		{FilterSpecifier: &accesslogv3.AccessLogFilter_StatusCodeFilter{
			StatusCodeFilter: &accesslogv3.StatusCodeFilter{Comparison: atLeast(http.StatusBadRequest)},
		}},
		{FilterSpecifier: &accesslogv3.AccessLogFilter_ResponseFlagFilter{ResponseFlagFilter: &accesslogv3.ResponseFlagFilter{}}},
		{FilterSpecifier: &accesslogv3.AccessLogFilter_DurationFilter{
			DurationFilter: &accesslogv3.DurationFilter{Comparison: atLeast(uint32(slowRequest / time.Millisecond))},
		}},
		allOf( // Envoy infers the gRPC status UNKNOWN for plain HTTP
			&logFilter{FilterSpecifier: &accesslogv3.AccessLogFilter_HeaderFilter{HeaderFilter: &accesslogv3.HeaderFilter{Header: isGRPC}}},
			&logFilter{FilterSpecifier: &accesslogv3.AccessLogFilter_GrpcStatusFilter{GrpcStatusFilter: notOK}},
		),
	}}}}
}

func allOf(filters ...*logFilter) *logFilter {
	return &logFilter{FilterSpecifier: &accesslogv3.AccessLogFilter_AndFilter{AndFilter: &accesslogv3.AndFilter{Filters: filters}}}
}
