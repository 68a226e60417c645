package probe

import (
	"testing"
	"time"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	datav3 "github.com/envoyproxy/go-control-plane/envoy/data/accesslog/v3"
	accesslogv3 "github.com/envoyproxy/go-control-plane/envoy/service/accesslog/v3"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/internal/probe/probepb"
)

func validRequest() Request {
	address := &corev3.Address{Address: &corev3.Address_Pipe{Pipe: &corev3.Pipe{Path: "/run/shop"}}}
	endpoint := &endpointv3.LbEndpoint{HostIdentifier: &endpointv3.LbEndpoint_Endpoint{Endpoint: &endpointv3.Endpoint{Address: address}}}
	return Request{Host: "shop.test", Path: "/", Cluster: &clusterv3.Cluster{LoadAssignment: assignment("shop", endpoint)}}
}

func planOf(t testing.TB, r Request) *Plan {
	t.Helper()
	encoded, err := encodeRequests([]Request{r})
	if err != nil {
		t.Fatal(err)
	}
	p, err := NewPlan(encoded, Proxy{})
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func TestSkippedRequests(t *testing.T) {
	for name, change := range map[string]func(*Request){
		"line break in the path": func(r *Request) { r.Path = "/\r\nx: y" },
		"space in the host":      func(r *Request) { r.Host = "a b" },
		"no address":             func(r *Request) { r.Cluster.LoadAssignment = nil },
		"original destination": func(r *Request) {
			r.Cluster.ClusterDiscoveryType = &clusterv3.Cluster_Type{Type: clusterv3.Cluster_ORIGINAL_DST}
		},
	} {
		r := validRequest()
		change(&r)
		if p := planOf(t, r); !p.Done() || len(p.Resources) > 0 || Outcome(p.Report().Results[0].Outcome) != Unfinished {
			t.Errorf("%s: %v", name, p.Report())
		}
	}
}

func TestOutcomes(t *testing.T) {
	const refused, unresolved = probepb.Attempt_REFUSED, probepb.Attempt_NO_ADDRESS
	const timeout, responded = probepb.Attempt_RESPONSE_TIMEOUT, probepb.Attempt_RESPONDED
	type causes = []probepb.Attempt_Cause
	for name, test := range map[string]struct {
		attempts causes
		each     time.Duration
		want     Outcome
	}{
		"two failures":              {causes{refused, refused}, 0, Unfinished},
		"three failures":            {causes{refused, refused, refused, responded}, 0, Unreachable},
		"starts just in time":       {causes{refused, refused, responded}, 0, Responded},
		"slow name server":          {causes{unresolved, unresolved, unresolved, unresolved, responded}, time.Second, Responded},
		"no such name":              {causes{unresolved, unresolved, unresolved, unresolved, unresolved}, time.Second, Unreachable},
		"hangs":                     {causes{timeout}, routeTimeout, Silent},
		"exceeds its own timeout":   {causes{timeout, timeout, timeout}, time.Second, Unreachable},
		"a busy Envoy is too early": {causes{probepb.Attempt_CONNECT_TIMEOUT}, 4800 * time.Millisecond, Unreachable},
	} {
		p, now := planOf(t, validRequest()), time.Now()
		for _, cause := range test.attempts {
			now = now.Add(test.each)
			p.Add(&probepb.Attempt{Cause: cause, DurationMs: uint32(test.each.Milliseconds())}, now)
		}
		if got := Outcome(p.Report().Results[0].Outcome); got != test.want || p.Done() != (got != Unfinished) {
			t.Errorf("%s: got %v, want %v", name, got, test.want)
		}
	}
}

func FuzzAttempts(f *testing.F) {
	entry := &datav3.HTTPAccessLogEntry{
		CommonProperties: &datav3.AccessLogCommon{RouteName: planOf(f, validRequest()).requestName(0)},
		Response:         &datav3.HTTPResponseProperties{ResponseCodeDetails: "upstream_reset_before_response_started{connection_timeout}"},
	}
	seed, err := proto.Marshal(&accesslogv3.StreamAccessLogsMessage{LogEntries: &accesslogv3.StreamAccessLogsMessage_HttpLogs{
		HttpLogs: &accesslogv3.StreamAccessLogsMessage_HTTPAccessLogEntries{LogEntry: []*datav3.HTTPAccessLogEntry{entry, entry, entry}},
	}})
	if err != nil {
		f.Fatal(err)
	}
	f.Add(seed)
	f.Fuzz(func(t *testing.T, message []byte) {
		p := planOf(t, validRequest())
		attempts, _ := Attempts(message)
		for _, a := range attempts {
			p.Add(a, time.Now())
		}
		if r := p.Report().Results[0]; p.Done() && r.Reason == "" {
			t.Errorf("%v has no reason", r)
		}
	})
}
