package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// maxVoters is the number of voting nodes. Further nodes are non-voters, which still serve proxies
// and the API. More voters would slow down writes without improving safety.
//
// There is temporarily one more while a voter is being replaced.
const maxVoters = 5

// serverStatus is the leader's view of a server in the Raft configuration.
type serverStatus struct {
	serverID string
	// zone is the zone that the server last reported, or "".
	zone string
	// region is the region that the server reports or, if it is down, the recorded one. It is ""
	// below fsm.LevelRegions.
	region string
	voter  bool
	leader bool
	// preferred: the server has Config.PreferLeader. Only known while it is alive.
	preferred bool
	// alive: the server responded to the last probe and participates in Raft.
	alive bool
	// willing: the server may vote, because it is neither configured as a non-voter nor demoted by
	// an operator. Only known while it is alive.
	willing bool
	// caughtUp: the server lags by at most maxLag entries and responded to the last minProbes
	// probes.
	caughtUp bool
	// silent is how long the server has been down.
	silent time.Duration
	// gone: the server has been down for successionAfter.
	gone bool
	// failed: the server has been down for Config.ReplaceAfter.
	failed bool
	// lost: the server has been down for Config.ForgetAfter.
	lost bool
}

type change int

const (
	nothing change = iota
	promote
	demote
	remove
)

func (c change) String() string { return [...]string{"nothing", "promote", "demote", "remove"}[c] }

// step is the next membership change, or the reason why there is none.
type step struct {
	change change
	id     string // server id, "" without a change
	why    string // human-readable; "" if the membership needs no change
}

// String returns a one-line description, or "" if the membership needs no change.
func (s *step) String() string {
	switch {
	case s == nil:
		return ""
	case s.change == nothing:
		return s.why
	}
	return fmt.Sprintf("%s %s: %s", s.change, nodeOf(s.id), s.why)
}

// plan returns the next membership change. It is a pure function of its argument, whose order does
// not matter.
//
// If the live voters form a quorum, these invariants hold:
//   - they still form a quorum after the change;
//   - there are at most maxVoters voters, or one more until the next change;
//   - a failed voter is demoted only after another node has been promoted;
//   - the leader is demoted only if it is unwilling to vote.
//
// raft-autopilot 0.3.0 is not used because it does not check that the configuration is unchanged,
// so a promotion can re-add a node that an operator has just removed. It also applies all
// promotions at the same time, and may demote a failed voter before its replacement is promoted.
func plan(servers []serverStatus) step {
	l := serverList(slices.Clone(servers))
	slices.SortFunc(l, func(a, b serverStatus) int { return byID(a.serverID, b.serverID) })
	rules := []func() step{l.replaceIncarnations, l.removeSilent}
	if l.spansRegions() {
		rules = append(rules, l.growAcrossRegions, l.demoteSurplus, l.replaceAcrossRegions, l.balanceRegions, l.shrinkCrowdedRegion)
	} else {
		rules = append(rules, l.replaceVoters, l.resize, l.balanceZones)
	}
	wait := step{}
	for _, rule := range rules {
		s := rule()
		if s.change != nothing {
			return s
		}
		if wait.why == "" {
			wait = s
		}
	}
	return wait
}

// byID orders node-2 before node-10.
func byID(a, b string) int { return cmp.Or(cmp.Compare(len(a), len(b)), strings.Compare(a, b)) }

// serverList is all servers, sorted by id.
type serverList []serverStatus

// replaceIncarnations handles nodes that came back with a new disk: when the old
// incarnation is gone, it promotes the new one, then removes the old one.
func (l serverList) replaceIncarnations() step {
	wait := step{}
	for _, s := range l {
		i := slices.IndexFunc(l, func(o serverStatus) bool { return o.alive && nodeOf(o.serverID) == nodeOf(s.serverID) })
		if s.alive || i < 0 {
			continue
		}
		if !s.gone {
			wait = step{why: fmt.Sprintf("%s rejoined with a new disk, but its previous instance was alive a moment ago", nodeOf(s.serverID))}
			continue
		}
		// s is an old incarnation: another one of its node is alive.
		successor := l[i]
		switch {
		case !s.voter, successor.voter, !successor.willing:
			if !s.voter || quorumWithout(l, s.serverID) {
				return step{remove, s.serverID, "the node rejoined with a new disk, so its previous instance is obsolete"}
			}
		case successor.caughtUp && l.voters() <= maxVoters:
			return step{promote, successor.serverID, "the node was a voter before it rejoined with a new disk"}
		default:
			wait = step{why: fmt.Sprintf("%s rejoined with a new disk and has to catch up", nodeOf(s.serverID))}
		}
	}
	return wait
}

// removeSilent removes non-voters that have been unreachable for too long. A voter must be demoted
// first; see replaceVoters.
func (l serverList) removeSilent() step {
	for _, s := range l {
		if s.lost && !s.voter {
			return step{remove, s.serverID, "the node has been unreachable for too long"}
		}
	}
	return step{}
}

// replaceVoters demotes failed and unwilling voters, promoting a replacement first if possible.
// Without a replacement, a failed voter keeps its vote, because demoting it would not reduce the
// size of the quorum. An unwilling voter is demoted if the other live voters form a quorum.
func (l serverList) replaceVoters() step {
	voters, ready, wait := l.voters(), l.candidates(), step{}
	full := hasSurplus(voters)
	for _, s := range l.votersToReplace() {
		node, why := nodeOf(s.serverID), s.whyReplaced()
		switch {
		case !full && len(ready) > 0:
			return step{promote, ready[0].serverID, fmt.Sprintf("to replace %s, which %s", node, why)}
		case (full || !s.failed) && quorumWithout(l, s.serverID):
			return step{demote, s.serverID, "the node " + why}
		case wait.why == "" && s.failed:
			wait.why = fmt.Sprintf("%s has failed, and no node is available to replace it", node)
		case wait.why == "":
			wait.why = fmt.Sprintf("%s is configured as a non-voter, but the other voters have no quorum without it", node)
		}
	}
	return wait
}

// resize makes the number of voters odd and as large as the available nodes allow, up to maxVoters.
// Two voters are never reduced to one, which would keep acknowledged writes on a single disk.
func (l serverList) resize() step {
	voters, ready := l.voters(), l.candidates()
	surplus := l.surplus()
	switch {
	case voters < maxVoters && len(ready) >= 1+voters%2: // an odd number needs two more
		return step{promote, ready[0].serverID, "enough nodes are available for a larger, odd number of voters"}
	case hasSurplus(voters):
		if quorumWithout(l, surplus) {
			return step{demote, surplus, "the cluster keeps an odd number of voters, spread across zones"}
		}
		return step{why: fmt.Sprintf("the cluster has %d voters, which is one too many, but demoting one would lose quorum", voters)}
	}
	return step{why: l.missing()}
}

// hasSurplus reports whether a number of voters is too large, or even and more than two.
func hasSurplus(voters int) bool { return voters > maxVoters || voters > 2 && voters%2 == 0 }

// missing explains why there are not more voters.
func (l serverList) missing() string {
	voters := l.voters()
	if voters >= maxVoters {
		return ""
	}
	for _, s := range l {
		if !s.voter && s.alive && s.willing && !s.caughtUp {
			return fmt.Sprintf("%s has to catch up before it can vote", nodeOf(s.serverID))
		}
	}
	if voters == 2 || len(l.candidates()) > 0 {
		return fmt.Sprintf("one more node is needed to reach %d voters", voters+1+voters%2)
	}
	return ""
}

// balanceZones promotes a node in a zone that has at least two voters fewer than another zone;
// resize then demotes a voter in the larger zone. Each round makes the zones more even, so the
// process terminates. Acting on a difference of one would move votes back and forth. It does
// nothing unless all voters are alive.
func (l serverList) balanceZones() step {
	ready, zones, most := l.candidates(), l.zones(), 0
	for _, s := range l {
		if s.voter && (!s.alive || !s.willing) {
			return step{}
		}
		most = max(most, zones[s.zone])
	}
	if len(ready) == 0 || most-zones[ready[0].zone] < 2 {
		return step{}
	}
	return step{promote, ready[0].serverID, "to balance voters across zones"}
}

func (l serverList) voters() int {
	n := 0
	for _, s := range l {
		if s.voter {
			n++
		}
	}
	return n
}

// votersToReplace returns the voters that should be demoted: failed ones first, the leader last.
func (l serverList) votersToReplace() []serverStatus {
	out := slices.DeleteFunc(slices.Clone(l), func(s serverStatus) bool { return !s.losesVote() })
	slices.SortStableFunc(out, func(a, b serverStatus) int {
		return cmp.Or(compareBool(b.failed, a.failed), compareBool(a.leader, b.leader))
	})
	return out
}

func (s serverStatus) losesVote() bool { return s.voter && (s.failed || (s.alive && !s.willing)) }

// whyReplaced completes a sentence about a voter that loses its vote.
func (s serverStatus) whyReplaced() string {
	if s.failed {
		return "has been unreachable for too long"
	}
	return "is configured as a non-voter"
}

// candidates returns the nodes that can be promoted, starting with the zones that have the fewest
// voters. A node with two incarnations is not a candidate until one of them is gone.
func (l serverList) candidates() []serverStatus {
	zones := l.zones()
	out := slices.DeleteFunc(slices.Clone(l), func(s serverStatus) bool { return s.voter || !s.alive || !s.willing || !s.caughtUp || l.hasTwin(s) })
	slices.SortStableFunc(out, func(a, b serverStatus) int {
		return cmp.Or(cmp.Compare(zones[a.zone], zones[b.zone]), compareBool(b.preferred, a.preferred))
	})
	return out
}

// hasTwin reports whether another incarnation of a server's node is not gone.
func (l serverList) hasTwin(s serverStatus) bool {
	return slices.ContainsFunc(l, func(o serverStatus) bool {
		return !o.gone && o.serverID != s.serverID && nodeOf(o.serverID) == nodeOf(s.serverID)
	})
}

// zones counts the voters that keep their vote, by zone.
func (l serverList) zones() map[string]int {
	zones := map[string]int{}
	for _, s := range l {
		if s.voter && !s.losesVote() {
			zones[s.zone]++
		}
	}
	return zones
}

// surplus returns the voter to demote when there is one too many. It prefers an unreachable voter,
// then one whose node has two incarnations, then one in the zone with the most voters, then one
// that is not a preferred leader. It never returns the leader.
func (l serverList) surplus() string {
	zones, id, found := l.zones(), "", serverStatus{}
	for _, s := range l {
		if !s.voter || s.leader {
			continue
		}
		order := cmp.Or(
			compareBool(found.alive, s.alive),
			compareBool(l.hasTwin(s), l.hasTwin(found)),
			cmp.Compare(zones[s.zone], zones[found.zone]),
			compareBool(found.preferred, s.preferred))
		if id == "" || order >= 0 {
			id, found = s.serverID, s
		}
	}
	return id
}

// compareBool is 1 if only a is true, -1 if only b is.
func compareBool(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return 1
	}
	return -1
}

// quorumWithout reports whether the live voters would form a quorum if these servers were removed.
func quorumWithout(servers []serverStatus, ids ...string) bool {
	voters, alive := votersWithout(servers, ids...)
	return voters > 0 && alive >= voters/2+1
}

// votersWithout counts the voters other than these servers, and how many of them are alive.
func votersWithout(servers []serverStatus, ids ...string) (voters, alive int) {
	for _, s := range servers {
		if !s.voter || slices.Contains(ids, s.serverID) {
			continue
		}
		voters++
		if s.alive {
			alive++
		}
	}
	return voters, alive
}
