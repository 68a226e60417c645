package cluster

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/diagnosis"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// These tests put the floor below the highest level, so that they notice a raise that goes too far.
const (
	testFloor = fsm.SupportedLevel - 1
	oldLevel  = testFloor - 1
)

// restartAs restarts a node with a binary that supports a level, and has a floor.
func (s *site) restartAs(supports, floor uint32) {
	s.t.Helper()
	s.kill()
	s.deps.supports = supports
	s.deps.floor = floor
	s.up()
	awaitReady(s.t, s)
}

// unfinalizedSites starts a cluster at oldLevel, whose binaries support testFloor but have no floor.
func unfinalizedSites(t *testing.T, count int) []*site {
	t.Helper()
	sites := newSites(t, count, func(_ int, _ *Config, d *Deps) { d.supports = oldLevel })
	upAll(sites)
	awaitReady(t, sites...)
	for _, s := range sites {
		s.restartAs(testFloor, fsm.BaseLevel)
	}
	wantLevel(t, oldLevel, sites...)
	return sites
}

// wantLevel checks the level after a time in which any further raise would have happened.
func wantLevel(t *testing.T, want uint32, sites ...*site) {
	t.Helper()
	time.Sleep(10 * floorRetry)
	for _, s := range sites {
		if got := s.node.State().FeatureLevel(); got != want {
			t.Fatalf("%s is at level %d, want %d", s.cfg.NodeID, got, want)
		}
	}
}

// stalledWrites returns the cause of the problem WritesStalled that one node reports for another.
func stalledWrites(t *testing.T, asked, subject *site) string {
	t.Helper()
	_, nodes := asked.node.Diagnose(t.Context())
	findings := nodes[subject.cfg.NodeID].Findings
	i := slices.IndexFunc(findings, func(f diagnosis.Finding) bool { return f.Code == diagnosis.WritesStalled })
	if i < 0 {
		return ""
	}
	return findings[i].Cause
}

func TestUpgradeRisesOnlyToTheFloor(t *testing.T) {
	simulated(t, func(t *testing.T) {
		sites := unfinalizedSites(t, 3)
		first := others(sites, leader(t, sites))[0]
		first.restartAs(fsm.SupportedLevel, testFloor)
		proposeOnce(t, first.node, "after-the-first-node")
		wantLevel(t, testFloor, sites...)

		for _, s := range others(sites, first) {
			s.restartAs(fsm.SupportedLevel, testFloor)
		}
		_, err := first.node.raiseLevel(t.Context(), "a late request", testFloor)
		must(t, err)
		wantLevel(t, testFloor, sites...)

		_, err = first.node.Finalize(t.Context(), "ann")
		must(t, err)
		wantLevel(t, fsm.SupportedLevel, sites...)
	})
}

func TestDeadMemberBlocksTheFloorUntilItIsRemoved(t *testing.T) {
	simulated(t, func(t *testing.T) {
		sites := unfinalizedSites(t, 3)
		lead := leader(t, sites)
		upgraded, dead := others(sites, lead)[0], others(sites, lead)[1]
		dead.kill()
		upgraded.restartAs(fsm.SupportedLevel, testFloor)

		_, err := upgraded.node.Propose(t.Context(), putTenant("refused"))
		if fsm.CodeOf(err) != fsm.CodeUnavailable || hasTenant(lead.node, "refused") {
			t.Fatalf("got %v", err)
		}
		for _, text := range []string{err.Error(), stalledWrites(t, lead, upgraded)} {
			if !strings.Contains(text, dead.cfg.NodeID+" is not responding") || !strings.Contains(text, "ecpctl cluster remove") {
				t.Errorf("%q does not name the member and the remedy", text)
			}
		}
		// A rolling upgrade waits for each node to be healthy, and may be what ends the wait.
		if got := reportOn(t, lead, upgraded); !got.Healthy || got.SupportedLevel != testFloor {
			t.Errorf("the report is %v", got)
		}
		_, err = upgraded.node.ReadIndex(t.Context())
		must(t, err)

		must(t, upgraded.node.RemoveNode(t.Context(), dead.cfg.NodeID))
		proposeOnce(t, upgraded.node, "accepted")
		wantLevel(t, testFloor, lead, upgraded)
		if cause := stalledWrites(t, lead, upgraded); cause != "" {
			t.Errorf("the problem remains: %s", cause)
		}
		if got := reportOn(t, lead, upgraded).SupportedLevel; got != fsm.SupportedLevel {
			t.Errorf("the node still reports level %d", got)
		}
	})
}

func TestBinariesBelowTheFloorBlockItUntilTheyAreUpgraded(t *testing.T) {
	simulated(t, func(t *testing.T) {
		sites := newSites(t, 3, func(_ int, _ *Config, d *Deps) { d.supports = fsm.LevelMembership })
		upAll(sites)
		awaitReady(t, sites...)
		for _, s := range sites[:2] {
			s.restartAs(fsm.SupportedLevel, testFloor)
		}
		_, err := sites[0].node.Propose(t.Context(), putTenant("refused"))
		if fsm.CodeOf(err) != fsm.CodeUnavailable || !strings.Contains(err.Error(), "n3 supports 4") {
			t.Fatalf("got %v", err)
		}
		sites[2].restartAs(fsm.SupportedLevel, testFloor)
		proposeOnce(t, sites[0].node, "accepted")
		wantLevel(t, testFloor, sites...)
	})
}

// Below the floor, no node could propose the end of the read-only mode.
func TestReadOnlyClusterRisesToTheFloor(t *testing.T) {
	simulated(t, func(t *testing.T) {
		s := unfinalizedSites(t, 1)[0]
		applied(t, s.node, &fsmpb.Command{Op: &fsmpb.Command_SetReadOnly{SetReadOnly: &fsmpb.SetReadOnly{ReadOnly: true}}})
		s.restartAs(fsm.SupportedLevel, testFloor)
		wantLevel(t, testFloor, s)
	})
}

func TestFinalizeFromBelowTheFloor(t *testing.T) {
	simulated(t, func(t *testing.T) {
		sites := unfinalizedSites(t, 3)
		lead := leader(t, sites)
		follower, dead := others(sites, lead)[0], others(sites, lead)[1]
		dead.kill()
		lead.restartAs(fsm.SupportedLevel, testFloor)
		follower.restartAs(fsm.SupportedLevel, testFloor)
		must(t, follower.node.RemoveNode(t.Context(), dead.cfg.NodeID))
		// The leader applies the rise to the floor before the other node does.
		_, err := leader(t, []*site{lead, follower}).node.Finalize(t.Context(), "ann")
		must(t, err)
		wantLevel(t, fsm.SupportedLevel, lead, follower)
	})
}

func TestNewClusterStartsAboveTheFloor(t *testing.T) {
	simulated(t, func(t *testing.T) {
		sites := newSites(t, 4, func(i int, c *Config, d *Deps) {
			d.floor = testFloor
			c.Join = c.Join[:3]
			c.BootstrapExpect = 3
			if i == 3 {
				c.BootstrapExpect = 0
			}
		})
		upAll(sites[:3])
		awaitReady(t, sites[:3]...)
		sites[3].up()
		testkit.Until(t, "the empty node has joined", sites[3].node.Ready)
		wantLevel(t, fsm.SupportedLevel, sites...)
	})
}
