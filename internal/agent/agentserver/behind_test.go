package agentserver

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
)

// One address stands for a load balancer, whose next few connections reach a node that is behind.
func TestAgentsPreferACurrentNode(t *testing.T) {
	n := startNode(t)
	var behind atomic.Int64
	n.server.deps.Behind = func() bool { return behind.Add(-1) >= 0 }
	c := n.enrol("web", "a")
	for _, step := range []struct {
		name          string
		behind, asked int64
	}{{"one node is behind", 1, 2}, {"all are behind", 100, 5}, {"the search is not repeated", 100, 0}} {
		behind.Store(step.behind)
		_, err := c.Sync(t.Context(), agentapi.SyncRequest{})
		if asked := step.behind - behind.Load(); err != nil || asked != step.asked {
			t.Errorf("%s: %d requests required a current node, want %d; error %v", step.name, asked, step.asked, err)
		}
	}
}

// soonDue always has five seconds left, like a stopping agent's last report, however slow the machine.
type soonDue struct{ context.Context }

func (soonDue) Deadline() (time.Time, bool) { return time.Now().Add(5 * time.Second), true }

func TestShortCallPrefersACurrentNode(t *testing.T) {
	n := startNode(t)
	var behind atomic.Bool
	n.server.deps.Behind = func() bool { return behind.Swap(false) }
	c := n.enrol("web", "a")
	behind.Store(true)
	if _, err := c.Sync(soonDue{t.Context()}, agentapi.SyncRequest{}); err != nil || behind.Load() {
		t.Errorf("the call accepted a node that is behind: %t; error %v", behind.Load(), err)
	}
}

// catchingUp is a node that applies what it has missed in the middle of a sync.
type catchingUp struct{ *node }

func (n catchingUp) Gather(ctx context.Context, q *fsmpb.Query) ([]*fsmpb.Answer, map[string]error) {
	n.locked(func() { n.lagging = nil })
	return n.node.Gather(ctx, q)
}

func TestRemovedAgentGetsNothingNewer(t *testing.T) {
	n := startNode(t)
	c := n.enrol("edge", "edge-1")
	old := n.State()
	n.remove("edge-1")
	n.locked(func() { n.lagging = old })
	n.server.deps.Cluster = catchingUp{n}

	_, err := c.Sync(t.Context(), agentapi.SyncRequest{Standby: []string{"new"}})
	wantCode(t, err, agentapi.CodeNotEnrolled)
}
