package cluster

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/cluster/clusterpb"
	"github.com/org/envoy-control-plane/cluster/transport"
)

// This is the two-phase commit that creates a cluster (see bootstrapper): first the coordinator's
// side, and then that of the other members.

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
