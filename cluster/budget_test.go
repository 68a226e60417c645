package cluster

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// observerFunc adapts a function to Observer.
type observerFunc func(*fsm.State, []*fsmpb.Event)

func (f observerFunc) Applied(st *fsm.State, events []*fsmpb.Event) { f(st, events) }

// Clients that start together with a new cluster must not get a write in before the quotas apply.
func TestBudgetPrecedesTheFirstWrite(t *testing.T) {
	simulated(t, func(t *testing.T) {
		const budget = 16 << 20
		check := observerFunc(func(st *fsm.State, events []*fsmpb.Event) {
			if len(events) > 0 && (st.Budget() != budget || st.FeatureLevel() != fsm.SupportedLevel) {
				t.Errorf("%v was applied with a budget of %d at level %d", events, st.Budget(), st.FeatureLevel())
			}
		})
		sites := newSites(t, 3, func(_ int, c *Config, d *Deps) {
			c.StateBudget, d.Observers = budget, []Observer{check}
			d.slowLog = func(s raft.LogStore) raft.LogStore {
				slow := &disk{LogStore: s, hanging: newChanMutex()}
				slow.delay.Store(int64(50 * time.Millisecond)) // time to write between the election and the first commit
				return slow
			}
		})
		upAll(sites)
		var clients sync.WaitGroup
		for i, s := range sites {
			clients.Go(func() { propose(t, s.node, fmt.Sprint("tenant-", i)) })
		}
		clients.Wait()
	})
}

func TestBudgetFollowsTheLeadersSetting(t *testing.T) {
	simulated(t, func(t *testing.T) {
		s := newSites(t, 1, func(_ int, c *Config, d *Deps) { c.StateBudget, d.supports = 16<<20, fsm.BaseLevel })[0]
		s.up()
		propose(t, s.node, "before")
		if got := s.node.State().Budget(); got != fsm.DefaultBudget {
			t.Fatalf("the budget is %d at a feature level that has no command to set it", got)
		}

		s.kill()
		s.deps.supports = 0
		s.up()
		leader(t, []*site{s})
		_, err := s.node.Finalize(t.Context(), "ann")
		must(t, err)
		propose(t, s.node, "after")
		if got := s.node.State().Budget(); got != 16<<20 {
			t.Fatalf("the first write after finalize had a budget of %d", got)
		}

		s.kill()
		s.cfg.StateBudget = 32 << 20
		s.up()
		testkit.Until(t, "a changed setting applies without a write", func() bool { return s.node.State().Budget() == 32<<20 })
	})
}
