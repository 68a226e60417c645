package pipeline

import (
	"time"

	"github.com/org/envoy-control-plane/internal/wait"
)

const (
	// maxYield limits a write's wait for a repair, even if this node's clock is behind the log's.
	maxYield = 3 * time.Second
	// yieldPoll is the time between two checks of whether the repair has been applied.
	yieldPoll = 10 * time.Millisecond
)

// yieldToRepair delays a change while the leader plans the repair of a broken site again, because another
// change has outdated it. Rollbacks, endpoints and secrets never wait.
func (p *pipeline) yieldToRepair() {
	if p.Change == nil || p.hasYielded || !p.isRepairDue() {
		return
	}
	p.hasYielded = true
	p.c.EndTurn()
	deadline := time.Now().Add(maxYield)
	for p.isRepairDue() && time.Now().Before(deadline) {
		if !wait.Sleep(p.c.Ctx, yieldPoll) {
			return
		}
	}
}

func (p *pipeline) isRepairDue() bool {
	f, _ := p.s.node.State().Fleet(p.Change.Command.Tenant, p.Change.Command.Fleet)
	return time.Now().UnixNano() < f.GetProof().GetYieldUntil()
}
