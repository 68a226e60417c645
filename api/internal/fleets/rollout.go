package fleets

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/api/internal/pipeline"
	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/internal/proxies"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/fsm/rolloutstate"
	"github.com/org/envoy-control-plane/internal/traffic/sitecheck"
)

// gateInEffect is the check whether the proxies have all that a change needs; cluster/rollout makes it.
const gateInEffect = "in effect"

// maxNamedUnused is how many unused resources it names.
const maxNamedUnused = 3

// maxConfirmEnd is how long a read waits for a quorum to confirm that a rollout has ended.
const maxConfirmEnd = time.Second

// getRollout shows the present or last rollout, or that of a revision. The nodes are asked how far its step is.
// The counts of past steps are in the state, with the leader's verdicts.
func (s *Service) getRollout(c *rest.Call, st *fsm.State) (any, error) {
	f, err := rest.FleetOf(c, st)
	if err != nil {
		return nil, err
	}
	revision, err := c.QueryUint("revision")
	if err != nil {
		return nil, err
	}
	r, ok := st.Rollout(f.GetTenant(), f.GetName(), revision)
	if !ok {
		p := problem.New(wire.CodeNoRollout, "fleet %q has no rollouts yet", f.GetName())
		if revision > 0 {
			p = problem.New(wire.CodeNoRollout, "revision %d of fleet %q has no rollout, or it is no longer kept", revision, f.GetName())
		}
		p.Status = http.StatusNotFound
		return nil, p
	}
	out := s.explainedRollout(c.Ctx, st, r)
	if err := s.qualify(c.Ctx, f, &out); err != nil {
		return nil, err
	}
	if !rolloutstate.IsOpen(r) || rolloutstate.IsQueued(r) {
		return out, nil
	}
	of := proxies.Target{Tenant: f.GetTenant(), Fleet: f.GetName(), Revision: r.GetTo()}
	now, err := s.steps.Do(c.Ctx, of, func(ctx context.Context) wire.RolloutStep { return s.countStep(ctx, of) })
	if err != nil {
		return nil, err
	}
	// The nodes also count no proxies if the rollout has just failed. Clients must not mistake that
	// for an empty fleet, for which they stop waiting.
	if now.Proxies == 0 {
		if ended, ok := s.endedRollout(c.Ctx, of); ok {
			return ended, nil
		}
	}
	step := &out.Steps[r.GetStep()]
	step.Proxies, step.Synced, step.Rejected = now.Proxies, now.Synced, max(step.Rejected, now.Rejected)
	return out, nil
}

// endedRollout returns a rollout if a quorum confirms that it has ended. The read that asks must also
// work without a quorum, so a failure to confirm is not an error.
func (s *Service) endedRollout(ctx context.Context, of proxies.Target) (wire.Rollout, bool) {
	confirming, cancel := context.WithTimeout(ctx, maxConfirmEnd)
	defer cancel()
	st, err := s.node.ConfirmedState(confirming)
	if err != nil {
		return wire.Rollout{}, false
	}
	r, ok := st.Rollout(of.Tenant, of.Fleet, of.Revision)
	if !ok || !rolloutstate.HasEnded(r) {
		return wire.Rollout{}, false
	}
	return s.explainedRollout(ctx, st, r), true
}

// qualify adds to the newest check "in effect" what no proxy asks for: that has no effect, although nobody
// waits for it.
func (s *Service) qualify(ctx context.Context, f *fsmpb.Fleet, r *wire.Rollout) error {
	var inEffect *wire.Gate
	for _, step := range r.Steps {
		for i, g := range step.Gates {
			if g.Name == gateInEffect && g.Result == capitalised(fsmpb.Gate_SUCCESSFUL) {
				inEffect = &step.Gates[i]
			}
		}
	}
	if inEffect == nil || r.To != f.GetRevision() {
		return nil
	}
	unused, err := s.deps.Proxies.UnusedResources(ctx, proxies.UnusedQuery{Target: proxies.Target{Tenant: f.GetTenant(), Fleet: f.GetName(), Revision: r.To}, Wildcards: false})
	if err != nil || len(unused) == 0 {
		return err
	}
	names := make([]string, 0, maxNamedUnused)
	for _, x := range unused[:min(len(unused), maxNamedUnused)] {
		names = append(names, fmt.Sprintf("%s %q", x.Type, x.Name))
	}
	inEffect.Detail = "no proxy asks for " + strings.Join(names, ", ")
	if more := len(unused) - len(names); more > 0 {
		inEffect.Detail += fmt.Sprintf(" and %d more", more)
	}
	return nil
}

// countStep asks all nodes for the proxies that should have a revision.
func (s *Service) countStep(ctx context.Context, of proxies.Target) (now wire.RolloutStep) {
	answers, failed := s.node.Gather(ctx, &fsmpb.Query{Query: &fsmpb.Query_Rollout{Rollout: &fsmpb.RolloutQuery{
		Tenant: of.Tenant, Fleet: of.Fleet, Revision: of.Revision, MinIndex: s.node.State().Index(),
	}}})
	for _, a := range answers {
		now.Proxies += a.GetRollout().GetProxies()
		now.Synced += a.GetRollout().GetSynced()
		now.Rejected += a.GetRollout().GetRejected()
	}
	if rest.IsPartial(ctx, len(failed)) { // clients stop waiting for a step without proxies
		now.Proxies = max(now.Proxies, connectedWith(s.node.State(), of))
	}
	return now
}

// connectedWith counts the proxies that are recorded as connected, and should have a revision.
func connectedWith(st *fsm.State, of proxies.Target) (n uint32) {
	delivery := st.Delivery(of.Tenant, of.Fleet)
	for p := range st.ProxiesOf(of.Tenant, of.Fleet) {
		place := fsm.Place(of.Tenant, of.Fleet, p.GetId())
		if len(p.GetStreams()) > 0 && delivery.RevisionFor(p.GetId(), place, p) == of.Revision {
			n++
		}
	}
	return n
}

// listRollouts shows the rollouts that are kept, newest first.
func (s *Service) listRollouts(c *rest.Call, st *fsm.State) (any, error) {
	f, err := rest.FleetOf(c, st)
	if err != nil {
		return nil, err
	}
	p, err := c.Page("rollouts")
	if err != nil {
		return nil, err
	}
	before, _ := strconv.ParseUint(p.After, 10, 64) // "" is from the newest
	key := func(r *fsmpb.Rollout) string { return strconv.FormatUint(r.GetTo(), 10) }
	return rest.Paginate(p, st.Rollouts(f.GetTenant(), f.GetName()), key,
		func(r *fsmpb.Rollout) bool { return before == 0 || r.GetTo() < before },
		func(r *fsmpb.Rollout) wire.Rollout { return s.explainedRollout(c.Ctx, st, r) }), nil
}

// explainedRollout is like rolloutJSON, but the reason for a failure names the documents involved.
func (s *Service) explainedRollout(ctx context.Context, st *fsm.State, r *fsmpb.Rollout) wire.Rollout {
	r = sitecheck.WithRevert(st, r)
	out := rolloutJSON(r)
	if r.GetProxy() != "" {
		out.Reason = s.deps.Proxies.Blame(ctx, st, proxies.Target{Tenant: r.GetTenant(), Fleet: r.GetFleet(), Revision: r.GetTo()}, "", out.Reason)
	}
	if rolloutstate.IsProgressing(r) && rolloutstate.IsOpen(r) {
		for _, id := range r.GetTrial().GetCanaries() {
			if p, _ := st.Proxy(r.GetTenant(), id); len(p.GetStreams()) == 0 {
				out.Reason = fmt.Sprintf("waiting for canary %q, which has disconnected", id)
			}
		}
	}
	if rolloutstate.IsQueued(r) {
		running, _ := st.Rollout(r.GetTenant(), r.GetFleet(), r.GetBehind())
		out.QueuedBehind = r.GetBehind()
		out.Reason = fmt.Sprintf("queued behind revision %d, which is at step %d of %d",
			r.GetBehind(), running.GetStep()+1, len(running.GetSteps()))
	}
	addSiteCheck(&out, st, r)
	return out
}

func rolloutJSON(r *fsmpb.Rollout) wire.Rollout {
	out := wire.Rollout{
		From: r.GetFrom(), To: r.GetTo(), State: rolloutState(r), Reason: r.GetReason(), Proxy: r.GetProxy(), Step: int(r.GetStep()) + 1,
		Steps: []wire.RolloutStep{}, Strategy: pipeline.StrategyJSON(r.GetStrategy()), By: r.GetBy(),
		Started: rest.Time(r.GetStartedAt()), Spread: rest.Time(r.GetSpreadAt()), Ended: rest.Time(r.GetEndedAt()),
		SupersededBy: r.GetSupersededBy(), Lost: r.GetLost(),
		Restored: r.GetRestored(), Reverted: RevertedRevisions(r.GetRestored(), r.GetRevertedThrough()), RevertedBy: r.GetRevertedBy(),
	}
	if rolloutstate.IsPauseKept(r) {
		out.KeptSince = r.GetKeptSince()
	}
	if r.GetCause() != fsmpb.Rollout_CAUSE_UNSPECIFIED {
		out.Cause = strings.ToLower(r.GetCause().String())
	}
	for _, step := range r.GetSteps() {
		j := wire.RolloutStep{Proxies: step.GetProxies(), Synced: step.GetSynced(), Rejected: step.GetRejected(), Gates: []wire.Gate{}}
		j.Selector, j.Approval = step.GetStep().GetSelector(), step.GetStep().GetApproval()
		if bake := step.GetStep().GetBakeMs(); bake > 0 {
			j.Bake = rest.FormatMillis(bake)
		}
		for _, g := range step.GetGates() {
			j.Gates = append(j.Gates, wire.Gate{Name: g.GetName(), Result: capitalised(g.GetResult()), Detail: g.GetDetail()})
		}
		out.Steps = append(out.Steps, j)
	}
	return out
}

// maxReverted is the number of reverted revisions that a response lists. Older ones are omitted.
const maxReverted = 1000

// RevertedRevisions lists the revisions that a rollback has reverted, in ascending order.
func RevertedRevisions(restored, through uint64) (revisions []uint64) {
	for n := through - min(through-restored, maxReverted); n < through; n++ {
		revisions = append(revisions, n+1)
	}
	return revisions
}

// rolloutState returns the state of a rollout, "" for none.
func rolloutState(r *fsmpb.Rollout) string {
	if r == nil {
		return ""
	}
	return capitalised(r.GetState())
}

// capitalised returns a state or a result as people write it.
func capitalised(word interface{ String() string }) string {
	s := word.String()
	return s[:1] + strings.ToLower(s[1:])
}
