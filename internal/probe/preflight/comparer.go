package preflight

import (
	"context"
	"slices"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/probe"
)

// Comparer implements [probe.Comparer].
type Comparer struct{ sender probe.Sender }

// New returns a Comparer.
func New(sender probe.Sender) *Comparer { return &Comparer{sender: sender} }

// Compare probes the backends of some rules in two revisions of a fleet.
func (c *Comparer) Compare(
	ctx context.Context, st *fsm.State, before, after *fsm.Revision, rules []probe.Rule,
) map[probe.Rule]probe.Comparison {
	side := func(rev *fsm.Revision) Fleet {
		return Fleet{Tenant: after.Info.GetTenant(), Name: after.Info.GetFleet(), State: st, Revision: rev}
	}
	isWanted := func(rule probe.Rule) bool { return slices.Contains(rules, rule) }
	plan := forRules(Change{Before: side(before), After: side(after)}, MaxRequests, isWanted)
	if plan == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, probe.MaxTime)
	defer cancel()
	results, err := plan.observe(ctx, c.sender, false)
	if err != nil {
		return nil
	}

	out := map[probe.Rule]probe.Comparison{}
	for _, t := range plan.trials {
		o := t.outcome(results)
		verdict := o.verdict()
		earlier, found := out[t.rule]
		if !found || verdict.Outweighs(earlier.Verdict) {
			out[t.rule] = o.comparison(verdict)
		}
	}
	return out
}

func (o outcome) verdict() probe.Verdict {
	// Two backends that both lack the requested page have not been shown to be alike.
	allServe := o.best.health == serving && o.worst.health == serving && o.ownPath
	switch {
	case o.old.health == failing && o.best.health > failing, o.old.passesHealthCheck:
		// The application may fail only for the probe's path, or without a login. Its traffic must tell.
		return probe.Undecided
	case o.old.health >= failing:
		return probe.OldFails
	case o.severity() >= Suspect:
		return probe.Worse
	case allServe && o.old.works():
		return probe.NoWorse
	}
	return probe.Undecided
}

func (o outcome) comparison(verdict probe.Verdict) probe.Comparison {
	if o.worst.health == unknown && verdict == probe.OldFails {
		return probe.Comparison{Verdict: verdict, Detail: o.old.address + " " + o.old.result.Reason}
	}
	return probe.Comparison{Verdict: verdict, Detail: o.detail()}
}
