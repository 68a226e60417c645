package xds

import (
	"encoding/binary"
	"errors"
	"io"
	"time"

	accesslogv3 "github.com/envoyproxy/go-control-plane/envoy/service/accesslog/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// accessLogDesc describes the access log service. Its messages are not decoded.
func accessLogDesc(s *Server) *grpc.ServiceDesc {
	of := accesslogv3.AccessLogService_ServiceDesc
	return &grpc.ServiceDesc{
		ServiceName: of.ServiceName, HandlerType: (*any)(nil), Metadata: of.Metadata,
		Streams: []grpc.StreamDesc{{
			StreamName: of.Streams[0].StreamName, ClientStreams: true,
			Handler: func(_ any, rpc grpc.ServerStream) error { return s.serveAccessLog(rpc) },
		}},
	}
}

// serveAccessLog handles one stream of the access log service. Like a metrics stream, it may reach any
// node, and names its proxy in its first message.
func (s *Server) serveAccessLog(rpc grpc.ServerStream) error {
	store := s.deps.RequestLog
	if store == nil {
		return status.Error(codes.Unimplemented, "the request log is not enabled on this control plane node")
	}
	if s.draining.Load() {
		return errDraining()
	}
	late := s.limitFirstRequest(rpc)
	defer late.Stop()
	var in metricsMessage
	defer func() { in.raw.Free() }()
	if err := receiveAdmitted(rpc, &in, store.CheckSize); err != nil {
		return handlerError(err)
	}
	late.Stop()
	releaseHandshake(rpc.Context())
	id, _, err := s.identifyMetrics(rpc.Context(), in.bytes()) // the identifiers have the same field numbers
	if err != nil {
		return err
	}
	to, err := store.Open(id.Tenant, id.Fleet, id.Proxy)
	if err != nil {
		return status.Error(codes.ResourceExhausted, err.Error())
	}
	defer to.Close()
	defer s.trackMetricStream(rpc, id)()
	wait := func(size int) error { return to.Wait(rpc.Context(), size) }
	if err := wait(in.raw.Len()); err != nil { // the tenant was unknown before this message was read
		return status.Error(codes.ResourceExhausted, err.Error())
	}
	add := func(message []byte) error { return to.Add(message, time.Now()) }
	if isProbeLog(in.bytes()) {
		add = func(message []byte) error { return s.addProbeLog(rpc.Context(), id, message) }
	}
	for {
		if err := add(in.bytes()); err != nil {
			return status.Error(codes.InvalidArgument, err.Error())
		}
		if err := receiveAdmitted(rpc, &in, wait); errors.Is(err, io.EOF) {
			return rpc.SendMsg(&accesslogv3.StreamAccessLogsResponse{})
		} else if err != nil {
			return err
		}
	}
}

// receiveAdmitted replaces in with the next message. Like receiveRaw, it learns the size first. Until admit
// returns, flow control keeps the rest of the message in the proxy.
func receiveAdmitted(rpc grpc.ServerStream, in *metricsMessage, admit func(size int) error) error {
	in.raw.Free()
	in.raw = nil
	from, ok := grpc.ServerTransportStreamFromContext(rpc.Context()).(messageReader)
	if !ok {
		return status.Error(codes.Internal, "this version of gRPC cannot limit access log messages")
	}
	var header [5]byte
	if from.ReadMessageHeader(header[:]) != nil {
		return rpc.RecvMsg(in) // returns the same error as a status
	}
	if header[0] != 0 {
		return status.Error(codes.Unimplemented, "compressed messages are not supported")
	}
	size := int(binary.BigEndian.Uint32(header[1:]))
	if err := admit(size); err != nil {
		return status.Error(codes.ResourceExhausted, err.Error())
	}
	late := time.AfterFunc(maxArrival, func() {
		endRPC(rpc, status.Errorf(codes.DeadlineExceeded, "the message was not received completely within %v", maxArrival))
	})
	defer late.Stop()
	var err error
	if in.raw, err = from.Read(size); err != nil {
		return rpc.RecvMsg(in)
	}
	return nil
}
