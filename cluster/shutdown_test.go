package cluster

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// When Raft shuts down, it randomly drops committed entries that wait for the state machine, and never
// completes their futures. Here, such an entry is the barrier that persists the commit index.
func TestNodeStopsWithAnUnappliedBarrier(t *testing.T) {
	simulated(t, func(t *testing.T) {
		var slow atomic.Bool
		observer := observerFunc(func(*fsm.State, []*fsmpb.Event) {
			for slow.Load() {
				time.Sleep(10 * time.Millisecond)
			}
		})
		s := newSites(t, 1, func(_ int, _ *Config, d *Deps) { d.Observers = []Observer{observer} })[0]
		for range 8 {
			n := s.up()
			awaitReady(t, s)
			slow.Store(true)
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			if _, err := n.Propose(ctx, putTenant("slow")); err == nil {
				t.Fatal("the write did not wait for the state machine")
			}
			cancel()
			time.AfterFunc(drainTime+time.Second, func() { slow.Store(false) })
			s.kill() // fails unless Run returns
		}
	})
}
