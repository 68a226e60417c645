//go:build full

package cluster

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/test/short"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// writers write on several nodes at the same time, until they are stopped.
type writers struct {
	mu           sync.Mutex
	acknowledged []string
	wg           sync.WaitGroup
}

// on writes on a node until the returned function is called, which returns the first
// write that failed.
func (w *writers) on(n *Node, pace time.Duration) (stop func() error) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	w.wg.Go(func() {
		var failed error
		for i := 0; ctx.Err() == nil; i++ {
			name := fmt.Sprintf("%s-%d", n.NodeID(), i)
			r, err := n.Propose(context.WithoutCancel(ctx), putTenant(name))
			if err == nil {
				err = fsm.ResultError(r)
			}
			if err == nil {
				w.mu.Lock()
				w.acknowledged = append(w.acknowledged, name)
				w.mu.Unlock()
			} else if failed == nil && fsm.CodeOf(err) != fsm.CodeOutcomeUnknown {
				failed = err
			}
			pause(ctx, pace)
		}
		done <- failed
	})
	return sync.OnceValue(func() error { cancel(); return <-done })
}

func TestGrowToTwentyAndShrinkBack(t *testing.T) {
	short.Soak(t)
	simulated(t, func(t *testing.T) {
		const count, keep, batch = 20, 3, 4
		sites := grown(t, keep, count, func(i int, c *Config, _ *Deps) {
			c.Heartbeat, c.Election, c.Lease = time.Second, time.Second, 500*time.Millisecond
			c.Commit, c.Membership = 20*time.Millisecond, 250*time.Millisecond
			c.Zone = string(rune('a' + i%3))
		})
		n1 := sites[0].node
		var most atomic.Int64
		watching, stopWatching := context.WithCancel(context.Background())
		var watch sync.WaitGroup
		watch.Go(func() {
			for ; watching.Err() == nil; pause(watching, 2*time.Millisecond) {
				most.Store(max(most.Load(), int64(len(voters(n1)))))
			}
		})
		var w writers
		stop := map[*site]func() error{}
		start := func(sites []*site) {
			for _, s := range sites {
				stop[s] = w.on(s.node, 100*time.Millisecond)
			}
		}
		start(sites[:keep])
		for at := keep; at < count; at += batch {
			next := sites[at:min(at+batch, count)]
			upAll(next)
			awaitReady(t, next...)
			start(next)
		}
		testkit.Until(t, "five voters of twenty nodes", func() bool { return len(voters(n1)) == 5 && len(servers(n1)) == count })
		// The voters go first, so that others must be promoted.
		ctx, cancel := context.WithTimeout(context.Background(), 60*time.Second)
		defer cancel()
		for at := keep; at < count; at += batch {
			next := sites[at:min(at+batch, count)]
			var removals sync.WaitGroup
			for i, s := range next {
				removals.Go(func() {
					if err := sites[i%keep].node.RemoveNode(ctx, s.cfg.NodeID); err != nil {
						t.Errorf("remove %s: %v", s.cfg.NodeID, err)
					}
				})
			}
			removals.Wait()
			for _, s := range next {
				go func() { _ = stop[s]() }() // its last write may find no leader
				s.kill()
			}
		}
		awaitVoters(t, n1, "n1", "n2", "n3")
		for _, s := range sites[:keep] {
			if err := stop[s](); err != nil {
				t.Errorf("a write on %s: %v", s.cfg.NodeID, err)
			}
		}
		w.wg.Wait()
		stopWatching()
		watch.Wait()
		if most.Load() != 5 || len(names(n1)) != keep {
			t.Errorf("%d voters at most, members %v", most.Load(), names(n1))
		}
		if len(w.acknowledged) < 2*count {
			t.Errorf("only %d writes", len(w.acknowledged))
		}
		propose(t, n1, "last")
		for _, s := range sites[:keep] {
			testkit.Until(t, "all is applied", func() bool { return hasTenant(s.node, "last") })
			for _, name := range w.acknowledged {
				if !hasTenant(s.node, name) {
					t.Fatalf("%s lost %s", s.cfg.NodeID, name)
				}
			}
		}
		t.Logf("%d writes, term %d", len(w.acknowledged), n1.Term())
	})
}
