package cluster

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/org/envoy-control-plane/cluster/clusterpb"
	"github.com/org/envoy-control-plane/cluster/internal/placement"
)

const (
	// surveyTimeout covers the slowest checkServer, and the probe that asks for it.
	surveyTimeout = connectTimeout + 3*probeTimeout
	// maxSurveyGap is the longest time between two surveys, unless the leader was suspended.
	maxSurveyGap = 2*surveyTimeout + 2*surveyEvery
)

// survey has the servers that the leader's possible successors have reached. Only responses count:
// a voter that is silent, or too old for surveys, has reached nothing.
type survey struct {
	at      time.Time
	reached map[string][]string // by the voter's server id
}

// survey asks the fit voters which servers they reach. A cluster whose leader is well placed sends
// nothing, and a dead node causes only checks of that node.
func (m *membership) survey(ctx context.Context, rt *runtime, round *probeRound) survey {
	var all, missing []string
	for _, s := range round.statuses {
		all = append(all, s.ServerID)
		if !round.reaches(s.ServerID) {
			missing = append(missing, s.ServerID)
		}
	}
	var (
		mu sync.Mutex
		wg sync.WaitGroup
	)
	reached := map[string][]string{}
	for id := range round.fitSince {
		wg.Go(func() {
			isPreferred := round.infos[id].PreferLeader && m.wantsPreferred(round.term)
			if !isPreferred && len(askReached(ctx, rt, id, missing)) == 0 {
				return
			}
			servers := askReached(ctx, rt, id, all)
			mu.Lock()
			defer mu.Unlock()
			reached[id] = servers
		})
	}
	wg.Wait()
	return survey{at: time.Now(), reached: reached}
}

// askReached returns those of the servers that a voter says it reaches.
func askReached(ctx context.Context, rt *runtime, voter string, serverIDs []string) []string {
	if len(serverIDs) == 0 {
		return nil
	}
	info, _ := probeWith(ctx, rt.peers, voter, &clusterpb.ProbeRequest{Survey: serverIDs}, surveyTimeout)
	return info.GetReached()
}

// reachableAmong returns those of the servers to which this node could replicate as the leader. It
// opens new connections, as Raft would.
func (n *Node) reachableAmong(ctx context.Context, serverIDs []string) (reached []string) {
	rt := n.rt.Load()
	if rt == nil || len(serverIDs) == 0 {
		return nil
	}
	self := n.ident.ServerID()
	if slices.Contains(serverIDs, self) {
		reached = append(reached, self)
	}
	others := slices.DeleteFunc(slices.Clone(rt.servers()), func(s raft.Server) bool {
		return string(s.ID) == self || !slices.Contains(serverIDs, string(s.ID))
	})
	for _, check := range n.checkServers(ctx, rt, others) {
		if check.info != nil && !check.info.OutOfRaft {
			reached = append(reached, check.serverID)
		}
	}
	return reached
}

// silence returns how long the leader has not reached a server, 0 for an unknown one.
func (r *probeRound) silence(serverID string) time.Duration {
	for _, s := range r.statuses {
		if s.ServerID == serverID {
			return s.Silent
		}
	}
	return 0
}

// reaches reports whether the leader replicates to a server, if only over a slow link.
func (r *probeRound) reaches(serverID string) bool {
	info := r.infos[serverID]
	return info != nil && !info.OutOfRaft || slices.Contains(r.transferring, serverID)
}

// successorEvidence is what consecutive surveys of one term have shown. It has no clock and does no
// I/O.
type successorEvidence struct {
	last time.Time // of the newest survey
	// voters are those that have reached every server that the leader reaches, by server id.
	voters map[string]voterEvidence
}

type voterEvidence struct {
	since time.Time
	// extra says since when the voter has reached each server that the leader does not reach.
	extra map[string]time.Time
}

// add records a survey and the leader's probes around it. A voter need not have reached a server
// that stopped or started between those, so a node in a crash loop does not prevent a handover.
func (e *successorEvidence) add(s survey, before, after *probeRound) {
	previous := e.voters
	if s.at.Sub(e.last) > maxSurveyGap {
		previous = nil
	}
	e.last = s.at
	e.voters = map[string]voterEvidence{}
	for voter, reached := range s.reached {
		missed := slices.ContainsFunc(after.statuses, func(o placement.Server) bool {
			return before.reaches(o.ServerID) && after.reaches(o.ServerID) && !slices.Contains(reached, o.ServerID)
		})
		if missed || len(reached) == 0 {
			continue
		}
		was, known := previous[voter]
		if !known {
			was.since = s.at
		}
		extra := map[string]time.Time{}
		for _, id := range reached {
			if !after.reaches(id) {
				extra[id] = cmp.Or(was.extra[id], s.at)
			}
		}
		e.voters[voter] = voterEvidence{since: was.since, extra: extra}
	}
}

// hasShown reports whether a voter has been fit and no worse connected than the leader for long
// enough.
func (e *successorEvidence) hasShown(voter string, round *probeRound, d time.Duration) bool {
	evidence, covers := e.voters[voter]
	fitSince, isFit := round.fitSince[voter]
	return covers && isFit && e.last.Sub(evidence.since) >= d && e.last.Sub(fitSince) >= d
}

// bridge returns the voter that reaches the most nodes beyond the leader's, "" for none. Among
// equals, it picks a preferred leader, which saves a second handover.
func (e *successorEvidence) bridge(round *probeRound) (successor string) {
	needed, most := cutLink().evidence, 0
	for _, s := range round.statuses {
		if !e.hasShown(s.ServerID, round, needed) {
			continue
		}
		gained := 0
		for id, since := range e.voters[s.ServerID].extra {
			if e.last.Sub(since) >= needed && round.silence(id) >= needed {
				gained++
			}
		}
		if gained > most || gained > 0 && gained == most && s.Preferred {
			successor, most = s.ServerID, gained
		}
	}
	return successor
}

// preferred returns a preferred leader that may take over, "" for none.
func (e *successorEvidence) preferred(round *probeRound) string {
	return successorOf(round.servers, round.infos, func(info *clusterpb.NodeInfo) bool {
		return info.PreferLeader && e.hasShown(info.ServerId, round, preference().evidence)
	})
}
