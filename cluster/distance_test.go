package cluster

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/cluster/transport"
)

// failoverTimes kills the leader of a cluster with mTLS repeatedly, and returns the sorted times
// until a write succeeded. The followers have no Raft connections, as after a long term.
func failoverTimes(t *testing.T, nodes int, roundTrip time.Duration, kills int) (times []time.Duration) {
	t.Helper()
	ca := newAuthority(t)
	w, sites := shapedSites(t, nodes, func(_ int, c *Config, d *Deps) {
		d.PeerTLS = ca.node(c.NodeID, true, true)
	})
	w.shaping.change(func() { w.shaping.delay = roundTrip / 2 })
	for i := range kills {
		time.Sleep(jitter(time.Second) + 2*checkVotersEvery)
		lead := leader(t, sites)
		for _, s := range others(sites, lead) {
			s.node.rt.Load().trans.CloseStreams()
		}
		lead.kill()
		began := time.Now()
		survivors := others(sites, lead)
		propose(t, survivors[i%len(survivors)].node, fmt.Sprint("after-", i))
		times = append(times, time.Since(began))
		lead.up()
		awaitReady(t, lead)
	}
	slices.Sort(times)
	return times
}

// If the first pre-vote times out, no failover takes less than 1.15 s. Some take longer anyway,
// because the first candidate's log is behind.
func TestFailoverBetweenDistantNodes(t *testing.T) {
	simulated(t, func(t *testing.T) {
		times := failoverTimes(t, 3, 80*time.Millisecond, 7)
		t.Logf("writes resumed after %v", times)
		if times[0] > 1100*time.Millisecond {
			t.Error("every failover needed a second pre-vote")
		}
	})
}

func TestElectionTimesFollowTheQuorum(t *testing.T) {
	simulated(t, func(t *testing.T) {
		w, sites := shapedSites(t, 5, nil)
		n := sites[1].node
		slowDown := func(site int) {
			w.shaping.change(func() { w.shaping.queued[site] = 80 * time.Millisecond })
			time.Sleep((roundTripSamples + 2) * checkVotersEvery)
		}
		slowDown(4)
		if n.giveWay() != transport.GiveWay || n.preVoteTime() != n.cfg.Probe {
			t.Errorf("with a local quorum: gives way for %s, and waits for %s", n.giveWay(), n.preVoteTime())
		}
		slowDown(3)
		if cold := preVoteRoundTrips * 80 * time.Millisecond; n.giveWay() < cold || n.preVoteTime() < cold {
			t.Errorf("with a distant quorum: gives way for %s, and waits for %s", n.giveWay(), n.preVoteTime())
		}
	})
}
