package outage

import (
	"context"
	"slices"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/wait"
)

const (
	aliveInterval = time.Second
	// minFreeze is the shortest gap between two signs of life that counts as a freeze. Envoy's keepalive
	// waits five seconds for a response, so it survives any shorter one.
	minFreeze = aliveInterval + 5*time.Second
	// noticeTime is how long a node may take after a freeze to notice its closed connections.
	noticeTime = 5 * time.Second
)

// Run notes signs of life until the context ends.
func (c *Corrector) Run(ctx context.Context) error {
	for {
		c.NoteAlive()
		if !wait.Sleep(ctx, aliveInterval) {
			return nil
		}
	}
}

// NoteAlive records that the process is running. It measures gaps with the monotonic clock, so setting
// the time is no freeze.
func (c *Corrector) NoteAlive() {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.Now()
	stamp := logTime(c.Cluster.State(), now)
	if !c.aliveAt.IsZero() && now.Sub(c.aliveAt) >= minFreeze {
		c.frozenFrom, c.frozenUntil = c.aliveStamp, stamp
	}
	c.aliveAt, c.aliveStamp = now, stamp
}

// correctEnd dates the end of a stream that did not survive a freeze to the node's last sign of life, as
// for a lost node; c.mu is held.
func (c *Corrector) correctEnd(st *fsm.State, batch *fsmpb.ReportProxies, r *fsmpb.ProxyReport) {
	end := r.GetDisconnected()
	followsFreeze := r.QueuedAt > c.frozenFrom && r.QueuedAt <= c.frozenUntil+int64(noticeTime+c.ProxyGrace)
	if end == nil || end.Dismissed || !followsFreeze {
		return
	}
	p, _ := st.Proxy(r.Tenant, r.Id)
	wasOpen := slices.ContainsFunc(p.GetStreams(), func(s *fsmpb.Stream) bool {
		isSame := s.Node == batch.Node && s.NodeStart == batch.NodeStart && s.Number == r.Stream
		return isSame && s.Since < c.frozenUntil
	})
	if wasOpen {
		r.QueuedAt = c.frozenFrom
	}
}
