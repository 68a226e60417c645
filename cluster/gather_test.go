package cluster

import (
	"context"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/peerwait"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

// A hung node costs a request its limit once, and later queries still reach the other nodes.
func TestGatherSkipsAHungNode(t *testing.T) {
	simulated(t, func(t *testing.T) {
		sites := newSites(t, 3, func(i int, _ *Config, d *Deps) {
			d.Answerer = func(ctx context.Context, _ *fsmpb.Query) (*fsmpb.Answer, error) {
				if i == 0 {
					<-ctx.Done()
				}
				return &fsmpb.Answer{}, ctx.Err()
			}
		})
		upAll(sites)
		awaitReady(t, sites...)
		ctx, cancel := context.WithTimeout(peerwait.With(t.Context(), time.Second), time.Minute)
		defer cancel()
		began := time.Now()
		for range 3 {
			if answers, failed := sites[2].node.Gather(ctx, &fsmpb.Query{}); len(answers) != 2 || failed["n1"] == nil {
				t.Errorf("%v, %v", answers, failed)
			}
		}
		if answers, failed := sites[2].node.GatherTraffic(ctx, &trafficpb.Query{}); len(answers) != 2 || failed["n1"] == nil {
			t.Errorf("traffic: %v, %v", answers, failed)
		}
		if took := time.Since(began); took > 1100*time.Millisecond {
			t.Errorf("the queries took %v", took)
		}
		if !peerwait.From(ctx).Exhausted() {
			t.Error("the hung node has time left")
		}

		sites[0].kill()
		ctx = peerwait.With(ctx, time.Second)
		if _, failed := sites[2].node.Gather(ctx, &fsmpb.Query{}); failed["n1"] == nil || peerwait.From(ctx).Exhausted() {
			t.Errorf("a dead node must fail without using up its time: %v", failed)
		}
	})
}
