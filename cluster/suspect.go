package cluster

import (
	"context"
	"errors"
	"net"
	"strconv"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/org/envoy-control-plane/cluster/transport"
	"github.com/org/envoy-control-plane/internal/wait"
)

// suspectLeader replaces a dead leader long before Raft's timeouts, which can then be long enough
// for a slow one. Raft cannot do the opposite, because its lease cannot be raised at run time.
//
// After Timers.Probe of silence, a follower connects to the leader's port. The kernel accepts the
// connection for a process that is merely stalled. Otherwise the follower forgets the leader, as it
// would after Raft's timeout, and so begins to grant pre-votes. It starts an election only once a
// quorum has granted its own. Safety depends on none of this: the election is Raft's.
func (n *Node) suspectLeader(ctx context.Context) error {
	rt := n.rt.Load()
	if rt == nil || n.cfg.Probe == 0 {
		return nil
	}
	var requests sync.WaitGroup
	defer requests.Wait()
	// A new term without a leader has an election under way, which gets until electedBy. Repeating it
	// earlier would disturb voters with slow disks.
	known, electedBy := rt.raft.CurrentTerm(), time.Time{}
	for next := n.cfg.Probe; wait.Sleep(ctx, next); {
		term, last := rt.raft.CurrentTerm(), rt.raft.LastContact()
		address, leader := rt.raft.LeaderWithID()
		if leader != "" {
			electedBy = time.Time{}
		} else if term != known {
			electedBy = time.Now().Add(4 * n.cfg.Probe)
		}
		known = term
		next = n.heartbeatGap()
		switch {
		case string(leader) == n.ident.ServerID():
			// On a leader this sends heartbeats. Raft's own are too far apart for the probe, and for
			// followers with the default timers.
			_ = rt.checkLeaderNow()
		case leader == "":
			// Raft may be a candidate that waits for its own timeout, so it must become a follower first.
			// A candidate that Campaign has created ignores that, and leaves the retry to the other voters.
			if time.Now().After(electedBy) && n.winPreVote(ctx, rt, term, &requests) && rt.trans.Unfollow(term) {
				rt.trans.Campaign()
			}
			next = jitter(n.cfg.Probe)
		case time.Since(last) < n.cfg.Probe:
			next = time.Until(last.Add(n.cfg.Probe))
		case n.leaderIsGone(ctx, rt, address) && rt.raft.LastContact().Equal(last):
			n.log.Warn("the leader is unreachable or no longer leads; looking for a new one", "leader", nodeOf(string(leader)))
			n.lastLeader.Store(&leader)
			n.leadersGone.Add(1)
			rt.trans.Unfollow(term)
			next = 0
		}
	}
	return nil
}

// heartbeatGap is the longest time between two heartbeats of a healthy leader.
func (n *Node) heartbeatGap() time.Duration {
	if n.cfg.Probe > 0 {
		return n.cfg.Probe / 3
	}
	return n.cfg.Heartbeat / 5
}

// leaderIsGone reports whether the leader's port refuses connections or does not respond, or its
// process states that it no longer leads, for example after a quick restart.
func (n *Node) leaderIsGone(ctx context.Context, rt *runtime, leader raft.ServerAddress) bool {
	id, _ := transport.SplitAddress(leader)
	address := n.directAddress(rt, leader)
	deadline := time.Now().Add(2 * n.cfg.Probe)
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	conn, err := n.deps.env.dial(ctx, "tcp", address)
	if err != nil {
		stalled := time.Since(deadline) > n.heartbeatGap() // this process, so the timeout proves nothing
		return !stalled && !errors.Is(ctx.Err(), context.Canceled) && !errors.As(err, new(*net.DNSError))
	}
	_ = conn.Close() // nothing was written
	info, err := probe(ctx, rt.peers, id)
	return err == nil && (info.Leader != id || info.OutOfRaft)
}

// directAddress returns a server's Raft port at its IP address if gossip knows that, and otherwise at
// its configured host. An IP address needs no DNS, whose failures would affect all followers at once.
func (n *Node) directAddress(rt *runtime, server raft.ServerAddress) string {
	id, address := transport.SplitAddress(server)
	for _, m := range rt.gossip.Members() {
		if !n.sharesHistory(m.Meta) {
			continue // a recovered copy has the server id of its original
		}
		if ip, _, err := net.SplitHostPort(m.GossipAddress); err == nil && m.Meta.ServerId == id && !m.Meta.AddressGuessed {
			address = net.JoinHostPort(ip, strconv.Itoa(int(m.Meta.RaftPort)))
		}
	}
	return address
}

// winPreVote reports whether a quorum has no leader and would elect this node after term. Raft skips
// its own pre-vote when it is told to campaign, so a follower that alone has lost the leader would
// otherwise depose it. Requests may outlast the call, and are added to requests.
func (n *Node) winPreVote(ctx context.Context, rt *runtime, term uint64, requests *sync.WaitGroup) bool {
	self := raft.ServerID(n.ident.ServerID())
	var others []raft.Server
	voter := false
	for _, s := range rt.servers() {
		if s.Suffrage == raft.Voter && s.ID == self {
			voter = true
		} else if s.Suffrage == raft.Voter {
			others = append(others, s)
		}
	}
	if !voter || rt.raft.State() == raft.Shutdown {
		return false
	}
	request := &raft.RequestPreVoteRequest{
		RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(self), Addr: []byte(rt.trans.LocalAddr())},
		Term:      term + 1, LastLogIndex: rt.raft.LastIndex(), LastLogTerm: lastLogTerm(rt.raft),
	}
	granted := make(chan bool, len(others))
	for _, s := range others {
		requests.Go(func() {
			var response raft.RequestPreVoteResponse
			err := rt.trans.RequestPreVote(s.ID, s.Address, request, &response)
			granted <- err == nil && response.Granted
		})
	}
	ctx, cancel := context.WithTimeout(ctx, n.preVoteDelay()+n.preVoteTime())
	defer cancel()
	missing := (len(others) + 1) / 2
	for left := len(others); missing > 0 && left >= missing; left-- {
		select {
		case yes := <-granted:
			if yes {
				missing--
			}
		case <-ctx.Done():
			return false
		}
	}
	return missing == 0 && n.leaderServer() == ""
}

// lastLogTerm returns the term of the last entry, without waiting for the disk.
func lastLogTerm(r *raft.Raft) uint64 {
	stats := r.Stats()
	log, _ := strconv.ParseUint(stats["last_log_term"], 10, 64)
	snapshot, _ := strconv.ParseUint(stats["last_snapshot_term"], 10, 64)
	return max(log, snapshot)
}
