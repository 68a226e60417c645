package sitecheck

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/revision/impact"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

const (
	// maxFindings is the number of broken or suspect rules that a rollout lists. Further ones are only
	// counted.
	maxFindings  = 5
	maxTextBytes = 256
)

// rule is a changed rule, or several that share their statistics.
type rule struct {
	key    ruleKey
	change *impact.Change
	// changedKeys has key, and the other changed rules with the same statistics.
	changedKeys []ruleKey
	// oldNames and newNames are its names in the journal. A removed rule has no new ones.
	oldNames, newNames []string
	measured           bool
	// smallestShare is as in [impact.Route], after the change.
	smallestShare float64

	baseline *baseline
	// lastGood is the last revision in which it worked. aspects is what has changed since, and
	// earlierChanges describes the part of that before change.
	lastGood       uint64
	aspects        impact.Aspect
	earlierChanges string

	result fsmpb.SiteCheck_Result
	detail string
	// brokenSince is when evaluations began to find it broken.
	brokenSince time.Time
	// unreachable is set if it is broken because the proxies cannot use the backend at all.
	unreachable bool
	// errors counts its errors since the change, and erredAt is when an evaluation last found new ones.
	errors  float64
	erredAt time.Time
	// probed is set once a veto has been looked for, and veto is nil if there is none.
	probed bool
	veto   *veto
}

// rulesOf returns the rules that a change could have broken by accident.
func rulesOf(d *diff) (rules []*rule) {
	byStats := map[string]*rule{}
	for i, c := range slices.Concat(d.Changes, d.Renamed) {
		endsOnPurpose := c.SiteDeleted || c.New != nil && (c.New.Fixed || c.New.Hidden)
		if c.Old == nil || len(c.Old.Stats) == 0 || endsOnPurpose {
			continue
		}
		stats := strings.Join(c.Old.Stats, "\n")
		r := byStats[stats]
		if r == nil && i >= len(d.Changes) {
			continue
		}
		if r == nil {
			r = &rule{key: ruleKey{c.Site, c.Rule}, change: &c}
			rules, byStats[stats] = append(rules, r), r
		}
		if i < len(d.Changes) {
			r.changedKeys = append(r.changedKeys, ruleKey{c.Site, c.Rule})
		}
		r.oldNames = append(r.oldNames, namesOf(c.Site, c.Old)...)
		r.aspects |= c.Aspects
		if c.New != nil {
			r.newNames = append(r.newNames, namesOf(c.Site, c.New)...)
			r.smallestShare = max(r.smallestShare, c.New.SmallestShare)
			r.measured = r.measured || len(c.New.Stats) > 0
			if r.change.New == nil {
				r.key, r.change = ruleKey{c.Site, c.Rule}, &c
			}
		}
	}
	for _, r := range rules {
		r.oldNames, r.newNames = distinct(r.oldNames), distinct(r.newNames)
	}
	return rules
}

// onlyBroken removes the other rules from a slice.
func onlyBroken(rules []*rule) []*rule {
	return slices.DeleteFunc(rules, func(r *rule) bool { return r.result != fsmpb.SiteCheck_BROKEN })
}

// setBaseline combines the evidence of a rule's versions. Unstable versions without successes are
// earlier attempts at the same change, so they neither count nor are restored.
func (r *rule) setBaseline(versions []version, evidence []*trafficpb.Evidence, stable uint64) {
	var periods []*trafficpb.Period
	for i, v := range versions {
		t := total(evidence[i])
		works := t.successes() > t.requests()/2 || t.successes() >= minRequests
		trusted := v.restored || v.spans[len(v.spans)-1].First <= stable
		switch {
		case r.lastGood == 0 && (works || trusted):
			r.lastGood, periods = v.complete, evidence[i].Periods
		case r.lastGood == 0:
			r.aspects |= v.aspects
			r.earlierChanges = v.detail + "; " + r.earlierChanges
		case works:
			periods = append(periods, evidence[i].Periods...)
		}
	}
	r.baseline = baselineOf(periods)
	if r.baseline != nil && r.change.New == nil {
		r.result = fsmpb.SiteCheck_SUSPECT
		r.detail = fmt.Sprintf("it served %.0f requests in %.0f s before the change", r.baseline.successes(), r.baseline.seconds)
	}
}

// summarize returns the result of a rollout's busy rules, or nil while it is pending.
func summarize(rules []*rule) *fsmpb.SiteCheck {
	slices.SortStableFunc(rules, func(a, b *rule) int {
		return cmp.Or(cmp.Compare(b.result, a.result), cmp.Compare(b.baseline.successes(), a.baseline.successes()))
	})
	worst, alike := rules[0], 0
	switch {
	case worst.result != fsmpb.SiteCheck_BROKEN && rules[len(rules)-1].result == fsmpb.SiteCheck_PENDING:
		return nil
	case worst.result == fsmpb.SiteCheck_PASSED:
		return &fsmpb.SiteCheck{Result: worst.result, Detail: describePassed(rules)}
	}
	check := &fsmpb.SiteCheck{Result: worst.result, Detail: cut(worst.key.String()) + ": " + worst.explanation()}
	for _, r := range rules {
		if r.result >= fsmpb.SiteCheck_SUSPECT && len(check.Findings) < maxFindings {
			check.Findings = append(check.Findings, &fsmpb.SiteCheck_Finding{
				Site: cut(r.key.site), Rule: cut(r.key.rule), Result: r.result, Detail: r.explanation(),
			})
		}
		if r.result == worst.result {
			alike++
			if r.result >= fsmpb.SiteCheck_SUSPECT {
				check.LastGood = min(cmp.Or(check.LastGood, r.lastGood), r.lastGood)
			}
		}
	}
	if alike > 1 {
		check.Detail += fmt.Sprintf("; %d rules are affected", alike)
	}
	return check
}

func describePassed(rules []*rule) string {
	for _, r := range rules {
		if r.veto != nil {
			return cut(r.key.String()) + " has successes again. It failed at first" + notRolledBack + cut(r.veto.reason)
		}
	}
	return "every changed rule with steady traffic still has successes"
}

func (r *rule) explanation() string {
	text := cut(r.detail)
	if r.change.Detail != "" {
		text += " (" + cut(r.earlierChanges+r.change.Detail) + ")"
	}
	if r.veto != nil {
		text += notRolledBack + cut(r.veto.reason)
	}
	return text
}

func cut(s string) string { return strings.ToValidUTF8(s[:min(len(s), maxTextBytes)], "") }
