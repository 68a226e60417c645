package probe

import (
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	accesslogv3 "github.com/envoyproxy/go-control-plane/envoy/config/accesslog/v3"
	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	grpclogv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/access_loggers/grpc/v3"
	routerv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/router/v3"
	proxyprotocolv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/listener/proxy_protocol/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/org/envoy-control-plane/internal/envoy/xdscluster"
	"github.com/org/envoy-control-plane/internal/probe/probename"
)

const (
	// tokenHeader selects the route of a request.
	tokenHeader = "x-ecp-probe" //nolint:gosec // a header's name
	// respondedHeader is added by the router to a backend's response, but not to its own.
	respondedHeader = "x-envoy-upstream-service-time"

	// retryInterval is the time between two attempts of a failing request.
	retryInterval = 100 * time.Millisecond
	// repeatInterval is when a request that has got a response is sent again. A probe lasts that long
	// only if a log entry was lost, as happens when Envoy sends it to a node that is down.
	repeatInterval = MaxTime - time.Second
	// routeTimeout exceeds the connect timeout, so that Envoy says which of the two has expired.
	routeTimeout = patience + 250*time.Millisecond

	logFlushInterval = 20 * time.Millisecond
	// logBufferBytes holds the first message of a log stream, which describes the whole node.
	logBufferBytes = 1 << 20
)

// driver returns the cluster whose health check sends a request to the probe's listener, until the
// backend responds.
//
// It is a TCP check, because only that can begin with a PROXY header. Without one, the request would
// come from a Unix socket, and crash Envoy if the backend's cluster uses the PROXY protocol. The
// client's address is reserved for documentation, so that no backend trusts it.
func (p *Plan) driver(index int, r Request) *clusterv3.Cluster {
	request := strings.Join([]string{
		"PROXY TCP4 192.0.2.1 192.0.2.2 49152 80",
		r.Method() + " " + r.Path + " HTTP/1.1",
		"host: " + r.Host,
		"user-agent: ecp-probe",
		"accept: */*",
		"x-forwarded-for: 192.0.2.1",
		"connection: close",
		tokenHeader + ": " + p.requestToken(index),
		"\r\n",
	}, "\r\n")
	check := &corev3.HealthCheck{
		Timeout:                  durationpb.New(MaxTime),
		Interval:                 durationpb.New(repeatInterval),
		NoTrafficInterval:        durationpb.New(retryInterval),
		NoTrafficHealthyInterval: durationpb.New(repeatInterval),
		HealthyThreshold:         wrapperspb.UInt32(1),
		UnhealthyThreshold:       wrapperspb.UInt32(1),
		ReuseConnection:          wrapperspb.Bool(false),
		HealthChecker: &corev3.HealthCheck_TcpHealthCheck_{TcpHealthCheck: &corev3.HealthCheck_TcpHealthCheck{
			Send: payload(request), Receive: []*corev3.HealthCheck_Payload{payload(respondedHeader)},
		}},
	}
	name := p.driverName(index)
	endpoint := &endpointv3.LbEndpoint_Endpoint{Endpoint: &endpointv3.Endpoint{Address: p.socket()}}
	return &clusterv3.Cluster{
		Name: name,
		// With the statistics of the copies, Envoy would think that the drivers have traffic.
		AltStatName:    probename.Prefix + "_driver",
		ConnectTimeout: durationpb.New(time.Second),
		LoadAssignment: assignment(name, &endpointv3.LbEndpoint{HostIdentifier: endpoint}),
		HealthChecks:   []*corev3.HealthCheck{check},
	}
}

// payload uses the hexadecimal form, because Envoy does not send a binary one.
func payload(text string) *corev3.HealthCheck_Payload {
	return &corev3.HealthCheck_Payload{Payload: &corev3.HealthCheck_Payload_Text{Text: hex.EncodeToString([]byte(text))}}
}

func (p *Plan) requestToken(index int) string { return p.token + "-" + strconv.Itoa(index) }

// socket is in Linux's abstract namespace, so it needs neither a port nor a directory.
func (p *Plan) socket() *corev3.Address {
	return &corev3.Address{Address: &corev3.Address_Pipe{Pipe: &corev3.Pipe{Path: "@" + p.name()}}}
}

// route returns the route of a request. It takes only the listed fields from the original, so that
// mirrors, retries and future fields cannot send the request anywhere else.
func (p *Plan) route(index int, r Request) *routev3.Route {
	original := r.Route.GetRoute()
	action := &routev3.RouteAction{
		ClusterSpecifier:  &routev3.RouteAction_Cluster{Cluster: p.requestName(index)},
		PrefixRewrite:     original.GetPrefixRewrite(),
		RegexRewrite:      original.GetRegexRewrite(),
		PathRewritePolicy: original.GetPathRewritePolicy(),
		PathRewrite:       original.GetPathRewrite(),

		HostRewriteSpecifier: original.GetHostRewriteSpecifier(),
		AppendXForwardedHost: original.GetAppendXForwardedHost(),
		Timeout:              durationpb.New(atMost(original.GetTimeout(), routeTimeout)),
		// The driver stops at any response, so the router repeats those that may be temporary.
		RetryPolicy: &routev3.RetryPolicy{
			RetryOn:              "retriable-status-codes",
			RetriableStatusCodes: []uint32{http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout},
			NumRetries:           wrapperspb.UInt32(maxFailures - 1),
			RetryBackOff:         &routev3.RetryPolicy_RetryBackOff{BaseInterval: durationpb.New(retryInterval)},
		},
	}
	match := &routev3.RouteMatch{
		PathSpecifier: &routev3.RouteMatch_Prefix{Prefix: "/"},
		Headers: []*routev3.HeaderMatcher{
			exactHeader(":method", r.Method()), exactHeader(":path", r.Path), exactHeader(tokenHeader, p.requestToken(index)),
		},
	}
	rewritesMatch := action.PrefixRewrite != "" || action.PathRewritePolicy != nil
	if m := r.Route.GetMatch(); rewritesMatch && m.GetPathSpecifier() != nil {
		match.PathSpecifier = m.GetPathSpecifier()
		match.CaseSensitive = m.GetCaseSensitive()
	}
	return &routev3.Route{
		Name: p.requestName(index), Match: match, Action: &routev3.Route_Route{Route: action},
		RequestHeadersToAdd:    r.Route.GetRequestHeadersToAdd(),
		RequestHeadersToRemove: slices.Concat(r.Route.GetRequestHeadersToRemove(), []string{tokenHeader}),
	}
}

func exactHeader(name, value string) *routev3.HeaderMatcher {
	exact := &matcherv3.StringMatcher{MatchPattern: &matcherv3.StringMatcher_Exact{Exact: value}}
	return &routev3.HeaderMatcher{Name: name, HeaderMatchSpecifier: &routev3.HeaderMatcher_StringMatch{StringMatch: exact}}
}

// listener returns the listener that forwards the drivers' requests, and logs them to the nodes.
func (p *Plan) listener(routes []*routev3.Route) (*listenerv3.Listener, error) {
	router, routerErr := anypb.New(&routerv3.Router{})
	logger, loggerErr := anypb.New(loggerConfig())
	proxyProtocol, proxyProtocolErr := anypb.New(&proxyprotocolv3.ProxyProtocol{StatPrefix: probename.Prefix})
	manager, managerErr := anypb.New(&hcmv3.HttpConnectionManager{
		StatPrefix: probename.Prefix,
		RouteSpecifier: &hcmv3.HttpConnectionManager_RouteConfig{RouteConfig: &routev3.RouteConfiguration{
			ValidateClusters: wrapperspb.Bool(false),
			VirtualHosts:     []*routev3.VirtualHost{{Name: probename.Prefix, Domains: []string{"*"}, Routes: routes}},
		}},
		HttpFilters: []*hcmv3.HttpFilter{{
			Name: "envoy.filters.http.router", ConfigType: &hcmv3.HttpFilter_TypedConfig{TypedConfig: router},
		}},
		AccessLog: []*accesslogv3.AccessLog{{
			Name: "envoy.access_loggers.http_grpc", ConfigType: &accesslogv3.AccessLog_TypedConfig{TypedConfig: logger},
		}},
		// A driver learns of a failure only when its connection closes.
		DelayedCloseTimeout: durationpb.New(0),
	})
	if err := errors.Join(routerErr, loggerErr, proxyProtocolErr, managerErr); err != nil {
		return nil, fmt.Errorf("encode the listener: %w", err)
	}
	return &listenerv3.Listener{
		Name: p.name(), StatPrefix: probename.Prefix, Address: p.socket(),
		EnableReusePort: wrapperspb.Bool(false),
		ListenerFilters: []*listenerv3.ListenerFilter{{
			Name: "envoy.filters.listener.proxy_protocol", ConfigType: &listenerv3.ListenerFilter_TypedConfig{TypedConfig: proxyProtocol},
		}},
		FilterChains: []*listenerv3.FilterChain{{Filters: []*listenerv3.Filter{{
			Name: "envoy.filters.network.http_connection_manager", ConfigType: &listenerv3.Filter_TypedConfig{TypedConfig: manager},
		}}}},
	}, nil
}

// loggerConfig is the same for all probes, because Envoy keeps a stream open for each configuration
// that it has ever used.
func loggerConfig() *grpclogv3.HttpGrpcAccessLogConfig {
	nodes := &corev3.GrpcService_EnvoyGrpc_{EnvoyGrpc: &corev3.GrpcService_EnvoyGrpc{ClusterName: xdscluster.Name}}
	return &grpclogv3.HttpGrpcAccessLogConfig{
		CommonConfig: &grpclogv3.CommonGrpcAccessLogConfig{
			LogName: probename.Prefix, GrpcService: &corev3.GrpcService{TargetSpecifier: nodes},
			TransportApiVersion: corev3.ApiVersion_V3,
			BufferFlushInterval: durationpb.New(logFlushInterval), BufferSizeBytes: wrapperspb.UInt32(logBufferBytes),
		},
		AdditionalResponseHeadersToLog: []string{respondedHeader},
	}
}
