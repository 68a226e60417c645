// Package placement decides which nodes vote, and which are removed from the Raft configuration. Given
// the leader's view of all servers, Plan returns the next change. The package is pure, so any goroutine
// may call it.
package placement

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

// Server is the leader's view of a server in the Raft configuration.
type Server struct {
	ServerID string
	// Zone is the zone that the server last reported, or "".
	Zone string
	// Region is the region that the server reports or, if it is down, the recorded one. It is ""
	// below fsm.LevelRegions.
	Region string
	Voter  bool
	Leader bool
	// Preferred: the server has Config.PreferLeader. Only known while it is alive.
	Preferred bool
	// Alive: the server responded to the last probe and participates in Raft.
	Alive bool
	// Willing: the server may vote, because it is neither configured as a non-voter nor demoted by
	// an operator. Only known while it is alive.
	Willing bool
	// CaughtUp: the server lags by at most maxLag entries and responded to the last minProbes
	// probes.
	CaughtUp bool
	// Silent is how long the server has been down.
	Silent time.Duration
	// Gone: the server has been down for successionAfter.
	Gone bool
	// Failed: the server has been down for Config.ReplaceAfter.
	Failed bool
	// Lost: the server has been down for Config.ForgetAfter.
	Lost bool
}

// Change is a kind of membership change.
type Change int

// The changes that a step can make to one server.
const (
	Nothing Change = iota
	Promote
	Demote
	Remove
)

func (c Change) String() string { return [...]string{"nothing", "promote", "demote", "remove"}[c] }

// Step is the next membership change, or the reason why there is none.
type Step struct {
	Change   Change
	ServerID string // "" without a change
	Why      string // human-readable; "" if the membership needs no change
}

// String returns a one-line description, or "" if the membership needs no change.
func (s *Step) String() string {
	switch {
	case s == nil:
		return ""
	case s.Change == Nothing:
		return s.Why
	}
	return fmt.Sprintf("%s %s: %s", s.Change, NodeOf(s.ServerID), s.Why)
}

// Plan returns the next membership change. It is a pure function of its argument, whose order does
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
func Plan(servers []Server) Step {
	l := serverList(slices.Clone(servers))
	slices.SortFunc(l, func(a, b Server) int { return byID(a.ServerID, b.ServerID) })
	rules := []func() Step{l.replaceIncarnations, l.removeSilent}
	if l.spansRegions() {
		rules = append(rules, l.growAcrossRegions, l.demoteSurplus, l.replaceAcrossRegions, l.balanceRegions, l.shrinkCrowdedRegion)
	} else {
		rules = append(rules, l.replaceVoters, l.resize, l.balanceZones)
	}
	wait := Step{}
	for _, rule := range rules {
		s := rule()
		if s.Change != Nothing {
			return s
		}
		if wait.Why == "" {
			wait = s
		}
	}
	return wait
}

// NodeOf returns the node id of a server id, which also names an incarnation of that node.
func NodeOf(serverID string) string {
	id, _, _ := strings.Cut(serverID, "/")
	return id
}

// byID orders node-2 before node-10.
func byID(a, b string) int { return cmp.Or(cmp.Compare(len(a), len(b)), strings.Compare(a, b)) }

// serverList is all servers, sorted by id.
type serverList []Server

// replaceIncarnations handles nodes that came back with a new disk: when the old
// incarnation is gone, it promotes the new one, then removes the old one.
func (l serverList) replaceIncarnations() Step {
	wait := Step{}
	for _, s := range l {
		i := slices.IndexFunc(l, func(o Server) bool { return o.Alive && NodeOf(o.ServerID) == NodeOf(s.ServerID) })
		if s.Alive || i < 0 {
			continue
		}
		if !s.Gone {
			wait = Step{Why: fmt.Sprintf("%s rejoined with a new disk, but its previous instance was alive a moment ago", NodeOf(s.ServerID))}
			continue
		}
		// s is an old incarnation: another one of its node is alive.
		successor := l[i]
		switch {
		case !s.Voter, successor.Voter, !successor.Willing:
			if !s.Voter || QuorumWithout(l, s.ServerID) {
				return Step{Remove, s.ServerID, "the node rejoined with a new disk, so its previous instance is obsolete"}
			}
		case successor.CaughtUp && l.voters() <= maxVoters:
			return Step{Promote, successor.ServerID, "the node was a voter before it rejoined with a new disk"}
		default:
			wait = Step{Why: fmt.Sprintf("%s rejoined with a new disk and has to catch up", NodeOf(s.ServerID))}
		}
	}
	return wait
}

// removeSilent removes non-voters that have been unreachable for too long. A voter must be demoted
// first; see replaceVoters.
func (l serverList) removeSilent() Step {
	for _, s := range l {
		if s.Lost && !s.Voter {
			return Step{Remove, s.ServerID, "the node has been unreachable for too long"}
		}
	}
	return Step{}
}

// replaceVoters demotes failed and unwilling voters, promoting a replacement first if possible.
// Without a replacement, a failed voter keeps its vote, because demoting it would not reduce the
// size of the quorum. An unwilling voter is demoted if the other live voters form a quorum.
func (l serverList) replaceVoters() Step {
	voters, ready, wait := l.voters(), l.candidates(), Step{}
	full := hasSurplus(voters)
	for _, s := range l.votersToReplace() {
		node, why := NodeOf(s.ServerID), s.whyReplaced()
		switch {
		case !full && len(ready) > 0:
			return Step{Promote, ready[0].ServerID, fmt.Sprintf("to replace %s, which %s", node, why)}
		case (full || !s.Failed) && QuorumWithout(l, s.ServerID):
			return Step{Demote, s.ServerID, "the node " + why}
		case wait.Why == "" && s.Failed:
			wait.Why = fmt.Sprintf("%s has failed, and no node is available to replace it", node)
		case wait.Why == "":
			wait.Why = fmt.Sprintf("%s is configured as a non-voter, but the other voters have no quorum without it", node)
		}
	}
	return wait
}

// resize makes the number of voters odd and as large as the available nodes allow, up to maxVoters.
// Two voters are never reduced to one, which would keep acknowledged writes on a single disk.
func (l serverList) resize() Step {
	voters, ready := l.voters(), l.candidates()
	surplus := l.surplus()
	switch {
	case voters < maxVoters && len(ready) >= 1+voters%2: // an odd number needs two more
		return Step{Promote, ready[0].ServerID, "enough nodes are available for a larger, odd number of voters"}
	case hasSurplus(voters):
		if QuorumWithout(l, surplus) {
			return Step{Demote, surplus, "the cluster keeps an odd number of voters, spread across zones"}
		}
		return Step{Why: fmt.Sprintf("the cluster has %d voters, which is one too many, but demoting one would lose quorum", voters)}
	}
	return Step{Why: l.missing()}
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
		if !s.Voter && s.Alive && s.Willing && !s.CaughtUp {
			return fmt.Sprintf("%s has to catch up before it can vote", NodeOf(s.ServerID))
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
func (l serverList) balanceZones() Step {
	ready, zones, most := l.candidates(), l.zones(), 0
	for _, s := range l {
		if s.Voter && (!s.Alive || !s.Willing) {
			return Step{}
		}
		most = max(most, zones[s.Zone])
	}
	if len(ready) == 0 || most-zones[ready[0].Zone] < 2 {
		return Step{}
	}
	return Step{Promote, ready[0].ServerID, "to balance voters across zones"}
}

func (l serverList) voters() int {
	n := 0
	for _, s := range l {
		if s.Voter {
			n++
		}
	}
	return n
}

// votersToReplace returns the voters that should be demoted: failed ones first, the leader last.
func (l serverList) votersToReplace() []Server {
	out := slices.DeleteFunc(slices.Clone(l), func(s Server) bool { return !s.losesVote() })
	slices.SortStableFunc(out, func(a, b Server) int {
		return cmp.Or(compareBool(b.Failed, a.Failed), compareBool(a.Leader, b.Leader))
	})
	return out
}

func (s Server) losesVote() bool { return s.Voter && (s.Failed || (s.Alive && !s.Willing)) }

// whyReplaced completes a sentence about a voter that loses its vote.
func (s Server) whyReplaced() string {
	if s.Failed {
		return "has been unreachable for too long"
	}
	return "is configured as a non-voter"
}

// candidates returns the nodes that can be promoted, starting with the zones that have the fewest
// voters. A node with two incarnations is not a candidate until one of them is gone.
func (l serverList) candidates() []Server {
	zones := l.zones()
	out := slices.DeleteFunc(slices.Clone(l), func(s Server) bool { return s.Voter || !s.Alive || !s.Willing || !s.CaughtUp || l.hasTwin(s) })
	slices.SortStableFunc(out, func(a, b Server) int {
		return cmp.Or(cmp.Compare(zones[a.Zone], zones[b.Zone]), compareBool(b.Preferred, a.Preferred))
	})
	return out
}

// hasTwin reports whether another incarnation of a server's node is not gone.
func (l serverList) hasTwin(s Server) bool {
	return slices.ContainsFunc(l, func(o Server) bool {
		return !o.Gone && o.ServerID != s.ServerID && NodeOf(o.ServerID) == NodeOf(s.ServerID)
	})
}

// zones counts the voters that keep their vote, by zone.
func (l serverList) zones() map[string]int {
	zones := map[string]int{}
	for _, s := range l {
		if s.Voter && !s.losesVote() {
			zones[s.Zone]++
		}
	}
	return zones
}

// surplus returns the voter to demote when there is one too many. It prefers an unreachable voter,
// then one whose node has two incarnations, then one in the zone with the most voters, then one
// that is not a preferred leader. It never returns the leader.
func (l serverList) surplus() string {
	zones, id, found := l.zones(), "", Server{}
	for _, s := range l {
		if !s.Voter || s.Leader {
			continue
		}
		order := cmp.Or(
			compareBool(found.Alive, s.Alive),
			compareBool(l.hasTwin(s), l.hasTwin(found)),
			cmp.Compare(zones[s.Zone], zones[found.Zone]),
			compareBool(found.Preferred, s.Preferred))
		if id == "" || order >= 0 {
			id, found = s.ServerID, s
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

// QuorumWithout reports whether the live voters would form a quorum if these servers were removed.
func QuorumWithout(servers []Server, ids ...string) bool {
	voters, alive := VotersWithout(servers, ids...)
	return voters > 0 && alive >= voters/2+1
}

// VotersWithout counts the voters other than these servers, and how many of them are alive.
func VotersWithout(servers []Server, ids ...string) (voters, alive int) {
	for _, s := range servers {
		if !s.Voter || slices.Contains(ids, s.ServerID) {
			continue
		}
		voters++
		if s.Alive {
			alive++
		}
	}
	return voters, alive
}
