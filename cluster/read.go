package cluster

import (
	"context"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/org/envoy-control-plane/cluster/clusterpb"
	"github.com/org/envoy-control-plane/fsm"
)

// confirmTimeout bounds one check with the voters.
const confirmTimeout = time.Second

// slowRead is how long a follower waits for the leader's answer before it watches for a new
// leader. A machine that is lost does not close its connections, so the read would wait until its
// time is over.
const slowRead = 100 * time.Millisecond

// reader confirms strong reads on the leader. One check covers all reads that arrived
// before it began; a read that arrives during a check waits for the next one.
//
// Raft's VerifyLeader is not used: it accepts answers to heartbeats that were sent before the
// check, it succeeds before the leader has committed an entry of its own term, and it needs the
// main loop, which a slow disk blocks.
type reader struct {
	n    *Node
	in   chan *strongRead
	done chan struct{} // closed when run has returned
}

type strongRead struct {
	done chan struct{}
	// Set before done is closed.
	index uint64
	err   error
}

func newReader(n *Node) *reader {
	return &reader{n: n, in: make(chan *strongRead, 1024), done: make(chan struct{})}
}

// read returns an index that includes every write acknowledged before the call.
func (r *reader) read(ctx context.Context) (uint64, error) {
	x := &strongRead{done: make(chan struct{})}
	select {
	case r.in <- x:
	case <-ctx.Done():
		return 0, errReadTimeout
	case <-r.done:
		return 0, errNotLeader
	}
	select {
	case <-x.done:
		return x.index, x.err
	case <-ctx.Done():
		return 0, errReadTimeout
	case <-r.done:
		return 0, errNotLeader
	}
}

var errReadTimeout = fsm.Refusal(fsm.CodeTimeout, "timed out waiting for a quorum to confirm the read")

func (r *reader) run(ctx context.Context) error {
	defer close(r.done)
	for {
		select {
		case <-ctx.Done():
			return nil
		case x := <-r.in:
			batch := []*strongRead{x}
			for more := true; more; {
				select {
				case x := <-r.in:
					batch = append(batch, x)
				default:
					more = false
				}
			}
			index, err := r.n.confirmLeadership(ctx)
			for _, x := range batch {
				x.index, x.err = index, err
				close(x.done)
			}
		}
	}
}

// confirmLeadership returns the applied index if a majority of the voters answers, after
// the call began, that it is still in the term of this leader. Then there is no leader of
// a later term that could have acknowledged writes.
func (n *Node) confirmLeadership(ctx context.Context) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	rt := n.rt.Load()
	if rt == nil {
		return 0, errNotLeader
	}
	term, err := n.awaitOwnTerm(ctx, rt.raft)
	if err != nil {
		return 0, err
	}
	index := n.State().Index()
	var others []string
	voters, have := 0, 0
	for _, s := range rt.servers() {
		switch {
		case s.Suffrage != raft.Voter:
		case string(s.ID) == n.ident.ServerID():
			voters, have = voters+1, have+1
		default:
			voters, others = voters+1, append(others, string(s.ID))
		}
	}
	terms := make(chan uint64, len(others))
	for _, id := range others {
		go func() { terms <- askTerm(ctx, rt.peers, id) }()
	}
	for left := len(others); have < voters/2+1; left-- {
		if left == 0 {
			return 0, errNotLeader
		}
		switch got := <-terms; {
		case got == term:
			have++
		case got > term:
			return 0, errNotLeader
		}
	}
	if rt.raft.CurrentTerm() != term {
		return 0, errNotLeader
	}
	return index, nil
}

// awaitOwnTerm waits until the node has committed an entry of the term in which it leads. Before
// that, it may not have applied all writes that its predecessor acknowledged.
func (n *Node) awaitOwnTerm(ctx context.Context, r *raft.Raft) (uint64, error) {
	for {
		committed, changed := n.leadership.get()
		switch term := r.CurrentTerm(); {
		case r.State() != raft.Leader:
			return 0, errNotLeader
		case committed == term:
			return term, nil
		}
		select {
		case <-changed:
		case <-time.After(10 * time.Millisecond):
		case <-ctx.Done():
			return 0, errReadTimeout
		}
	}
}

// askTerm returns the term of a server, 0 if it does not answer.
func askTerm(ctx context.Context, p *peers, serverID string) uint64 {
	client, err := p.clientOf(serverID)
	if err != nil {
		return 0
	}
	reply, err := client.Confirm(ctx, &clusterpb.ConfirmRequest{})
	if err != nil || reply.ServerId != serverID {
		return 0
	}
	return reply.Term
}

// ReadIndex returns an index that a majority has confirmed after the call began. A state
// at this index includes every write acknowledged before.
func (n *Node) ReadIndex(ctx context.Context) (uint64, error) {
	confirmed, err := n.confirmIndexes(ctx)
	return confirmed.GetIndex(), err
}

// confirmIndexes asks the leader, and waits for at most Config.Failover while there is none.
func (n *Node) confirmIndexes(ctx context.Context) (*clusterpb.ReadIndexReply, error) {
	began := time.Now()
	for {
		if by := n.fence.fencedBy(); by != nil {
			return nil, fencedError(by)
		}
		if n.failedAsOnlyVoter() {
			return &clusterpb.ReadIndexReply{Index: n.State().Index()}, nil
		}
		confirmed, err := n.readIndexOnce(ctx)
		if err == nil {
			return confirmed, nil
		}
		if n.waitedForLeader(began, n.cfg.Failover) || !pause(ctx, 10*time.Millisecond) {
			if code := fsm.CodeOf(err); code == fsm.CodeTimeout {
				return nil, err
			}
			return nil, fsm.Refusal(fsm.CodeNoLeader, "%s, so the read cannot be confirmed as up to date", n.whyNoLeader())
		}
	}
}

func (n *Node) readIndexOnce(ctx context.Context) (*clusterpb.ReadIndexReply, error) {
	rt := n.rt.Load()
	if rt == nil {
		return nil, errNoLeader
	}
	if rt.raft.State() == raft.Leader {
		return n.confirmAsLeader(ctx, rt)
	}
	leader := n.leaderServer()
	if leader == "" || leader == n.ident.ServerID() {
		return nil, errNoLeader
	}
	client, err := rt.peers.clientOf(leader)
	if err != nil {
		return nil, fmt.Errorf("read index: %w", err)
	}
	// If the leader hangs, the next attempt asks its successor.
	ctx, cancel := context.WithTimeout(ctx, 2*confirmTimeout)
	defer cancel()
	defer time.AfterFunc(slowRead, func() { n.awaitSuccessor(ctx, leader, cancel) }).Stop()
	reply, err := client.ReadIndex(ctx, &clusterpb.ReadIndexRequest{})
	if err != nil {
		return nil, fmt.Errorf("read index: %w", err)
	}
	return reply, errorOf(reply.Outcome)
}

func (n *Node) confirmAsLeader(ctx context.Context, rt *runtime) (*clusterpb.ReadIndexReply, error) {
	index, err := rt.reader.read(ctx)
	if err != nil {
		return nil, err
	}
	return &clusterpb.ReadIndexReply{Index: index, AccessIndex: max(n.machine.accessIndex.Load(), 1)}, nil
}

// awaitSuccessor calls abandon as soon as another node leads. A read, unlike a write, can
// be repeated at any time.
func (n *Node) awaitSuccessor(ctx context.Context, leader string, abandon func()) {
	for pause(ctx, 20*time.Millisecond) {
		if now := n.leaderServer(); now != "" && now != leader {
			abandon()
			return
		}
	}
}
