package cluster

import (
	"testing"
	"time"

	"github.com/org/envoy-control-plane/internal/fleetturn"
)

func TestTurns(t *testing.T) {
	simulated(t, func(t *testing.T) {
		w := newNetwork()
		sites := newSites(t, 3, w.plug)
		upAll(sites)
		awaitReady(t, sites...)
		awaitVoters(t, sites[0].node, "n1", "n2", "n3")
		must(t, sites[0].node.TransferLeadership(t.Context(), "n1"))
		for _, s := range sites {
			must(t, until("the node follows n1", func() bool { return s.node.LeaderID() == "n1" && !s.node.Unconfirmed() }))
		}
		take := func(site int, fleet string) (fleetturn.Turn, time.Duration) {
			began := time.Now()
			turn := sites[site].node.TakeTurn(t.Context(), fleetturn.Fleet{Tenant: "default", Name: fleet})
			return turn, time.Since(began)
		}

		t.Log("each node waits for the previous one, and learns of its write")
		turn, _ := take(2, "edge")
		for site := range sites {
			written, previous := make(chan uint64, 1), turn
			time.AfterFunc(fleetturn.Slice, func() {
				written <- propose(t, sites[0].node, "after-"+sites[site].cfg.NodeID).GetIndex()
				previous.End()
			})
			var waited time.Duration
			turn, waited = take(site, "edge")
			if index := <-written; turn.Index < index || waited >= maxTurn {
				t.Errorf("node %d got index %d after %s, and the write has index %d", site, turn.Index, waited, index)
			}
		}

		t.Log("a node that keeps its turn delays only that fleet, and not for long")
		defer turn.End()
		other, waited := take(1, "other")
		other.End()
		if other.Index == 0 || waited >= fleetturn.Slice {
			t.Errorf("another fleet got index %d after %s", other.Index, waited)
		}
		next, waited := take(1, "edge")
		defer next.End()
		if next.Index == 0 || waited > maxTurn+fleetturn.Slice {
			t.Errorf("the next node got index %d after %s", next.Index, waited)
		}

		t.Log("nobody waits for a leader that is lost")
		w.drop(0, 1)
		w.drop(0, 2)
		lost, waited := take(2, "edge")
		lost.End()
		if lost.Index != 0 || waited >= 2*maxTurn {
			t.Errorf("without a leader, the node got index %d after %s", lost.Index, waited)
		}
	})
}

func TestALaggingNodeGivesUpItsTurn(t *testing.T) {
	simulated(t, func(t *testing.T) {
		c := newAccessCluster(t)
		defer c.lag(t)()
		propose(t, c.leader, "not-applied-by-the-follower")
		fleet := fleetturn.Fleet{Tenant: "default", Name: "edge"}
		began := time.Now()
		lagging := c.follower.TakeTurn(t.Context(), fleet)
		defer lagging.End()
		next := c.leader.TakeTurn(t.Context(), fleet)
		defer next.End()
		if waited := time.Since(began); lagging.Index == 0 || next.Index == 0 || waited >= maxTurn {
			t.Errorf("the nodes got the indexes %d and %d after %s", lagging.Index, next.Index, waited)
		}
	})
}
