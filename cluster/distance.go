package cluster

import (
	"slices"
	"time"

	"github.com/org/envoy-control-plane/cluster/transport"
)

// preVoteRoundTrips is what a pre-vote takes. Followers have no Raft connections to each other, so
// the request follows the handshakes of TCP, TLS and the Hello.
const preVoteRoundTrips = 4

// quorumRoundTrip returns the round-trip time within which this node reaches a quorum without the
// last leader, 0 if it is unknown. A distant minority therefore slows no election.
func (n *Node) quorumRoundTrip() time.Duration {
	rt := n.rt.Load()
	if rt == nil {
		return 0
	}
	lost := n.lastLeader.Load()
	voters := voterIDs(rt.servers())
	var times []time.Duration
	for _, id := range voters {
		isLost := lost != nil && id == string(*lost)
		if took, samples := rt.reach.roundTrip(id); samples >= minRoundTripSamples && !isLost {
			times = append(times, took)
		}
	}
	needed := min(len(voters)/2, len(times))
	if needed == 0 {
		return 0
	}
	slices.Sort(times)
	return times[needed-1]
}

// giveWay is transport.GiveWay, scaled to the time that another candidate's request takes to arrive.
// It stays far below the election timeout, after which Raft abandons its own pre-vote.
func (n *Node) giveWay() time.Duration {
	scaled := min(preVoteRoundTrips*n.quorumRoundTrip(), n.cfg.Election/4)
	return max(transport.GiveWay, scaled)
}

// preVoteTime is how long this node waits for the responses to its pre-vote.
func (n *Node) preVoteTime() time.Duration {
	const spare = 2 // round trips, for jitter and a slow TLS handshake
	scaled := min((preVoteRoundTrips+spare)*n.quorumRoundTrip(), n.cfg.Election)
	return max(n.cfg.Probe, scaled)
}
