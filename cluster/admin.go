package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/org/envoy-control-plane/cluster/clusterpb"
	"github.com/org/envoy-control-plane/cluster/internal/placement"
	"github.com/org/envoy-control-plane/fsm"
)

// TransferLeadership makes a node the leader. If nodeID is empty, any voter will do.
// Config.PreferLeader does not undo that before the next election.
func (n *Node) TransferLeadership(ctx context.Context, nodeID string) error {
	return n.onLeader(ctx, func(ctx context.Context, c clusterpb.PeerClient) (*clusterpb.Outcome, error) {
		return c.Transfer(ctx, &clusterpb.TransferRequest{NodeId: nodeID})
	}, func(ctx context.Context) error { return n.transferOnRequest(ctx, nodeID) })
}

// transferOnRequest is transferAsLeader for an operator's choice. The successor learns of that from
// the probe that precedes the transfer.
func (n *Node) transferOnRequest(ctx context.Context, nodeID string) error {
	term := n.Term()
	if !n.IsLeader() {
		return errNotLeader
	}
	if nodeID != n.cfg.NodeID {
		term++
	}
	before := n.handovers.choose(term)
	err := n.transferAsLeader(ctx, nodeID)
	if err != nil {
		n.handovers.choose(before)
	}
	return err
}

// RemoveNode removes a node from the cluster for good. It is refused if the
// remaining voters would have no live majority.
func (n *Node) RemoveNode(ctx context.Context, nodeID string) error {
	return n.onLeader(ctx, func(ctx context.Context, c clusterpb.PeerClient) (*clusterpb.Outcome, error) {
		return c.Remove(ctx, &clusterpb.RemoveRequest{NodeId: nodeID})
	}, func(ctx context.Context) error { return n.removeAsLeader(ctx, nodeID) })
}

// onLeader calls local if this node leads, else remote with a client of the leader. It
// tries again as long as no leader has received the request.
func (n *Node) onLeader(ctx context.Context, remote func(context.Context, clusterpb.PeerClient) (*clusterpb.Outcome, error), local func(context.Context) error) error {
	began := time.Now()
	for {
		err := n.onLeaderOnce(ctx, remote, local)
		code := fsm.CodeOf(err)
		if code != fsm.CodeNoLeader && code != fsm.CodeNotLeader {
			return err
		}
		if n.waitedForLeader(began, 2*n.cfg.Failover) || !pause(ctx, 20*time.Millisecond) {
			return n.noLeaderError()
		}
	}
}

func (n *Node) onLeaderOnce(ctx context.Context, remote func(context.Context, clusterpb.PeerClient) (*clusterpb.Outcome, error), local func(context.Context) error) error {
	if err := n.fence.refusal(); err != nil {
		return err
	}
	rt := n.rt.Load()
	if rt == nil {
		return errNoLeader
	}
	if rt.raft.State() == raft.Leader {
		return local(ctx)
	}
	leader := n.leaderServer()
	if leader == "" || leader == n.ident.ServerID() {
		return errNoLeader
	}
	client, err := rt.peers.clientOf(leader)
	if err != nil {
		return fmt.Errorf("%w: %w", errNoLeader, err)
	}
	outcome, err := remote(ctx, client)
	if err != nil {
		return fmt.Errorf("%w: %w", errUnknown, err)
	}
	return errorOf(outcome)
}

// transferAsLeader hands the leadership over. Meanwhile no entry is in flight, so
// that every write gets a known outcome.
func (n *Node) transferAsLeader(ctx context.Context, nodeID string) error {
	rt := n.rt.Load()
	if rt == nil || rt.raft.State() != raft.Leader {
		return errNotLeader
	}
	if nodeID == n.cfg.NodeID {
		return nil
	}
	to, err := n.transferTarget(ctx, rt, nodeID)
	if err != nil {
		return err
	}
	began := time.Now()
	holding, cancel := context.WithTimeout(ctx, n.cfg.Election)
	defer cancel()
	defer rt.proposer.hold(holding)()
	for attempt := 0; ; attempt++ {
		var f raft.Future
		if to != nil {
			f = rt.raft.LeadershipTransferToServer(to.ID, to.Address)
		} else {
			f = rt.raft.LeadershipTransfer()
		}
		err := waitFuture(ctx, f)
		if err == nil || rt.raft.State() != raft.Leader {
			n.awaitLeader(ctx)
			return nil
		}
		if ctx.Err() != nil || attempt == 2 || time.Since(began) > retryTransferFor || onlyVoter(rt.servers(), n.ident.ServerID()) {
			return fsm.Refusal(fsm.CodeUnavailable, "cannot transfer leadership: %v", err)
		}
	}
}

// retryTransferFor limits the repetitions of a transfer, during which writes wait.
const retryTransferFor = time.Second

// transferTarget returns the named voter or, without a name, the best one; nil leaves the choice to
// Raft. It checks that the voter responds, because a transfer to a dead one blocks writes for an
// election timeout.
func (n *Node) transferTarget(ctx context.Context, rt *runtime, nodeID string) (*raft.Server, error) {
	servers := slices.DeleteFunc(slices.Clone(rt.servers()), func(s raft.Server) bool {
		return string(s.ID) == n.ident.ServerID() || nodeID != "" && nodeOf(string(s.ID)) != nodeID
	})
	voters := slices.DeleteFunc(slices.Clone(servers), func(s raft.Server) bool { return s.Suffrage != raft.Voter })
	infos := n.probeAll(ctx, rt, voters)
	if len(infos) == 0 { // the connection to a node that has just restarted may still be in backoff
		for _, s := range voters {
			rt.peers.redial(string(s.ID))
		}
		infos = n.probeAll(ctx, rt, voters)
	}
	best := successorOf(voters, infos, func(info *clusterpb.NodeInfo) bool {
		return info.Voter && n.timekeeper.isCredible(info.ServerId) // any other would hand the leadership back
	})
	for _, s := range voters {
		if id := string(s.ID); id == best || nodeID != "" && infos[id] != nil {
			return &s, nil
		}
	}
	switch {
	case nodeID == "":
		return nil, nil //nolint:nilnil // see above
	case len(servers) == 0:
		return nil, fsm.Refusal(fsm.CodeNodeNotFound, "no node %q in the cluster", nodeID)
	case len(voters) == 0:
		return nil, fsm.Refusal(fsm.CodeInvalid, "node %q is not a voter, so it cannot become leader", nodeID)
	}
	return nil, fsm.Refusal(fsm.CodeUnavailable, "cannot transfer leadership: node %q does not respond", nodeID)
}

// waitFuture waits for a future of Raft, or until ctx ends.
func waitFuture(ctx context.Context, f raft.Future) error {
	done := make(chan error, 1)
	go func() { done <- f.Error() }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// awaitLeader waits until there is another leader, for an election timeout at most.
func (n *Node) awaitLeader(ctx context.Context) {
	deadline := time.Now().Add(n.cfg.Election)
	for time.Now().Before(deadline) {
		if id := n.leaderServer(); id != "" && id != n.ident.ServerID() {
			return
		}
		if !pause(ctx, 2*time.Millisecond) {
			return
		}
	}
}

// removeAsLeader removes all incarnations of a node.
func (n *Node) removeAsLeader(ctx context.Context, nodeID string) error {
	rt := n.rt.Load()
	if rt == nil || rt.raft.State() != raft.Leader {
		return errNotLeader
	}
	// Removals run one after the other: each is checked against the result of the last.
	n.membership.changing.Lock()
	defer n.membership.changing.Unlock()
	if term, _ := n.leadership.get(); term == 0 {
		return errNotLeader
	}
	servers := rt.servers()
	statuses := serverStatuses(n.ident.ServerID(), servers, n.probeAll(ctx, rt, servers), rt.raft.CommitIndex())
	if ctx.Err() != nil {
		return fmt.Errorf("remove node: %w", ctx.Err())
	}
	going, err := incarnationsToRemove(statuses, nodeID)
	if err != nil {
		return err
	}
	if nodeID == n.cfg.NodeID {
		// The next leader removes this node: onLeader tries again.
		if err := n.transferAsLeader(ctx, ""); err != nil {
			return err
		}
		return errNotLeader
	}
	why := "an operator removed it"
	if n.cfg.isAutoscaled(nodeID) {
		why = "the autoscaled node stopped, or " + why
	}
	for _, id := range going {
		n.log.Info("removing a node on request", "server_id", id, "why", why)
		if err := n.membership.apply(rt, placement.Remove, raft.Server{ID: raft.ServerID(id)}); err != nil {
			return err
		}
		n.membership.record(ctx, rt, why)
	}
	return nil
}

// incarnationsToRemove returns the incarnations of a node in the order of their removal,
// or why they cannot be removed.
func incarnationsToRemove(servers []placement.Server, nodeID string) ([]string, error) {
	var going []string
	voter := false
	for _, s := range servers {
		switch {
		case nodeOf(s.ServerID) != nodeID:
			continue
		case s.Alive:
			going = append(going, s.ServerID)
		default:
			going = append([]string{s.ServerID}, going...) // dead ones first: that never costs the majority
		}
		voter = voter || s.Voter
	}
	voters, alive := placement.VotersWithout(servers, going...)
	switch {
	case len(going) == 0:
		return nil, fsm.Refusal(fsm.CodeNodeNotFound, "no node %q in the cluster", nodeID)
	case voter && voters == 0:
		return nil, fsm.Refusal(fsm.CodeWouldLoseQuorum, "node %q is the only voter", nodeID)
	case voter && !placement.QuorumWithout(servers, going...):
		return nil, fsm.Refusal(fsm.CodeWouldLoseQuorum, "without node %q only %d of %d voters are alive, which is not a quorum", nodeID, alive, voters)
	}
	return going, nil
}

// StepDown hands the leadership over, if this node leads and there is another voter.
func (n *Node) StepDown(ctx context.Context) error {
	if !n.IsLeader() {
		return nil
	}
	if rt := n.rt.Load(); rt == nil || onlyVoter(rt.servers(), n.ident.ServerID()) {
		return nil
	}
	err := n.transferAsLeader(ctx, "")
	if fsm.CodeOf(err) == fsm.CodeNotLeader {
		return nil
	}
	return err
}

// leaveTimeout bounds the message to gossip, and then the wait for open requests.
const leaveTimeout = 500 * time.Millisecond

// Leave stops the node gracefully: it hands the leadership over, tells gossip that it
// leaves, and answers the open requests of other nodes. Then Raft and the stores stop
// and Run returns, and after that Leave. The node stays a member, unless it is autoscaled.
func (n *Node) Leave(ctx context.Context) error {
	err := n.StepDown(ctx)
	if rt := n.rt.Load(); rt != nil {
		n.resign(ctx, rt)
		if gone := rt.gossip.Leave(leaveTimeout); gone != nil {
			n.log.Debug("gossip: cannot announce that this node is leaving", "error", gone)
		}
		// A node whose request ends with a closed connection cannot know whether the
		// write was applied.
		answered := make(chan struct{})
		go func() {
			defer close(answered)
			rt.grpc.GracefulStop()
		}()
		select {
		case <-answered:
		case <-time.After(leaveTimeout):
		}
	}
	n.leaveOnce.Do(func() { close(n.leaving) })
	if !n.started.Load() {
		return err
	}
	select {
	case <-n.stopped:
		return err
	case <-ctx.Done():
		return errors.Join(err, ctx.Err())
	}
}

// DrainNode makes a node hand its xDS streams to the others, within a time (0: the
// configured one), and accept none until draining is turned off or the node restarts.
// A leader also hands the leadership over.
func (n *Node) DrainNode(ctx context.Context, nodeID string, on bool, within time.Duration) error {
	if nodeID == n.cfg.NodeID {
		return n.drainSelf(ctx, on, within)
	}
	return n.callNode(nodeID, func(client clusterpb.PeerClient) (*clusterpb.Outcome, error) {
		return client.Drain(ctx, &clusterpb.DrainRequest{On: on, WithinMs: within.Milliseconds()})
	})
}

// callNode sends a request to a node, to whichever of its incarnations answers.
func (n *Node) callNode(nodeID string, what func(clusterpb.PeerClient) (*clusterpb.Outcome, error)) error {
	rt := n.rt.Load()
	if rt == nil {
		return fsm.Refusal(fsm.CodeUnavailable, "the node is not running")
	}
	err := error(fsm.Refusal(fsm.CodeNodeNotFound, "no node %q in the cluster", nodeID))
	for _, s := range rt.servers() {
		if nodeOf(string(s.ID)) != nodeID {
			continue
		}
		if err = callServer(rt, string(s.ID), what); err == nil {
			return nil
		}
	}
	return err
}

func callServer(rt *runtime, serverID string, what func(clusterpb.PeerClient) (*clusterpb.Outcome, error)) error {
	client, err := rt.peers.clientOf(serverID)
	if err != nil {
		return fsm.Refusal(fsm.CodeUnavailable, "node %q: %v", nodeOf(serverID), err)
	}
	outcome, err := what(client)
	if err != nil {
		return fsm.Refusal(fsm.CodeUnavailable, "node %q is not responding: %v", nodeOf(serverID), err)
	}
	return errorOf(outcome)
}

// drainSelf drains this node. If the leadership cannot be transferred, the node keeps
// it and drains all the same.
func (n *Node) drainSelf(ctx context.Context, on bool, within time.Duration) error {
	if n.deps.SetDraining == nil {
		return errors.New("this node does not serve xDS streams")
	}
	n.log.Info("draining", "on", on, "within", within)
	n.deps.SetDraining(on, within)
	if rt := n.rt.Load(); on && rt != nil && rt.raft.State() == raft.Leader {
		if err := n.transferAsLeader(ctx, ""); err != nil {
			n.log.Warn("this node is draining but is still the leader", "error", err)
		}
	}
	return nil
}

// willing reports whether this node may be a voter.
func (n *Node) willing() bool { return !n.cfg.NonVoter && !n.demoted.Load() }

// SetVoting makes a node give up its vote, or accept one again. This holds until the
// node restarts: then its configuration counts. The leader changes the membership
// when the other voters have a live majority.
func (n *Node) SetVoting(ctx context.Context, nodeID string, willing bool) error {
	if nodeID == n.cfg.NodeID {
		return n.setVotingSelf(willing)
	}
	return n.callNode(nodeID, func(client clusterpb.PeerClient) (*clusterpb.Outcome, error) {
		return client.Vote(ctx, &clusterpb.VoteRequest{Willing: willing})
	})
}

func (n *Node) setVotingSelf(willing bool) error {
	if willing && n.cfg.NonVoter {
		return fsm.Refusal(fsm.CodeInvalid, "node %q is configured as a non-voter", n.cfg.NodeID)
	}
	n.log.Info("changing whether this node may be a Raft voter", "willing", willing)
	n.demoted.Store(!willing)
	return nil
}
