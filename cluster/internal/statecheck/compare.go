package statecheck

import (
	"crypto/sha256"
	"slices"
	"time"
)

// Member is a server of the Raft configuration, with its response to a probe.
type Member struct {
	// ID is the server ID, so a node with a new disk inherits nothing from its predecessor.
	ID    string
	Build string
	// Checks is set if the member has responded, and its version makes checkpoints.
	Checks bool
	// Checkpoints has the oldest first.
	Checkpoints []Checkpoint
}

// Difference describes how a member's state differs from that of others.
type Difference struct {
	Index uint64
	// From has the IDs of the majority, or else of all members with another hash.
	From []string
	// FromMajority is false if no side is known to be right.
	FromMajority bool
	// SameBuild is set if one of From runs the member's build. Otherwise the states may be
	// equivalent, because an old build may write unknown fields in another order.
	SameBuild bool
}

// verdict is the result of comparing one checkpoint of a member with those of the others.
type verdict struct {
	checkpoint Checkpoint
	// difference is nil if a majority has the same hash.
	difference *Difference
	// age is the time since the member and another one were both in the agreed state.
	age time.Duration
	// isComplete is set if every member that checks has a checkpoint at the position.
	isComplete bool
}

// isSplit reports whether the hashes differ, and none has a majority.
func (v *verdict) isSplit() bool { return v.difference != nil && !v.difference.FromMajority }

// compare judges a member by its newest checkpoint at which a majority of the members has the same
// hash. It also returns the newest split after that one. Either may be nil.
func compare(m Member, members []Member) (decided, split *verdict) {
	for _, c := range slices.Backward(m.Checkpoints) {
		switch v := judge(m, c, members); {
		case v == nil:
		case !v.isSplit():
			return v, split
		case split == nil:
			split = v
		}
	}
	return nil, split
}

// holder is a member that has a checkpoint at some position.
type holder struct {
	Member

	checkpoint Checkpoint
}

// judge returns nil if the checkpoint proves nothing. Equal hashes within a minority do not, because
// two nodes may have received the same corrupt snapshot.
func judge(m Member, c Checkpoint, members []Member) *verdict {
	v := &verdict{checkpoint: c, isComplete: true}
	byHash := map[[sha256.Size]byte][]holder{}
	var dissenters []holder
	for _, other := range members {
		i := slices.IndexFunc(other.Checkpoints, func(o Checkpoint) bool { return o.Position == c.Position })
		if i < 0 {
			v.isComplete = v.isComplete && !other.Checks
			continue
		}
		h := holder{Member: other, checkpoint: other.Checkpoints[i]}
		byHash[h.checkpoint.Hash] = append(byHash[h.checkpoint.Hash], h)
		if h.checkpoint.Hash != c.Hash {
			dissenters = append(dissenters, h)
		}
	}
	// A single node is a majority, but has nothing to agree with.
	majority := max(2, len(members)/2+1)
	if same := byHash[c.Hash]; len(same) >= majority {
		v.age = max(c.Age, youngestOther(m, same))
		return v
	}
	for _, holders := range byHash {
		if len(holders) >= majority {
			v.difference = differenceOf(m, c, holders)
			v.difference.FromMajority = true
			return v
		}
	}
	if len(dissenters) == 0 {
		return nil
	}
	v.difference = differenceOf(m, c, dissenters)
	return v
}

// youngestOther returns the lowest age among the other holders. A node that receives no entries
// stays at its checkpoint, but that agreement ages once the others have moved on.
func youngestOther(m Member, holders []holder) time.Duration {
	var ages []time.Duration
	for _, h := range holders {
		if h.ID != m.ID {
			ages = append(ages, h.checkpoint.Age)
		}
	}
	return slices.Min(ages)
}

func differenceOf(m Member, c Checkpoint, from []holder) *Difference {
	d := &Difference{Index: c.Index}
	for _, h := range from {
		d.From = append(d.From, h.ID)
		d.SameBuild = d.SameBuild || h.Build == m.Build
	}
	slices.Sort(d.From)
	return d
}
