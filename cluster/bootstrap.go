package cluster

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/org/envoy-control-plane/cluster/clusterpb"
	"github.com/org/envoy-control-plane/cluster/store"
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
