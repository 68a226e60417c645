package api

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/api/internal/review"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/traffic/sitecheck"
)

// gateInEffect is the check whether the proxies have all that a change needs; cluster/rollout makes it.
const gateInEffect = "in effect"

// maxNamedUnused is how many unused resources it names.
const maxNamedUnused = 3

// maxConfirmEnd is how long a read waits for a quorum to confirm that a rollout has ended.
const maxConfirmEnd = time.Second

// getRollout shows the present or last rollout. The nodes are asked how far its step is. The counts of past
// steps are in the state, with the leader's verdicts.
func getRollout(s *Server, c *call, st *fsm.State) (any, error) {
	f, err := fleetOf(c, st)
	if err != nil {
		return nil, err
	}
	r, ok := st.Rollout(f.GetTenant(), f.GetName(), 0)
	if !ok {
		p := refuse(wire.CodeNoRollout, "fleet %q has no rollouts yet", f.GetName())
		p.Status = http.StatusNotFound
		return nil, p
	}
	out := s.explainedRollout(c.ctx, st, r)
	if err := s.qualify(c.ctx, f, &out); err != nil {
		return nil, err
	}
	isOver := r.GetSpreadAt() > 0 || r.GetEndedAt() > 0
	if isOver || fsm.IsQueued(r) {
		return out, nil
	}
	of := target{f.GetTenant(), f.GetName(), r.GetTo()}
	now, err := s.steps.do(c.ctx, of, func(ctx context.Context) wire.RolloutStep { return s.countStep(ctx, of) })
	if err != nil {
		return nil, err
	}
	// The nodes also count no proxies if the rollout has just failed. Clients must not mistake that
	// for an empty fleet, for which they stop waiting.
	if now.Proxies == 0 {
		if ended, ok := s.endedRollout(c.ctx, of); ok {
			return ended, nil
		}
	}
	step := &out.Steps[r.GetStep()]
	step.Proxies, step.Synced, step.Rejected = now.Proxies, now.Synced, max(step.Rejected, now.Rejected)
	return out, nil
}

// endedRollout returns a rollout if a quorum confirms that it has ended. The read that asks must also
// work without a quorum, so a failure to confirm is not an error.
func (s *Server) endedRollout(ctx context.Context, of target) (wire.Rollout, bool) {
	confirming, cancel := context.WithTimeout(ctx, maxConfirmEnd)
	defer cancel()
	st, err := s.confirmed(confirming)
	if err != nil {
		return wire.Rollout{}, false
	}
	r, ok := st.Rollout(of.tenant, of.fleet, of.revision)
	if !ok || r.GetEndedAt() == 0 {
		return wire.Rollout{}, false
	}
	return s.explainedRollout(ctx, st, r), true
}

// qualify adds to the newest check "in effect" what no proxy asks for: that has no effect, although nobody
// waits for it.
func (s *Server) qualify(ctx context.Context, f *fsmpb.Fleet, r *wire.Rollout) error {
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
	unused, err := s.unusedIn(ctx, unusedQuery{target{f.GetTenant(), f.GetName(), r.To}, false})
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
func (s *Server) countStep(ctx context.Context, of target) (now wire.RolloutStep) {
	answers, failed := s.gather(ctx, &fsmpb.Query{Query: &fsmpb.Query_Rollout{Rollout: &fsmpb.RolloutQuery{
		Tenant: of.tenant, Fleet: of.fleet, Revision: of.revision, MinIndex: s.deps.Cluster.State().Index(),
	}}})
	for _, a := range answers {
		now.Proxies += a.GetRollout().GetProxies()
		now.Synced += a.GetRollout().GetSynced()
		now.Rejected += a.GetRollout().GetRejected()
	}
	if isPartial(ctx, len(failed)) { // clients stop waiting for a step without proxies
		now.Proxies = max(now.Proxies, connectedWith(s.deps.Cluster.State(), of))
	}
	return now
}

// connectedWith counts the proxies that are recorded as connected, and should have a revision.
func connectedWith(st *fsm.State, of target) (n uint32) {
	delivery := st.Delivery(of.tenant, of.fleet)
	for p := range st.ProxiesOf(of.tenant, of.fleet) {
		place := fsm.Place(of.tenant, of.fleet, p.GetId())
		if len(p.GetStreams()) > 0 && delivery.RevisionFor(p.GetId(), place, p) == of.revision {
			n++
		}
	}
	return n
}

// listRollouts shows the rollouts that are kept, newest first.
func listRollouts(s *Server, c *call, st *fsm.State) (any, error) {
	f, err := fleetOf(c, st)
	if err != nil {
		return nil, err
	}
	p, err := c.page("rollouts")
	if err != nil {
		return nil, err
	}
	before, _ := strconv.ParseUint(p.after, 10, 64) // "" is from the newest
	key := func(r *fsmpb.Rollout) string { return strconv.FormatUint(r.GetTo(), 10) }
	return paged(p, st.Rollouts(f.GetTenant(), f.GetName()), key,
		func(r *fsmpb.Rollout) bool { return before == 0 || r.GetTo() < before },
		func(r *fsmpb.Rollout) wire.Rollout { return s.explainedRollout(c.ctx, st, r) }), nil
}

// explainedRollout is like rolloutJSON, but the reason for a failure names the documents involved.
func (s *Server) explainedRollout(ctx context.Context, st *fsm.State, r *fsmpb.Rollout) wire.Rollout {
	r = sitecheck.WithRevert(st, r)
	out := rolloutJSON(r)
	if r.GetProxy() != "" {
		out.Reason = s.blame(ctx, st, target{r.GetTenant(), r.GetFleet(), r.GetTo()}, "", out.Reason)
	}
	if r.GetState() == fsmpb.Rollout_PROGRESSING && r.GetSpreadAt()+r.GetEndedAt() == 0 {
		for _, id := range r.GetTrial().GetCanaries() {
			if p, _ := st.Proxy(r.GetTenant(), id); len(p.GetStreams()) == 0 {
				out.Reason = fmt.Sprintf("waiting for canary %q, which has disconnected", id)
			}
		}
	}
	if fsm.IsQueued(r) {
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
		Steps: []wire.RolloutStep{}, Strategy: strategyJSON(r.GetStrategy()), By: r.GetBy(),
		Started: instantJSON(r.GetStartedAt()), Spread: instantJSON(r.GetSpreadAt()), Ended: instantJSON(r.GetEndedAt()),
		SupersededBy: r.GetSupersededBy(), Lost: r.GetLost(),
		Restored: r.GetRestored(), Reverted: reverted(r.GetRestored(), r.GetRevertedThrough()), RevertedBy: r.GetRevertedBy(),
	}
	if r.GetCause() != fsmpb.Rollout_CAUSE_UNSPECIFIED {
		out.Cause = strings.ToLower(r.GetCause().String())
	}
	for _, step := range r.GetSteps() {
		j := wire.RolloutStep{Proxies: step.GetProxies(), Synced: step.GetSynced(), Rejected: step.GetRejected(), Gates: []wire.Gate{}}
		for _, g := range step.GetGates() {
			j.Gates = append(j.Gates, wire.Gate{Name: g.GetName(), Result: capitalised(g.GetResult()), Detail: g.GetDetail()})
		}
		out.Steps = append(out.Steps, j)
	}
	return out
}

// maxReverted is the number of reverted revisions that a response lists. Older ones are omitted.
const maxReverted = 1000

// reverted lists the revisions that a rollback has reverted, in ascending order.
func reverted(restored, through uint64) (revisions []uint64) {
	for n := through - min(through-restored, maxReverted); n < through; n++ {
		revisions = append(revisions, n+1)
	}
	return revisions
}

// describeAbort completes the result of a simulated abort, which has no details below
// fsm.LevelCanaries.
func describeAbort(after *fsm.State, tenant, fleet string, r *fsmpb.Result) {
	if rev, ok := after.Revision(tenant, fleet, 0); ok && rev.Info.GetIndex() == after.Index() {
		r.Changed, r.Restored, r.RevertedThrough = rev.Info.GetChanged(), rev.Info.GetRollbackOf(), rev.Info.GetRevision()-1
	}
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

// control makes a handler that asks something of the rollout under way. The answer has the newest
// revision: to abort a rollout or to retry one makes another.
func control(action fsmpb.ControlRollout_Action) handler {
	return func(s *Server, c *call) (*answer, error) {
		command := &fsmpb.ControlRollout{Tenant: c.param("tenant"), Fleet: c.param("fleet"), Action: action}
		var raw []byte
		var err error
		if command.ExpectRevision, err = c.number("expect_revision"); err != nil {
			return nil, err
		}
		if command.ExpectStep, err = c.number("expect_step"); err != nil {
			return nil, err
		}
		if action == fsmpb.ControlRollout_PROMOTE {
			if raw, err = c.body(); err != nil {
				return nil, err
			}
			if err := decodePromotion(raw, command); err != nil {
				return nil, err
			}
		}
		// An abort and a retry restore an earlier revision. The other actions create none.
		op := &fsmpb.Command_ControlRollout{ControlRollout: command}
		a, err := s.change(c, submission{command: &fsmpb.Command{Op: op}, raw: raw, kind: review.Rollback})
		if err != nil {
			return nil, err
		}
		if body, ok := a.body.(*wire.Changed); ok && body.Restored > 0 { // an abort has rolled the fleet back
			source, _ := s.deps.Cluster.State().Revision(command.Tenant, command.Fleet, body.Restored)
			s.renewAfterRollback(c, source, body)
		}
		return a, nil
	}
}

// decodePromotion reads the body of a promotion; an absent one asks for the next step.
func decodePromotion(raw []byte, to *fsmpb.ControlRollout) error {
	var in wire.Promotion
	d := decodeBody(raw, &in)
	if in.Full {
		to.Action = fsmpb.ControlRollout_PROMOTE_FULL
	}
	return d.Err()
}
