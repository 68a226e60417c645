package main

import (
	"bytes"
	"context"
	"math/rand/v2"
	"sync"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	metricsv3 "github.com/envoyproxy/go-control-plane/envoy/service/metrics/v3"
	dto "github.com/prometheus/client_model/go"
	"golang.org/x/net/http2"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/org/envoy-control-plane/internal/agent/agentapi"
)

// requestsPerReport is the traffic of each cluster between two reports.
const requestsPerReport = 100

// metricReports encodes the metrics of simulated proxies. A fleet's proxies share each report, so
// that the clients need little of the CPU that they share with the nodes.
type metricReports struct {
	fixture  *fixture
	interval time.Duration
	began    time.Time

	mu      sync.Mutex
	number  int
	byFleet map[int][]byte // the reports with that number
}

// current returns a fleet's StreamMetricsMessage, without an identifier.
func (m *metricReports) current(fleet int) []byte {
	m.mu.Lock()
	defer m.mu.Unlock()
	if number := 1 + int(time.Since(m.began)/m.interval); number != m.number {
		m.number = number
		m.byFleet = map[int][]byte{}
	}
	if m.byFleet[fleet] == nil {
		report := &metricsv3.StreamMetricsMessage{}
		for _, name := range m.fixture.names(fleet) {
			report.EnvoyMetrics = append(report.EnvoyMetrics, m.ofCluster(name)...)
		}
		m.byFleet[fleet], _ = encode(report) // only invalid UTF-8 fails
	}
	return m.byFleet[fleet]
}

// ofCluster returns the main statistics of a busy, healthy cluster.
func (m *metricReports) ofCluster(cluster string) []*dto.MetricFamily {
	family := func(name string, kind dto.MetricType, x *dto.Metric) *dto.MetricFamily {
		x.Label = append(x.Label, &dto.LabelPair{Name: new("envoy.cluster_name"), Value: &cluster})
		return &dto.MetricFamily{Name: new("cluster." + name), Type: &kind, Metric: []*dto.Metric{x}}
	}
	total := &dto.Counter{Value: new(float64(m.number * requestsPerReport))}
	hosts := &dto.Gauge{Value: new(float64(m.fixture.endpoints))}
	success := []*dto.LabelPair{{Name: new("envoy.response_code_class"), Value: new("2")}}
	count := new(uint64(requestsPerReport))
	latency := &dto.Histogram{SampleCount: count, Bucket: []*dto.Bucket{{UpperBound: new(10.0), CumulativeCount: count}}}
	return []*dto.MetricFamily{
		family("upstream_cx_http1_total", dto.MetricType_COUNTER, &dto.Metric{Counter: total}),
		family("upstream_rq_total", dto.MetricType_COUNTER, &dto.Metric{Counter: total}),
		family("upstream_rq_xx", dto.MetricType_COUNTER, &dto.Metric{Counter: total, Label: success}),
		family("membership_total", dto.MetricType_GAUGE, &dto.Metric{Gauge: hosts}),
		family("membership_healthy", dto.MetricType_GAUGE, &dto.Metric{Gauge: hosts}),
		family("upstream_rq_time", dto.MetricType_HISTOGRAM, &dto.Metric{Histogram: latency}),
	}
}

// sendMetrics sends live metrics on the connection of the xDS stream until ctx ends. Like Envoy, it
// opens a new stream for the next report if the node has ended the previous one.
func (p *retryingProxy) sendMetrics(ctx context.Context, xds *http2Stream) {
	reports := p.clients.reports
	metadata := &structpb.Struct{Fields: map[string]*structpb.Value{agentapi.LiveMetricsOnlyKey: structpb.NewBoolValue(true)}}
	identifier, _ := encode(&metricsv3.StreamMetricsMessage{Identifier: &metricsv3.StreamMetricsMessage_Identifier{
		Node: &corev3.Node{Id: p.id, Cluster: fleetName(p.fleet), Metadata: metadata},
	}}) // only invalid UTF-8 fails
	id := uint32(streamID)
	for wait := rand.N(reports.interval); pause(ctx, wait) == nil; wait = reports.interval {
		var out bytes.Buffer
		frames := http2.NewFramer(&out, nil)
		message := payload{reports.current(p.fleet)}
		if id == streamID || id == xds.endedOther.Load() {
			id += 2
			writeCall(frames, id, metricsv3.MetricsService_StreamMetrics_FullMethodName)
			message = append(payload{identifier}, message...)
		}
		writeMessage(frames, id, message)
		if _, err := out.WriteTo(xds.conn); err != nil { // TLS does not interleave concurrent writes
			return
		}
	}
}
