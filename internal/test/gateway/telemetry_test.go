//go:build full

package gateway

import (
	"fmt"
	"net"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	logsv1 "go.opentelemetry.io/proto/otlp/logs/v1"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// startCollector starts an OTLP receiver. received returns the logs and spans so far, as JSON.
func startCollector(t *testing.T) (address string, received func() string) {
	t.Helper()
	var mu sync.Mutex
	var all []byte
	// The requests of the Export methods have the same encoding as these messages.
	server := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
		var m proto.Message = &logsv1.LogsData{}
		if method, _ := grpc.MethodFromServerStream(stream); strings.Contains(method, "TraceService") {
			m = &tracev1.TracesData{}
		}
		if err := stream.RecvMsg(m); err != nil {
			return err
		}
		mu.Lock()
		defer mu.Unlock()
		all = append(all, must(protojson.Marshal(m))...)
		return stream.SendMsg(&emptypb.Empty{})
	}))
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(server.Stop)
	return listener.Addr().String(), func() string {
		mu.Lock()
		defer mu.Unlock()
		return string(all)
	}
}

// await waits until a text has all the fragments, ignoring spaces.
func await(t *testing.T, text func() string, fragments ...string) {
	t.Helper()
	testkit.Eventually(t, "the output is complete", func() error {
		got := strings.ReplaceAll(text(), " ", "")
		for _, fragment := range fragments {
			if !strings.Contains(got, strings.ReplaceAll(fragment, " ", "")) {
				return fmt.Errorf("%s is missing from %s", fragment, got)
			}
		}
		return nil
	})
}

func TestTelemetry(t *testing.T) {
	oldest := strings.Fields(output(t, "python3", "../../tools/fetch_envoy.py", "--all"))[0]
	for name, envoyBin := range map[string]string{"telemetry": "", "telemetry-oldest": oldest} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := startEdgeProxy(t, name, envoyBin)
			checkRequestStatistics(t, f)
			checkShipping(t, newFleet(t, name, f.envoy))
		})
	}
}

func checkRequestStatistics(t *testing.T, f *fleet) {
	f.change(t, f.update(webGateway+`
--- Service shop.test
metadata: {annotations: {ecp.internal/endpoints: 80=a}}
--- HTTPRoute shop.test
hostnames: [shop.test]
rules: [{to: shop.test}, {matches: [{path: {value: /down}}], to: empty}]
--- GRPCRoute rpc
hostnames: ["*.rpc.test"]
rules: [{to: b}]`))
	began := time.Now()
	f.check(t,
		call{url: "http://shop.test/", want: "a"}, call{url: "https://shop.test/", want: "a"}, call{url: "grpc://x.rpc.test/s/M", want: "b"},
	)
	// Envoy also logs a successful request that takes a second or more.
	maxSlow := int(time.Since(began) / time.Second)
	const failures = 3
	f.check(t,
		call{url: "https://shop.test/down", want: "503"}, call{url: "http://unknown.test/", want: "404"},
		call{url: "grpc://x.rpc.test/s/Fail", want: "Internal"},
	)
	await(t, func() string { return f.admin(t, "/stats/prometheus?usedonly&filter=rq_total") },
		`envoy_vhost_route_upstream_rq_total{envoy_virtual_host="shop_test",envoy_route="HTTPRoute/default/shop_test/0"} 2`,
		`envoy_vhost_route_upstream_rq_total{envoy_virtual_host="*_rpc_test",envoy_route="GRPCRoute/default/rpc/0"} 2`,
		`envoy_cluster_upstream_rq_total{envoy_cluster_name="gateway/default/shop_test/80/http"} 2`,
	)
	testkit.Eventually(t, "only failed and slow requests are logged", func() error {
		stats := f.admin(t, "/stats/prometheus?usedonly&filter=logs_written")
		for n := failures; n <= failures+maxSlow; n++ {
			if strings.Contains(stats, fmt.Sprintf("envoy_access_logs_grpc_access_log_logs_written{} %d\n", n)) {
				return nil
			}
		}
		return fmt.Errorf("want %d to %d entries, got %s", failures, failures+maxSlow, stats)
	})
	if late := f.admin(t, "/stats?usedonly&filter=init_fetch_timeout"); late != "" {
		t.Errorf("a listener had to wait: %s", late)
	}
}

func checkShipping(t *testing.T, f *fleet) {
	collector, received := startCollector(t)
	stdout := func() string { return string(must(os.ReadFile(f.envoy.LogFile()))) }
	documents := `
--- Gateway edge
metadata: {annotations: {ecp.internal/access-log: "json,otlp", ecp.internal/otlp: COLLECTOR, ecp.internal/tracing: "100"}}
listeners: [{name: http, port: 80, protocol: HTTP}, {name: tcp, port: 83, protocol: TCP}, {name: udp, port: 53, protocol: UDP}]
--- Gateway line
metadata: {annotations: {ecp.internal/access-log: "stdout,otlp", ecp.internal/otlp: COLLECTOR,
  ecp.internal/access-log-format: "line %REQ(:PATH)% 100%%"}}
listeners: [{name: http, port: 81, protocol: HTTP}]
--- Gateway object
metadata: {annotations: {ecp.internal/access-log: "stdout,otlp", ecp.internal/otlp: COLLECTOR,
  ecp.internal/access-log-format: '{"custom": {"code": "%RESPONSE_CODE%", "list": [1, null, true]}}'}}
listeners: [{name: http, port: 82, protocol: HTTP}]
--- HTTPRoute app
parentRefs: [{name: edge}, {name: line}, {name: object}]
rules: [{to: a}]
--- TCPRoute app
rules: [{to: a}]
--- UDPRoute app
rules: [{to: a}]`
	changed := f.change(t, f.replacement(scenario{documents: strings.ReplaceAll(documents, "COLLECTOR", `"`+collector+`"`)}))
	checkWarnings(t, changed.Warnings, nil)
	f.check(t,
		call{url: "http://x.test:81/text", want: "a"},
		call{url: "http://x.test/cart?token=1", header: headers{"Traceparent: 00-" + strings.Repeat("f", 32) + "-1234567812345678-01"}, want: "a"},
		call{url: "http://x.test:82/", want: "a"}, call{url: "http://x.test:83/", want: "a"},
	)
	f.checkUDP(t, 53, "a")
	await(t, stdout, `"path":"/cart"`, `"route_name":"HTTPRoute/default/app/0/0"`, `"response_code_details":"via_upstream"`,
		`"grpc_status":null`, `"trace_id":"`, "line /text 100%\n", `{"custom":{"code":200`)
	await(t, received, `{"key":"path","value":{"stringValue":"/cart"}}`, `"body":{"stringValue":"line /text 100%"}`,
		`{"key":"code","value":{"stringValue":"200"}}`, `{"key":"service.name","value":{"stringValue":"line"}}`,
		`"parentSpanId":"EjRWeBI0Vng="`, `{"key":"service.name","value":{"stringValue":"edge"}}`)
}
