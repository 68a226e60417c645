package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/cluster/clusterpb"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// supportedLevel returns the highest level that a node or a request names. Old binaries
// name none: they support the first.
func supportedLevel(m interface{ GetSupportedLevel() uint32 }) uint32 {
	return max(m.GetSupportedLevel(), fsm.BaseLevel)
}

// promisedLevel is the highest level that all members of a promise support.
func promisedLevel(p *clusterpb.Promise) uint32 {
	level := uint32(fsm.SupportedLevel)
	for _, m := range p.GetMembers() {
		level = min(level, supportedLevel(m))
	}
	return level
}

// initialLevel is the feature level of a new cluster. A node that restarted after the
// bootstrap no longer knows what the members support: then it is the first, from
// which the cluster rises to the floor.
func (n *Node) initialLevel() uint32 {
	if p := n.ident.get().Promise; p != nil {
		return promisedLevel(p)
	}
	return max(n.bootstrap.level.Load(), fsm.BaseLevel) // level is set before the promise is deleted
}

// Finalize raises the cluster's feature level to the highest one that any server
// supports. It is refused if a server, voter or not, does not support it or does not answer.
// Nodes with older binaries cannot join after it.
func (n *Node) Finalize(ctx context.Context, by string) (*fsmpb.Result, error) {
	// Below the floor, the nodes report no higher level.
	if n.isBelowFloor() {
		if _, err := n.raiseLevel(ctx, by, n.deps.floor); err != nil {
			return nil, err
		}
	}
	return n.raiseLevel(ctx, by, 0)
}

// raiseLevel is like Finalize, but stops at the level upTo, unless that is 0.
func (n *Node) raiseLevel(ctx context.Context, by string, upTo uint32) (result *fsmpb.Result, err error) {
	err = n.onLeader(ctx, func(ctx context.Context, c clusterpb.PeerClient) (*clusterpb.Outcome, error) {
		reply, err := c.Finalize(ctx, &clusterpb.FinalizeRequest{By: by, UpTo: upTo})
		result = reply.GetResult()
		return reply.GetOutcome(), err
	}, func(ctx context.Context) error {
		var err error
		result, err = n.finalizeAsLeader(ctx, by, upTo)
		return err
	})
	if err == nil {
		_, err = n.machine.wait(ctx, result.GetIndex())
	}
	return result, err
}

// finalizeAsLeader holds the membership, so that no node joins during the check.
func (n *Node) finalizeAsLeader(ctx context.Context, by string, upTo uint32) (*fsmpb.Result, error) {
	rt := n.rt.Load()
	if rt == nil || rt.raft.State() != raft.Leader {
		return nil, errNotLeader
	}
	n.membership.changing.Lock()
	defer n.membership.changing.Unlock()
	level, lacking := n.commonLevel(ctx, rt, upTo)
	if st := n.State(); level <= st.FeatureLevel() {
		return &fsmpb.Result{Index: st.LevelIndex(), Unchanged: true}, nil
	}
	if len(lacking) > 0 {
		return nil, fsm.Refusal(fsm.CodeLevelUnsupported, "not every node supports feature level %d: %s", level, strings.Join(lacking, ", "))
	}
	body, err := proto.Marshal(&fsmpb.Command{By: by, Op: &fsmpb.Command_RaiseLevel{RaiseLevel: &fsmpb.RaiseLevel{Level: level}}})
	if err != nil {
		return nil, fmt.Errorf("encode command: %w", err)
	}
	return rt.proposer.submit(ctx, body)
}

// commonLevel returns the highest level that any server supports, limited to upTo unless that is 0,
// and the servers that do not support it.
func (n *Node) commonLevel(ctx context.Context, rt *runtime, upTo uint32) (level uint32, lacking []string) {
	servers := rt.servers()
	infos := n.probeLevels(ctx, rt, servers)
	for _, info := range infos {
		level = max(level, supportedLevel(info))
	}
	if upTo > 0 {
		level = min(level, upTo)
	}
	for _, s := range servers {
		switch info := infos[string(s.ID)]; {
		case info == nil:
			lacking = append(lacking, nodeOf(string(s.ID))+" is not responding")
		case supportedLevel(info) < level:
			lacking = append(lacking, fmt.Sprintf("%s supports %d", nodeOf(string(s.ID)), supportedLevel(info)))
		}
	}
	slices.Sort(lacking)
	return level, lacking
}

// autoFinalize raises the level, on the leader, when all servers have supported a higher
// one for FinalizeAfter.
func (n *Node) autoFinalize(ctx context.Context) error {
	if n.cfg.FinalizeAfter == 0 {
		return nil
	}
	return n.WhileLeading(ctx, func(ctx context.Context, _ uint64) error {
		var since time.Time
		for pause(ctx, n.cfg.Membership) {
			rt := n.rt.Load()
			if rt == nil || n.State().FeatureLevel() >= n.deps.supports {
				since = time.Time{}
				continue
			}
			level, lacking := n.commonLevel(ctx, rt, 0)
			switch {
			case len(lacking) > 0 || level <= n.State().FeatureLevel():
				since = time.Time{}
			case since.IsZero():
				since = time.Now()
			case time.Since(since) >= n.cfg.FinalizeAfter:
				if _, err := n.finalizeAsLeader(ctx, "cluster", 0); err != nil {
					n.log.Warn("cannot raise the feature level, retrying", "error", err)
				}
			}
		}
		return nil
	})
}

// enforceLevel makes binaries that do not support the state's level refuse this disk.
// Binaries from before RaiseLevel ignore its entry, but they refuse a snapshot of a newer
// level. So there must be a snapshot from after that entry, and none from before it that
// Raft could fall back to.
func (n *Node) enforceLevel(ctx context.Context) error {
	for {
		for done := false; !done; {
			err := n.snapshotAtLevel()
			if done = err == nil; done {
				break
			}
			n.log.Debug("cannot take a snapshot at the new feature level yet", "error", err)
			if !pause(ctx, 100*time.Millisecond) {
				return nil
			}
		}
		select {
		case <-ctx.Done():
			return nil
		case <-n.machine.levelRaised:
		}
	}
}

// snapshotAtLevel makes that snapshot if necessary, and deletes the older ones.
func (n *Node) snapshotAtLevel() error {
	rt, from := n.rt.Load(), n.State().LevelIndex()
	if rt == nil || from == 0 {
		return nil
	}
	have, _, err := rt.stores.NewestSnapshot()
	if err != nil {
		return err
	}
	if have < from {
		if err := rt.raft.Snapshot().Error(); err != nil && !errors.Is(err, raft.ErrNothingNewToSnapshot) {
			return fmt.Errorf("snapshot: %w", err)
		}
	}
	return rt.stores.DropSnapshotsBefore(from)
}
