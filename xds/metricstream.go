package xds

import (
	"context"
	"errors"
	"io"
	"maps"
	"slices"
	"time"

	metricsv3 "github.com/envoyproxy/go-control-plane/envoy/service/metrics/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/yield"
	"github.com/org/envoy-control-plane/xds/session"
)

// Metrics receives the metrics that proxies send.
type Metrics interface {
	// Open starts a stream of a proxy that is in the replicated state. An error means that there
	// are too many; the proxy gets its text.
	Open(tenant, fleet, proxy string) (MetricStream, error)
	// OpenInstance is like Open, for an Envoy that an agent runs. Two of them overlap during an
	// upgrade, and must not compete for the proxy's limit on series.
	OpenInstance(tenant, fleet, proxy string) (MetricStream, error)
}

// MetricStream receives the messages of one stream, on the goroutine that reads it. It must not
// block.
type MetricStream interface {
	// Take processes an encoded StreamMetricsMessage and the time at which it arrived. message is
	// valid until Take returns. It returns what the proxy has served since the message before, so that
	// this package need not decode the message too. An error means that the message is invalid.
	Take(message []byte, now time.Time) (*fsmpb.Traffic, error)
	// SkipStorage is called before Take if the proxy's metrics must not be stored.
	SkipStorage()
	Close()
}

// metricsMessage is an undecoded message of the metrics or access log service. gRPC has one limit for the messages of
// all services. So a message of metrics may have MaxRecvMsgSize bytes, and only the receiver can refuse it.
type metricsMessage struct {
	raw mem.BufferSlice
	// large has the buffers for messages above maxDefaultPooled. It may be nil.
	large *reportPool
}

// maxDefaultPooled is about the largest buffer that gRPC's default pool reuses. A proxy with a thousand sites
// sends more in each report, which would be most of the garbage of a node at rest.
const maxDefaultPooled = 2 << 20

// metricsDesc describes the metrics service. Its messages are not decoded.
func metricsDesc(s *Server) *grpc.ServiceDesc {
	of := metricsv3.MetricsService_ServiceDesc
	return &grpc.ServiceDesc{
		ServiceName: of.ServiceName, HandlerType: (*any)(nil), Metadata: of.Metadata,
		Streams: []grpc.StreamDesc{{
			StreamName: of.Streams[0].StreamName, ClientStreams: true,
			Handler: func(_ any, rpc grpc.ServerStream) error { return s.serveMetrics(rpc) },
		}},
	}
}

// serveMetrics handles one stream of the metrics service. A proxy may open it to any node, and it
// does not count as an xDS stream.
func (s *Server) serveMetrics(rpc grpc.ServerStream) error {
	if s.deps.Metrics == nil {
		return status.Error(codes.Unimplemented, "proxy metrics collection is not enabled on this control plane node")
	}
	if s.draining.Load() {
		return errDraining()
	}
	late := s.limitFirstRequest(rpc)
	defer late.Stop()
	in := metricsMessage{large: &s.largeReports}
	if err := rpc.RecvMsg(&in); err != nil {
		return handlerError(err)
	}
	late.Stop()
	releaseHandshake(rpc.Context())
	first := in.bytes()
	id, info, err := s.identifyMetrics(rpc.Context(), first)
	if err != nil {
		return err
	}
	open := s.deps.Metrics.Open
	if info.instance != "" {
		open = s.deps.Metrics.OpenInstance
	}
	to, err := open(id.Tenant, id.Fleet, id.Proxy)
	if err != nil {
		return status.Error(codes.ResourceExhausted, err.Error())
	}
	defer to.Close()
	if info.liveMetricsOnly {
		to.SkipStorage()
	}
	defer s.trackMetricStream(rpc, id)()
	for message := first; ; message = in.bytes() {
		now := time.Now()
		served, err := to.Take(message, now)
		if err != nil {
			return status.Error(codes.InvalidArgument, err.Error())
		}
		if !s.reporter.isStandby(id, info.instance) {
			s.traffic.add(s.reporter.state.Load(), id, served, now)
		}
		in.raw.Free()
		if err := rpc.RecvMsg(&in); errors.Is(err, io.EOF) {
			return rpc.SendMsg(&metricsv3.StreamMetricsResponse{})
		} else if err != nil {
			return err
		}
	}
}

// bytes returns the message in one piece.
func (m *metricsMessage) bytes() []byte {
	if len(m.raw) == 1 {
		return m.raw[0].ReadOnlyData()
	}
	pool := mem.DefaultBufferPool()
	if m.large != nil && m.raw.Len() > maxDefaultPooled {
		pool = m.large
	}
	whole := m.raw.MaterializeToBuffer(pool)
	m.raw.Free()
	m.raw = mem.BufferSlice{whole}
	return whole.ReadOnlyData()
}

// identifyMetrics returns which proxy a stream belongs to. The proxy must be in the replicated
// state, where its xDS streams put it. One that is refused comes back when it next sends metrics.
func (s *Server) identifyMetrics(ctx context.Context, message []byte) (Identity, *nodeInfo, error) {
	node, err := nodeOfMetrics(message)
	if err != nil {
		return Identity{}, nil, err
	}
	id, info, err := s.identify(ctx, node)
	if err != nil {
		return Identity{}, nil, err
	}
	if s.handover.refusesTelemetry(id) {
		return Identity{}, nil, s.handover.refuse(ctx, id)
	}
	st := s.reporter.state.Load()
	if st == nil {
		return Identity{}, nil, status.Error(codes.Unavailable, "this control plane node has not loaded the cluster state yet; retry later")
	}
	if row, ok := st.Proxy(id.Tenant, id.Proxy); !ok || row.Fleet != id.Fleet {
		return Identity{}, nil, status.Errorf(codes.FailedPrecondition,
			"proxy %q of fleet %q is unknown: it has not requested any configuration yet", id.Proxy, id.Fleet)
	}
	return id, info, nil
}

// Field numbers of StreamMetricsMessage and of its identifier.
const (
	metricsIdentifier = 1
	identifierNode    = 1
)

// nodeOfMetrics returns the encoded node in the first message.
func nodeOfMetrics(message []byte) ([]byte, error) {
	identifier, err := bytesField(message, metricsIdentifier)
	if err != nil {
		return nil, err
	}
	return bytesField(identifier, identifierNode)
}

// bytesField returns the last length-delimited field with a number, nil if there is none.
func bytesField(b []byte, number protowire.Number) (out []byte, err error) {
	err = session.EachField(b, func(num protowire.Number, v []byte) error {
		if num == number {
			out = v
		}
		return nil
	})
	if err != nil {
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	return out, nil
}

// telemetryStream is a proxy's stream of metrics or access logs.
type telemetryStream struct {
	grpc.ServerStream

	id Identity
}

// trackMetricStream remembers a stream, so that a drain can end it.
func (s *Server) trackMetricStream(rpc grpc.ServerStream, id Identity) (untrack func()) {
	number := s.lastNumber.Add(1)
	s.mu.Lock()
	s.metricStreams[number] = telemetryStream{rpc, id}
	s.mu.Unlock()
	if s.draining.Load() {
		endRPC(rpc, errDraining()) // the drain may have missed this stream
	}
	return func() {
		s.mu.Lock()
		delete(s.metricStreams, number)
		s.mu.Unlock()
	}
}

// endMetricStreams ends all metric streams at once. They come back one by one, when their proxies
// next send metrics.
func (s *Server) endMetricStreams() {
	for rpc := range yield.Paced(s.trackedMetricStreams()) {
		endRPC(rpc, errDraining())
	}
}

func (s *Server) trackedMetricStreams() []telemetryStream {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Values(s.metricStreams))
}
