package sitecheck

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/fsm/rolloutstate"
	"github.com/org/envoy-control-plane/internal/traffic/journal"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

const (
	// maxWatch is how long a step is judged, since its baseline gets out of date.
	maxWatch = 4 * time.Minute
	// nodeGrace is how long an unresponsive node delays a result that its evidence could change.
	nodeGrace = 5 * time.Second
)

// check is the leader's progress with one rollout. A new leader rebuilds it from the journals.
type check struct {
	// rules are the changed rules that have a baseline.
	rules []*rule
	// acked is when the proxies of the rollout's step were first seen to run the revision.
	acked time.Time
	step  uint32
}

// evaluation is one look at a rollout. It holds one of the checker's slots.
type evaluation struct {
	*check

	checker *Checker
	state   *fsm.State
	fleet   *fsmpb.Fleet
	rollout *fsmpb.Rollout
	// index is the rollout's position in lineage, or -1 if its revisions are no longer kept.
	lineage lineage
	index   int
	// final is set for the last look, which must produce a verdict.
	final bool
	// partial is set if a node has not responded.
	partial bool
}

// verdict takes the steps that the package comment lists. It returns nil while the check continues.
func (e *evaluation) verdict(ctx context.Context) *fsmpb.RolloutVerdict {
	if !e.keepWatching() {
		return nil
	}
	if len(e.rules) == 0 {
		e.rules = e.findRules(ctx)
	}
	if len(e.rules) == 0 {
		return e.nothingToJudge(ctx)
	}
	if e.index >= 0 && e.delivered(ctx) {
		broken := e.judgeRules(ctx)
		broken = e.excuseOutages(ctx, broken)
		broken = e.awaitLateSuccesses(broken)
		e.applyVetoes(ctx, broken)
		e.failUnreachable(ctx, broken)
	}
	v := &fsmpb.RolloutVerdict{Sites: summarize(e.rules)}
	switch {
	case v.Sites == nil:
		return nil
	case v.Sites.Result == fsmpb.SiteCheck_UNKNOWN && e.partial:
		v.Sites.Detail += missingNode
	case e.hasNoGoodRevision(v.Sites.Result):
		if !e.rollout.Strategy.GetHold() { // a hold needs to know where it begins
			v.Sites.LastGood = 0
		}
	case v.Sites.Result == fsmpb.SiteCheck_BROKEN && e.mayRollBack():
		if err := e.planUndo(ctx, v); err != nil {
			v.Sites.Detail += notRolledBack + cut(err.Error())
		} else {
			v.Action = fsmpb.RolloutVerdict_FAIL
		}
	}
	return v
}

// These clauses extend a result's detail.
const (
	missingNode   = "; a node did not respond, so its proxies' requests are missing"
	notRolledBack = "; the change was not rolled back, because "
)

// mayRollBack is false if Apply would record a broken site as suspect.
func (e *evaluation) mayRollBack() bool {
	return e.rollout.Sites.Mode == fsmpb.SiteCheck_ROLLBACK && e.fleet.GetSettings().GetSiteCheck() == fsmpb.SiteCheck_ROLLBACK
}

// keepWatching enforces maxWatch. It returns false if the check must wait for the rollout's next step.
func (e *evaluation) keepWatching() bool {
	r := e.rollout
	switch {
	case e.acked.IsZero(), time.Since(e.acked) <= maxWatch:
	case e.step != r.Step:
		*e.check = check{} // the proxies that lacked the revision until now give a new baseline
	case r.Steps[r.Step].GetReach().GetAll():
		e.final = true
	default:
		return false
	}
	return true
}

// findRules returns the changed rules that had steady successes before the rollout.
func (e *evaluation) findRules(ctx context.Context) []*rule {
	if e.index < 0 || !e.fleetHasRequests(ctx) {
		return nil // the revisions of an idle fleet are not even compared
	}
	step := e.lineage[e.index]
	rules := rulesOf(step.diff())
	if step.revert > 0 {
		// A revert is checked only for the sake of the changes that it has superseded.
		restored := e.lineage.changesOf(e.state, e.fleet, step.revert)
		rules = slices.DeleteFunc(rules, restored.mayBreak)
	}
	return e.withBaselines(ctx, rules)
}

// nothingToJudge returns the verdict on a rollout without a rule that has a baseline.
func (e *evaluation) nothingToJudge(ctx context.Context) *fsmpb.RolloutVerdict {
	detail := "the nodes know of no rule with steady traffic that the change affects"
	if e.sendsNoMetrics(ctx) {
		detail = "none of the fleet's proxies has sent metrics; those without ecp-agent need a bootstrap with --live-metrics or --metrics-interval"
	}
	if e.partial {
		if !e.final && time.Since(time.Unix(0, e.rollout.StartedAt)) < nodeGrace {
			return nil
		}
		detail += missingNode
	}
	return &fsmpb.RolloutVerdict{Sites: &fsmpb.SiteCheck{Result: fsmpb.SiteCheck_UNKNOWN, Detail: detail}}
}

// withBaselines returns those of the rules that had steady successes before the rollout.
func (e *evaluation) withBaselines(ctx context.Context, rules []*rule) []*rule {
	for some := range slices.Chunk(rules, journal.MaxQuerySpans) {
		var histories [][]version
		var groups [][]*trafficpb.Span
		for i, r := range some {
			histories = append(histories, e.lineage.history(e.index, r.key, r.oldNames))
			for _, v := range histories[i] {
				groups = append(groups, v.spans)
			}
		}
		evidence := e.gather(ctx, groups)
		for i, r := range some {
			r.setBaseline(histories[i], evidence, e.fleet.Proof.Stable)
			evidence = evidence[len(histories[i]):]
		}
	}
	return slices.DeleteFunc(rules, func(r *rule) bool { return r.baseline == nil })
}

// judgeRules gives the undecided rules the result of their traffic, and returns the broken ones. A rule
// that is already broken is judged again, because its verdict must have been outdated.
func (e *evaluation) judgeRules(ctx context.Context) (broken []*rule) {
	rules := slices.DeleteFunc(slices.Clone(e.rules), func(r *rule) bool {
		return r.result != fsmpb.SiteCheck_PENDING && r.result != fsmpb.SiteCheck_BROKEN
	})
	spans := e.futures(rules)
	for i, evidence := range e.gather(ctx, spans) {
		r := rules[i]
		if spans[i] == nil {
			r.result, r.detail = fsmpb.SiteCheck_UNKNOWN, "a later revision has changed the rule again"
			continue
		}
		o := observe(r, evidence, rolloutstate.HasSpread(e.rollout) && !e.partial)
		r.result = o.judge(e.final)
		r.detail = o.describe(r.result)
		if r.result != fsmpb.SiteCheck_BROKEN {
			r.brokenSince = time.Time{}
			continue
		}
		r.brokenSince = cmp.Or(r.brokenSince, time.Now())
		r.unreachable = o.backendIsUnreachable()
		if o.errors() > r.errors {
			r.errors, r.erredAt = o.errors(), time.Now()
		}
		broken = append(broken, r)
	}
	return broken
}

// excuseOutages clears the rules whose old backend has started to fail for unchanged rules too, and
// returns the others.
func (e *evaluation) excuseOutages(ctx context.Context, broken []*rule) []*rule {
	var peers []*rule
	users := map[ruleKey][]*rule{}
	for _, r := range broken {
		for _, p := range r.change.Peers {
			key := ruleKey{p.Site, p.Rule}
			if users[key] == nil {
				peers = append(peers, &rule{key: key, change: r.change, oldNames: namesOf(p.Site, &p.Old), newNames: namesOf(p.Site, &p.New)})
			}
			users[key] = append(users[key], r)
		}
	}
	peers = e.withBaselines(ctx, peers)
	for i, evidence := range e.gather(ctx, e.futures(peers)) {
		if t := total(evidence); t.errors() <= t.successes() {
			continue
		}
		for _, r := range users[peers[i].key] {
			r.result = fsmpb.SiteCheck_UNKNOWN
			r.detail = "it fails, but so does the unchanged " + peers[i].key.String() + ", which suggests an outage"
		}
	}
	return onlyBroken(broken)
}

// awaitLateSuccesses returns the rules that have looked broken for long enough. The successes of the
// others may be in the next message of a report, or on a node that is slow to respond.
func (e *evaluation) awaitLateSuccesses(broken []*rule) []*rule {
	patience := interval / 2
	if e.partial {
		patience = nodeGrace
	}
	for _, r := range broken {
		if time.Since(r.brokenSince) < patience {
			e.withhold(r)
		}
	}
	return onlyBroken(broken)
}

// withhold keeps a rule that looks broken from causing a rollback. It can still pass, and is otherwise
// suspect in the end.
func (e *evaluation) withhold(r *rule) {
	r.result = fsmpb.SiteCheck_PENDING
	if e.final {
		r.result = fsmpb.SiteCheck_SUSPECT
	}
}

// release returns the verdict that ends a hold once later revisions have changed all broken rules.
func (e *evaluation) release() *fsmpb.RolloutVerdict {
	for i, finding := range e.rollout.Sites.Findings {
		if finding.Result != fsmpb.SiteCheck_BROKEN {
			break
		}
		unlisted := i == maxFindings-1 // further rules may be broken
		if e.index < 0 || unlisted {
			return nil
		}
		key := ruleKey{finding.Site, finding.Rule}
		if unchanged := e.lineage.future(e.index, key, nil, e.acked, e.acked) != nil; unchanged {
			return nil
		}
	}
	return &fsmpb.RolloutVerdict{Action: fsmpb.RolloutVerdict_RECOVERED, Sites: e.rollout.Sites}
}
