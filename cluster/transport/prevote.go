package transport

import (
	"bytes"
	"cmp"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// GiveWay is how long a server does not compete with another candidate: after its own
// request for pre-votes, and after it has promised its vote. It suits a local network; see
// RaftConfig.GiveWay for distant servers.
const GiveWay = 50 * time.Millisecond

// campaign is this server's last request for pre-votes, and its last promise to another
// one.
type campaign struct {
	mu              sync.Mutex
	mine            *raft.RequestPreVoteRequest
	asked, promised time.Time
}

// wait is how long the election of another candidate may still take.
func (c *campaign) wait(giveWay time.Duration) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return time.Until(c.promised.Add(giveWay))
}

func (c *campaign) begin(mine *raft.RequestPreVoteRequest) time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mine, c.asked = mine, time.Now()
	return c.asked
}

func (c *campaign) promise() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.promised = time.Now()
}

// over reports whether this server has promised its vote since then.
func (c *campaign) over(since time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return !c.promised.Before(since)
}

// beats reports whether this server asks for pre-votes as well, and takes precedence.
func (c *campaign) beats(other *raft.RequestPreVoteRequest, giveWay time.Duration) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mine != nil && time.Since(c.asked) < giveWay && cmp.Or(
		cmp.Compare(c.mine.LastLogTerm, other.LastLogTerm),
		cmp.Compare(c.mine.LastLogIndex, other.LastLogIndex),
		bytes.Compare(other.ID, c.mine.ID)) > 0
}

// RequestPreVote implements raft.WithPreVote. Candidates that ask at the same time split
// the votes, and then wait for an election timeout. So each one waits for its
// PreVoteDelay, and after a promise for the other candidate's election. If two candidates
// ask each other at the same time, the one with the newer log, or with the lower id,
// takes precedence: it refuses the other, which treats an answer to its own request as a
// refusal.
func (t *Raft) RequestPreVote(
	id raft.ServerID, to raft.ServerAddress, req *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse,
) error {
	wait := time.Duration(0)
	if t.preVoteDelay != nil {
		wait = t.preVoteDelay()
	}
	for wait > 0 {
		select {
		case <-time.After(wait):
		case <-t.done:
			return raft.ErrTransportShutdown
		}
		wait = t.campaign.wait(t.giveWay())
	}
	asked := t.campaign.begin(req)
	err := t.Carrier.RequestPreVote(id, to, req, resp)
	if t.campaign.over(asked) {
		resp.Granted = false
	}
	return err
}

// answerPreVote passes another candidate's request to Raft, unless this server takes
// precedence.
func (t *Raft) answerPreVote(rpc raft.RPC, req *raft.RequestPreVoteRequest) {
	if f := t.follower.Load(); f != nil && t.campaign.beats(req, t.giveWay()) {
		rpc.Respond(&raft.RequestPreVoteResponse{RPCHeader: t.header, Term: (*f).CurrentTerm()}, nil)
		return
	}
	t.forgetLeader()
	r, ok := t.ask(rpc)
	if !ok {
		return
	}
	if resp, ok := r.Response.(*raft.RequestPreVoteResponse); ok && resp.Granted {
		t.campaign.promise()
	}
	rpc.RespChan <- r
}

// forgetLeader makes a candidate forget its leader. After a leadership transfer, Raft
// 1.8.0 may stay a candidate although another server leads, and remember that leader. If
// that one dies at once, the candidate would refuse every pre-vote for ever. Only another
// TimeoutNow makes Raft forget it.
func (t *Raft) forgetLeader() {
	f := t.follower.Load()
	if f == nil {
		return
	}
	if _, leader := (*f).LeaderWithID(); leader != "" && (*f).State() == raft.Candidate {
		t.ask(raft.RPC{Command: &raft.TimeoutNowRequest{RPCHeader: t.header}})
	}
}

// ask passes a request to Raft and waits for the answer; Raft gets no other request
// meanwhile. ok is false if the transport is closed.
func (t *Raft) ask(rpc raft.RPC) (r raft.RPCResponse, ok bool) {
	answer := make(chan raft.RPCResponse, 1)
	rpc.RespChan = answer
	select {
	case t.rpcs <- rpc:
	case <-t.done:
		return r, false
	}
	select {
	case r = <-answer:
		return r, true
	case <-t.done:
		return r, false
	}
}
