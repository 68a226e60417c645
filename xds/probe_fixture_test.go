package xds

import (
	"context"
	"sync"
	"time"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/probe"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

// answerer is a node's side of a query.
type answerer func(context.Context, *fsmpb.Query) (*fsmpb.Answer, error)

// gatherFrom asks nodes as a cluster does: the first answer about a probe ends the wait of the others.
func gatherFrom(nodes ...answerer) probe.Gather {
	return func(ctx context.Context, q *fsmpb.Query) (answers []*fsmpb.Answer, failed map[string]error) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		var mu sync.Mutex
		var wg sync.WaitGroup
		failed = map[string]error{}
		for i, node := range nodes {
			wg.Go(func() {
				a, err := node(ctx, q)
				mu.Lock()
				defer mu.Unlock()
				if err != nil {
					failed[string(rune('a'+i))] = err
					return
				}
				answers = append(answers, a)
				if len(a.GetProbe()) > 0 {
					cancel()
				}
			})
		}
		wg.Wait()
		return answers, failed
	}
}

// startProbingNode starts a second node, and connects it with the first and with any others. It
// returns its address, and a sender that asks all of them.
func (f *fixture) startProbingNode(others ...answerer) (string, probe.Sender) {
	second := New(Config{NodeID: "node-2", NodeStart: nodeStart, ReportInterval: 10 * time.Millisecond, ProxyGrace: -1, PlainSecrets: true},
		Deps{Cluster: f, Secrets: f, RequestLog: f.server.deps.RequestLog})
	gather := gatherFrom(append(others, f.server.Answer, second.Answer)...)
	f.server.deps.Gather = gather
	second.deps.Gather = gather
	address, _, _ := f.run(second)
	f.set(func() { f.others = append(f.others, second) })
	return address, probe.NewSender(gather)
}

func probeOf(requests ...probe.Request) probe.Probe {
	return probe.Probe{Tenant: "default", Fleet: "web", Requests: requests}
}

// loggedRequests returns how many entries the request log of fleet web has, up to ten.
func (f *fixture) loggedRequests() (n int) {
	a := f.server.deps.RequestLog.Answer(&trafficpb.Query{
		Tenant: "default", Fleets: []string{"web"}, Requests: &trafficpb.RequestQuery{Entries: &trafficpb.RequestFilter{Limit: 10}},
	}, time.Now())
	for _, fleet := range a.GetFleets() {
		n += len(fleet.GetEntries())
	}
	return n
}
