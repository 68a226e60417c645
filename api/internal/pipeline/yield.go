package pipeline

import (
	"errors"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/wait"
)

// yieldPoll is the time between two checks of whether the repair has been applied.
const yieldPoll = 10 * time.Millisecond

// errMustYield makes a write give up the fleet's turn, in order to wait for a repair.
var errMustYield = errors.New("the change must wait for the repair of a site")

// yieldToRepair delays a change while the leader plans the repair of a broken site again, because another
// change has outdated it. The caller must not have the fleet's turn, or the waits would add up.
func (p *pipeline) yieldToRepair() error {
	if !p.mustYield() {
		return nil
	}
	p.hasYielded = true
	p.c.EndTurn()
	// The time left on the log's clock limits the wait, even if this node's clock is behind.
	st := p.s.node.State()
	deadline := time.Now().Add(time.Duration(p.yieldUntil(st) - st.Stamp()))
	for p.isRepairDue() && time.Now().Before(deadline) {
		if !wait.Sleep(p.c.Ctx, yieldPoll) {
			return p.c.Ctx.Err()
		}
	}
	return nil
}

// mustYield is false for rollbacks, endpoints and secrets, which never wait.
func (p *pipeline) mustYield() bool {
	return p.Change != nil && !p.hasYielded && p.isRepairDue()
}

func (p *pipeline) isRepairDue() bool {
	st := p.s.node.State()
	now := max(time.Now().UnixNano(), st.Stamp()) // this node's clock may be behind the log's
	return now < p.yieldUntil(st)
}

// yieldUntil returns the log time until which the fleet's writes wait. The state machine keeps it
// within a few seconds of the state's stamp, also after a rewind or a restore.
func (p *pipeline) yieldUntil(st *fsm.State) int64 {
	f, _ := st.Fleet(p.Change.Command.Tenant, p.Change.Command.Fleet)
	return f.GetProof().GetYieldUntil()
}
