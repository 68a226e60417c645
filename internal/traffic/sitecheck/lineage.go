package sitecheck

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/revision/impact"
	"github.com/org/envoy-control-plane/internal/traffic/journal"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

const (
	// maxSteps is the number of recent changes through which a rule is followed.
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
}

// diff is an indexed impact.Diff.
type diff struct {
	impact.Diff

	changed, renamed map[ruleKey]*impact.Change
}

// lineage has a fleet's recent steps, newest first. It skips superseded and reverted revisions, whose
// traffic says nothing about the current rules.
type lineage []step

// lineageOf reuses the comparisons of an earlier lineage.
func lineageOf(st *fsm.State, f *fsmpb.Fleet, earlier lineage) (l lineage) {
	after, ok := st.Revision(f.Tenant, f.Name, f.Revision)
	for ok && len(l) < maxSteps {
		s := step{from: after.Info.Revision - 1, to: after.Info.Revision, info: after.Info}
		s.rollout, _ = st.Rollout(f.Tenant, f.Name, s.to)
		if s.rollout != nil {
			s.from = s.rollout.From
		} else if after.Info.RollbackOf > 0 {
			s.from = after.Info.RollbackOf
		}
		before, kept := st.Revision(f.Tenant, f.Name, s.from)
		if s.from == 0 || !kept || s.to <= f.Proof.Stable && time.Since(time.Unix(0, after.Info.At)) > journal.Retention {
			break
		}
		s.diff = lazyDiff(before, after)
		if i := earlier.index(s.to); i >= 0 && earlier[i].info == s.info && earlier[i].from == s.from {
			s.diff = earlier[i].diff
		}
		l, after = append(l, s), before
	}
	return l
}

func lazyDiff(before, after *fsm.Revision) func() *diff {
	index := func(changes []impact.Change) map[ruleKey]*impact.Change {
		byKey := make(map[ruleKey]*impact.Change, len(changes))
		for i := range changes {
			byKey[ruleKey{changes[i].Site, changes[i].Rule}] = &changes[i]
		}
		return byKey
	}
	return sync.OnceValue(func() *diff {
		d := impact.Compare(before, after)
		return &diff{d, index(d.Changes), index(d.Renamed)}
	})
}

func (l lineage) index(to uint64) int {
	return slices.IndexFunc(l, func(s step) bool { return s.to == to })
}

// version is the time during which a rule stayed the same, although its names may have changed.
type version struct {
	spans []*trafficpb.Span // newest first
	// aspects is what changed from the previous version.
	aspects impact.Aspect
}

// history returns the versions of a rule before step i, newest first.
func (l lineage) history(i int, key ruleKey, names []string) []version {
	spanOf := func(revision uint64) *trafficpb.Span {
		return &trafficpb.Span{First: revision, Last: revision, Names: names, MaxAgeMs: journal.Retention.Milliseconds()}
	}
	versions := []version{{spans: []*trafficpb.Span{spanOf(l[i].from)}}}
	for _, s := range l[i+1:] {
		v := &versions[len(versions)-1]
		switch changed, renamed := s.diff().changed[key], s.diff().renamed[key]; {
		case changed != nil && changed.Old == nil:
			return versions
		case changed != nil:
			names, v.aspects = namesOf(key.site, changed.Old), changed.Aspects
			versions = append(versions, version{spans: []*trafficpb.Span{spanOf(s.from)}})
		case renamed != nil:
			names = namesOf(key.site, renamed.Old)
			v.spans = append(v.spans, spanOf(s.from))
		case s.skips():
			v.spans = append(v.spans, spanOf(s.from))
		default:
			v.spans[len(v.spans)-1].First = s.from
		}
	}
	return versions
}

// skips reports whether superseded or reverted revisions lie between the step's own.
func (s step) skips() bool { return s.from+1 < s.to }

// future returns the spans of a rule from step i on, whose proxies had ACKed it at the given time. It
// returns nil if a later complete revision changes the rule again; that one's check then takes over.
func (l lineage) future(i int, key ruleKey, names []string, acked, now time.Time) []*trafficpb.Span {
	spanOf := func(revision uint64) *trafficpb.Span {
		return &trafficpb.Span{First: revision, Last: revision, Names: names, MaxAgeMs: (now.Sub(acked) - settleTime).Milliseconds()}
	}
	spans := []*trafficpb.Span{spanOf(l[i].to)}
	for _, s := range slices.Backward(l[:i]) {
		switch changed, renamed := s.diff().changed[key], s.diff().renamed[key]; {
		case (changed != nil || renamed != nil) && s.rollout.GetSpreadAt() == 0:
			return spans
		case changed != nil:
			return nil
		case renamed != nil:
			names, acked = namesOf(key.site, renamed.New), time.Unix(0, s.rollout.SpreadAt)
			spans = append(spans, spanOf(s.to))
		case s.skips():
			spans = append(spans, spanOf(s.to))
		default:
			spans[len(spans)-1].Last = s.to
		}
	}
	return spans
}

// obstacle says why the fleet must not return to a revision automatically, or returns "".
func (l lineage) obstacle(st *fsm.State, f *fsmpb.Fleet, to uint64, rules []*rule) string {
	target, kept := st.Revision(f.Tenant, f.Name, to)
	if !kept || to < f.Proof.Stable {
		return fmt.Sprintf("the site last worked in revision %d, before the stable one", to)
	}
	for _, s := range l {
		for n := s.to; n > max(s.from, to) && len(s.diff().Changes) > 0; n-- { // including superseded ones
			if r, _ := st.Rollout(f.Tenant, f.Name, n); r.GetSites().GetMode() != fsmpb.SiteCheck_ROLLBACK {
				return fmt.Sprintf("that would revert revision %d, which may be a rollback, a retry or an urgent change", n)
			}
		}
	}
	newest, _ := st.Revision(f.Tenant, f.Name, f.Revision)
	d, sites, details := impact.Compare(target, newest), map[string]bool{}, map[string]bool{}
	for _, r := range rules {
		if r.result == fsmpb.SiteCheck_BROKEN {
			sites[r.key.site], details[r.change.Detail] = true, true
		}
	}
	for _, c := range d.Changes {
		// TLS towards a backend is a protection, unless it is part of the error.
		if c.Aspects&impact.Protocol != 0 && !sites[c.Site] && !details[c.Detail] {
			return "it also changes the backend protocol of " + c.Site
		}
	}
	return d.Unsafe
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
