package cluster

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/cluster/clusterpb"
	"github.com/org/envoy-control-plane/cluster/store"
	"github.com/org/envoy-control-plane/cluster/transport"
)

// bootstrapper brings a node without a Raft configuration into a cluster: the
// node joins the cluster that exists, or helps to create a new one.
//
// The danger is that nodes which look for each other create two clusters. So creating a cluster
// is a two-phase commit. The coordinator chooses the members, and each of them promises, on disk,
// to take part in this bootstrap and in no other. When all have promised, the coordinator
// decides, on disk. Only the coordinator decides, for or against; a member keeps its promise
// until it knows the result. So of two bootstraps with a common member at most one succeeds,
// whatever their coordinators see of the network.
//
// If the coordinator is lost for good before any member has learnt its decision, the members wait
// for ever, and Health names the coordinator. No write was acknowledged then, so an operator can
// empty their data directories.
type bootstrapper struct {
	n *Node
	// waitsFor is what run waits for; nil before it runs and after it has ended.
	waitsFor atomic.Pointer[string]
	// level is the initial feature level of the cluster that this node has helped
	// to create; 0: it has not.
	level atomic.Uint32
	// loggedForeign are the ignored clusters that the log has named. Only run uses it.
	loggedForeign []string
	// ignored is from the last search for a cluster, and nil before the first.
	ignored atomic.Pointer[ignoredClusters]
}

const (
	// The pause between two steps grows from minStepPause to maxStepPause while
	// nothing changes: each step resolves names.
	minStepPause = 150 * time.Millisecond
	maxStepPause = 2 * time.Second
	// logEvery is how often the log repeats what the node waits for.
	logEvery = 10 * time.Second
)

// run returns once the node has a Raft configuration.
func (b *bootstrapper) run(ctx context.Context) error {
	logged, every := time.Time{}, minStepPause
	for {
		wait, err := b.step(ctx)
		if store.IsFull(err) {
			wait, err = "free space on the disk: "+err.Error(), nil // nothing was decided
		}
		if err != nil && ctx.Err() == nil {
			return err
		}
		if wait == "" {
			b.waitsFor.Store(nil)
			return nil
		}
		old := b.waitsFor.Swap(&wait)
		if every = min(every*11/10, maxStepPause); old == nil || *old != wait {
			every = minStepPause
		}
		if old == nil || *old != wait || time.Since(logged) > logEvery {
			if time.Since(logged) > time.Second {
				b.n.log.Info("not in a cluster yet", "waiting_for", wait)
				logged = time.Now()
			}
		}
		if !pause(ctx, every) {
			return nil
		}
	}
}

// step returns what it waits for, "" when the node has a configuration.
func (b *bootstrapper) step(ctx context.Context) (wait string, err error) {
	rt := b.n.rt.Load()
	if rt == nil {
		return "the node to start", nil
	}
	id := b.n.ident.get()
	if len(rt.servers()) > 0 {
		b.forgetPromise()
		return "", nil
	}
	switch p := id.Promise; {
	case id.ClusterId != "" && p.GetClusterId() == id.ClusterId && p.GetCoordinator() == b.n.ident.ServerID():
		return "", b.createCluster(rt, p) // the node decided, then crashed
	case id.ClusterId != "" && p.GetClusterId() == id.ClusterId:
		return "the first leader's log", nil
	case id.ClusterId != "":
		return b.join(ctx, rt)
	case p != nil && p.Coordinator == b.n.ident.ServerID():
		return b.collectPromises(ctx, rt, p)
	case p != nil:
		return b.awaitDecision(ctx, rt, p)
	}
	if b.createsAlone() {
		if err := b.mayCreate(); err != nil {
			return "", err
		}
		return "", b.decide(rt, b.newPromise(nil, b.n.initialBackup()))
	}
	return b.findCluster(ctx, rt)
}

// createsAlone reports whether this node creates a cluster of one.
func (b *bootstrapper) createsAlone() bool {
	cfg := &b.n.cfg
	m := cfg.InitialMembers
	return cfg.BootstrapExpect == 1 && len(cfg.Join) == 0 && (len(m) == 0 || (len(m) == 1 && m[0] == cfg.NodeID))
}

// mayCreate refuses where the settings are too dangerous for a new cluster. Clusters that exist go on with them.
func (b *bootstrapper) mayCreate() error {
	if b.n.cfg.NoNewCluster == "" {
		return nil
	}
	return fmt.Errorf("cannot create a new cluster: %s", b.n.cfg.NoNewCluster)
}

// onlyJoins reports whether this node never creates a cluster.
func (b *bootstrapper) onlyJoins() bool {
	return b.n.cfg.BootstrapExpect == 0 && len(b.n.cfg.InitialMembers) == 0
}

// errBusy means that the node has taken part in another bootstrap, or joined a cluster,
// in the meantime.
var errBusy = errors.New("another bootstrap is already in progress")

// findCluster looks for a cluster to join, and if there is none, for the members
// of a new one. One answer from a member of a cluster is enough to prevent a new
// cluster, unless that cluster is foreign.
func (b *bootstrapper) findCluster(ctx context.Context, rt *runtime) (wait string, err error) {
	v := b.n.probeMembers(ctx, rt)
	b.ignoreForeign(v)
	members, wait := v.members()
	if wait != "" {
		return wait, nil
	}
	for id, info := range members {
		if !info.Configured {
			return fmt.Sprintf("%s to start in cluster %s", id, info.ClusterId), nil
		}
		err := b.n.ident.update(func(id *clusterpb.Identity) error {
			if id.Promise != nil || id.ClusterId != "" {
				return errBusy
			}
			id.ClusterId, id.Recoveries = info.ClusterId, info.Recoveries
			return nil
		})
		if err != nil && !errors.Is(err, errBusy) {
			return "", err
		}
		b.n.log.Info("found a cluster, joining it", "cluster_id", info.ClusterId, "told_by", id)
		return "the cluster to add this node", nil
	}
	if b.onlyJoins() {
		return "a cluster to join" + noAnswerFrom(v.silent), nil
	}
	chosen, wait := b.chooseMembers(v)
	if wait != "" {
		return wait, nil
	}
	if err := b.mayCreate(); err != nil {
		return "", err
	}
	if chosen[0].ServerId != b.n.ident.ServerID() {
		return nodeOf(chosen[0].ServerId) + " to start the bootstrap", nil
	}
	backup, wait := b.chooseBackup(v)
	if wait != "" {
		return wait, nil
	}
	p := b.newPromise(chosen[1:], backup)
	err = b.n.ident.update(func(id *clusterpb.Identity) error {
		if id.Promise != nil || id.ClusterId != "" {
			return errBusy
		}
		id.Promise = p
		return nil
	})
	if errors.Is(err, errBusy) {
		return "another coordinator's bootstrap", nil
	}
	if err != nil {
		return "", err
	}
	return b.collectPromises(ctx, rt, p)
}

func noAnswerFrom(silent []string) string {
	if len(silent) == 0 {
		return ""
	}
	return "; no response from " + strings.Join(silent, ", ")
}

// chooseMembers returns the members of a new cluster, the coordinator first, or what it waits
// for. Without configured members, every address behind Config.Join must answer: two groups of
// nodes that do not see each other would create two clusters.
func (b *bootstrapper) chooseMembers(v probeResults) (chosen []*clusterpb.Seed, wait string) {
	cfg := &b.n.cfg
	if len(cfg.InitialMembers) == 0 && len(v.silent) > 0 {
		return nil, "responses from " + strings.Join(v.silent, ", ")
	}
	if wait := v.foreignWait(); wait != "" {
		return nil, wait
	}
	if len(cfg.InitialMembers) > 0 {
		return b.initialMembers(v)
	}
	if !cfg.NonVoter {
		chosen = append(chosen, b.self())
	}
	nodes := map[string]bool{cfg.NodeID: true}
	for id, info := range v.infos {
		if nodes[nodeOf(id)] {
			return nil, fmt.Sprintf("one of the two nodes with the id %s to stop", nodeOf(id))
		}
		nodes[nodeOf(id)] = true
		if info.Promise != nil {
			return nil, "the bootstrap that " + id + " is taking part in"
		}
		if info.Voter {
			chosen = append(chosen, memberOf(info))
		}
	}
	switch missing := cfg.BootstrapExpect - len(chosen); {
	case missing == 1:
		return nil, "one more node"
	case missing > 1:
		return nil, fmt.Sprintf("%d more nodes", missing)
	}
	sortMembers(chosen)
	chosen = chosen[:cfg.BootstrapExpect]
	if !slices.ContainsFunc(chosen, func(s *clusterpb.Seed) bool { return s.ServerId == b.n.ident.ServerID() }) {
		return nil, "the other nodes to create the cluster"
	}
	return chosen, ""
}

// initialMembers is chooseMembers for a cluster whose members are configured.
func (b *bootstrapper) initialMembers(v probeResults) (chosen []*clusterpb.Seed, wait string) {
	cfg := &b.n.cfg
	if !slices.Contains(cfg.InitialMembers, cfg.NodeID) {
		return nil, "the initial members to create the cluster" + noAnswerFrom(v.silent)
	}
	var missing []string
	for _, m := range cfg.InitialMembers {
		if m == cfg.NodeID {
			chosen = append(chosen, b.self())
			continue
		}
		info := v.node(m)
		switch {
		case info == nil:
			missing = append(missing, m)
		case info.Promise != nil:
			return nil, "the bootstrap that " + m + " is taking part in"
		default:
			chosen = append(chosen, memberOf(info))
		}
	}
	if len(missing) > 0 {
		return nil, "responses from " + strings.Join(missing, ", ")
	}
	sortMembers(chosen)
	return chosen, ""
}

func sortMembers(s []*clusterpb.Seed) {
	slices.SortFunc(s, func(a, b *clusterpb.Seed) int { return strings.Compare(a.ServerId, b.ServerId) })
}

// self is this node as a member of a new cluster.
func (b *bootstrapper) self() *clusterpb.Seed {
	return &clusterpb.Seed{ServerId: b.n.ident.ServerID(), Address: b.n.cfg.address(), SupportedLevel: b.n.deps.supports}
}

func memberOf(info *clusterpb.NodeInfo) *clusterpb.Seed {
	return &clusterpb.Seed{ServerId: info.ServerId, Address: info.Address, SupportedLevel: info.SupportedLevel}
}

// chooseBackup returns the backup that the new cluster restores, "" for none, or
// what it waits for.
func (b *bootstrapper) chooseBackup(v probeResults) (sum, wait string) {
	sum = b.n.initialBackup()
	for id, info := range v.infos {
		switch {
		case info.Seed == "" || info.Seed == sum:
		case sum != "":
			return "", fmt.Sprintf("all nodes to have the same backup to restore: %s has a different one", nodeOf(id))
		default:
			sum = info.Seed
		}
	}
	return sum, ""
}

// newPromise describes a new cluster with this node as its coordinator. backup may
// be empty.
func (b *bootstrapper) newPromise(others []*clusterpb.Seed, backup string) *clusterpb.Promise {
	return &clusterpb.Promise{
		ClusterId: randomID(8), Coordinator: b.n.ident.ServerID(), Seed: backup,
		Members: append([]*clusterpb.Seed{b.self()}, others...),
	}
}

// collectPromises asks the members, as the coordinator, and decides. One refusal
// is enough to give the bootstrap up; the members learn that when they ask.
func (b *bootstrapper) collectPromises(ctx context.Context, rt *runtime, p *clusterpb.Promise) (wait string, err error) {
	type reply struct {
		from    string
		refusal string
		err     error
	}
	replies := make(chan reply, len(p.Members))
	asked := 0
	for _, m := range p.Members {
		if m.ServerId == b.n.ident.ServerID() {
			continue
		}
		asked++
		go func() {
			refusal, err := askPromise(ctx, rt.peers, m, p)
			replies <- reply{nodeOf(m.ServerId), refusal, err}
		}()
	}
	var refused, silent []string
	for range asked {
		switch r := <-replies; {
		case r.err != nil:
			silent = append(silent, r.from)
		case r.refusal != "":
			refused = append(refused, r.from+": "+r.refusal)
		}
	}
	if len(refused) > 0 {
		b.n.log.Info("aborting the bootstrap", "cluster_id", p.ClusterId, "reasons", refused)
		err := b.dropPromise(p)
		pause(ctx, 100*time.Millisecond+rand.N(400*time.Millisecond)) // so that two coordinators do not collide again
		return "the next attempt", err
	}
	if len(silent) > 0 {
		slices.Sort(silent)
		return "bootstrap confirmations from " + strings.Join(silent, ", "), nil
	}
	return "", b.decide(rt, p)
}

func askPromise(ctx context.Context, peers *peers, m *clusterpb.Seed, p *clusterpb.Promise) (refusal string, err error) {
	client, err := peers.clientOf("@" + m.Address)
	if err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	reply, err := client.Promise(ctx, &clusterpb.PromiseRequest{Promise: p})
	if err != nil {
		return "", err
	}
	if reply.Info.GetServerId() != m.ServerId && reply.Refusal == "" {
		return "the address belongs to a different node, " + reply.Info.GetServerId(), nil
	}
	return reply.Refusal, nil
}

// decide creates the promised cluster. The write to disk is final: after a crash
// the next start completes the rest.
func (b *bootstrapper) decide(rt *runtime, p *clusterpb.Promise) error {
	err := b.n.ident.update(func(id *clusterpb.Identity) error {
		if id.ClusterId != "" || (id.Promise != nil && !proto.Equal(id.Promise, p)) {
			return fmt.Errorf("bootstrap %s: %w", p.ClusterId, errBusy)
		}
		id.ClusterId, id.Promise, id.Seed = p.ClusterId, p, p.Seed
		return nil
	})
	if err != nil {
		return err
	}
	return b.createCluster(rt, p)
}

// createCluster gives Raft the configuration that was decided.
func (b *bootstrapper) createCluster(rt *runtime, p *clusterpb.Promise) error {
	var c raft.Configuration
	for _, m := range p.Members {
		c.Servers = append(c.Servers, raft.Server{
			Suffrage: raft.Voter, ID: raft.ServerID(m.ServerId), Address: transport.Address(m.ServerId, m.Address),
		})
	}
	if err := rt.raft.BootstrapCluster(c).Error(); err != nil && !errors.Is(err, raft.ErrCantBootstrap) {
		return fmt.Errorf("bootstrap: %w", err)
	}
	b.n.log.Info("created a new cluster", "cluster_id", p.ClusterId, "members", len(p.Members))
	if p.Seed != "" {
		b.n.log.Warn("tokens, certificates and role bindings that were revoked after the backup are valid again until "+
			"the leader has read the revocations from the old cluster's archive; if there is no archive, revoke them again",
			"commands", "ecpctl token revoke, ecpctl certificates revoke, ecpctl bindings delete")
	}
	rt.trans.Campaign()
	b.forgetPromise()
	return nil
}

// errRefused marks a promise that the node cannot give.
var errRefused = errors.New("refused")

// promise takes part in a bootstrap, or returns why not.
func (b *bootstrapper) promise(p *clusterpb.Promise) (refusal string) {
	rt := b.n.rt.Load()
	if rt == nil || len(rt.servers()) > 0 {
		return "the node is not ready, or already has a Raft configuration"
	}
	err := b.n.ident.update(func(id *clusterpb.Identity) error {
		switch {
		case proto.Equal(id.Promise, p):
			return nil
		case id.ClusterId != "":
			return fmt.Errorf("the node belongs to cluster %s: %w", id.ClusterId, errRefused)
		case id.Promise != nil:
			return fmt.Errorf("the node has already agreed to bootstrap cluster %s: %w", id.Promise.ClusterId, errRefused)
		}
		if err := b.checkPromise(id.NodeId+"/"+id.Incarnation, p); err != nil {
			return err
		}
		id.Promise = p
		return nil
	})
	if err != nil {
		return err.Error()
	}
	return ""
}

// checkPromise compares a promise with the node's id and configuration.
func (b *bootstrapper) checkPromise(self string, p *clusterpb.Promise) error {
	var names []string
	member := false
	for _, m := range p.GetMembers() {
		names = append(names, nodeOf(m.ServerId))
		member = member || m.ServerId == self
	}
	cfg := &b.n.cfg
	switch {
	case p.GetClusterId() == "" || p.GetCoordinator() == "" || !member:
		return fmt.Errorf("the node is %s, which is not one of the proposed members: %w", self, errRefused)
	case b.onlyJoins():
		return fmt.Errorf("the node is configured to join a cluster, not to bootstrap one: %w", errRefused)
	case b.ignored.Load().inDoubt():
		return fmt.Errorf("the node has found a cluster that may be its own: %w", errRefused)
	case len(cfg.InitialMembers) > 0:
		want := slices.Clone(cfg.InitialMembers)
		slices.Sort(want)
		slices.Sort(names)
		if !slices.Equal(want, names) {
			return fmt.Errorf("the proposed members differ from the node's --initial-members (%s): %w", strings.Join(want, ", "), errRefused)
		}
	case len(names) != cfg.BootstrapExpect:
		return fmt.Errorf("%d members were proposed, but the node has --bootstrap-expect=%d: %w",
			len(names), cfg.BootstrapExpect, errRefused)
	}
	return nil
}

// awaitDecision asks the other members whether the bootstrap was given up.
func (b *bootstrapper) awaitDecision(ctx context.Context, rt *runtime, p *clusterpb.Promise) (wait string, err error) {
	infos := map[string]*clusterpb.NodeInfo{} // by the id of the server that was asked
	type answer struct {
		asked string
		info  *clusterpb.NodeInfo
	}
	answers := make(chan answer, len(p.Members))
	asked := 0
	for _, m := range p.Members {
		if m.ServerId == b.n.ident.ServerID() {
			continue
		}
		asked++
		go func() {
			info, err := probe(ctx, rt.peers, "@"+m.Address)
			if err != nil {
				info = nil
			}
			answers <- answer{m.ServerId, info}
		}()
	}
	for range asked {
		if a := <-answers; a.info != nil {
			infos[a.asked] = a.info
		}
	}
	if !givenUp(p, infos, asked) {
		return "the decision of " + nodeOf(p.Coordinator) + " about the bootstrap", nil
	}
	b.n.log.Info("the coordinator aborted the bootstrap", "cluster_id", p.ClusterId)
	return "the next attempt", b.dropPromise(p)
}

// givenUp reports whether a bootstrap can no longer succeed. Either its
// coordinator says so. Or the coordinator's disk is gone (the node answers as
// another incarnation), all other members have answered, and none of them belongs
// to the cluster.
func givenUp(p *clusterpb.Promise, infos map[string]*clusterpb.NodeInfo, others int) bool {
	c := infos[p.Coordinator]
	if c == nil {
		return false
	}
	if c.ServerId == p.Coordinator {
		return c.ClusterId != p.ClusterId && c.Promise.GetClusterId() != p.ClusterId
	}
	if len(infos) < others || nodeOf(c.ServerId) != nodeOf(p.Coordinator) {
		return false
	}
	for _, info := range infos {
		if info.ClusterId == p.ClusterId {
			return false
		}
	}
	return true
}

// dropPromise deletes a promise if the node still holds exactly this one.
func (b *bootstrapper) dropPromise(p *clusterpb.Promise) error {
	err := b.n.ident.update(func(id *clusterpb.Identity) error {
		if id.ClusterId != "" || !proto.Equal(id.Promise, p) {
			return errBusy
		}
		id.Promise = nil
		return nil
	})
	if errors.Is(err, errBusy) {
		return nil
	}
	return err
}

// forgetPromise deletes the promise of a bootstrap that has succeeded. It has no
// meaning any more, so an error, such as a full disk, is only logged;
// watchRemoval tries again.
func (b *bootstrapper) forgetPromise() {
	p := b.n.ident.get().Promise
	if p == nil {
		return
	}
	b.level.Store(promisedLevel(p))
	err := b.n.ident.update(func(id *clusterpb.Identity) error {
		id.Promise = nil
		return nil
	})
	if err != nil {
		b.n.log.Warn("cannot record that the bootstrap has finished", "error", err)
	}
}

// join asks the node's cluster to add the node.
func (b *bootstrapper) join(ctx context.Context, rt *runtime) (wait string, err error) {
	own := b.n.ident.get()
	v := b.n.probeMembers(ctx, rt)
	members, wait := v.members()
	if wait != "" {
		return wait, nil
	}
	detail := "none of its nodes is responding" + noAnswerFrom(v.silent)
	for id, info := range members {
		if info.ClusterId != own.ClusterId || !info.Configured {
			continue
		}
		if supersedes(info.Recoveries, own.Recoveries) && rt.raft.LastIndex() == 0 {
			return "the recovered cluster to add this node", b.n.adoptRecoveries(info.Recoveries)
		}
		client, err := rt.peers.clientOf(id)
		if err != nil {
			return "", err
		}
		asking, cancel := context.WithTimeout(ctx, changeTimeout)
		outcome, err := client.Join(asking, &clusterpb.JoinRequest{
			ServerId: b.n.ident.ServerID(), Address: b.n.cfg.address(), SupportedLevel: b.n.deps.supports,
		})
		cancel()
		switch {
		case err != nil:
			detail = err.Error()
		case outcome.Code != "":
			detail = outcome.Detail
		default:
			return "the cluster's log", nil
		}
	}
	return fmt.Sprintf("cluster %s to add this node: %s", own.ClusterId, detail), nil
}
