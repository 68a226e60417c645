package cluster

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/cluster/transport"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/revision"
)

// leadership is the term in which this node leads. It begins when an entry of that
// term is committed and applied here.
type leadership struct {
	mu      sync.Mutex
	term    uint64 // 0: not leading
	changed chan struct{}
}

func newLeadership() *leadership { return &leadership{changed: make(chan struct{})} }

func (l *leadership) set(term uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.term == term {
		return
	}
	l.term = term
	close(l.changed)
	l.changed = make(chan struct{})
}

// get returns the term and a channel that is closed when the term changes.
func (l *leadership) get() (term uint64, changed <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.term, l.changed
}

// Leadership returns the term in which this node leads, 0 if it does not, and a
// channel that is closed when that changes.
func (n *Node) Leadership() (term uint64, changed <-chan struct{}) { return n.leadership.get() }

// WhileLeading calls do each time the node becomes leader, with a context that ends
// when it loses the leadership. It returns when ctx ends, or when do fails while the
// node leads.
func (n *Node) WhileLeading(ctx context.Context, do func(ctx context.Context, term uint64) error) error {
	for {
		term, changed := n.leadership.get()
		if term != 0 {
			leading, cancel := context.WithCancel(ctx)
			stop := make(chan struct{})
			go func() {
				defer close(stop)
				select {
				case <-changed:
					cancel()
				case <-leading.Done():
				}
			}()
			err := do(leading, term)
			lost := leading.Err() != nil
			cancel()
			<-stop
			if err != nil && !lost {
				return err
			}
		}
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		}
	}
}

// watchLeadership follows Raft's notifications.
func (n *Node) watchLeadership(ctx context.Context) error {
	rt := n.rt.Load()
	if rt == nil {
		return nil // the node has stopped already
	}
	stopLeading := func() {}
	for {
		select {
		case <-ctx.Done():
			stopLeading()
			n.leadership.set(0)
			return nil
		case leads := <-rt.raft.LeaderCh():
			stopLeading()
			n.leadership.set(0)
			if leads {
				stopLeading = background(ctx, func(ctx context.Context) { n.establishLeadership(ctx, rt) })
			} else {
				n.log.Info("no longer leader")
			}
		}
	}
}

// background runs do until the returned function is called, which waits for it.
func background(ctx context.Context, do func(context.Context)) (end func()) {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() { do(ctx) })
	return func() {
		cancel()
		wg.Wait()
	}
}

// stuckAfter is how long Raft may refuse a new leader's first entry because of a
// transfer, beyond the election timeout after which Raft ends a transfer.
const stuckAfter = 2500 * time.Millisecond

// establishLeadership commits an entry of the new term, then gives a new cluster its
// identity. Raft 1.8.0 may believe that a transfer of an earlier term, to a follower
// that hung, is still in progress. It then refuses everything while it leads, so it
// is restarted.
func (n *Node) establishLeadership(ctx context.Context, rt *runtime) {
	r, began := rt.raft, time.Now()
	for ctx.Err() == nil {
		term := r.CurrentTerm()
		done := make(chan error, 1)
		go func() { done <- r.Barrier(time.Second).Error() }()
		select {
		case <-ctx.Done():
			return
		case err := <-done:
			if err == nil && r.CurrentTerm() == term && r.State() == raft.Leader {
				n.log.Info("leader", "term", term)
				n.leadership.set(term)
				n.timekeeper.awaitReadings(ctx, rt)
				n.initCluster(ctx, rt)
				rt.proposer.queueBudget(ctx, n.State().FeatureLevel())
				n.membership.recordIfIdle(ctx, rt)
				return
			}
			if errors.Is(err, raft.ErrLeadershipTransferInProgress) && time.Since(began) > n.cfg.Election+stuckAfter {
				n.fail(errStuck)
				return
			}
		}
		select {
		case <-ctx.Done():
		case <-time.After(20 * time.Millisecond):
		}
	}
}

// initCluster proposes the identity of a new cluster, with the backup that the cluster begins
// with, if any. They are one command, so nobody sees the cluster without its content, or writes
// before it is there.
func (n *Node) initCluster(ctx context.Context, rt *runtime) {
	for ctx.Err() == nil && n.State().Identity().GetClusterId() == "" {
		init := &fsmpb.InitCluster{Identity: &fsmpb.Identity{ClusterId: n.ident.ClusterID(), Epoch: randomID(8)}, FeatureLevel: n.initialLevel()}
		if seed, err := parseChecksum(n.ident.get().Seed); err == nil {
			backup := n.findBackup(ctx, seed)
			if backup == nil {
				return
			}
			init.SeedSha256 = seed[:]
			init.ServeComplete = revision.FleetsBakingAccessRules(backup)
			if init.FeatureLevel < fsm.LevelRestores {
				for _, f := range init.ServeComplete {
					n.log.Warn(`a restored fleet lacks its newest access rules until you run "ecpctl rollout resume"`,
						"tenant", f.GetTenant(), "fleet", f.GetName(), "feature_level", init.FeatureLevel)
				}
			}
		}
		body, err := proto.Marshal(&fsmpb.Command{By: "cluster", Op: &fsmpb.Command_InitCluster{InitCluster: init}})
		if err == nil {
			var r *fsmpb.Result
			if r, err = rt.proposer.submitInit(ctx, body, init.FeatureLevel); err == nil {
				err = fsm.ResultError(r)
			}
		}
		if err != nil {
			n.log.Warn("cannot write the cluster identity, retrying", "error", err)
			select {
			case <-ctx.Done():
			case <-time.After(100 * time.Millisecond):
			}
		}
	}
}

// watchLeader makes Raft notice the loss of the leader as soon as the heartbeat
// timeout has passed. Raft itself checks with a timer of one to two timeouts, and starts it again
// if it was too early: that takes up to three timeouts.
//
// This, preVoteDelay and transport.Raft.RequestPreVote keep the next write after the loss of a
// leader below a second with the default timers. Without any one of them, some elections take
// longer. None of them can elect a leader: Raft still checks, asks and counts.
func (n *Node) watchLeader(ctx context.Context) error {
	rt := n.rt.Load()
	if rt == nil {
		return nil // the node has stopped already
	}
	due := n.leaderDeadline(rt)
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(time.Until(due)):
		}
		now := time.Now()
		switch at := n.leaderDeadline(rt); {
		case at.After(now):
			due = at
		case now.Sub(due) > transport.GiveWay:
			// This process was suspended: messages of the leader may wait to be read.
			due = now.Add(transport.GiveWay)
		default:
			if err := rt.checkLeaderNow(); err != nil {
				n.log.Warn("the leader's heartbeat is overdue, but this node cannot make Raft check for a leader failure immediately", "error", err)
			}
			due = now.Add(n.cfg.Heartbeat)
		}
	}
}

// leaderDeadline is when a silent leader counts as lost. Without a leader to watch
// it is the time of the next check.
func (n *Node) leaderDeadline(rt *runtime) time.Time {
	_, leader := rt.raft.LeaderWithID()
	last := rt.raft.LastContact()
	if leader == "" || last.IsZero() || rt.raft.State() != raft.Follower {
		return time.Now().Add(n.cfg.Heartbeat)
	}
	n.lastLeader.Store(&leader)
	return last.Add(n.cfg.Heartbeat)
}

// checkLeaderNow makes Raft check at once whether the leader has been silent for too
// long. Raft does so when its heartbeat timeout is reduced.
func (rt *runtime) checkLeaderNow() error {
	c := rt.raft.ReloadableConfig()
	timeout := c.HeartbeatTimeout
	c.HeartbeatTimeout--
	err := rt.raft.ReloadConfig(c)
	c.HeartbeatTimeout = timeout
	return errors.Join(err, rt.raft.ReloadConfig(c))
}

// preVoteDelay is how long this node waits before it asks for pre-votes. One
// heartbeatGap lets all others notice the loss of the leader, because a server with a
// leader refuses pre-votes.
// Then the voters ask one after the other, in the order of their ids: the first one
// has won before the second one asks, unless its log is behind.
func (n *Node) preVoteDelay() time.Duration {
	rt, lost := n.rt.Load(), n.lastLeader.Load()
	if rt == nil || lost == nil {
		return 0
	}
	earlier := 0
	for _, s := range rt.servers() {
		if s.Suffrage == raft.Voter && s.ID != *lost && string(s.ID) < n.ident.ServerID() {
			earlier++
		}
	}
	// Raft abandons a pre-vote after the election timeout, so the last voter's turn must come earlier.
	scaled := min(time.Duration(earlier)*n.giveWay(), n.cfg.Election/3)
	return n.heartbeatGap() + max(time.Duration(earlier)*transport.GiveWay, scaled)
}
