package sitecheck

import (
	"context"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/probe"
)

// Traffic shows that a rule fails, but not that the change is the cause. The old backend may have been
// stopped, the application may fail wherever it runs, or a scanner may be the only visitor left. So
// before a rollback, a proxy tries both backends.

// applyVetoes withholds the broken rules that a rollback would not repair. Each rule is probed only
// once, and its traffic then decides between passed and suspect.
func (e *evaluation) applyVetoes(ctx context.Context, broken []*rule) {
	if !e.mayRollBack() {
		return
	}
	unprobed := map[uint64][]*rule{}
	for _, r := range broken {
		if !r.probed {
			unprobed[r.lastGood] = append(unprobed[r.lastGood], r)
		}
	}
	after := e.revision(e.rollout.To)
	for lastGood, rules := range unprobed {
		var keys []ruleKey
		for _, r := range rules {
			keys = append(keys, r.changedKeys...)
		}
		results := e.compare(ctx, e.revision(lastGood), after, keys)
		for _, r := range rules {
			r.probed = true
			r.veto = r.findVeto(results)
		}
	}
	for _, r := range broken {
		if r.veto != nil {
			e.withhold(r)
		}
	}
}

// veto is a reason not to roll back a rule whose requests fail.
type veto struct {
	reason string
	// oldFails means that a rollback for the sake of other rules could make this one's outage permanent.
	oldFails bool
}

// findVeto returns nil if a rollback may repair the rule.
func (r *rule) findVeto(results map[probe.Rule]probe.Comparison) *veto {
	// Of several rules that share their statistics, the one with the strongest evidence counts.
	var result probe.Comparison
	for i, key := range r.changedKeys {
		other := results[key.forProbe()]
		if i == 0 || other.Verdict.Outweighs(result.Verdict) {
			result = other
		}
	}
	switch {
	case result.Verdict == probe.Worse:
		return nil
	case result.Verdict == probe.OldFails:
		return &veto{reason: "the previous backend fails too: " + result.Detail, oldFails: true}
	case result.Verdict == probe.NoWorse:
		return &veto{reason: "the new backend responds as well as the previous one: " + result.Detail}
	case r.baseline.wasFailing(r.unreachable):
		return &veto{reason: "the previous backend was already failing", oldFails: true}
	}
	return nil
}

// compare probes some rules in two revisions, either of which may be nil. It returns nil if no probe is
// possible.
func (e *evaluation) compare(ctx context.Context, before, after *fsm.Revision, keys []ruleKey) map[probe.Rule]probe.Comparison {
	allowed := e.checker.Probes != nil && e.fleet.GetSettings().GetProbe() != fsmpb.FleetSettings_PROBE_OFF
	if !allowed || before == nil || after == nil || len(keys) == 0 {
		return nil
	}
	rules := make([]probe.Rule, len(keys))
	for i, key := range keys {
		rules[i] = key.forProbe()
	}
	// A probe can take seconds, during which another fleet can use the slot.
	e.checker.releaseSlot()
	defer e.checker.acquireSlot()
	return e.checker.Probes.Compare(ctx, e.state, before, after, rules)
}

func (k ruleKey) forProbe() probe.Rule { return probe.Rule{Site: k.site, Rule: k.rule} }

// revision returns nil if the revision is no longer kept.
func (e *evaluation) revision(n uint64) *fsm.Revision {
	if rev, kept := e.state.Revision(e.fleet.Tenant, e.fleet.Name, n); kept && n > 0 {
		return rev
	}
	return nil
}
