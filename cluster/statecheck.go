package cluster

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/org/envoy-control-plane/cluster/clusterpb"
	"github.com/org/envoy-control-plane/cluster/internal/statecheck"
	"github.com/org/envoy-control-plane/internal/diagnosis"
)

// compareStatesEvery is the pause between two comparisons that nobody has asked for.
const compareStatesEvery = 30 * time.Second

// stateCheck is the node's part in comparing the members' states; see package statecheck.
type stateCheck struct {
	hasher  *statecheck.Hasher
	tracker *statecheck.Tracker
}

func newStateCheck(n *Node) stateCheck {
	return stateCheck{
		hasher:  statecheck.NewHasher(n.deps.checkPeriod, n.State, n.log),
		tracker: statecheck.NewTracker(n.deps.checkPeriod),
	}
}

// watchStates compares the states regularly, so that the result does not depend on somebody asking.
// Every node does that, because the leader may be the odd one, or run a version without the check.
func (n *Node) watchStates(ctx context.Context) error {
	rt := n.rt.Load()
	for rt != nil && pause(ctx, compareStatesEvery) {
		n.compareStates(n.probeAll(ctx, rt, rt.servers()))
	}
	return nil
}

// compareStates takes the responses to a probe of all servers, and returns the statuses by node ID.
func (n *Node) compareStates(infos map[string]*clusterpb.NodeInfo) map[string]statecheck.Status {
	rt := n.rt.Load()
	if rt == nil {
		return nil
	}
	statuses := map[string]statecheck.Status{}
	for id, status := range n.stateCheck.tracker.Observe(time.Now(), comparedMembers(rt.servers(), infos)) {
		statuses[nodeOf(id)] = status
	}
	return statuses
}

// comparedMembers returns one member for each node: the incarnation that responds, or else the newest.
func comparedMembers(servers []raft.Server, infos map[string]*clusterpb.NodeInfo) []statecheck.Member {
	byNode := map[string]statecheck.Member{}
	for _, s := range servers {
		id := string(s.ID)
		if other := byNode[nodeOf(id)]; infos[other.ID] == nil {
			byNode[nodeOf(id)] = comparedMember(id, infos[id])
		}
	}
	return slices.Collect(maps.Values(byNode))
}

func comparedMember(serverID string, info *clusterpb.NodeInfo) statecheck.Member {
	check := info.GetCondition().GetStateCheck()
	m := statecheck.Member{ID: serverID, Build: info.GetBuild(), Checks: check != nil}
	for _, c := range check.GetCheckpoints() {
		if hash, ok := checksumOf(c.Sha256); ok {
			position := statecheck.Position{ClusterID: c.ClusterId, Epoch: c.Epoch, Index: c.Index}
			m.Checkpoints = append(m.Checkpoints, statecheck.Checkpoint{Position: position, Hash: hash, Age: time.Duration(c.Age)})
		}
	}
	return m
}

// message returns the node's checkpoints for the response to a probe.
func (s stateCheck) message() *clusterpb.StateCheck {
	out := &clusterpb.StateCheck{}
	for _, c := range s.hasher.Checkpoints() {
		out.Checkpoints = append(out.Checkpoints, &clusterpb.Checkpoint{
			ClusterId: c.ClusterID, Epoch: c.Epoch, Index: c.Index, Sha256: c.Hash[:], Age: int64(c.Age),
		})
	}
	return out
}

// stateFindings returns the entries of the list of problems for a node's status.
func (n *Node) stateFindings(status statecheck.Status) []diagnosis.Finding {
	switch {
	case status.Difference != nil:
		return []diagnosis.Finding{differenceFinding(status.Difference)}
	case status.Overdue:
		cause := fmt.Sprintf("its state has not been compared with that of a majority of the nodes for more than %s",
			n.deps.checkPeriod.OverdueAfter())
		return []diagnosis.Finding{{Code: diagnosis.NotChecked, Cause: cause}}
	}
	return nil
}

func differenceFinding(d *statecheck.Difference) diagnosis.Finding {
	var others []string
	for _, id := range d.From {
		others = append(others, nodeOf(id))
	}
	f := diagnosis.Finding{Code: diagnosis.StateDiffers}
	f.Cause = fmt.Sprintf("its state at index %d differs from that of %s", d.Index, strings.Join(others, ", "))
	if d.FromMajority {
		f.Cause += ", which are a majority"
	} else {
		f.Cause += "; there is no majority, so no side is known to be right"
	}
	if !d.SameBuild {
		f.Severity = diagnosis.Warning
		f.Cause += "; their builds differ, which may be the only reason"
	}
	f.Cause += "; follow the runbook StateDiffers"
	return f
}
