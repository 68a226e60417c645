package api_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

const listenerWithoutHosts = envoyType + `config.listener.v3.Listener", "name": "greeter",
	"api_listener": {"api_listener": {
		"@type": "type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager",
		"stat_prefix": "greeter", "route_config": {},
		"http_filters": [{"name": "router", "typed_config": {"@type": "type.googleapis.com/envoy.extensions.filters.http.router.v3.Router"}}]
	}}}`

func (x *installation) connectGRPC(id, peer string, stream uint64) {
	report(x.t, x.ledger, stream, &fsmpb.ProxyReport{Tenant: "default", Id: id, Stream: stream, Report: &fsmpb.ProxyReport_Connected_{
		Connected: &fsmpb.ProxyReport_Connected{Fleet: "edge", Peer: peer, Protocol: "sotw", Build: "gRPC Go/1.86.0", Aggregated: true},
	}})
}

// answer sets the nodes' responses to queries.
func (x *installation) answer(to func(*fsmpb.Query) []*fsmpb.Answer) {
	x.node.mu.Lock()
	defer x.node.mu.Unlock()
	x.node.gather = func(q *fsmpb.Query) ([]*fsmpb.Answer, map[string]error) { return to(q), nil }
}

func TestGRPCClientsShareAnIDOnlyAcrossHosts(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		x := newInstallation(t)
		// The problem needs the nodes' word that the streams are open.
		x.answer(func(q *fsmpb.Query) []*fsmpb.Answer {
			if q.GetStreams() == nil {
				return nil
			}
			row, _ := x.ledger.state().Proxy("default", "app")
			open := &fsmpb.StreamsAnswer{}
			for _, s := range row.GetStreams() {
				open.Streams = append(open.Streams, &fsmpb.StreamReport{Proxy: "app", NodeStart: s.NodeStart, Number: s.Number, Peer: s.Peer})
			}
			return []*fsmpb.Answer{{Node: "n1", Answer: &fsmpb.Answer_Streams{Streams: open}}}
		})
		x.connectGRPC("app", "10.0.0.1:1", 1)
		x.connectGRPC("app", "10.0.0.1:2", 2)
		time.Sleep(20 * time.Minute) // longer than a hot restart
		x.get(problemsPath).lists()
		x.connectGRPC("app", "10.0.0.2:1", 3)
		time.Sleep(20 * time.Minute)
		x.get(problemsPath).lists("warning ProxiesMisconfigured edge")
	})
}

func TestFleetWithoutGRPCClientsIsNotChecked(t *testing.T) {
	t.Parallel()
	x := newInstallation(t)
	var queries atomic.Int32
	x.answer(func(q *fsmpb.Query) []*fsmpb.Answer {
		if q.GetAsked() != nil {
			queries.Add(1)
		}
		return nil
	})
	x.change(listenerWithoutHosts)
	x.connectProxy()
	queries.Store(0)
	x.get(problemsPath).lists()
	if n := queries.Load(); n != 0 {
		t.Errorf("the nodes got %d queries", n)
	}
	x.connectGRPC("app", "10.0.0.2:1", 2)
	x.get(problemsPath).lists("critical GRPCTargetFailing edge")
}
