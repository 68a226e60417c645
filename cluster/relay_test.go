package cluster

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/cluster/clusterpb"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/peerwait"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

func TestQueriesGoThroughTheLeaderIfALinkIsCut(t *testing.T) {
	simulated(t, func(t *testing.T) {
		w := newNetwork()
		var asked atomic.Int64
		sites := newSites(t, 4, func(i int, c *Config, d *Deps) {
			w.plug(i, c, d)
			c.BootstrapExpect = 3
			c.NonVoter = i == 3 // no other follower checks its link to a non-voter regularly
			d.Answerer = func(context.Context, *fsmpb.Query) (*fsmpb.Answer, error) {
				asked.Add(1)
				return &fsmpb.Answer{}, nil
			}
		})
		upAll(sites)
		awaitReady(t, sites...)
		awaitVoters(t, sites[0].node, "n1", "n2", "n3")
		must(t, sites[0].node.TransferLeadership(t.Context(), "n1"))
		missing := func() map[string]error {
			_, failed := sites[1].node.Gather(peerwait.With(t.Context(), time.Second), &fsmpb.Query{})
			return failed
		}
		answersAll := func() bool { return len(missing()) == 0 }
		must(t, until("all nodes answer", answersAll))

		w.drop(1, 2)
		w.drop(1, 3)
		began := time.Now()
		must(t, until("all nodes answer again", answersAll))
		if took := time.Since(began); took > 8*time.Second {
			t.Errorf("the detour was found after %s", took)
		}
		asked.Store(0)
		if !answersAll() || asked.Load() != 4 {
			t.Errorf("four nodes were asked %d times", asked.Load())
		}
		if answers, failed := sites[1].node.GatherTraffic(peerwait.With(t.Context(), time.Second), &trafficpb.Query{}); len(answers) != 4 {
			t.Errorf("traffic: %v", failed)
		}

		sites[3].kill()
		if failed := missing(); len(failed) != 1 || failed["n4"] == nil {
			t.Errorf("with a dead node: %v", failed)
		}
		address := "@" + sites[2].cfg.address()
		if reply := sites[0].node.relay(t.Context(), address, &clusterpb.QueryRequest{}); reply != nil {
			t.Error("a query is relayed to an address instead of a member")
		}
	})
}
