package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/cluster/clusterpb"
	"github.com/org/envoy-control-plane/cluster/internal/placement"
	"github.com/org/envoy-control-plane/cluster/transport"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// membership changes the Raft configuration while this node is the leader.
type membership struct {
	n *Node
	// changing is held during a change. Changes happen one at a time, and each is recorded in the
	// log before the next one begins.
	changing chanMutex
	// resigned keeps a stopping node from joining again.
	resigned atomic.Bool
	// blockedHandOver is the last attempt of handOverIfBlocked. Only run uses it.
	blockedHandOver time.Time
	// rounds holds the latest round that run has not taken. Only watchServers sends.
	rounds chan probeRound

	// Results of the leader's most recent probes:

	// seen holds the status of each server in the configuration; nil before the first probe.
	seen atomic.Pointer[[]placement.Server]
	// latest is the last round. It may be from an earlier term.
	latest atomic.Pointer[probeRound]
	// next is the next planned step.
	next atomic.Pointer[placement.Step]
	// full is set while the disks of a majority of the voters are full.
	full atomic.Bool
}

const (
	// changeTimeout is the timeout of one Raft configuration change.
	changeTimeout = 5 * time.Second
	// recordTimeout is the timeout for recording a change in the log.
	recordTimeout = 2 * time.Second
	// maxServers is the number of nodes in a cluster. Further nodes cannot join, and log the
	// reason.
	maxServers = 64
)

func newMembership(n *Node) *membership {
	return &membership{n: n, changing: newChanMutex(), rounds: make(chan probeRound, 1)}
}

// probeRound is the result of the leader's probe of all servers.
type probeRound struct {
	term     uint64
	servers  []raft.Server
	infos    map[string]*clusterpb.NodeInfo
	statuses []placement.Server
	due      placement.Step
	// transferring are the servers that missed the probe, but are receiving a slow transfer.
	transferring []string
	// fitSince says since when each voter that could take over has been fit to lead.
	fitSince map[string]time.Time
}

// watchServers probes the servers while this node leads. It never waits for a commit or for
// m.changing, because the leader must notice a dead node even when nothing commits without it.
func (m *membership) watchServers(ctx context.Context) error {
	seen := &livenessTracker{replaceAfter: m.n.cfg.ReplaceAfter, forgetAfter: m.n.cfg.ForgetAfter}
	tick := time.NewTicker(m.n.cfg.Membership)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
		rt := m.n.rt.Load()
		term, _ := m.n.leadership.get()
		if rt == nil || term == 0 {
			m.seen.Store(nil)
			continue
		}
		round := m.probeServers(ctx, rt, seen, term)
		select {
		case <-m.rounds: // run was busy, and must not act on an outdated round
		default:
		}
		m.rounds <- round
	}
}

// probeServers probes the servers, publishes their status and plans the next change.
func (m *membership) probeServers(ctx context.Context, rt *runtime, seen *livenessTracker, term uint64) probeRound {
	commit := rt.raft.CommitIndex()
	servers := rt.servers()
	infos := m.n.probeAll(ctx, rt, servers)
	m.n.condition.observe(servers, infos)
	statuses := seen.observe(term, time.Now(), serverStatuses(m.n.ident.ServerID(), servers, infos, commit))
	transferring := seen.excuseTransfers(rt.streams, infos)
	m.markScaledDown(statuses, seen)
	for i, s := range statuses {
		statuses[i].Region = regionOf(m.n.State(), s.ServerID, infos[s.ServerID])
	}
	m.seen.Store(&statuses)
	due := placement.Plan(statuses)
	m.next.Store(&due)
	round := probeRound{term: term, servers: servers, infos: infos, statuses: statuses, due: due, transferring: transferring}
	round.fitSince = m.fitSince(&round, m.latest.Load(), time.Now())
	m.latest.Store(&round)
	return round
}

// run does the work that can wait for a commit.
func (m *membership) run(ctx context.Context) error {
	tick := time.NewTicker(m.n.cfg.Membership)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case round := <-m.rounds:
			m.reconcile(ctx, round)
		case <-tick.C:
			m.maintain(ctx)
		}
	}
}

// maintain does the periodic work that needs no probe.
func (m *membership) maintain(ctx context.Context) {
	rt := m.n.rt.Load()
	if rt == nil {
		return
	}
	m.closeOldConnections(rt)
	if term, _ := m.n.leadership.get(); term == 0 {
		m.full.Store(false)
		return
	}
	m.recordIfIdle(ctx, rt)
	m.n.persistCommitIndex(rt)
}

// closeOldConnections closes the connections to removed servers. A node without a leader keeps
// them, because it needs them to find out whether it has been removed itself.
func (m *membership) closeOldConnections(rt *runtime) {
	keep := map[string]bool{}
	for _, s := range rt.servers() {
		keep[string(s.ID)] = true
	}
	if len(keep) > 0 && m.n.bootstrap.waitsFor.Load() == nil && m.n.leaderServer() != "" {
		rt.peers.closeOthers(keep)
	}
}

// reconcile acts on a round of probes: it transfers the leadership if another node should lead, and
// applies the planned change, if any.
func (m *membership) reconcile(ctx context.Context, round probeRound) {
	rt := m.n.rt.Load()
	term, _ := m.n.leadership.get()
	if rt == nil || term != round.term {
		return
	}
	servers := round.servers
	due := round.due
	m.n.watchDiskSpace(ctx, rt, servers, round.infos)
	m.handOverIfBlocked(ctx, servers, round.infos)
	if due.Change == placement.Nothing {
		return
	}
	if due.Change == placement.Demote && due.ServerID == m.n.ident.ServerID() {
		m.n.log.Info("transferring leadership so that this node can be demoted", "why", due.Why)
		if err := m.n.transferAsLeader(ctx, ""); err != nil {
			m.n.log.Warn("cannot change the membership", "error", err)
		}
		return
	}
	m.changing.Lock()
	defer m.changing.Unlock()
	if now, _ := m.n.leadership.get(); now != term || !slices.Equal(servers, rt.servers()) {
		return
	}
	m.n.log.Info("changing the membership", "change", due.Change, "server_id", due.ServerID, "why", due.Why)
	at := slices.IndexFunc(servers, func(s raft.Server) bool { return string(s.ID) == due.ServerID })
	if err := m.apply(rt, due.Change, servers[at]); err != nil {
		m.n.log.Warn("cannot change the membership", "server_id", due.ServerID, "error", err)
		return
	}
	m.record(ctx, rt, due.Why)
}

// apply commits one change; m.changing is held.
func (m *membership) apply(rt *runtime, c placement.Change, s raft.Server) error {
	var f raft.IndexFuture
	switch c {
	case placement.Promote:
		f = rt.raft.AddVoter(s.ID, s.Address, 0, changeTimeout)
	case placement.Demote:
		f = rt.raft.DemoteVoter(s.ID, 0, changeTimeout)
	case placement.Remove:
		f = rt.raft.RemoveServer(s.ID, 0, changeTimeout)
	case placement.Nothing:
		return nil
	}
	err := rt.awaitChange(f)
	if err == nil {
		m.n.metrics.changes.WithLabelValues(c.String()).Inc()
	}
	return err
}

func (rt *runtime) awaitChange(f raft.IndexFuture) error {
	err := rt.await(f)
	switch {
	case err == nil:
		return nil
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrLeadershipTransferInProgress), errors.Is(err, raft.ErrEnqueueTimeout):
		return errNotLeader
	}
	return fmt.Errorf("%w: %w", errUnknown, err)
}

// committed returns the configuration if it is known to be committed, which is the case when this
// node is the leader and no change is in progress.
func (m *membership) committed(rt *runtime) (servers []raft.Server, term uint64, ok bool) {
	if !m.changing.TryLock() {
		return nil, 0, false
	}
	defer m.changing.Unlock()
	term, _ = m.n.leadership.get()
	servers = rt.servers()
	return servers, term, term != 0 && rt.raft.State() == raft.Leader && rt.raft.CurrentTerm() == term
}

// add adds a server as a non-voter, on this node or through the leader.
func (m *membership) add(ctx context.Context, req *clusterpb.JoinRequest) error {
	rt := m.n.rt.Load()
	if rt == nil {
		return errNoLeader
	}
	if rt.raft.State() != raft.Leader {
		leader := m.n.leaderServer()
		if req.Forwarded || leader == "" {
			return errNoLeader
		}
		client, err := rt.peers.clientOf(leader)
		if err != nil {
			return fmt.Errorf("%w: %w", errNoLeader, err)
		}
		outcome, err := client.Join(ctx, &clusterpb.JoinRequest{
			ServerId: req.ServerId, Address: req.Address, SupportedLevel: req.SupportedLevel, Forwarded: true,
		})
		if err != nil {
			return fmt.Errorf("%w: %w", errNoLeader, err)
		}
		return errorOf(outcome)
	}
	if nodeOf(req.GetServerId()) == "" || req.GetAddress() == "" {
		return fsm.Refusal(fsm.CodeInvalid, "a request to join needs a server id and an address")
	}
	m.changing.Lock()
	defer m.changing.Unlock()
	servers := rt.servers()
	if slices.ContainsFunc(servers, func(s raft.Server) bool { return string(s.ID) == req.ServerId }) {
		return nil
	}
	if why := m.predecessor(req.ServerId, servers); why != "" {
		return fsm.Refusal(fsm.CodeUnavailable, "%s", why)
	}
	if level := m.n.State().FeatureLevel(); supportedLevel(req) < level {
		return fsm.Refusal(fsm.CodeLevelUnsupported, "the cluster is at feature level %d, but the node's binary supports levels only up to %d: upgrade the node", level, supportedLevel(req))
	}
	if len(servers) >= maxServers {
		return fsm.Refusal(fsm.CodeUnavailable, "the cluster already has the maximum of %d members", len(servers))
	}
	m.n.log.Info("adding a node", "server_id", req.ServerId, "address", req.Address)
	err := rt.awaitChange(rt.raft.AddNonvoter(raft.ServerID(req.ServerId), transport.Address(req.ServerId, req.Address), 0, changeTimeout))
	if err == nil {
		m.record(ctx, rt, "it joined")
	}
	return err
}

// record writes the membership to the log if it differs from the one in the state; m.changing is
// held. If that fails, or the leader dies first, the next record includes the change. Apply emits
// an event for each difference. Raft's own configuration entries are not enough for this, because
// they name neither the leader nor the reason for a change.
func (m *membership) record(ctx context.Context, rt *runtime, why string) {
	term, _ := m.n.leadership.get()
	st := m.n.State()
	if term == 0 || st.FeatureLevel() < fsm.LevelMembership || st.Identity() == nil {
		return
	}
	now := &fsmpb.Membership{Leader: m.n.cfg.NodeID, Term: term, Members: recordedMembers(rt.servers())}
	m.addRegions(st, now)
	if proto.Equal(now, st.Membership()) {
		return
	}
	body, err := proto.Marshal(&fsmpb.Command{By: "cluster", Op: &fsmpb.Command_RecordMembership{
		RecordMembership: &fsmpb.RecordMembership{Membership: now, Why: why},
	}})
	if err == nil {
		ctx, cancel := context.WithTimeout(ctx, recordTimeout)
		defer cancel()
		var r *fsmpb.Result
		if r, err = rt.proposer.submit(ctx, body); err == nil {
			err = fsm.ResultError(r)
		}
	}
	if err != nil && !m.n.timekeeper.refusing.Load() { // the timekeeper logs its reason once
		m.n.log.Warn("cannot store the membership in the replicated state yet", "error", err)
	}
}

// recordIfIdle records a new leader, and any change that could not be recorded earlier.
func (m *membership) recordIfIdle(ctx context.Context, rt *runtime) {
	if !m.changing.TryLock() {
		return // the change in progress is recorded when it is done
	}
	defer m.changing.Unlock()
	if rt.raft.State() == raft.Leader {
		m.record(ctx, rt, "")
	}
}

func recordedMembers(servers []raft.Server) []*fsmpb.Member {
	out := make([]*fsmpb.Member, len(servers))
	for i, s := range servers {
		_, address := transport.SplitAddress(s.Address)
		role := fsmpb.Member_NONVOTER
		if s.Suffrage == raft.Voter {
			role = fsmpb.Member_VOTER
		}
		out[i] = &fsmpb.Member{Node: nodeOf(string(s.ID)), ServerId: string(s.ID), Address: address, Role: role}
	}
	slices.SortFunc(out, func(a, b *fsmpb.Member) int { return strings.Compare(a.ServerId, b.ServerId) })
	return out
}

const (
	// maxLag is how many entries a server may lag behind and still count as caught
	// up.
	maxLag = 64
	// minProbes is the number of consecutive probes a server must respond to before it is promoted.
	minProbes = 3
	// maxProbeGap caps the time counted between two probes, because a leader that was suspended
	// cannot know whether the other servers were unreachable in the meantime.
	maxProbeGap = 5 * time.Second
)

// livenessTracker measures how long each server has been unreachable. It resets with each term,
// because a new leader has no earlier probes.
type livenessTracker struct {
	replaceAfter time.Duration // 0: no server counts as failed
	forgetAfter  time.Duration // 0: no server counts as lost

	term    uint64
	last    time.Time // of the last probe
	servers map[string]liveness
}

type liveness struct {
	zone   string
	silent time.Duration // since it was last alive
	probes int           // consecutive probes that found it alive
}

// observe records the result of a probe and fills in the remaining status fields for the plan.
func (t *livenessTracker) observe(term uint64, now time.Time, servers []placement.Server) []placement.Server {
	if t.term != term {
		t.term, t.last, t.servers = term, now, nil
	}
	passed := min(now.Sub(t.last), maxProbeGap)
	t.last = now
	next := make(map[string]liveness, len(servers))
	for i := range servers {
		s := &servers[i]
		was := t.servers[s.ServerID]
		if s.Alive {
			was = liveness{zone: s.Zone, probes: was.probes + 1}
		} else {
			was.silent, was.probes = was.silent+passed, 0
		}
		next[s.ServerID] = was
		s.Zone = was.zone
		s.Silent = was.silent
		s.CaughtUp = s.CaughtUp && was.probes >= minProbes
		s.Gone = was.silent >= successionAfter
		s.Failed = t.replaceAfter > 0 && was.silent >= t.replaceAfter
		s.Lost = t.forgetAfter > 0 && was.silent >= t.forgetAfter
	}
	t.servers = next
	return servers
}

// excuseTransfers resets the silence of the servers that missed a probe but are receiving a slow
// transfer. Their probes time out in the queue behind that transfer, which a removal would end. It
// returns those servers.
func (t *livenessTracker) excuseTransfers(streams *transport.Streams, infos map[string]*clusterpb.NodeInfo) (excused []string) {
	for id, server := range t.servers {
		if infos[id] == nil && streams.Transferring(id) {
			server.silent = 0
			t.servers[id] = server
			excused = append(excused, id)
		}
	}
	return excused
}

// serverStatuses combines the Raft configuration with the responses to a probe.
func serverStatuses(leader string, servers []raft.Server, infos map[string]*clusterpb.NodeInfo, commit uint64) []placement.Server {
	out := make([]placement.Server, 0, len(servers))
	for _, s := range servers {
		info := infos[string(s.ID)]
		out = append(out, placement.Server{
			ServerID: string(s.ID), Zone: info.GetZone(), Voter: s.Suffrage == raft.Voter,
			Leader: string(s.ID) == leader, Alive: info != nil && !info.OutOfRaft,
			Preferred: info.GetPreferLeader(),
			Willing:   info.GetVoter(), CaughtUp: info != nil && info.Applied+maxLag >= commit && info.Applied > 0,
		})
	}
	return out
}
