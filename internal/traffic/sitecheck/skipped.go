package sitecheck

import (
	"sort"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/revision/impact"
)

// In a busy fleet, most revisions are superseded before they reach all proxies, so nearly every step skips
// some. A report of metrics covers several revisions, and is lost if it crosses the end of a span. The
// skipped revisions must therefore interrupt a rule's evidence only if they change that rule.

// maxCompared is how many skipped revisions are compared one by one, starting with the newest. Each
// comparison indexes the whole fleet.
const maxCompared = 40

// skipped has the revisions of a step that only skips superseded ones. The checker's watch guards its cache.
type skipped struct {
	// revisions begins with the step's first revision, and ends with its last.
	revisions []*fsm.Revision
	diffs     map[[2]int]*diff
}

// skippedBy returns the revisions of a step, and the newest revert among them or 0. The former is nil if
// the step skips nothing, if a revision is no longer kept, or if one undoes others.
func skippedBy(st *fsm.State, f *fsmpb.Fleet, s step) (_ *skipped, revert uint64) {
	if IsRevert(s.info) {
		return nil, s.to
	}
	if !s.skips() || s.info.RollbackOf > 0 {
		return nil, 0
	}
	out := &skipped{diffs: map[[2]int]*diff{}}
	isPlain := true
	for n := s.from; n <= s.to; n++ {
		rev, kept := st.Revision(f.Tenant, f.Name, n)
		out.revisions = append(out.revisions, rev)
		switch {
		case !kept:
			isPlain = false
		case n == s.from:
		case IsRevert(rev.Info):
			isPlain, revert = false, n
		case rev.Info.RollbackOf > 0:
			isPlain = false
		}
	}
	if !isPlain {
		return nil, revert
	}
	return out, 0
}

// between compares the revisions at two indexes. Peers matter only for the step as a whole.
func (s *skipped) between(i, j int) *diff {
	pair := [2]int{i, j}
	if s.diffs[pair] == nil {
		s.diffs[pair] = indexDiff(impact.CompareWithoutPeers(s.revisions[i], s.revisions[j]))
	}
	return s.diffs[pair]
}

func (d *diff) touches(key ruleKey) bool { return d.changed[key] != nil || d.renamed[key] != nil }

// skips reports whether superseded or reverted revisions lie between the step's own.
func (s step) skips() bool { return s.from+1 < s.to }

// interrupts reports whether a rule that the step leaves unchanged may have differed in a skipped revision.
// Beyond maxCompared, it assumes that nobody has changed the rule back and forth: only a few proxies had
// those revisions, so their requests cannot make a working rule look broken.
func (s step) interrupts(key ruleKey) bool {
	if s.skipped == nil {
		return s.skips()
	}
	for i := 1; s.isCompared && i < len(s.skipped.revisions)-1; i++ {
		if s.skipped.between(0, i).touches(key) {
			return true
		}
	}
	return false
}

// lastUntouched returns the last of a step's revisions in which a rule that it changes is still the old one.
func (s step) lastUntouched(key ruleKey) uint64 {
	if s.skipped == nil {
		return s.from
	}
	untouched := sort.Search(len(s.skipped.revisions)-2, func(i int) bool { return s.skipped.between(0, i+1).touches(key) })
	return s.from + uint64(untouched)
}
