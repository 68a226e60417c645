package cluster

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// A cluster with an older binary starts at the level of that one. Finalize is refused and
// names it. After Finalize, such a binary cannot join.
func TestFinalize(t *testing.T) {
	simulated(t, func(t *testing.T) {
		sites := newSites(t, 4, func(i int, c *Config, d *Deps) {
			d.floor = fsm.BaseLevel
			c.BootstrapExpect = 3
			if i == 3 {
				c.BootstrapExpect = 0
			}
			if i == 1 || i == 3 {
				d.supports = fsm.BaseLevel
			}
		})
		for i, s := range sites { // the fourth has not started yet
			s.cfg.Join = sites[(i+1)%3].cfg.Join[:3]
		}
		upAll(sites[:3])
		awaitReady(t, sites[:3]...)
		for _, s := range sites[:3] {
			if level := s.node.State().FeatureLevel(); level != fsm.BaseLevel {
				t.Fatalf("%s is at level %d", s.cfg.NodeID, level)
			}
		}
		_, err := sites[0].node.Finalize(t.Context(), "ann")
		if fsm.CodeOf(err) != fsm.CodeLevelUnsupported || !strings.Contains(err.Error(), "n2 supports 1") {
			t.Fatalf("got %v", err)
		}
		sites[1].kill()
		_, err = sites[0].node.Finalize(t.Context(), "ann")
		if fsm.CodeOf(err) != fsm.CodeLevelUnsupported && fsm.CodeOf(err) != fsm.CodeOutcomeUnknown {
			t.Fatalf("got %v", err)
		}
		sites[1].deps.supports = 0
		sites[1].up()
		awaitReady(t, sites[1])
		follower := others(sites[:3], leader(t, sites[:3]))[0]
		r, err := follower.node.Finalize(t.Context(), "ann")
		must(t, err)
		must(t, fsm.ResultError(r))
		for _, s := range sites[:3] {
			testkit.Until(t, "the level and its snapshot", func() bool {
				newest, _, err := s.node.rt.Load().stores.NewestSnapshot()
				return err == nil && s.node.State().FeatureLevel() == fsm.SupportedLevel && newest >= r.Index
			})
		}
		again, err := follower.node.Finalize(t.Context(), "ann")
		if err != nil || !again.Unchanged || again.Index != r.Index {
			t.Errorf("again: %v, %v", again, err)
		}
		sites[3].up()
		testkit.Until(t, "the older binary is refused", func() bool {
			return strings.Contains(strings.Join(sites[3].node.Health().Reasons, " "), "the node's binary supports levels only up to 1")
		})
	})
}

// All servers have supported the level for long enough: the leader finalizes by itself.
func TestFinalizeInTime(t *testing.T) {
	simulated(t, func(t *testing.T) {
		s := newSites(t, 1, func(_ int, c *Config, d *Deps) {
			c.Membership, d.supports = 20*time.Millisecond, fsm.BaseLevel
			d.floor = fsm.BaseLevel
		})[0]
		n := s.up()
		awaitReady(t, s)
		if level := n.State().FeatureLevel(); level != fsm.BaseLevel {
			t.Errorf("created at level %d", level)
		}
		s.kill()
		s.cfg.FinalizeAfter, s.deps.supports = 100*time.Millisecond, 0
		n = s.up()
		testkit.Until(t, "the highest level", func() bool { return n.State().FeatureLevel() == fsm.SupportedLevel })
	})
}

// A node stops at the entry of a level that its binary does not support, and at every
// start after that.
func TestNewerLevelStopsTheNode(t *testing.T) {
	simulated(t, func(t *testing.T) {
		s := newSites(t, 1, nil)[0]
		n := s.up()
		awaitReady(t, s)
		body, err := proto.Marshal(&fsmpb.Entry{Commands: []*fsmpb.Command{
			{Op: &fsmpb.Command_RaiseLevel{RaiseLevel: &fsmpb.RaiseLevel{Level: fsm.SupportedLevel + 1}}}, putTenant("behind"),
		}})
		must(t, err)
		at := n.rt.Load().raft.LastIndex() + 1
		n.rt.Load().raft.Apply(body, time.Second)
		stops := func() {
			t.Helper()
			select {
			case err := <-s.done:
				if err == nil || !strings.Contains(err.Error(), fmt.Sprintf("the log needs a newer binary: it uses feature level %d", fsm.SupportedLevel+1)) {
					t.Errorf("Run: %v", err)
				}
			case <-time.After(20 * time.Second):
				t.Fatal("it goes on")
			}
			if hasTenant(s.node, "behind") {
				t.Error("it applied the entry")
			}
			s.node = nil
		}
		stops()
		s.up()
		stops()
		e, err := Examine(s.cfg.DataDir)
		if err != nil || len(e.Damage) != 1 || e.Damage[0].Index != at || !strings.Contains(e.Damage[0].Cause, "every node running this binary stops at this entry") {
			t.Errorf("examined: %+v, %v; the entry is %d", e, err, at)
		}
	})
}
