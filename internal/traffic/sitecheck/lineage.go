package sitecheck

import (
	"slices"
	"sort"
	"sync"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/fsm/rolloutstate"
	"github.com/org/envoy-control-plane/internal/revision/impact"
	"github.com/org/envoy-control-plane/internal/traffic/journal"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

const (
	// maxSteps is the number of changes through which a rule is followed back from the stable revision.
	maxSteps = 40
	// settleTime lets the requests end that began before a proxy's ACK.
	settleTime = time.Second
)

type ruleKey struct{ site, rule string }

func (k ruleKey) String() string { return k.site + " " + k.rule }

// step is a change on the way to a fleet's newest revision.
type step struct {
	from, to uint64
	info     *fsmpb.Revision // tells revisions with the same number apart, as after a restore
	// rollout is nil for an automatic rollback, whose revisions have the same content.
	rollout *fsmpb.Rollout
	diff    func() *diff
	// revert is the newest of the step's revisions that is a revert, or 0. Other writes may have superseded it.
	revert uint64
	// skipped may be nil. isCompared means that its revisions are among the first maxCompared.
	skipped    *skipped
	isCompared bool
}

// diff is an indexed impact.Diff.
type diff struct {
	impact.Diff

	changed, renamed map[ruleKey]*impact.Change
}

func newDiff(before, after *fsm.Revision) *diff { return indexDiff(impact.Compare(before, after)) }

func indexDiff(d impact.Diff) *diff {
	index := func(changes []impact.Change) map[ruleKey]*impact.Change {
		byKey := make(map[ruleKey]*impact.Change, len(changes))
		for i := range changes {
			byKey[ruleKey{changes[i].Site, changes[i].Rule}] = &changes[i]
		}
		return byKey
	}
	return &diff{d, index(d.Changes), index(d.Renamed)}
}

// changeOf returns the change of a rule that has the given names in the journal, or nil. Without
// names, a change on any listener counts.
func (d *diff) changeOf(key ruleKey, names []string) *impact.Change {
	c := d.changed[key]
	if c == nil || !c.Partial || len(names) == 0 {
		return c
	}
	for _, name := range slices.Concat(c.Old.Stats, c.New.Stats) {
		if slices.Contains(names, name) {
			return c
		}
	}
	return nil
}

// mayBreak reports whether the difference includes one of a rule's breakingAspects.
func (d *diff) mayBreak(r *rule) bool {
	return slices.ContainsFunc(r.changedKeys, func(key ruleKey) bool {
		c := d.changeOf(key, slices.Concat(r.oldNames, r.newNames))
		return c != nil && c.Aspects&breakingAspects != 0
	})
}

// lineage has a fleet's recent steps, newest first. It skips superseded and reverted revisions, whose
// traffic says nothing about the current rules.
type lineage []step

// lineageOf reuses the comparisons of an earlier lineage.
func (c *Checker) lineageOf(st *fsm.State, f *fsmpb.Fleet, earlier lineage) (l lineage) {
	after, ok := st.Revision(f.Tenant, f.Name, f.Revision)
	compared := 0
	for limit := maxSteps + int(f.Revision-f.Proof.Stable); ok && len(l) < limit; {
		s := step{from: after.Info.Revision - 1, to: after.Info.Revision, info: after.Info}
		s.rollout, _ = st.Rollout(f.Tenant, f.Name, s.to)
		switch {
		case rolloutstate.IsQueued(s.rollout):
			s.from = s.rollout.Behind
		case s.rollout != nil:
			s.from = min(s.rollout.From, s.from) // after a restore, a rollout can start at its own revision
		case after.Info.RollbackOf > 0:
			s.from = after.Info.RollbackOf
		}
		before, kept := st.Revision(f.Tenant, f.Name, s.from)
		if s.from == 0 || !kept || s.to <= f.Proof.Stable && time.Since(time.Unix(0, after.Info.At)) > journal.Retention {
			break
		}
		if i := earlier.index(s.to); i >= 0 && earlier[i].info == s.info && earlier[i].from == s.from {
			s.diff, s.skipped, s.revert = earlier[i].diff, earlier[i].skipped, earlier[i].revert
		} else {
			s.diff = c.lazyDiff(before, after)
			s.skipped, s.revert = skippedBy(st, f, s)
		}
		if s.skipped != nil {
			compared += int(s.to - s.from - 1)
			s.isCompared = compared <= maxCompared
		}
		l, after = append(l, s), before
	}
	return l
}

func (c *Checker) lazyDiff(before, after *fsm.Revision) func() *diff {
	return sync.OnceValue(func() *diff {
		d := impact.Compare(before, after)
		if c.Compared != nil {
			c.Compared(before, after, d)
		}
		return indexDiff(d)
	})
}

// index returns the position of the step that ends with a revision, or -1.
func (l lineage) index(to uint64) int {
	if i := l.delivering(to); i >= 0 && l[i].to == to {
		return i
	}
	return -1
}

// delivering returns the position of the step that delivers a revision, or -1.
func (l lineage) delivering(revision uint64) int {
	i := sort.Search(len(l), func(i int) bool { return l[i].from < revision })
	if i == len(l) || l[i].to < revision {
		return -1
	}
	return i
}

// version is the time during which a rule stayed the same, although its names may have changed.
type version struct {
	spans []*trafficpb.Span // newest first
	// complete is the version's last revision that all proxies had. No rollback returns to a superseded one.
	complete uint64
	// aspects and detail say what changed from the previous version.
	aspects impact.Aspect
	detail  string
	// restored is set if a revert began the version.
	restored bool
}

// history returns the versions of a rule before step i, newest first.
func (l lineage) history(i int, key ruleKey, names []string) []version {
	spanOf := func(revision uint64) *trafficpb.Span {
		return &trafficpb.Span{First: revision, Last: revision, Names: names, MaxAgeMs: journal.Retention.Milliseconds()}
	}
	versions := []version{{spans: []*trafficpb.Span{spanOf(l[i].from)}, complete: l[i].from}}
	// The superseded revisions before the change show whether the old backend was already failing.
	versions[0].spans[0].Last = l[i].lastUntouched(key)
	for _, s := range l[i+1:] {
		v := &versions[len(versions)-1]
		if s.info.RollbackOf > 0 || s.revert > 0 {
			// The first entries in the log of this revision are the failures that it has ended.
			delivered := time.Unix(0, max(s.info.At, s.rollout.GetSpreadAt()))
			span := v.spans[len(v.spans)-1]
			span.MaxAgeMs = min(span.MaxAgeMs, (time.Since(delivered) - 2*settleTime).Milliseconds())
		}
		switch changed, renamed := s.diff().changeOf(key, names), s.diff().renamed[key]; {
		case changed != nil && changed.Old == nil:
			return versions
		case changed != nil:
			names = namesOf(key.site, changed.Old)
			v.aspects, v.detail = changed.Aspects, changed.Detail
			v.restored = s.revert > 0
			versions = append(versions, version{spans: []*trafficpb.Span{spanOf(s.from)}, complete: s.from})
		case renamed != nil:
			names = namesOf(key.site, renamed.Old)
			v.spans = append(v.spans, spanOf(s.from))
		case s.interrupts(key):
			v.spans = append(v.spans, spanOf(s.from))
		default:
			v.spans[len(v.spans)-1].First = s.from
		}
	}
	return versions
}

// future returns the spans of a rule from step i on, whose proxies had ACKed it at the given time. It
// returns nil if a later complete revision changes the rule again; that one's check then takes over.
func (l lineage) future(i int, key ruleKey, names []string, acked, now time.Time) []*trafficpb.Span {
	spanOf := func(revision uint64) *trafficpb.Span {
		return &trafficpb.Span{First: revision, Last: revision, Names: names, MaxAgeMs: (now.Sub(acked) - settleTime).Milliseconds()}
	}
	spans := []*trafficpb.Span{spanOf(l[i].to)}
	for _, s := range slices.Backward(l[:i]) {
		switch changed, renamed := s.diff().changeOf(key, names), s.diff().renamed[key]; {
		case changed != nil && s.revert > 0:
			return nil // even before it is complete, or the same failures would cause another revert
		case (changed != nil || renamed != nil) && !rolloutstate.HasSpread(s.rollout):
			return spans
		case changed != nil:
			return nil
		case renamed != nil:
			names, acked = namesOf(key.site, renamed.New), time.Unix(0, s.rollout.SpreadAt)
			spans = append(spans, spanOf(s.to))
		case s.interrupts(key):
			spans = append(spans, spanOf(s.to))
		default:
			spans[len(spans)-1].Last = s.to
		}
	}
	return spans
}

// revisionsAfter returns, in ascending order, the revisions whose changes a rollback to one would undo.
// That includes superseded ones, but none that has already been rolled back.
func (l lineage) revisionsAfter(revision uint64) (later []uint64) {
	for _, s := range l {
		if s.rollout == nil && s.info.RollbackOf > 0 {
			continue
		}
		for n := s.to; n > max(s.from, revision); n-- {
			later = append(later, n)
		}
	}
	slices.Reverse(later)
	return later
}

// changesRules reports whether the step that delivers a revision changes any rule.
func (l lineage) changesRules(revision uint64) bool {
	i := l.delivering(revision)
	return i >= 0 && len(l[i].diff().Changes) > 0
}

// changesOf compares a revision with the one before it. If either is no longer kept, the result is empty.
func (l lineage) changesOf(st *fsm.State, f *fsmpb.Fleet, revision uint64) *diff {
	switch i := l.delivering(revision); {
	case i < 0:
	case !l[i].skips():
		return l[i].diff()
	case l[i].skipped != nil:
		n := int(revision - l[i].from)
		return l[i].skipped.between(n-1, n)
	}
	before, hasBefore := st.Revision(f.Tenant, f.Name, revision-1)
	after, hasAfter := st.Revision(f.Tenant, f.Name, revision)
	if !hasBefore || !hasAfter {
		return &diff{}
	}
	return newDiff(before, after)
}

// namesOf returns a route's names in the journal.
func namesOf(site string, r *impact.Route) []string {
	names := slices.Clone(r.Stats)
	for _, name := range r.Logs {
		names = append(names, journal.LogName(site, name))
	}
	return distinct(names)
}

func distinct(names []string) []string {
	slices.Sort(names)
	return slices.Compact(names)
}
