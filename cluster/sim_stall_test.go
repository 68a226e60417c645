package cluster

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/org/envoy-control-plane/cluster/clusterpb"
	"github.com/org/envoy-control-plane/internal/diagnosis"
)

// simPosition is a leader's commit index in one term.
type simPosition struct {
	node         *simNode
	term, commit uint64
}

// watchStalls checks that a leader whose pending entries have not committed for a minute says so.
func (s *simulation) watchStalls(ctx context.Context) {
	pendingSince := map[simPosition]time.Time{}
	for pause(ctx, time.Second) {
		for _, h := range s.hosts {
			at, pending := pendingAt(s.net.at(h.id))
			if !pending {
				continue
			}
			if pendingSince[at].IsZero() {
				pendingSince[at] = time.Now()
			}
			if time.Since(pendingSince[at]) < time.Minute {
				continue
			}
			s.checks.stalls.Add(1)
			isStall := func(f *clusterpb.Finding) bool { return f.GetCode() == string(diagnosis.WritesStalled) }
			if !slices.ContainsFunc(at.node.node.condition.message().GetFindings(), isStall) {
				s.checks.broken("%s has committed nothing for a minute, and does not report it", h.id)
			}
		}
	}
}

// pendingAt returns the position of a node, which may be nil, if it leads and has uncommitted entries.
func pendingAt(x *simNode) (simPosition, bool) {
	if x == nil {
		return simPosition{}, false
	}
	rt := x.node.rt.Load()
	if rt == nil || rt.raft.State() != raft.Leader {
		return simPosition{}, false
	}
	at := simPosition{node: x, term: rt.raft.CurrentTerm(), commit: rt.raft.CommitIndex()}
	return at, rt.raft.LastIndex() > at.commit
}

// Random faults rarely stall a leader for a minute, so this schedule does.
func TestSimulationChecksStalledLeaders(t *testing.T) {
	t.Parallel()
	onlyHeartbeats := simFault{"only heartbeats arrive", func(s *simulation, _ *simHost, _ uint64) func() {
		s.net.dropsEntries.Store(true)
		return func() { s.net.dropsEntries.Store(false) }
	}}
	plan := planOf(0)
	plan.steps = []simStep{{fault: onlyHeartbeats, hold: 70 * time.Second}}
	var s *simulation
	dir := t.TempDir()
	bubble(t, func(*testing.T) {
		s = newSimulation(0, dir, plan)
		s.run()
	})
	if len(s.checks.errs) > 0 {
		t.Error(s.checks.errs)
	}
	if s.checks.stalls.Load() == 0 {
		t.Error("no leader was stalled for a minute")
	}
}
