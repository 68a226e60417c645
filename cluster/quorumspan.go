package cluster

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/org/envoy-control-plane/cluster/clusterpb"
)

const (
	// quorumCheckEvery is the pause between two checks of whether the cluster has a quorum.
	quorumCheckEvery = 500 * time.Millisecond
	// maxQuorumGap is the longest time without a leader that does not count as a loss of the quorum.
	// It is enough to replace a leader that hangs.
	maxQuorumGap = 6 * time.Second
)

// quorumSpan is the current period in which the cluster has had a quorum without interruption. It
// tells a trial recovery from a real one, see fence.
//
// Nodes pass the span to each other, so it outlasts a rolling restart. It is never stored, because a
// node cannot measure how long it was down.
type quorumSpan struct {
	mu sync.Mutex
	// began and confirmed are readings of the monotonic clock; zero before the first span.
	began, confirmed time.Time
	// firstTerm is the oldest term whose entries were all written during the span.
	firstTerm uint64
	// lastTerm is the term of this node's last own confirmation.
	lastTerm uint64
	// servers have responded to a leader during the span.
	servers map[string]bool
}

// current reports whether the span has not ended; s.mu is held. The monotonic clock stands still
// while a machine is suspended, so the wall clock is checked too.
func (s *quorumSpan) current(now time.Time) bool {
	gap := max(now.Sub(s.confirmed), now.Round(0).Sub(s.confirmed.Round(0)))
	return !s.confirmed.IsZero() && gap <= maxQuorumGap
}

// confirm records that the leader of a term was in office at a recent time. It reports whether that
// begins a new span.
func (s *quorumSpan) confirm(at time.Time, term uint64, servers []string) (began bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	began = !s.current(at)
	if began {
		s.began = at
		// A leader that was suspended may resume in its old term, which began before the gap.
		s.firstTerm = max(term, s.lastTerm+1)
		s.servers = map[string]bool{}
	}
	s.lastTerm = term
	s.extend(at, servers)
	return began
}

// merge adds the span of another node, which was asked for it at the given time.
func (s *quorumSpan) merge(other *clusterpb.QuorumSpan, asked time.Time) {
	if other == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	// The response may have taken a while. Both times are estimated so that the span gets shorter.
	now := time.Now()
	began := now.Add(-time.Duration(other.Age))
	confirmed := asked.Add(-time.Duration(other.Unconfirmed))
	if !s.current(now) {
		s.began = began
		s.firstTerm = other.FirstTerm
		s.servers = map[string]bool{}
	}
	if began.Before(s.began) {
		s.began = began
	}
	s.firstTerm = min(s.firstTerm, other.FirstTerm)
	s.extend(confirmed, other.Servers)
}

// extend moves the end of the span; s.mu is held.
func (s *quorumSpan) extend(confirmed time.Time, servers []string) {
	if confirmed.After(s.confirmed) {
		s.confirmed = confirmed
	}
	// Former members accumulate in a long span. The current ones are added again at the next check.
	if len(s.servers) > 2*maxServers {
		clear(s.servers)
	}
	for _, id := range servers {
		s.servers[id] = true
	}
}

// get returns the span as of now, or nil if the cluster has no quorum.
func (s *quorumSpan) get(now time.Time) *clusterpb.QuorumSpan {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.current(now) {
		return nil
	}
	return &clusterpb.QuorumSpan{
		Age: int64(now.Sub(s.began)), Unconfirmed: int64(now.Sub(s.confirmed)),
		FirstTerm: s.firstTerm, Servers: slices.Collect(maps.Keys(s.servers)),
	}
}

// watchQuorum maintains the node's quorumSpan.
func (n *Node) watchQuorum(ctx context.Context) error {
	for pause(ctx, quorumCheckEvery) {
		n.checkQuorum()
	}
	return nil
}

// checkQuorum extends the node's quorumSpan if there is a leader. That implies a quorum, because a
// leader without one steps down within its lease.
func (n *Node) checkQuorum() {
	rt := n.rt.Load()
	if rt == nil || n.leaderServer() == "" || !n.fence.open() {
		return
	}
	at := time.Now()
	if rt.raft.State() != raft.Leader {
		contact := rt.raft.LastContact()
		if at.Sub(contact) > n.cfg.Heartbeat {
			return
		}
		at = contact
	}
	var responding []string
	if seen := n.membership.seen.Load(); seen != nil {
		for _, s := range *seen {
			if s.Alive {
				responding = append(responding, s.ServerID)
			}
		}
	}
	if n.quorum.confirm(at, rt.raft.CurrentTerm(), responding) {
		n.fence.askSoon() // the other nodes may know of an earlier beginning
	}
}

// currentQuorumSpan returns the up-to-date span, or nil if the cluster has no quorum.
func (n *Node) currentQuorumSpan() *clusterpb.QuorumSpan {
	n.checkQuorum()
	return n.quorum.get(time.Now())
}
