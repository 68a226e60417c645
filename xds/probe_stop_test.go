package xds

import (
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/probe"
	"github.com/org/envoy-control-plane/internal/probe/probename"
	"github.com/org/envoy-control-plane/internal/probe/probepb"
)

func TestProbeStopsAFailedRequestWhileAnotherHangs(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		p := newProbed(t)
		e := p.start("p1", method)
		request := probe.Request{Host: "shop.test", Path: "/", Cluster: &clusterv3.Cluster{LoadAssignment: assignment("shop", 1)}}
		var sending sync.WaitGroup
		defer sending.Wait()
		sending.Go(func() {
			report, err := p.sender.Send(t.Context(), probeOf(request, request))
			if err != nil || report.Results[0].Outcome != probe.Closed {
				t.Errorf("%+v, %v", report, err)
			}
		})
		e.work(time.Second)
		name := e.probes(fsm.TypeListener)[0]
		closed := &probepb.Attempt{Probe: strings.TrimPrefix(name, probename.Prefix+"_"), Cause: probepb.Attempt_CLOSED}
		p.server.deliverAttempts(fleetKey{"default", "web"}, &probepb.Forward{Proxy: "p1", Attempts: []*probepb.Attempt{closed, closed, closed}})
		e.work(probeStopInterval + moment)
		if left := e.probes(fsm.TypeCluster); slices.Contains(left, name+"_0_driver") || !slices.Contains(left, name+"_1_driver") {
			t.Errorf("the proxy has %q", left)
		}
		e.work(probe.MaxTime)
		e.wantProbes(0)
	})
}
