package transport

import (
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// busyAfter is how long a heartbeat waits for Raft's main loop before the transport
// answers it. It is well below the leader's lease.
const busyAfter = 25 * time.Millisecond

// maxRPCsInFlight of 1 turns Raft's pipelining off, because it can deadlock: the decoder
// ends after an unsuccessful answer while the next request is being passed to it. Then
// the follower gets heartbeats but no entries, and Raft cannot shut down. Without
// pipelining, entries that come during a request share the next one.
const maxRPCsInFlight = 1

// A Follower is the part of Raft that the transport needs to answer heartbeats. All
// methods are atomic reads.
type Follower interface {
	State() raft.RaftState
	CurrentTerm() uint64
	LastIndex() uint64
	AppliedIndex() uint64
	LeaderWithID() (raft.ServerAddress, raft.ServerID)
}

// Carrier sends and receives Raft's messages without checks. It is a
// raft.NetworkTransport, or its replacement in a simulation.
type Carrier interface {
	raft.Transport
	raft.WithPreVote
	raft.WithClose
	// CloseStreams closes the connections to other servers.
	CloseStreams()
}

// Raft is the raft.Transport of a server.
type Raft struct {
	Carrier
	streams      *Streams
	follower     atomic.Pointer[Follower]
	header       raft.RPCHeader
	diverged     func()
	snapshot     func() (index, term uint64)
	preVoteDelay func() time.Duration
	giveWay      func() time.Duration
	campaign     campaign
	idle         idleFollowers
	sealed       bool // pump refuses everything: Raft is about to be restarted
	fork         fork // the latest that trim has found; only pump uses it

	rpcs chan raft.RPC
	done chan struct{}
	once sync.Once
	wg   sync.WaitGroup
}

// Raft works without these interfaces too, but then without pre-votes.
var (
	_ raft.Transport   = (*Raft)(nil)
	_ raft.WithPreVote = (*Raft)(nil)
	_ raft.WithPeers   = (*Raft)(nil)
	_ raft.WithClose   = (*Raft)(nil)
)

// RaftConfig configures the transport of one server.
type RaftConfig struct {
	Streams *Streams
	ID      raft.ServerID
	Timeout time.Duration
	Log     hclog.Logger
	// Diverged is called when Raft must be restarted, see install.
	Diverged func()
	// PreVoteDelay is how long to wait before asking for pre-votes; nil: no time.
	PreVoteDelay func() time.Duration
	// GiveWay returns the time to use instead of the constant GiveWay; nil: the constant.
	GiveWay func() time.Duration
	// Carrier replaces the connections of Streams; nil: it does not.
	Carrier Carrier
	// Snapshot returns the last entry of the server's newest verified snapshot; nil: it has none.
	Snapshot func() (index, term uint64)
}

// NewRaft starts a transport; Raft closes it when it shuts down.
func NewRaft(c RaftConfig) *Raft {
	if c.Carrier == nil {
		c.Carrier = raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
			Stream: c.Streams, MaxPool: 3, MaxRPCsInFlight: maxRPCsInFlight, Timeout: c.Timeout, Logger: c.Log,
			MsgpackUseNewTimeFormat: true,
		})
	}
	if c.GiveWay == nil {
		c.GiveWay = func() time.Duration { return GiveWay }
	}
	if c.Snapshot == nil {
		c.Snapshot = func() (index, term uint64) { return 0, 0 }
	}
	t := &Raft{
		Carrier:      c.Carrier,
		diverged:     c.Diverged,
		snapshot:     c.Snapshot,
		preVoteDelay: c.PreVoteDelay,
		giveWay:      c.GiveWay,
		streams:      c.Streams,
		header: raft.RPCHeader{
			ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(c.ID), Addr: []byte(c.Streams.local),
		},
		rpcs: make(chan raft.RPC),
		done: make(chan struct{}),
	}
	t.Carrier.SetHeartbeatHandler(t.heartbeat)
	t.wg.Go(t.pump)
	return t
}

// Attach lets the transport answer heartbeats by the state of f. Before that, every
// heartbeat waits for the main loop.
func (t *Raft) Attach(f Follower) { t.follower.Store(&f) }

// Consumer implements raft.Transport.
func (t *Raft) Consumer() <-chan raft.RPC { return t.rpcs }

// SetHeartbeatHandler implements raft.Transport. It ignores Raft's handler, which runs
// beside the main loop: that race can move the term back.
func (t *Raft) SetHeartbeatHandler(func(raft.RPC)) {}

// pump checks the incoming messages and passes them to Raft.
func (t *Raft) pump() {
	in := t.Carrier.Consumer()
	for {
		select {
		case rpc := <-in:
			err := t.check(rpc.Command)
			if t.sealed {
				err = errSealed
			}
			if err != nil {
				t.wg.Go(func() { refuse(rpc, err) })
				continue
			}
			if req, ok := rpc.Command.(*raft.AppendEntriesRequest); ok {
				rpc.Command = t.trim(req)
			}
			switch req := rpc.Command.(type) {
			case *raft.InstallSnapshotRequest:
				t.receiveSnapshot(rpc, req)
			case *raft.RequestPreVoteRequest:
				t.answerPreVote(rpc, req)
			default:
				select {
				case t.rpcs <- rpc:
				case <-t.done:
					return
				}
			}
		case <-t.done:
			return
		}
	}
}

// refuse answers with an error, after reading the bytes that follow a snapshot.
func refuse(rpc raft.RPC, err error) {
	if rpc.Reader != nil {
		_, _ = io.Copy(io.Discard, rpc.Reader) // the answer is an error anyway
	}
	rpc.Respond(nil, err)
}

// heartbeat passes a heartbeat to the main loop. If that is busy and the heartbeat
// changes nothing, the transport answers it. So the leader keeps its lease while a
// follower's disk is slow. The main loop resets the follower's own timer when it is free
// again.
func (t *Raft) heartbeat(rpc raft.RPC) {
	req, ok := rpc.Command.(*raft.AppendEntriesRequest)
	if !ok {
		rpc.Respond(nil, errMalformed)
		return
	}
	if err := t.check(req); err != nil {
		rpc.Respond(nil, err)
		return
	}
	for {
		timer := time.NewTimer(busyAfter)
		select {
		case t.rpcs <- rpc:
			timer.Stop()
			return
		case <-t.done:
			timer.Stop()
			return
		case <-timer.C:
		}
		if last, ok := t.unchanged(req); ok {
			rpc.Respond(&raft.AppendEntriesResponse{
				RPCHeader: t.header, Term: req.Term, LastLog: last, Success: true,
			}, nil)
			return
		}
	}
}

// unchanged reports whether Raft follows the sender in the heartbeat's term. It reads the
// term last, so that the answer was true at a moment after the heartbeat arrived. No
// answer promises more.
func (t *Raft) unchanged(req *raft.AppendEntriesRequest) (lastLog uint64, ok bool) {
	p := t.follower.Load()
	if p == nil {
		return 0, false
	}
	f := *p
	addr, id := f.LeaderWithID()
	if f.State() != raft.Follower || string(id) != string(req.ID) || string(addr) != string(req.Addr) {
		return 0, false
	}
	return f.LastIndex(), f.CurrentTerm() == req.Term
}

// Unfollow makes the server a follower without a leader, and reports whether it did: a server that is
// past the given term ignores it. Raft has no method for this, but takes its leader from each
// heartbeat, so Unfollow passes it one that names none. That also counts as Raft's last contact.
// The next real heartbeat restores the leader.
func (t *Raft) Unfollow(term uint64) bool {
	r, _ := t.ask(raft.RPC{Command: &raft.AppendEntriesRequest{
		RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}, Term: term,
	}})
	response, ok := r.Response.(*raft.AppendEntriesResponse)
	return ok && response.Success
}

// Campaign starts an election at once. Only for a server that knows that there is no
// leader: the only voter of a cluster, the server that has just bootstrapped it, and one that
// has won a pre-vote.
func (t *Raft) Campaign() {
	f := t.follower.Load()
	if f == nil || (*f).State() != raft.Follower {
		return
	}
	if _, leader := (*f).LeaderWithID(); leader != "" {
		return
	}
	t.ask(raft.RPC{Command: &raft.TimeoutNowRequest{RPCHeader: t.header}})
}

// Connect implements raft.WithPeers. Connections are opened when needed.
func (t *Raft) Connect(raft.ServerAddress, raft.Transport) {}

// Disconnect implements raft.WithPeers.
func (t *Raft) Disconnect(raft.ServerAddress) { t.DisconnectAll() }

// DisconnectAll implements raft.WithPeers.
func (t *Raft) DisconnectAll() { t.Carrier.CloseStreams() }

// Close implements raft.WithClose.
func (t *Raft) Close() error {
	t.once.Do(func() { close(t.done) })
	err := t.Carrier.Close()
	t.Carrier.CloseStreams()
	t.wg.Wait()
	return err
}
