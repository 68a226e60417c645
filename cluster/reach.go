package cluster

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/org/envoy-control-plane/cluster/clusterpb"
	"github.com/org/envoy-control-plane/internal/wait"
)

const (
	// reachCheckEvery is the pause between two checks of the leader's port. It is reachRetryAfter
	// while a failure awaits confirmation.
	reachCheckEvery = time.Second
	reachRetryAfter = 250 * time.Millisecond
	// checkVotersEvery is the time between two checks of the other voters while the leader is
	// reachable.
	checkVotersEvery = 5 * time.Second
	// connectTimeout leaves time to retransmit a lost SYN.
	connectTimeout = 1500 * time.Millisecond
	// nextAddressAfter is how long an address is tried before the next one is tried too.
	nextAddressAfter = 200 * time.Millisecond
	// blockedAfter is how long a server must keep calling this node after checks of its port began to
	// fail. A server that stops or restarts does not do that.
	blockedAfter = time.Second
	// forgetCallAfter is how long a call proves that a server is running.
	forgetCallAfter = 3 * checkVotersEvery
	// roundTripSamples is the number of probes whose minimum is the round-trip time. The minimum
	// ignores connection setup, queues and busy CPUs.
	roundTripSamples = 4
	// minRoundTripSamples are needed, because the first probe includes the setup of its connection.
	minRoundTripSamples = 2
)

// reach records whether this node can open connections to other servers, and how distant they are.
// Raft cannot tell, because a leader opens all the connections that Raft needs.
type reach struct {
	mu    sync.Mutex
	peers map[string]*peerReach // by server id
}

type peerReach struct {
	// failingSince is the start of the first of consecutive failed checks; zero if the last one passed.
	failingSince time.Time
	// doubted means that a query to the server has failed or been slow since its last check.
	doubted bool
	// called is when the server last probed this node.
	called time.Time
	// blocked means that the server is running, but its port is unreachable.
	blocked bool
	// findsUsBlocked means that the server says the same about this node.
	findsUsBlocked bool
	roundTrips     []time.Duration
}

// reachCheck is the result of one check of a server.
type reachCheck struct {
	serverID  string
	reachable bool
	// info and took are set if the server responded to a probe.
	info *clusterpb.NodeInfo
	took time.Duration
}

// watchReach maintains rt.reach.
func (n *Node) watchReach(ctx context.Context) error {
	rt := n.rt.Load()
	if rt == nil {
		return nil // the node has stopped already
	}
	var votersChecked time.Time
	for next := reachCheckEvery; pause(ctx, next) && n.failed.Load() == nil; {
		began := time.Now()
		leader := n.leaderServer()
		// A leader's successor is chosen from these checks, so they must be complete by the time that
		// the leader counts as blocked.
		allVoters := leader == "" || rt.reach.failing(leader) || began.Sub(votersChecked) >= checkVotersEvery
		if allVoters {
			votersChecked = began
		}
		servers := rt.servers()
		called := rt.reach.lastCalls()
		checks := n.checkServers(ctx, rt, n.serversToCheck(rt, servers, leader, allVoters))
		if ctx.Err() != nil {
			continue // the checks were canceled, and the loop ends
		}
		wasBlocked := rt.reach.blocked()
		rt.reach.record(n.ident.ServerID(), servers, checks, began, called)
		blocked := rt.reach.blocked()
		n.logBlocked(wasBlocked, blocked)
		next = reachCheckEvery
		if rt.reach.failing(leader) && !slices.Contains(blocked, leader) {
			next = reachRetryAfter
		}
	}
	return nil
}

func (n *Node) logBlocked(before, now []string) {
	for _, id := range now {
		if !slices.Contains(before, id) {
			n.log.Warn("a node is running, but this node cannot connect to its Raft port; check the firewall", "server_id", id)
		}
	}
}

// serversToCheck returns the leader, the servers whose last check failed, and the doubted ones. On
// a voter, it adds the voters whose round-trip time is still uncertain, or all of them.
func (n *Node) serversToCheck(rt *runtime, servers []raft.Server, leader string, allVoters bool) (due []raft.Server) {
	self := n.ident.ServerID()
	voting := slices.Contains(voterIDs(servers), self)
	suspects := rt.reach.where(func(p *peerReach) bool { return p.doubted || !p.failingSince.IsZero() })
	for _, s := range servers {
		id := string(s.ID)
		if id == self {
			continue
		}
		_, samples := rt.reach.roundTrip(id)
		voterIsDue := voting && s.Suffrage == raft.Voter && (allVoters || samples < minRoundTripSamples)
		if id == leader || voterIsDue || slices.Contains(suspects, id) {
			due = append(due, s)
		}
	}
	return due
}

func voterIDs(servers []raft.Server) (ids []string) {
	for _, s := range servers {
		if s.Suffrage == raft.Voter {
			ids = append(ids, string(s.ID))
		}
	}
	return ids
}

func (n *Node) checkServers(ctx context.Context, rt *runtime, servers []raft.Server) []reachCheck {
	checks := make([]reachCheck, len(servers))
	var wg sync.WaitGroup
	for i, s := range servers {
		wg.Go(func() { checks[i] = n.checkServer(ctx, rt, s) })
	}
	wg.Wait()
	return checks
}

// checkServer opens a new connection, because a firewall may let existing ones through. A probe that
// times out is no failure: the server may be busy, or its link slow.
func (n *Node) checkServer(ctx context.Context, rt *runtime, s raft.Server) reachCheck {
	id := string(s.ID)
	check := reachCheck{serverID: id}
	if !n.canConnect(ctx, append([]string{n.directAddress(rt, s.Address)}, n.addressesOf(id)...)) {
		return check
	}
	began := time.Now()
	info, err := probe(ctx, rt.peers, id)
	if status.Code(err) == codes.Unavailable {
		// Either a proxy has accepted the connection for an unreachable server, or gRPC is waiting to
		// reconnect to one that has restarted.
		info, err = probeOnNewConnection(ctx, rt.peers, id)
	}
	check.reachable = status.Code(err) != codes.Unavailable
	n.timekeeper.observe(info)
	if info != nil && id == n.leaderServer() {
		n.condition.follow(info.Condition)
	}
	check.info = info
	check.took = time.Since(began)
	return check
}

// canConnect reports whether any of the addresses accepts a connection.
func (n *Node) canConnect(ctx context.Context, addresses []string) bool {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	var (
		wg        sync.WaitGroup
		connected atomic.Bool
	)
	for i, address := range slices.Compact(addresses) {
		wg.Go(func() {
			if !wait.Sleep(ctx, time.Duration(i)*nextAddressAfter) {
				return
			}
			if conn, err := n.deps.env.dial(ctx, "tcp", address); err == nil {
				_ = conn.Close() // nothing was written
				connected.Store(true)
				cancel()
			}
		})
	}
	wg.Wait()
	return connected.Load()
}

func probeOnNewConnection(ctx context.Context, p *peers, serverID string) (*clusterpb.NodeInfo, error) {
	conn, err := p.connect(serverID)
	if err != nil {
		return nil, err
	}
	defer func() { _ = conn.Close() }()
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	return clusterpb.NewPeerClient(conn).Probe(ctx, &clusterpb.ProbeRequest{})
}

// record stores the checks of one round, and forgets removed servers. called is the result of
// lastCalls when the round began: a server that starts during a check must not count as blocked.
func (r *reach) record(self string, servers []raft.Server, checks []reachCheck, began time.Time, called map[string]time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	peers := make(map[string]*peerReach, len(servers))
	for _, s := range servers {
		peers[string(s.ID)] = cmp.Or(r.peers[string(s.ID)], &peerReach{})
	}
	r.peers = peers
	for _, check := range checks {
		p := peers[check.serverID]
		p.doubted = false
		p.findsUsBlocked = slices.Contains(check.info.GetBlocked(), self)
		if check.info != nil {
			p.roundTrips = append(p.roundTrips, check.took)
			p.roundTrips = p.roundTrips[max(0, len(p.roundTrips)-roundTripSamples):]
		}
		if check.reachable {
			p.failingSince = time.Time{}
			p.blocked = false
			continue
		}
		if p.failingSince.IsZero() {
			p.failingSince = began
		}
		call := called[check.serverID]
		p.blocked = call.Sub(p.failingSince) >= blockedAfter && began.Sub(call) < forgetCallAfter
	}
}

// noteCall records that a server has probed this node.
func (r *reach) noteCall(serverID string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if p := r.peers[serverID]; p != nil {
		p.called = time.Now()
	}
}

// doubt has a server checked in the next round. Nodes do not check all others regularly, because
// that traffic would grow with the square of their number.
func (r *reach) doubt(serverID string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if p := r.peers[serverID]; p != nil {
		p.doubted = true
	}
}

// lastCalls returns when each server last probed this node.
func (r *reach) lastCalls() map[string]time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	called := make(map[string]time.Time, len(r.peers))
	for id, p := range r.peers {
		called[id] = p.called
	}
	return called
}

// where returns the sorted ids of the servers that match.
func (r *reach) where(matches func(*peerReach) bool) []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	ids := slices.Sorted(maps.Keys(r.peers))
	return slices.DeleteFunc(ids, func(id string) bool { return !matches(r.peers[id]) })
}

// unreachable returns the servers whose last check failed.
func (r *reach) unreachable() []string {
	return r.where(func(p *peerReach) bool { return !p.failingSince.IsZero() })
}

func (r *reach) failing(serverID string) bool { return slices.Contains(r.unreachable(), serverID) }

// blocked returns the servers that are running, but whose ports are unreachable.
func (r *reach) blocked() []string { return r.where(func(p *peerReach) bool { return p.blocked }) }

// blockedFor returns the servers that cannot connect to this node.
func (r *reach) blockedFor() []string {
	return r.where(func(p *peerReach) bool { return p.findsUsBlocked })
}

// roundTrip returns the round-trip time to a server, and the number of samples behind it.
func (r *reach) roundTrip(serverID string) (_ time.Duration, samples int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	p := r.peers[serverID]
	if p == nil || len(p.roundTrips) == 0 {
		return 0, 0
	}
	return slices.Min(p.roundTrips), len(p.roundTrips)
}
