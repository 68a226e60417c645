package placement

import (
	"cmp"
	"fmt"
	"slices"
)

// These rules of Plan keep any one region from holding a quorum. They count the votes of servers
// that are down, so an outage changes neither the rules that apply nor the number of voters.
//
// A node without a region may be in any of them. It gets a vote only if nothing else can replace a
// failed voter, and hands its vote to a node with a region where possible. The voters are never
// reduced on its account, because it may well be in a harmless place.

// minRegions is the number of regions from which a cluster can survive the loss of any of them.
const minRegions = 3

// spansRegions reports whether voters are placed by region: enough regions have a node that may vote.
// A non-voter that is down may be unwilling to vote. It counts only beside a node without a region,
// which may have taken its vote. Whether that node votes must not matter, or the rules would alternate.
func (l serverList) spansRegions() bool {
	hasSubstitute := slices.ContainsFunc(l, func(s Server) bool { return s.lacksRegion() && (s.Alive || s.Voter) })
	regions := map[string]bool{}
	for _, s := range l {
		mayVote := s.Willing
		if !s.Alive {
			mayVote = s.Voter || hasSubstitute
		}
		if mayVote && !s.lacksRegion() {
			regions[s.Region] = true
		}
	}
	return len(regions) >= minRegions
}

func (s Server) lacksRegion() bool { return s.Region == "" }

// candidatesByRegion divides the candidates into those with a region and those without.
func (l serverList) candidatesByRegion() (with, without []Server) {
	for _, s := range l.candidates() {
		if s.lacksRegion() {
			without = append(without, s)
		} else {
			with = append(with, s)
		}
	}
	return with, without
}

// growAcrossRegions promotes a node if that leads to the next odd number of voters. Three voters
// are always better than fewer, but five only if no region can hold a quorum of them.
func (l serverList) growAcrossRegions() Step {
	voters := l.voterSet()
	ready, _ := l.candidatesByRegion()
	needed := 1 + len(voters)%2
	hasUnwilling := slices.ContainsFunc(voters, func(s Server) bool { return s.Alive && !s.Willing })
	if len(voters) >= maxVoters || len(ready) < needed || hasUnwilling {
		return Step{}
	}
	first := voters.bestAddition(ready)
	grown := voters.with(first)
	if needed == 2 {
		grown = grown.with(grown.bestAddition(voterSet(ready).without(first)))
	}
	region, votes := grown.largestRegion()
	unknown := grown.withoutRegion()
	switch {
	case len(grown) < maxVoters || votes+len(unknown) <= maxVoters/2:
		return Step{Promote, first.ServerID, "enough nodes are available for a larger, odd number of voters"}
	case slices.ContainsFunc(voters, func(s Server) bool { return s.Failed }):
		return Step{} // the advice of replaceAcrossRegions is more urgent
	case votes <= maxVoters/2:
		return Step{Why: fmt.Sprintf("%d voters could give region %s a quorum, because %s has no region", maxVoters, region, NodeOf(unknown[0].ServerID))}
	}
	return Step{Why: fmt.Sprintf("%d voters would give region %s a quorum; more nodes are needed in other regions", maxVoters, region)}
}

// demoteSurplus completes a change that has left one voter too many. Availability comes first: a
// voter that is down goes before any that is alive, even if that crowds a region.
func (l serverList) demoteSurplus() Step {
	voters := l.voterSet()
	if !hasSurplus(len(voters)) {
		return Step{}
	}
	demotable := slices.DeleteFunc(slices.Clone(voters), func(s Server) bool {
		return s.Leader && s.Willing || !QuorumWithout(l, s.ServerID)
	})
	if len(demotable) == 0 {
		return Step{Why: fmt.Sprintf("the cluster has %d voters, which is one too many, but demoting one would lose quorum", len(voters))}
	}
	slices.Reverse(demotable) // the highest id, if all else is equal
	s := slices.MinFunc(demotable, func(a, b Server) int {
		return cmp.Or(
			compareBool(b.losesVote(), a.losesVote()),
			compareBool(a.Alive && !a.losesVote(), b.Alive && !b.losesVote()),
			compareBool(l.hasTwin(b), l.hasTwin(a)),
			voters.without(a).compareSpread(voters.without(b)),
			compareBool(a.Leader, b.Leader),
			compareBool(a.Preferred, b.Preferred))
	})
	if s.losesVote() {
		return Step{Demote, s.ServerID, "the node " + s.whyReplaced()}
	}
	return Step{Demote, s.ServerID, "the cluster keeps an odd number of voters, spread across regions"}
}

// replaceAcrossRegions is like replaceVoters, but no replacement adds a vote to a region that would
// then hold a quorum. demoteSurplus completes the replacement.
func (l serverList) replaceAcrossRegions() Step {
	voters, wait := l.voterSet(), Step{}
	ready, lastResort := l.candidatesByRegion()
	if hasSurplus(len(voters)) {
		return Step{}
	}
	for _, s := range l.votersToReplace() {
		node, rest := NodeOf(s.ServerID), voters.without(s)
		allowed := slices.DeleteFunc(slices.Clone(ready), func(c Server) bool {
			return c.Region != s.Region && rest.with(c).crowdedRegion() == c.Region
		})
		if len(allowed) == 0 && s.Failed {
			allowed = lastResort
		}
		switch {
		case len(allowed) > 0:
			return Step{Promote, rest.bestAddition(allowed).ServerID, fmt.Sprintf("to replace %s, which %s", node, s.whyReplaced())}
		case !s.Failed && QuorumWithout(l, s.ServerID):
			return Step{Demote, s.ServerID, "the node " + s.whyReplaced()}
		case wait.Why != "":
		case !s.Failed:
			wait.Why = fmt.Sprintf("%s is configured as a non-voter, but the other voters have no quorum without it", node)
		case len(ready) > 0:
			wait.Why = fmt.Sprintf("%s has failed, but replacing it would give region %s a quorum; if it is lost for good, remove it", node, ready[0].Region)
		default:
			wait.Why = fmt.Sprintf("%s has failed, and no node is available to replace it", node)
		}
	}
	return wait
}

// balanceRegions promotes a node if exchanging it for a voter spreads the votes more evenly, and
// demoteSurplus completes the exchange. The spread improves each time, so the process terminates.
// It does nothing unless all voters are alive.
func (l serverList) balanceRegions() Step {
	voters := l.voterSet()
	ready, _ := l.candidatesByRegion()
	isUnsettled := func(s Server) bool { return !s.Alive || !s.Willing || l.hasTwin(s) }
	isComplete := len(voters) == minRegions || len(voters) == maxVoters
	if !isComplete || len(ready) == 0 || slices.ContainsFunc(voters, isUnsettled) {
		return Step{}
	}
	best, next := voters, Step{}
	for _, s := range voters {
		rest := voters.without(s)
		candidate := rest.bestAddition(ready)
		if exchanged := rest.with(candidate); !s.Leader && exchanged.compareSpread(best) < 0 {
			best = exchanged
			next = Step{Promote, candidate.ServerID, "to balance voters across regions and zones"}
		}
	}
	return next
}

// shrinkCrowdedRegion begins to reduce five voters to three, one per region, if no exchange can
// take the quorum from a region. Any member that is down or behind might allow such an exchange
// later.
func (l serverList) shrinkCrowdedRegion() Step {
	voters := l.voterSet()
	region := voters.crowdedRegion()
	if len(voters) != maxVoters || region == "" || len(voters.byRegion()) < minRegions {
		return Step{Why: l.missingAcrossRegions()}
	}
	for _, s := range l {
		if !s.Alive || !s.CaughtUp || l.hasTwin(s) {
			return Step{Why: fmt.Sprintf("region %s holds a quorum, but the voters are reduced only once %s is healthy", region, NodeOf(s.ServerID))}
		}
	}
	crowd := slices.DeleteFunc(slices.Clone(voters), func(s Server) bool { return s.Region != region || s.Leader })
	slices.Reverse(crowd) // the highest id, if all else is equal
	s := slices.MinFunc(crowd, func(a, b Server) int { return compareBool(a.Preferred, b.Preferred) })
	return Step{Demote, s.ServerID, fmt.Sprintf("region %s holds a quorum of %d voters", region, maxVoters)}
}

// missingAcrossRegions is like missing, but names a node that does not vote for lack of a region.
func (l serverList) missingAcrossRegions() string {
	if _, without := l.candidatesByRegion(); len(without) > 0 && l.voters() < maxVoters {
		return NodeOf(without[0].ServerID) + " has no region, so it votes only to replace a failed voter"
	}
	return l.missing()
}

// voterSet is the present or a possible set of voters. Its methods do not modify it.
type voterSet []Server

func (l serverList) voterSet() voterSet {
	return slices.DeleteFunc(voterSet(slices.Clone(l)), func(s Server) bool { return !s.Voter })
}

func (v voterSet) with(s Server) voterSet { return append(slices.Clone(v), s) }

func (v voterSet) without(s Server) voterSet {
	return slices.DeleteFunc(slices.Clone(v), func(o Server) bool { return o.ServerID == s.ServerID })
}

// withoutRegion returns the voters that have no region.
func (v voterSet) withoutRegion() voterSet {
	return slices.DeleteFunc(slices.Clone(v), func(s Server) bool { return !s.lacksRegion() })
}

// byRegion counts the voters that have a region.
func (v voterSet) byRegion() map[string]int {
	votes := map[string]int{}
	for _, s := range v {
		if !s.lacksRegion() {
			votes[s.Region]++
		}
	}
	return votes
}

// largestRegion returns the region with the most votes, or the first by name of several.
func (v voterSet) largestRegion() (region string, votes int) {
	for name, n := range v.byRegion() {
		if n > votes || n == votes && name < region {
			region, votes = name, n
		}
	}
	return region, votes
}

// crowdedRegion returns the region that is known to hold a quorum, "" for none.
func (v voterSet) crowdedRegion() string {
	if region, votes := v.largestRegion(); votes > len(v)/2 {
		return region
	}
	return ""
}

// neighbors counts the pairs of voters that share a region, and those that also share a zone.
func (v voterSet) neighbors() (inRegion, inZone int) {
	for i, a := range v {
		for _, b := range v[:i] {
			if a.Region != b.Region {
				continue
			}
			inRegion++
			if a.Zone == b.Zone {
				inZone++
			}
		}
	}
	return inRegion, inZone
}

// compareSpread is negative if v is spread more evenly than another set of the same size. A
// region's quorum matters most, then voters without a region, then regions, and then zones.
func (v voterSet) compareSpread(other voterSet) int {
	inRegion, inZone := v.neighbors()
	otherInRegion, otherInZone := other.neighbors()
	return cmp.Or(
		compareBool(v.crowdedRegion() != "", other.crowdedRegion() != ""),
		cmp.Compare(len(v.withoutRegion()), len(other.withoutRegion())),
		cmp.Compare(inRegion, otherInRegion),
		cmp.Compare(inZone, otherInZone))
}

// bestAddition returns the candidate that spreads the votes most evenly. There must be at least
// one.
func (v voterSet) bestAddition(candidates []Server) Server {
	return slices.MinFunc(candidates, func(a, b Server) int {
		return cmp.Or(v.with(a).compareSpread(v.with(b)), compareBool(b.Preferred, a.Preferred))
	})
}
