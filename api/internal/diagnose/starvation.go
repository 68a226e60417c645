package diagnose

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/fsm/rolloutstate"
	"github.com/org/envoy-control-plane/internal/diagnosis"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
)

// slowAfter is how long a proxy may take to accept a revision before it counts as slow. In a busy fleet,
// all proxies are pending for a moment after each write.
const slowAfter = 2 * time.Second

// checkStarvation adds a note if none of a fleet's rollouts finishes before the next change restarts it.
func (t *tenantCheckup) checkStarvation(ctx context.Context, f *fsmpb.Fleet) {
	r, _ := t.st.RunningRollout(f)
	if !rolloutstate.IsStarved(f, r) {
		return
	}
	reason, next := t.blameSlowProxies(ctx, f, r)
	if reason == "" {
		reason, next = t.blameWriters(f, r)
	}
	waited := t.now.Sub(time.Unix(0, r.GetPendingSince())).Round(time.Second)
	cause := fmt.Sprintf("no rollout has finished for %s, because %s", waited, reason)
	t.Add(diagnosis.RolloutStarved, diagnosis.Fleet(t.tenant, f.GetName()), cause, next)
}

func (t *tenantCheckup) blameWriters(f *fsmpb.Fleet, r *fsmpb.Rollout) (reason, next string) {
	if queueWouldHelp(f, r.GetStrategy()) {
		reason = `each change restarts it; if each change is safe without the others, set "changes: independent"`
		return reason, t.ecpctl("create", "fleet", f.GetName(), "--changes", wire.ChangesIndependent)
	}
	reason = "each change restarts it; write less often, or promote the rollout"
	return reason, t.ecpctl("rollout", "promote", "--full", "--fleet", f.GetName())
}

// blameSlowProxies names the slow proxies if the strategy does not tolerate them. Otherwise reason is "".
func (t *tenantCheckup) blameSlowProxies(ctx context.Context, f *fsmpb.Fleet, r *fsmpb.Rollout) (reason, next string) {
	pending := t.gatherPending(ctx, f)
	sentToAll, sentToCanary := t.sentRevisions(f)
	var slow, others, slowCanaries []*fsmpb.Proxy
	for row := range t.st.ProxiesOf(t.tenant, f.GetName()) {
		id := row.GetId()
		if len(row.GetStreams()) == 0 || rolloutstate.IsSetAside(f, id) {
			continue
		}
		accepted, isPending := pending[id]
		isStarting := t.age(row.GetStreams()[0].GetSince()) < slowAfter
		if !isPending || isStarting || accepted >= max(sentToAll, sentToCanary[id]) {
			others = append(others, row)
			continue
		}
		slow = append(slow, row)
		if slices.Contains(r.GetTrial().GetCanaries(), id) {
			slowCanaries = append(slowCanaries, row)
		}
	}
	const lateness = " did not acknowledge the changes in time"
	tolerated := rolloutstate.Tolerated(r, uint32(len(slow)+len(others)))
	switch {
	case len(slow) > int(tolerated):
		reason = fmt.Sprintf("%s%s, and the strategy tolerates %d%s", countProxies(slow), lateness, tolerated, sharedTraits(slow, others))
		return reason, t.ecpctl("proxies", "get", slow[0].GetId())
	case len(slowCanaries) > 0:
		reason = countProxies(slowCanaries) + lateness + ", and a step waits for each canary"
		return reason, t.ecpctl("proxies", "get", slowCanaries[0].GetId())
	}
	return "", ""
}

// gatherPending returns the accepted revision of each of a fleet's pending proxies. It omits those of
// unavailable nodes, which the check of the nodes lists.
func (t *tenantCheckup) gatherPending(ctx context.Context, f *fsmpb.Fleet) map[string]uint64 {
	ctx, cancel := context.WithTimeout(ctx, checkupQueryTimeout)
	defer cancel()
	q := &fsmpb.FleetQuery{Tenant: t.tenant, Fleet: f.GetName(), MinIndex: t.st.Index(), Summarize: true}
	answers, _ := t.service.node.Gather(ctx, &fsmpb.Query{Query: &fsmpb.Query_Fleet{Fleet: q}})
	pending := map[string]uint64{}
	for _, a := range answers {
		for _, p := range a.GetFleet().GetProxies() {
			if p.GetState() == fsmpb.ProxySync_PENDING {
				pending[p.GetProxy()] = p.GetRevision()
			}
		}
	}
	return pending
}

// sentRevisions returns the newest revision that the unfinished rollouts had sent to all proxies slowAfter
// ago, or 0. It also returns the later ones that they had sent to their canaries.
func (t *tenantCheckup) sentRevisions(f *fsmpb.Fleet) (toAll uint64, toCanary map[string]uint64) {
	toCanary = map[string]uint64{}
	for r := range t.st.Rollouts(t.tenant, f.GetName()) { // newest first
		if r.GetTo() <= f.GetProof().GetSpread() {
			break
		}
		if !rolloutstate.HasStarted(r) || int(r.GetStep()) >= len(r.GetSteps()) {
			continue
		}
		step := r.GetSteps()[r.GetStep()]
		if t.age(max(step.GetSince(), r.GetStartedAt())) < slowAfter {
			continue
		}
		if step.GetReach().GetAll() {
			return r.GetTo(), toCanary
		}
		for _, id := range r.GetTrial().GetCanaries() {
			toCanary[id] = max(toCanary[id], r.GetTo())
		}
	}
	return 0, toCanary
}

// queueWouldHelp reports whether the setting for independent changes would let a fleet's revisions wait longer.
func queueWouldHelp(f *fsmpb.Fleet, s *fsmpb.Strategy) bool {
	if rolloutstate.HasIndependentChanges(f) || f.GetLabels()[kinds.LabelManagedBy] != "" {
		return false
	}
	return s.GetPreset() != "now" && !slices.ContainsFunc(s.GetSteps(), (*fsmpb.StrategyStep).GetApproval)
}
