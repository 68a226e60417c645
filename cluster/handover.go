package cluster

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/org/envoy-control-plane/cluster/clusterpb"
	"github.com/org/envoy-control-plane/cluster/internal/placement"
)

// A leader that works may still be badly placed: a cut link keeps its changes from some nodes, or
// another voter has Config.PreferLeader. Neither is urgent, so the successor must first show that
// it is no worse in any way. It then has no reason to hand the leadership back, unless something
// changes. If something keeps changing, the delays of handoverReason make the handovers rare.

// handoverReason is a reason to hand over to a better placed voter.
type handoverReason struct {
	why string
	// evidence is how long the successor must have been fit, and have reached all nodes that the
	// leader reaches.
	evidence time.Duration
	// firstDelay is the least time since the previous handover, for either reason. It doubles with
	// each further one, up to maxDelay.
	firstDelay, maxDelay time.Duration
}

// cutLink has the shorter delays, because some nodes get no changes in the meantime. So if a
// preferred node's link flaps, the leadership stays away from that node for most of the time.
func cutLink() handoverReason {
	return handoverReason{
		why:      "it reaches nodes that this node cannot reach",
		evidence: 20 * time.Second, firstDelay: 30 * time.Second, maxDelay: 4 * time.Minute,
	}
}

func preference() handoverReason {
	return handoverReason{
		why:      "it runs with --prefer-leader",
		evidence: time.Minute, firstDelay: time.Minute, maxDelay: time.Hour,
	}
}

// delayAfter returns the least time between the last of so many handovers and the next one.
func (r handoverReason) delayAfter(handovers uint32) time.Duration {
	if handovers == 0 {
		return 0
	}
	const maxDoublings = 16 // far beyond any maxDelay, and far from an overflow
	return min(r.firstDelay<<min(handovers-1, maxDoublings), r.maxDelay)
}

// surveyEvery is the pause between two surveys. It is long enough for a whole round of probes.
const surveyEvery = 2 * time.Second

// watchSuccessors hands over to a better placed voter while this node leads. It has its own
// goroutine, because a survey can take seconds.
func (m *membership) watchSuccessors(ctx context.Context) error {
	return m.n.WhileLeading(ctx, func(ctx context.Context, term uint64) error {
		var evidence successorEvidence
		for ctx.Err() == nil {
			rt, before := m.n.rt.Load(), m.latest.Load()
			if rt == nil || before == nil || before.term != term {
				pause(ctx, surveyEvery)
				continue
			}
			s := m.survey(ctx, rt, before)
			if !pause(ctx, surveyEvery) {
				break
			}
			after := m.latest.Load()
			evidence.add(s, before, after)
			m.handOverIfBetterPlaced(ctx, &evidence, after)
		}
		return nil
	})
}

// wantsPreferred reports whether this node should hand over to a preferred leader in a term.
func (m *membership) wantsPreferred(term uint64) bool {
	return !m.n.cfg.PreferLeader && !m.n.handovers.isChosen(term)
}

func (m *membership) handOverIfBetterPlaced(ctx context.Context, evidence *successorEvidence, round *probeRound) {
	reason := cutLink()
	successor := evidence.bridge(round)
	if successor == "" && m.wantsPreferred(round.term) && round.due.Change == placement.Nothing {
		reason = preference()
		successor = evidence.preferred(round)
	}
	if successor == "" || !m.n.handovers.admit(reason, time.Now()) {
		return
	}
	m.n.log.Info("transferring leadership to a better placed node", "to", successor, "why", reason.why)
	if err := m.n.transferAsLeader(ctx, nodeOf(successor)); err != nil {
		m.n.log.Warn("cannot transfer leadership to a better placed node", "to", successor, "error", err)
	}
}

// fitSince returns since when each voter that is fit to lead has been so. previous may be nil.
func (m *membership) fitSince(round, previous *probeRound, now time.Time) map[string]time.Time {
	since := map[string]time.Time{}
	for _, s := range round.statuses {
		if !isFitToLead(s, m.n.ident.ServerID(), round.infos) || !m.n.timekeeper.isCredible(s.ServerID) {
			continue
		}
		since[s.ServerID] = now
		if previous == nil || previous.term != round.term {
			continue
		}
		hasRestarted := previous.infos[s.ServerID].GetStart() != round.infos[s.ServerID].Start
		if before, wasFit := previous.fitSince[s.ServerID]; wasFit && !hasRestarted {
			since[s.ServerID] = before
		}
	}
	return since
}

// isFitToLead reports whether a follower is a healthy voter that would keep the leadership. Apart
// from the clock, which fitSince checks, every other reason for a handover must be ruled out here.
func isFitToLead(s placement.Server, leader string, infos map[string]*clusterpb.NodeInfo) bool {
	info := infos[s.ServerID]
	votes := s.Voter && s.Willing && !s.Leader
	isHealthy := s.Alive && s.CaughtUp && isAvailable(info)
	if !votes || !isHealthy {
		return false
	}
	if info.Draining || info.DiskFull || info.SnapshotUnreadable {
		return false
	}
	// Each node that can forward writes to the leader must be able to forward them to its
	// successor.
	return !slices.ContainsFunc(slices.Collect(maps.Values(infos)), func(other *clusterpb.NodeInfo) bool {
		return slices.Contains(other.Unreachable, s.ServerID) && !slices.Contains(other.Unreachable, leader)
	})
}
