package fsm

import (
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/fsm/rolloutstate"
)

// An Envoy with a stuck thread stays connected, and its agent kills it only after the default bake
// time. From LevelSites on, a reported stall therefore extends the bake, and the kill ends it.

const (
	// stallDelay is how long a report prevents stability. It allows for a missed sync, and expires
	// so that a lost agent cannot block a fleet.
	stallDelay = int64(90 * time.Second)
	// minStall is the shortest stall that counts, and the least extension of a delay. It limits the
	// writes that a fleet's agents can cause.
	minStall = int64(10 * time.Second)
	// maxStall is the age at which a stall counts as a kill, since agents can keep hung Envoys.
	maxStall = int64(10 * time.Minute)
	// After a stall that no change explains, an agent's stalls are no evidence for chronicWindow.
	// Further stalls extend that time, with at most one write per chronicRefresh.
	chronicWindow  = int64(15 * time.Minute)
	chronicRefresh = int64(5 * time.Minute)
)

type stallEffect int

const (
	stallIgnored stallEffect = iota
	stallChronic
	stallDelays
	stallFails
)

// StallDue reports whether the stall in a command would change the state. Agents repeat it in every
// report, so a node checks this before it proposes the command.
func (s *State) StallDue(agent *fsmpb.Agent, c *fsmpb.RecordCrash, now time.Time) bool {
	effect, _ := s.judgeStall(agent, c, now.UnixNano())
	return effect != stallIgnored
}

// judgeStall returns the effect of a reported stall, and the revision under which it began.
func (s *State) judgeStall(agent *fsmpb.Agent, c *fsmpb.RecordCrash, now int64) (stallEffect, uint64) {
	f, _ := s.Fleet(agent.Tenant, agent.Fleet)
	proof, since := f.GetProof(), c.StalledSince
	if s.level < LevelSites || s.readOnly != nil || proof.GetStable() == 0 || since > now-minStall {
		return stallIgnored, 0
	}
	// The fleet has moved on since an older stall, possibly because of it.
	stable, ok := s.Revision(f.Tenant, f.Name, proof.Stable)
	if !ok || since <= max(stable.Info.At, proof.StallKilledAt) {
		return stallIgnored, 0
	}
	switch r := s.deliveredAt(f, agent.Id, since); {
	case r.GetState() == fsmpb.Rollout_DEGRADED, s.HeldRollout(f.Tenant, f.Name) != nil: // an operator decides about a halt
	case r == nil || agent.StalledAt > 0 && since-agent.StalledAt < chronicWindow:
		if since-agent.StalledAt >= chronicRefresh {
			return stallChronic, 0
		}
	case c.StallKilled || now-since >= maxStall || proof.StalledUntil > now && overtime(r, now) >= maxStall:
		return stallFails, r.To
	case now+stallDelay-proof.StalledUntil >= minStall:
		return stallDelays, r.To
	}
	return stallIgnored, 0
}

// overtime returns how long ago a rollout's bake time should have ended. Short stalls that recur
// would otherwise extend it for ever.
func overtime(r *fsmpb.Rollout, now int64) int64 {
	if r.State != fsmpb.Rollout_PROGRESSING {
		return 0
	}
	bake := stepOf(r).GetStep().GetBakeMs() + 2*r.Strategy.GetBakeMs() // an earlier revision may bake first
	return now - max(stepOf(r).Since, r.SpreadAt) - bake*int64(time.Millisecond)
}

// deliveredAt returns the rollout of the unstable revision that a proxy had at some time, or nil.
func (s *State) deliveredAt(f *fsmpb.Fleet, id string, at int64) *fsmpb.Rollout {
	p, _ := s.Proxy(f.Tenant, id)
	place := Place(f.Tenant, f.Name, id)
	if s.delivery(f).IsHeld(id, place, p) && rolloutstate.SubjectOf(f.Experiment, id).Since <= at {
		return nil // it had the baseline, whatever the steps say
	}
	rollouts := slices.Collect(s.Rollouts(f.Tenant, f.Name))
	for n, r := range rollouts {
		if r.To <= f.Proof.Stable || r.State == fsmpb.Rollout_DEGRADED && r.EndedAt < at {
			continue
		}
		for i, step := range r.Steps[:r.Step+1] {
			began := step.Since
			if i == 0 {
				began = r.StartedAt // resuming a step resets its time
			}
			if began > 0 && began <= at && includes(step.Reach, id, place, p) {
				return r
			}
		}
		isOldest := n == min(len(rollouts), s.rolloutLimit(f, r))-1
		mayFollowDeleted := isOldest && len(rollouts) >= maxRollouts
		if mayFollowDeleted && f.Proof.UnprovedSince <= at && at < r.StartedAt {
			return r // it stands for the rollouts that are no longer kept
		}
	}
	return nil
}

func (t *transition) recordStall(agent *fsmpb.Agent, c *fsmpb.RecordCrash) *fsmpb.Result {
	f, _ := t.Fleet(agent.Tenant, agent.Fleet)
	switch effect, revision := t.judgeStall(agent, c, t.stamp); effect {
	case stallIgnored:
		return unchanged()
	case stallChronic:
		marked := proto.CloneOf(agent)
		marked.StalledAt = c.StalledSince
		t.replaceAgent(agent, marked)
	case stallDelays:
		t.extendBakeForStall(f, fmt.Sprintf("the bake time was extended because proxy %q stalled with revision %d", agent.Id, revision))
	case stallFails:
		t.failForStall(f, revision, fmt.Sprintf("proxy %q hung after it received revision %d", agent.Id, revision))
	}
	return &fsmpb.Result{}
}

func (t *transition) extendBakeForStall(f *fsmpb.Fleet, why string) {
	proof := proto.CloneOf(f.Proof)
	proof.StalledUntil = t.stamp + stallDelay
	t.putProof(f, proof)
	for r := range t.Rollouts(f.Tenant, f.Name) {
		if r.State == fsmpb.Rollout_PROGRESSING && r.EndedAt == 0 && r.Reason == "" {
			r = proto.CloneOf(r)
			r.Reason = cutReason(why)
			t.putRollout(r)
		}
	}
}

// failForStall rolls a revision back. A newer one may be the fix, so it gets one chance: it bakes
// from the start, and the revisions before it never become the stable one.
func (t *transition) failForStall(f *fsmpb.Fleet, revision uint64, why string) {
	proof := proto.CloneOf(f.Proof)
	mayBeFixed := revision < t.newestStarted(f) && proof.StallKilledAt == 0
	proof.StallKilledAt = t.stamp
	if mayBeFixed {
		proof.Baking, proof.BakingSince, proof.StalledUntil = 0, 0, t.stamp+stallDelay
		if proof.Spread == f.Revision {
			proof.Baking, proof.BakingSince = proof.Spread, t.stamp
		}
	}
	t.putProof(f, proof)
	if !mayBeFixed {
		f, _ = t.Fleet(f.Tenant, f.Name)
		t.failRevision(f, revision, fsmpb.Rollout_RESTARTED, why)
	}
}
