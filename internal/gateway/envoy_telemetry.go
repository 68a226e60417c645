package gateway

import (
	"fmt"

	accesslogv3 "github.com/envoyproxy/go-control-plane/envoy/config/accesslog/v3"
	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	tracev3 "github.com/envoyproxy/go-control-plane/envoy/config/trace/v3"
	grpclogv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/access_loggers/grpc/v3"
	otlplogv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/access_loggers/open_telemetry/v3"
	streamlogv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/access_loggers/stream/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	typev3 "github.com/envoyproxy/go-control-plane/envoy/type/v3"
	otlpv1 "go.opentelemetry.io/proto/otlp/common/v1"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/gateway/generated"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
)

// defaultLogFields are those of Envoy's default line, and the ones that explain a failure. The path
// has no query string, which may hold credentials.
func defaultLogFields() map[string]any {
	return map[string]any{
		"start_time": "%START_TIME%", "method": "%REQ(:METHOD)%", "path": "%PATH(NQ:ORIG_OR_PATH)%", "protocol": "%PROTOCOL%",
		"response_code": "%RESPONSE_CODE%", "response_flags": "%RESPONSE_FLAGS%", "duration": "%DURATION%",
		"bytes_received": "%BYTES_RECEIVED%", "bytes_sent": "%BYTES_SENT%", "authority": "%REQ(:AUTHORITY)%",
		"upstream_service_time": "%RESP(X-ENVOY-UPSTREAM-SERVICE-TIME)%", "upstream_host": "%UPSTREAM_HOST%",
		"x_forwarded_for": "%REQ(X-FORWARDED-FOR)%", "user_agent": "%REQ(USER-AGENT)%", "request_id": "%REQ(X-REQUEST-ID)%",

		"downstream_remote_address": "%DOWNSTREAM_REMOTE_ADDRESS%", "route_name": "%ROUTE_NAME%", "trace_id": "%TRACE_ID%",
		"response_code_details": "%RESPONSE_CODE_DETAILS%", "grpc_status": "%GRPC_STATUS%",
		"upstream_transport_failure_reason": "%UPSTREAM_TRANSPORT_FAILURE_REASON%",
	}
}

// accessLog returns the loggers that a Gateway's annotations ask for.
func (g *generator) accessLog(gw *gateway, uses *usage) (loggers []*accesslogv3.AccessLog) {
	if !gw.LogStdout && !gw.LogJSON && !gw.LogOTLP {
		return nil
	}
	line, fields := "", gw.LogFormat.Fields()
	if fields == nil {
		line, fields = string(gw.LogFormat), defaultLogFields()
	}
	// A JSON format makes stdout the same as json.
	customFields := gw.LogFormat != "" && line == ""
	if gw.LogStdout && !customFields {
		text := &streamlogv3.StdoutAccessLog{}
		if line != "" {
			text.AccessLogFormat = &streamlogv3.StdoutAccessLog_LogFormat{LogFormat: textFormat(line + "\n")}
		}
		loggers = append(loggers, g.logger("envoy.access_loggers.stdout", text))
	}
	if gw.LogJSON || gw.LogStdout && customFields {
		object, _ := structpb.NewStruct(fields) // they come from JSON
		format := &corev3.SubstitutionFormatString{Format: &corev3.SubstitutionFormatString_JsonFormat{JsonFormat: object}}
		loggers = append(loggers, g.logger("envoy.access_loggers.stdout", &streamlogv3.StdoutAccessLog{
			AccessLogFormat: &streamlogv3.StdoutAccessLog_LogFormat{LogFormat: format},
		}))
	}
	if gw.LogOTLP {
		otlp := &otlplogv3.OpenTelemetryAccessLogConfig{
			//nolint:staticcheck // Envoy 1.36 has only this field
			CommonConfig: &grpclogv3.CommonGrpcAccessLogConfig{
				LogName: "access", GrpcService: g.collector(gw, uses), TransportApiVersion: corev3.ApiVersion_V3,
			},
			ResourceAttributes: otlpAttributes(map[string]any{"service.name": gw.name}),
		}
		if line != "" {
			otlp.Body = otlpValue(line)
		} else {
			otlp.Attributes = otlpAttributes(fields)
		}
		loggers = append(loggers, g.logger("envoy.access_loggers.open_telemetry", otlp))
	}
	return loggers
}

func otlpAttributes(fields map[string]any) *otlpv1.KeyValueList {
	list := &otlpv1.KeyValueList{}
	for _, key := range sortedKeys(fields) {
		list.Values = append(list.Values, &otlpv1.KeyValue{Key: key, Value: otlpValue(fields[key])})
	}
	return list
}

// otlpValue converts a JSON value. Envoy accepts no scalars other than strings.
func otlpValue(value any) *otlpv1.AnyValue {
	switch value := value.(type) {
	case map[string]any:
		return &otlpv1.AnyValue{Value: &otlpv1.AnyValue_KvlistValue{KvlistValue: otlpAttributes(value)}}
	case []any:
		array := &otlpv1.ArrayValue{}
		for _, item := range value {
			array.Values = append(array.Values, otlpValue(item))
		}
		return &otlpv1.AnyValue{Value: &otlpv1.AnyValue_ArrayValue{ArrayValue: array}}
	case nil:
		return otlpValue("")
	}
	return &otlpv1.AnyValue{Value: &otlpv1.AnyValue_StringValue{StringValue: fmt.Sprint(value)}}
}

// tracing returns nil if a Gateway does not trace.
func (g *generator) tracing(gw *gateway, uses *usage) *hcmv3.HttpConnectionManager_Tracing {
	if !gw.Traces {
		return nil
	}
	config := g.pack(&tracev3.OpenTelemetryConfig{GrpcService: g.collector(gw, uses), ServiceName: gw.name})
	return &hcmv3.HttpConnectionManager_Tracing{
		RandomSampling: &typev3.Percent{Value: gw.TracePercent},
		ClientSampling: &typev3.Percent{}, // otherwise any client could force a trace with x-client-trace-id
		Provider:       &tracev3.Tracing_Http{Name: "envoy.tracers.opentelemetry", ConfigType: &tracev3.Tracing_Http_TypedConfig{TypedConfig: config}},
	}
}

// collector returns a Gateway's OTLP service, and generates its cluster if necessary.
func (g *generator) collector(gw *gateway, uses *usage) *corev3.GrpcService {
	name := generated.CollectorCluster(gw.namespace, gw.name)
	uses.refer(fsmpb.Reference_CLUSTER, name)
	if !g.has(fsm.TypeCluster, name) {
		options := httpOptions(protocolHTTP2)
		c := &clusterv3.Cluster{
			Name: name, AltStatName: altStatName(name), ConnectTimeout: durationpb.New(connectTimeout),
			TypedExtensionProtocolOptions: map[string]*anypb.Any{string(proto.MessageName(options)): g.pack(options)},
		}
		setAddresses(c, []kinds.Address{gw.Collector})
		g.charge(len(g.add(fsm.TypeCluster, name, g.marshal(c), newUsage(gw.id)).Body))
	}
	return grpcService(name)
}

func (g *generator) logger(name string, config proto.Message) *accesslogv3.AccessLog {
	return &accesslogv3.AccessLog{Name: name, ConfigType: &accesslogv3.AccessLog_TypedConfig{TypedConfig: g.pack(config)}}
}

func textFormat(text string) *corev3.SubstitutionFormatString {
	return &corev3.SubstitutionFormatString{Format: &corev3.SubstitutionFormatString_TextFormatSource{TextFormatSource: inline(text)}}
}

func grpcService(cluster string) *corev3.GrpcService {
	return &corev3.GrpcService{TargetSpecifier: &corev3.GrpcService_EnvoyGrpc_{EnvoyGrpc: &corev3.GrpcService_EnvoyGrpc{ClusterName: cluster}}}
}
