package cluster

import (
	"cmp"
	"fmt"
	"slices"
)

// These rules of plan keep any one region from holding a quorum. They count the votes of servers
// that are down, so an outage changes neither the rules that apply nor the number of voters.

// minRegions is the number of regions from which a cluster can survive the loss of any of them.
const minRegions = 3

// spansRegions reports whether voters are placed by region: every member has a region, and enough
// regions have a node that may vote. A non-voter that is down is ignored, because a node that has
// just joined has not reported its region yet.
func (l serverList) spansRegions() bool {
	regions := map[string]bool{}
	for _, s := range l {
		if !s.voter && !s.alive {
			continue
		}
		if s.region == "" {
			return false
		}
		if s.willing || !s.alive {
			regions[s.region] = true
		}
	}
	return len(regions) >= minRegions
}

// growAcrossRegions promotes a node if that leads to the next odd number of voters. Three voters
// are always better than fewer, but five only if no region holds a quorum of them.
func (l serverList) growAcrossRegions() step {
	voters, ready := l.voterSet(), l.candidates()
	needed := 1 + len(voters)%2
	hasUnwilling := slices.ContainsFunc(voters, func(s serverStatus) bool { return s.alive && !s.willing })
	if len(voters) >= maxVoters || len(ready) < needed || hasUnwilling {
		return step{}
	}
	first := voters.bestAddition(ready)
	grown := voters.with(first)
	if needed == 2 {
		grown = grown.with(grown.bestAddition(voterSet(ready).without(first)))
	}
	if region := grown.crowdedRegion(); region != "" && len(grown) == maxVoters {
		return step{why: fmt.Sprintf("%d voters would give region %s a quorum; more nodes are needed in other regions", maxVoters, region)}
	}
	return step{promote, first.serverID, "enough nodes are available for a larger, odd number of voters"}
}

// demoteSurplus completes a change that has left one voter too many. Availability comes first: a
// voter that is down goes before any that is alive, even if that crowds a region.
func (l serverList) demoteSurplus() step {
	voters := l.voterSet()
	if !hasSurplus(len(voters)) {
		return step{}
	}
	demotable := slices.DeleteFunc(slices.Clone(voters), func(s serverStatus) bool {
		return s.leader && s.willing || !quorumWithout(l, s.serverID)
	})
	if len(demotable) == 0 {
		return step{why: fmt.Sprintf("the cluster has %d voters, which is one too many, but demoting one would lose quorum", len(voters))}
	}
	slices.Reverse(demotable) // the highest id, if all else is equal
	s := slices.MinFunc(demotable, func(a, b serverStatus) int {
		return cmp.Or(
			compareBool(b.losesVote(), a.losesVote()),
			compareBool(a.alive && !a.losesVote(), b.alive && !b.losesVote()),
			compareBool(l.hasTwin(b), l.hasTwin(a)),
			voters.without(a).compareSpread(voters.without(b)),
			compareBool(a.leader, b.leader),
			compareBool(a.preferred, b.preferred))
	})
	if s.losesVote() {
		return step{demote, s.serverID, "the node " + s.whyReplaced()}
	}
	return step{demote, s.serverID, "the cluster keeps an odd number of voters, spread across regions"}
}

// replaceAcrossRegions is like replaceVoters, but no replacement adds a vote to a region that would
// then hold a quorum. demoteSurplus completes the replacement.
func (l serverList) replaceAcrossRegions() step {
	voters, ready, wait := l.voterSet(), l.candidates(), step{}
	if hasSurplus(len(voters)) {
		return step{}
	}
	for _, s := range l.votersToReplace() {
		node, rest := nodeOf(s.serverID), voters.without(s)
		allowed := slices.DeleteFunc(slices.Clone(ready), func(c serverStatus) bool {
			return c.region != s.region && rest.with(c).crowdedRegion() == c.region
		})
		switch {
		case len(allowed) > 0:
			return step{promote, rest.bestAddition(allowed).serverID, fmt.Sprintf("to replace %s, which %s", node, s.whyReplaced())}
		case !s.failed && quorumWithout(l, s.serverID):
			return step{demote, s.serverID, "the node " + s.whyReplaced()}
		case wait.why != "":
		case !s.failed:
			wait.why = fmt.Sprintf("%s is configured as a non-voter, but the other voters have no quorum without it", node)
		case len(ready) > 0:
			wait.why = fmt.Sprintf("%s has failed, but replacing it would give region %s a quorum; if it is lost for good, remove it", node, ready[0].region)
		default:
			wait.why = fmt.Sprintf("%s has failed, and no node is available to replace it", node)
		}
	}
	return wait
}

// balanceRegions promotes a node if exchanging it for a voter spreads the votes more evenly, and
// demoteSurplus completes the exchange. The spread improves each time, so the process terminates.
// It does nothing unless all voters are alive.
func (l serverList) balanceRegions() step {
	voters, ready := l.voterSet(), l.candidates()
	isUnsettled := func(s serverStatus) bool { return !s.alive || !s.willing || l.hasTwin(s) }
	isComplete := len(voters) == minRegions || len(voters) == maxVoters
	if !isComplete || len(ready) == 0 || slices.ContainsFunc(voters, isUnsettled) {
		return step{}
	}
	best, next := voters, step{}
	for _, s := range voters {
		rest := voters.without(s)
		candidate := rest.bestAddition(ready)
		if exchanged := rest.with(candidate); !s.leader && exchanged.compareSpread(best) < 0 {
			best = exchanged
			next = step{promote, candidate.serverID, "to balance voters across regions and zones"}
		}
	}
	return next
}

// shrinkCrowdedRegion begins to reduce five voters to three, one per region, if no exchange can
// take the quorum from a region. Any member that is down or behind might allow such an exchange
// later.
func (l serverList) shrinkCrowdedRegion() step {
	voters := l.voterSet()
	region := voters.crowdedRegion()
	if len(voters) != maxVoters || region == "" || len(voters.byRegion()) < minRegions {
		return step{why: l.missing()}
	}
	for _, s := range l {
		if !s.alive || !s.caughtUp || l.hasTwin(s) {
			return step{why: fmt.Sprintf("region %s holds a quorum, but the voters are reduced only once %s is healthy", region, nodeOf(s.serverID))}
		}
	}
	crowd := slices.DeleteFunc(slices.Clone(voters), func(s serverStatus) bool { return s.region != region || s.leader })
	slices.Reverse(crowd) // the highest id, if all else is equal
	s := slices.MinFunc(crowd, func(a, b serverStatus) int { return compareBool(a.preferred, b.preferred) })
	return step{demote, s.serverID, fmt.Sprintf("region %s holds a quorum of %d voters", region, maxVoters)}
}

// voterSet is the present or a possible set of voters. Its methods do not modify it.
type voterSet []serverStatus

func (l serverList) voterSet() voterSet {
	return slices.DeleteFunc(voterSet(slices.Clone(l)), func(s serverStatus) bool { return !s.voter })
}

func (v voterSet) with(s serverStatus) voterSet { return append(slices.Clone(v), s) }

func (v voterSet) without(s serverStatus) voterSet {
	return slices.DeleteFunc(slices.Clone(v), func(o serverStatus) bool { return o.serverID == s.serverID })
}

func (v voterSet) byRegion() map[string]int {
	votes := map[string]int{}
	for _, s := range v {
		votes[s.region]++
	}
	return votes
}

// crowdedRegion returns the region that holds a quorum, "" for none.
func (v voterSet) crowdedRegion() string {
	for region, votes := range v.byRegion() {
		if votes > len(v)/2 {
			return region
		}
	}
	return ""
}

// neighbors counts the pairs of voters that share a region, and those that also share a zone.
func (v voterSet) neighbors() (inRegion, inZone int) {
	for i, a := range v {
		for _, b := range v[:i] {
			if a.region != b.region {
				continue
			}
			inRegion++
			if a.zone == b.zone {
				inZone++
			}
		}
	}
	return inRegion, inZone
}

// compareSpread is negative if v is spread more evenly than another set of the same size. Regions
// matter more than zones.
func (v voterSet) compareSpread(other voterSet) int {
	inRegion, inZone := v.neighbors()
	otherInRegion, otherInZone := other.neighbors()
	return cmp.Or(cmp.Compare(inRegion, otherInRegion), cmp.Compare(inZone, otherInZone))
}

// bestAddition returns the candidate that spreads the votes most evenly. There must be at least
// one.
func (v voterSet) bestAddition(candidates []serverStatus) serverStatus {
	return slices.MinFunc(candidates, func(a, b serverStatus) int {
		return cmp.Or(v.with(a).compareSpread(v.with(b)), compareBool(b.preferred, a.preferred))
	})
}
