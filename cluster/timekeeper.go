package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/cluster/clusterpb"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

const (
	// clockCheckInterval is how often a leader without writes checks the time.
	clockCheckInterval = 5 * time.Second
	// minClockCheckGap limits the additional checks that refused writes ask for.
	minClockCheckGap = 100 * time.Millisecond
)

// timekeeper keeps a wrong clock from stamping the log, and repairs the log time if one has done so.
// Timers and expiries in the state are measured in log time, which a single stamp from the future
// would stop until that date.
type timekeeper struct {
	n        *Node
	readings clockReadings
	// wake requests a check.
	wake chan struct{}
	// lastStamp is this node's own clock when it last stamped an entry.
	lastStamp atomic.Pointer[clockReading]
	// checkedTerm is the last term in which this node, as the leader, has asked all servers for the time.
	checkedTerm atomic.Uint64
	// refusing is set while the last check has left writes impossible. If a hand-over has failed, writes
	// then get the reason instead of waiting for another leader.
	refusing atomic.Bool
}

func newTimekeeper(n *Node) *timekeeper { return &timekeeper{n: n, wake: make(chan struct{}, 1)} }

func (k *timekeeper) run(ctx context.Context) error {
	rt := k.n.rt.Load()
	if rt == nil {
		return nil // the node has stopped already
	}
	for {
		if k.needsCheck(rt) {
			k.check(ctx, rt)
			pause(ctx, minClockCheckGap)
		} else {
			k.refusing.Store(false)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-k.wake:
		case <-time.After(clockCheckInterval):
		}
	}
}

func (k *timekeeper) requestCheck() {
	select {
	case k.wake <- struct{}{}:
	default:
	}
}

// observe records the clock in a server's response to a probe. Followers probe the other voters too
// (see watchReach), so a new leader can judge its own clock without waiting for a round trip.
func (k *timekeeper) observe(info *clusterpb.NodeInfo) {
	if info.GetClock() != 0 {
		k.readings.record(info.ServerId, info.Clock)
	}
}

// awaitReadings lets a new leader wait until it can judge its clock. Normally it can immediately, but
// not if it was elected right after its start.
func (k *timekeeper) awaitReadings(ctx context.Context, rt *runtime) {
	for k.lacksReadings(rt) && k.n.IsLeader() && pause(ctx, time.Millisecond) {
		k.requestCheck()
	}
}

// needsCheck reports whether this node leads, and may not stamp entries.
func (k *timekeeper) needsCheck(rt *runtime) bool {
	return k.n.IsLeader() && (k.lacksReadings(rt) || k.judge(k.n.deps.now()).action != timeOK)
}

// check corrects the time if that is necessary. It first reads all clocks again, because one may have
// been corrected since its last reading.
func (k *timekeeper) check(ctx context.Context, rt *runtime) {
	term := rt.raft.CurrentTerm()
	servers := rt.servers()
	if k.lacksReadings(rt) {
		for _, s := range servers {
			rt.peers.endBackoff(string(s.ID)) // the connection may be in backoff since the other node's start
		}
	}
	infos := k.n.probeAll(ctx, rt, servers)
	k.checkedTerm.Store(term)

	verdict := k.judge(k.n.deps.now())
	err := k.correct(ctx, rt, verdict, infos)
	if wasRefusing := k.refusing.Swap(err != nil); err != nil && !wasRefusing {
		k.n.log.Error("refusing writes because of the time", "reason", k.explain(verdict), "error", err)
	}
}

// lacksReadings reports whether the leader knows no other clock, and has not asked for one yet.
func (k *timekeeper) lacksReadings(rt *runtime) bool {
	return k.checkedTerm.Load() != rt.raft.CurrentTerm() &&
		len(k.readings.recent(k.n.deps.now())) == 0 &&
		len(rt.servers()) > 1
}

// clocks returns this node's clock, followed by the recent readings of the others.
func (k *timekeeper) clocks(now time.Time) []serverClock {
	return append([]serverClock{{serverID: k.n.ident.ServerID()}}, k.readings.recent(now)...)
}

// decidingClocks leaves the non-voters out of clocks if enough voters remain to outvote one of them.
// Many non-voters may share a wrong clock, and none of them could take over.
func (k *timekeeper) decidingClocks(now time.Time) []serverClock {
	const enoughVoters = 3
	all := k.clocks(now)
	rt := k.n.rt.Load()
	if rt == nil || len(all) <= enoughVoters {
		return all
	}
	deciding := append(voterIDs(rt.servers()), k.n.ident.ServerID())
	voters := slices.DeleteFunc(slices.Clone(all), func(c serverClock) bool { return !slices.Contains(deciding, c.serverID) })
	if len(voters) < enoughVoters {
		return all
	}
	return voters
}

// isCredible reports whether a server's clock would let it lead. An unknown clock would.
func (k *timekeeper) isCredible(serverID string) bool {
	now := k.n.deps.now()
	reference := k.judge(now).reference
	return !slices.ContainsFunc(k.clocks(now), func(c serverClock) bool {
		return c.serverID == serverID && !c.agrees(reference, k.n.cfg.MaxSkew)
	})
}

func (k *timekeeper) judge(now time.Time) timeVerdict {
	tolerance := k.n.cfg.MaxSkew
	last := k.lastStamp.Load()
	st := k.n.State()
	return timeEvidence{
		clocks:    k.decidingClocks(now),
		logAhead:  time.Unix(0, st.Stamp()).Sub(now),
		steady:    last != nil && last.offset(now).Abs() <= tolerance,
		canRewind: st.FeatureLevel() >= fsm.LevelTime,
		tolerance: tolerance,
	}.judge()
}

// correct carries out a verdict. It returns an error if writes remain impossible.
func (k *timekeeper) correct(ctx context.Context, rt *runtime, v timeVerdict, infos map[string]*clusterpb.NodeInfo) error {
	switch v.action {
	case timeOK:
		return nil
	case timeHandOver:
		return k.handOver(ctx, rt, v, infos)
	case timeRewind:
		return k.rewind(ctx, rt, v)
	case timeAskOperator:
	}
	return errors.New("the log time cannot be rewound automatically")
}

// handOver transfers the leadership to a voter whose clock agrees with the reference.
func (k *timekeeper) handOver(ctx context.Context, rt *runtime, v timeVerdict, infos map[string]*clusterpb.NodeInfo) error {
	credible := func(info *clusterpb.NodeInfo) bool { return k.isCredible(info.ServerId) }
	staying := func(info *clusterpb.NodeInfo) bool { return credible(info) && info.Voter && !info.Draining }
	successor := cmp.Or(successorOf(rt.servers(), infos, staying), successorOf(rt.servers(), infos, credible))
	if successor == "" {
		return errors.New("no voter with a credible clock can take over")
	}
	k.n.log.Warn("transferring leadership, because this node's clock differs from the others",
		"to", nodeOf(successor), "ahead_by", (-v.reference.offset).Round(time.Second).String())
	return k.n.transferAsLeader(ctx, nodeOf(successor))
}

// rewind sets the log time back to this node's clock.
func (k *timekeeper) rewind(ctx context.Context, rt *runtime, v timeVerdict) error {
	body, err := proto.Marshal(&fsmpb.Command{By: "cluster", Op: &fsmpb.Command_RewindTime{RewindTime: &fsmpb.RewindTime{}}})
	if err != nil {
		return fmt.Errorf("encode command: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, recordTimeout)
	defer cancel()
	result, err := rt.proposer.submit(ctx, body)
	if err != nil {
		return err
	}
	if err := fsm.ResultError(result); err != nil {
		return err
	}
	k.n.log.Warn("rewound the log time, which a wrong clock had moved into the future", "by", v.logAhead.Round(time.Second).String())
	return nil
}

// stamp returns the timestamp for an entry, and the proposals that may go into it. It fails the other
// proposals.
func (k *timekeeper) stamp(rt *runtime, batch []*proposal) (stamp int64, accepted []*proposal) {
	if k.lacksReadings(rt) {
		k.requestCheck()
		answerAll(batch, errNotLeader)
		return 0, nil
	}
	now := k.n.deps.now()
	verdict := k.judge(now)
	if verdict.action == timeOK {
		k.lastStamp.Store(&clockReading{wall: now.UnixNano(), taken: time.Now()})
		return now.UnixNano(), batch
	}

	k.requestCheck()
	handOverFailed := verdict.action == timeHandOver && k.refusing.Load()
	refusal := errNotLeader // the caller retries, as during an election
	if verdict.action == timeAskOperator || handOverFailed {
		refusal = fsm.Refusal(fsm.CodeUnavailable, "%s; nothing was written", k.explain(verdict))
	}
	for _, x := range batch {
		if verdict.action != timeHandOver && repairsTime(x.body) {
			accepted = append(accepted, x)
		} else {
			x.done <- outcome{err: refusal}
		}
	}
	return now.UnixNano(), accepted
}

// repairsTime reports whether an encoded command must pass while the log time is in the future: the
// rewind, and the feature level that it needs.
func repairsTime(body []byte) bool {
	var c fsmpb.Command
	if err := proto.Unmarshal(body, &c); err != nil {
		return false
	}
	return c.GetRewindTime() != nil || c.GetRaiseLevel() != nil
}

// problem returns why this node, as the leader, refuses writes because of the time, or "".
func (k *timekeeper) problem() string {
	if !k.n.IsLeader() {
		return ""
	}
	return k.explain(k.judge(k.n.deps.now()))
}

// explain returns the cause of a verdict and its remedy, or "" if there is nothing to do.
func (k *timekeeper) explain(v timeVerdict) string {
	leader := k.n.cfg.NodeID
	switch v.action {
	case timeOK:
		return ""
	case timeHandOver:
		return fmt.Sprintf("the clock of the leader, %s, is %s the clock of %s: correct the wrong one, for example with \"chronyc makestep\"",
			leader, aheadOrBehind(-v.reference.offset), nodeOf(v.reference.serverID))
	case timeRewind, timeAskOperator:
	}
	return fmt.Sprintf("the clock of the leader, %s, shows %s, which is %s the timestamp of the last change: "+
		"if that clock is wrong, correct it; otherwise %s",
		leader, k.n.deps.now().UTC().Format(time.RFC3339), aheadOrBehind(-v.logAhead), k.rewindAdvice())
}

// rewindAdvice names the commands that rewind the log time.
func (k *timekeeper) rewindAdvice() string {
	if k.n.State().FeatureLevel() < fsm.LevelTime {
		return `upgrade all nodes, and then run "ecpctl cluster rewind-time"`
	}
	return `run "ecpctl cluster rewind-time"`
}

// aheadOrBehind words an offset, such as "2h0m0s ahead of".
func aheadOrBehind(offset time.Duration) string {
	if offset < 0 {
		return offset.Abs().Round(time.Second).String() + " behind"
	}
	return offset.Round(time.Second).String() + " ahead of"
}
