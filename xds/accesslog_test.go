package xds

import (
	"strings"
	"testing"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	datav3 "github.com/envoyproxy/go-control-plane/envoy/data/accesslog/v3"
	accesslogv3 "github.com/envoyproxy/go-control-plane/envoy/service/accesslog/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/org/envoy-control-plane/internal/test/testkit"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

func failedRequest(n *corev3.Node, path string) *accesslogv3.StreamAccessLogsMessage {
	m := &accesslogv3.StreamAccessLogsMessage{LogEntries: &accesslogv3.StreamAccessLogsMessage_HttpLogs{
		HttpLogs: &accesslogv3.StreamAccessLogsMessage_HTTPAccessLogEntries{LogEntry: []*datav3.HTTPAccessLogEntry{{
			Request: &datav3.HTTPRequestProperties{Path: path}, Response: &datav3.HTTPResponseProperties{ResponseCode: wrapperspb.UInt32(500)},
		}}},
	}}
	if n != nil {
		m.Identifier = &accesslogv3.StreamAccessLogsMessage_Identifier{Node: n}
	}
	return m
}

func TestAccessLog(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFixture(t)
		f.fleet("default", "web")
		f.registered("p1")
		type stream = accesslogv3.AccessLogService_StreamAccessLogsClient
		open := func(proxy, path string) stream {
			s, err := accesslogv3.NewAccessLogServiceClient(f.conn).StreamAccessLogs(t.Context())
			check(t, err)
			_ = s.Send(failedRequest(node(proxy, "web", ""), path)) // ends has the error
			return s
		}
		ends := func(s stream, code codes.Code, words string) {
			t.Helper()
			if err := s.RecvMsg(&accesslogv3.StreamAccessLogsResponse{}); status.Code(err) != code || !strings.Contains(err.Error(), words) {
				t.Errorf("ended with %v, want %v %s", err, code, words)
			}
		}
		log := func() *trafficpb.FleetRequests {
			return f.server.deps.RequestLog.Answer(&trafficpb.Query{
				Tenant: "default", Fleets: []string{"web"}, Requests: &trafficpb.RequestQuery{Entries: &trafficpb.RequestFilter{Limit: 9}},
			}, time.Now()).Fleets[0]
		}
		time.Sleep(time.Minute) // the proxy's reports are written
		index, huge := f.current().Index(), strings.Repeat("x", 1<<20)

		s := open("p1", "/first")
		check(t, s.Send(failedRequest(nil, "/second")))
		testkit.Until(t, "both arrive", func() bool { return len(log().Entries) == 2 })
		if got := log(); got.Entries[0].Path != "/second" || got.Entries[0].Proxy != "p1" || got.Incomplete {
			t.Errorf("%v", got)
		}
		_ = s.Send(failedRequest(nil, huge))
		ends(s, codes.ResourceExhausted, "exceeds the limit")
		ends(open("p1", huge), codes.ResourceExhausted, "exceeds the limit")
		ends(open("stranger", "/"), codes.FailedPrecondition, "unknown")
		if got := log(); len(got.Entries) != 2 || !got.Incomplete || f.current().Index() != index {
			t.Errorf("%v, after %d Raft writes", got, f.current().Index()-index)
		}

		s = open("p1", "/third")
		testkit.Until(t, "it arrives", func() bool { return len(log().Entries) == 3 })
		f.server.SetDraining(true, 100*time.Millisecond)
		ends(s, codes.Unavailable, "draining")
		ends(open("p1", "/"), codes.Unavailable, "draining")
	})
}
