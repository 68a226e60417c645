package cluster

import (
	"context"
	"strings"
	"sync/atomic"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// skewedClock is a wall clock that a test can set wrong.
type skewedClock struct{ offset atomic.Int64 }

func (c *skewedClock) now() time.Time           { return time.Now().Add(time.Duration(c.offset.Load())) }
func (c *skewedClock) set(offset time.Duration) { c.offset.Store(int64(offset)) }

// wrongClock sets a host's clock ahead (direction 1) or behind (-1). There are only a few offsets, so
// that two wrong clocks sometimes agree. All are shorter than the life of an idempotency key, on which
// the clients rely.
func wrongClock(direction int) func(*simulation, *simHost, uint64) func() {
	offsets := []time.Duration{time.Minute, 11 * time.Minute, 2 * time.Hour}
	return func(_ *simulation, h *simHost, salt uint64) func() {
		h.clock.set(time.Duration(direction) * offsets[salt%uint64(len(offsets))])
		return func() { h.clock.set(0) }
	}
}

func rewindTime() *fsmpb.Command {
	return &fsmpb.Command{By: "operator", Op: &fsmpb.Command_RewindTime{RewindTime: &fsmpb.RewindTime{}}}
}

// followTimeAdvice runs the command that the cluster's status names. Only a single node may need it.
func (s *simulation) followTimeAdvice() {
	if len(s.hosts) > 1 {
		return
	}
	n := s.hosts[0].node.node
	ctx, cancel := context.WithTimeout(context.Background(), simPatience)
	defer cancel()
	for !n.Ready() && pause(ctx, 50*time.Millisecond) {
		// A node that replays its log does not know the log time yet.
	}
	report, err := n.Report(ctx)
	if err != nil || !strings.Contains(report.Nodes[0].Reason, `run "ecpctl cluster rewind-time"`) {
		return
	}
	s.trace.note(n.NodeID(), "the operator rewinds the time")
	if _, err := s.write(rewindTime(), "rewind"); err != nil {
		s.checks.broken("rewind the time: %w", err)
	}
}

// checkLogTime checks the state after the last write, when all clocks are right again.
func (s *simulation) checkLogTime(h *simHost, st *fsm.State) {
	if ahead := time.Until(time.Unix(0, st.Stamp())); ahead > h.node.node.cfg.MaxSkew {
		s.checks.broken("the log time of %s is %s in the future", h.id, ahead)
	}
}
