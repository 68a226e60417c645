package sitecheck

import (
	"context"
	"slices"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/probe"
)

// Traffic shows that a rule fails, but not that the change is the cause. The old backend may have been
// stopped, the application may fail wherever it runs, or a scanner may be the only visitor left. So
// before a rollback, a proxy tries both backends.

// applyVetoes withholds the broken rules that a rollback would not repair. It probes each rule only
// once, and the rule's traffic then decides.
func (e *evaluation) applyVetoes(ctx context.Context, broken []*rule) {
	if !e.mayRollBack() {
		return
	}
	unprobed := slices.DeleteFunc(slices.Clone(broken), func(r *rule) bool { return r.probed })
	for lastGood, rules := range byLastGood(unprobed) {
		results := e.compare(ctx, e.revision(lastGood), e.revision(e.rollout.To), changedKeysOf(rules))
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

// failUnreachable ends the patience with a successor at the final call. If the proxies can use neither
// backend, the rule is broken although no rollback helps, so that nobody takes the change for a success.
func (e *evaluation) failUnreachable(ctx context.Context, rules []*rule) {
	failsAnyway := slices.ContainsFunc(rules, func(r *rule) bool { return r.result == fsmpb.SiteCheck_BROKEN })
	if !e.final || failsAnyway {
		return
	}
	rules = slices.DeleteFunc(slices.Clone(rules), func(r *rule) bool { return !r.oldBackendFails() || !r.unreachable })
	for lastGood, group := range byLastGood(rules) {
		results := e.compare(ctx, e.revision(e.rollout.To), e.revision(lastGood), changedKeysOf(group))
		for _, r := range group {
			if r.stillFails(results) {
				r.result = fsmpb.SiteCheck_BROKEN
			}
		}
	}
}

// recentErrors is how long errors show that a backend is still down. It exceeds a metrics interval.
const recentErrors = 15 * time.Second

// stillFails reports whether the rule's new backend is down now: it may have started since the last
// request. reversed compares the way back, so its old backend is the rule's new one.
func (r *rule) stillFails(reversed map[probe.Rule]probe.Comparison) bool {
	switch r.strongest(reversed).Verdict {
	case probe.OldFails:
		return true
	case probe.Worse:
		return false
	default:
		return time.Since(r.erredAt) < recentErrors
	}
}

// hasNoGoodRevision reports whether the old backends of all rules with the worst result fail.
func (e *evaluation) hasNoGoodRevision(worst fsmpb.SiteCheck_Result) bool {
	return !slices.ContainsFunc(e.rules, func(r *rule) bool { return r.result == worst && !r.oldBackendFails() })
}

func (r *rule) oldBackendFails() bool { return r.veto != nil && r.veto.oldFails }

func byLastGood(rules []*rule) map[uint64][]*rule {
	groups := map[uint64][]*rule{}
	for _, r := range rules {
		groups[r.lastGood] = append(groups[r.lastGood], r)
	}
	return groups
}

func changedKeysOf(rules []*rule) (keys []ruleKey) {
	for _, r := range rules {
		keys = append(keys, r.changedKeys...)
	}
	return keys
}

// veto is a reason not to roll back a rule whose requests fail.
type veto struct {
	reason string
	// oldFails means that a rollback for the sake of other rules could make this one's outage permanent.
	oldFails bool
}

// strongest returns the result with the strongest evidence, among the rules that share r's statistics.
func (r *rule) strongest(results map[probe.Rule]probe.Comparison) (result probe.Comparison) {
	for i, key := range r.changedKeys {
		other := results[key.forProbe()]
		if i == 0 || other.Verdict.Outweighs(result.Verdict) {
			result = other
		}
	}
	return result
}

// findVeto returns nil if a rollback may repair the rule.
func (r *rule) findVeto(results map[probe.Rule]probe.Comparison) *veto {
	result := r.strongest(results)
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
