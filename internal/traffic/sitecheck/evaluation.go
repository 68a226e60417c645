package sitecheck

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

const (
	// maxWatch is how long a step is judged, since its baseline gets out of date.
	maxWatch = 4 * time.Minute
	// nodeGrace is how long an unresponsive node delays a result that its evidence could change.
	nodeGrace    = 5 * time.Second
	queryTimeout = 2 * time.Second
	// maxQuerySpans keeps a node's response below the size limit of gRPC.
	maxQuerySpans = 250
)

// check is the leader's progress with one rollout. A new leader rebuilds it from the journals.
type check struct {
	// rules are the changed rules that have a baseline.
	rules []*rule
	// acked is when the proxies of the rollout's step were first seen to run the revision.
	acked time.Time
	step  uint32
}

// evaluation is one look at a rollout, which is lineage[index].
type evaluation struct {
	*check

	cluster Cluster
	state   *fsm.State
	fleet   *fsmpb.Fleet
	rollout *fsmpb.Rollout
	lineage lineage
	index   int
	// partial is set if a node has not responded.
	partial bool
}

// verdict returns nil while the check continues, which it cannot after the final call.
func (e *evaluation) verdict(ctx context.Context, final bool) *fsmpb.RolloutVerdict {
	r := e.rollout
	switch {
	case e.acked.IsZero(), time.Since(e.acked) <= maxWatch:
	case e.step != r.Step:
		*e.check = check{} // the proxies that lacked the revision until now give a new baseline
	case r.Steps[r.Step].GetReach().GetAll():
		final = true
	default:
		return nil
	}
	if len(e.rules) == 0 && e.index >= 0 && len(e.query(ctx, []*trafficpb.Span{{}})) > 0 {
		e.rules = e.withBaselines(ctx, rulesOf(e.lineage[e.index].diff()))
	}
	if len(e.rules) == 0 && e.partial && !final && time.Since(time.Unix(0, r.StartedAt)) < nodeGrace {
		return nil
	}
	if len(e.rules) > 0 && e.index >= 0 && e.delivered(ctx) {
		e.judgeRules(ctx, final)
	}
	v := &fsmpb.RolloutVerdict{Sites: summarize(e.rules)}
	if v.Sites == nil {
		return nil
	}
	if v.Sites.Result == fsmpb.SiteCheck_UNKNOWN && e.partial {
		v.Sites.Detail += "; a node did not respond, so its proxies' requests are missing"
	}
	if v.Sites.Result == fsmpb.SiteCheck_BROKEN && r.Sites.Mode == fsmpb.SiteCheck_ROLLBACK {
		if obstacle := e.lineage.obstacle(e.state, e.fleet, v.Sites.LastGood, e.rules); obstacle != "" {
			v.Sites.Detail += "; the change was not rolled back, because " + cut(obstacle)
		} else {
			v.Action = fsmpb.RolloutVerdict_FAIL
		}
	}
	return v
}

// withBaselines returns the rules that had steady successes before the rollout.
func (e *evaluation) withBaselines(ctx context.Context, rules []*rule) []*rule {
	for some := range slices.Chunk(rules, maxQuerySpans) {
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

// delivered updates acked, and reports whether it is known.
func (e *evaluation) delivered(ctx context.Context) bool {
	r := e.rollout
	switch {
	case e.step == r.Step && !e.acked.IsZero():
		return true
	case r.SpreadAt > 0:
		e.acked, e.step = time.Unix(0, r.SpreadAt), r.Step
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	answers, _ := e.cluster.Gather(ctx, &fsmpb.Query{Query: &fsmpb.Query_Rollout{Rollout: &fsmpb.RolloutQuery{
		Tenant: r.Tenant, Fleet: r.Fleet, Revision: r.To, MinIndex: e.state.Index(), Without: r.Steps[r.Step].Silent,
	}}})
	var synced, pending uint32
	for _, a := range answers {
		synced, pending = synced+a.GetRollout().GetSynced(), pending+a.GetRollout().GetPending()
	}
	if float64(pending) >= leftoverShare*float64(synced) {
		return false
	}
	e.acked, e.step = time.Now(), r.Step
	return true
}

// judgeRules judges the undecided rules. That includes broken ones, whose verdict was outdated.
func (e *evaluation) judgeRules(ctx context.Context, final bool) {
	rules := slices.DeleteFunc(slices.Clone(e.rules), func(r *rule) bool {
		return r.result != fsmpb.SiteCheck_PENDING && r.result != fsmpb.SiteCheck_BROKEN
	})
	groups := e.futures(rules)
	var broken []*rule
	for i, evidence := range e.gather(ctx, groups) {
		r := rules[i]
		r.result, r.detail = judge(r, evidence, e.rollout.SpreadAt > 0 && !e.partial, final)
		switch {
		case groups[i] == nil:
			r.result, r.detail = fsmpb.SiteCheck_UNKNOWN, "a later revision has changed the rule again"
		case r.result == fsmpb.SiteCheck_BROKEN:
			broken, r.brokenSince = append(broken, r), cmp.Or(r.brokenSince, time.Now())
		default:
			r.brokenSince = time.Time{}
		}
	}
	e.excuseOutages(ctx, broken)
	// The successes may be in the next message of a report, or on a node that is slow to respond.
	doubt := interval / 2
	if e.partial {
		doubt = nodeGrace
	}
	for _, r := range broken {
		switch {
		case r.result != fsmpb.SiteCheck_BROKEN, time.Since(r.brokenSince) >= doubt:
		case final:
			r.result = fsmpb.SiteCheck_SUSPECT
		default:
			r.result = fsmpb.SiteCheck_PENDING
		}
	}
}

// excuseOutages clears the rules whose old backend has started to fail for unchanged rules too.
func (e *evaluation) excuseOutages(ctx context.Context, broken []*rule) {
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
		if t := total(evidence); t.errors() > t.successes() {
			for _, r := range users[peers[i].key] {
				r.result, r.detail = fsmpb.SiteCheck_UNKNOWN, "it fails, but so does the unchanged "+peers[i].key.String()+", which suggests an outage"
			}
		}
	}
}

func (e *evaluation) futures(rules []*rule) (groups [][]*trafficpb.Span) {
	now := time.Now()
	for _, r := range rules {
		groups = append(groups, e.lineage.future(e.index, r.key, r.newNames, e.acked, now))
	}
	return groups
}

// gather returns the evidence of all nodes for each group of spans.
func (e *evaluation) gather(ctx context.Context, groups [][]*trafficpb.Span) []*trafficpb.Evidence {
	out := make([]*trafficpb.Evidence, len(groups))
	owners := map[*trafficpb.Span]*trafficpb.Evidence{}
	for i, spans := range groups {
		out[i] = &trafficpb.Evidence{}
		for _, span := range spans {
			owners[span] = out[i]
		}
	}
	for spans := range slices.Chunk(slices.Concat(groups...), maxQuerySpans) {
		for _, a := range e.query(ctx, spans) {
			for i, x := range a.Evidence {
				all := owners[spans[i]]
				all.Periods, all.Reason = append(all.Periods, x.Periods...), cmp.Or(all.Reason, x.Reason)
				all.Proxies, all.Waiting = all.Proxies+x.Proxies, all.Waiting+x.Waiting
			}
		}
	}
	return out
}

// query returns the answers of the nodes that have seen requests of the fleet.
func (e *evaluation) query(ctx context.Context, spans []*trafficpb.Span) []*trafficpb.Answer {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	answers, failed := e.cluster.GatherTraffic(ctx, &trafficpb.Query{Tenant: e.fleet.Tenant, Fleets: []string{e.fleet.Name}, Spans: spans})
	e.partial = e.partial || len(failed) > 0
	return slices.DeleteFunc(answers, func(a *trafficpb.Answer) bool { return len(a.GetEvidence()) != len(spans) })
}

// release returns the verdict that ends a hold once later revisions have changed all broken rules.
func (e *evaluation) release() *fsmpb.RolloutVerdict {
	for i, finding := range e.rollout.Sites.Findings {
		if finding.Result != fsmpb.SiteCheck_BROKEN {
			break
		}
		unlisted := i == maxFindings-1 // further rules may be broken
		key := ruleKey{finding.Site, finding.Rule}
		if e.index < 0 || unlisted || e.lineage.future(e.index, key, nil, e.acked, e.acked) != nil {
			return nil
		}
	}
	return &fsmpb.RolloutVerdict{Action: fsmpb.RolloutVerdict_RECOVERED, Sites: e.rollout.Sites}
}
