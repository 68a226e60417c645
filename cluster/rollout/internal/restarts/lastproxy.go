package restarts

import (
	"fmt"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/rolloutstate"
)

// A rollout that has lost proxies must not reach the last proxy that serves without it. Apply
// ensures that when it chooses canaries. The leader ends holds, so it needs a similar rule.

// spareLastProxy keeps one hold if the changes would otherwise leave no proxy that is sure to serve.
func (j *Judgement) spareLastProxy() {
	if len(j.openRollout().GetTrial().GetAbsent()) == 0 {
		return
	}
	last := j.endingHold()
	if last == nil {
		return
	}
	after := j.stateAfter(j.record())
	f, _ := after.Fleet(j.f.Tenant, j.f.Name)
	r, _ := after.RunningRollout(f)
	delivery := after.Delivery(j.f.Tenant, j.f.Name)
	isOutside := func(p *fsmpb.Proxy) bool { return revisionOf(delivery, p) < r.Trial.First }
	// An excuse also removes the proxy's own loss.
	if len(r.Trial.Absent) == 0 || isOutside(j.proxy(last)) {
		return
	}
	// A proxy that outlives the first loss shows that the fleet survives the change. Waiting for the
	// rollout instead could take so long that an accused revision becomes stable.
	mayHaveSurvivor := j.reached(r.Trial.Absent[0].Since, startTime)
	for p := range j.st.ProxiesOf(j.f.Tenant, j.f.Name) {
		wasHeld := rolloutstate.MayBeHeld(rolloutstate.SubjectOf(j.f.Experiment, p.Id))
		hasSurvived := mayHaveSurvivor && !wasHeld && j.runsSteadily(p, r.Trial.Since)
		if hasSurvived || len(p.Streams) > 0 && isOutside(p) {
			return
		}
	}
	delete(j.changes, last.Proxy)
	if len(j.changes) == 0 {
		j.failWithoutSpare(last)
	}
}

// endingHold returns a subject whose hold the changes end, preferably a connected one, or nil.
func (j *Judgement) endingHold() (found *subject) {
	for _, s := range j.subjects() {
		isEnding := s.Role == held && j.subject(s.Proxy).GetRole() != held
		if !isEnding || j.isGone(j.proxy(s)) {
			continue
		}
		if len(j.proxy(s).Streams) > 0 {
			return s
		}
		found = s
	}
	return found
}

// failWithoutSpare fails the open rollout if a held proxy has been alone for returnTime. Otherwise
// the rollout would wait for a proxy, and the proxy for the rollout.
func (j *Judgement) failWithoutSpare(last *subject) {
	r := j.openRollout()
	if !rolloutstate.IsJudged(r) {
		return
	}
	var leftAt int64
	for p := range j.st.ProxiesOf(j.f.Tenant, j.f.Name) {
		if p.Id == last.Proxy || rolloutstate.IsSick(j.subject(p.Id)) {
			continue
		}
		if len(p.Streams) > 0 {
			return
		}
		leftAt = max(leftAt, p.ChangedAt)
	}
	if !j.reached(leftAt, returnTime) {
		return
	}
	var lost []string
	for _, a := range r.Trial.Absent {
		lost = append(lost, a.Proxy)
	}
	slices.Sort(lost)
	why := fmt.Sprintf("only proxy %q still serves, and it is held; disconnected after receiving the change: %s",
		last.Proxy, strings.Join(lost, ", "))
	step := r.Steps[r.Step]
	j.Verdict = &fsmpb.RolloutVerdict{
		Tenant: r.Tenant, Fleet: r.Fleet, To: r.To, Step: r.Step,
		Proxies: step.Proxies, Synced: step.Synced, Gates: step.Gates,
		Action: fsmpb.RolloutVerdict_FAIL, Cause: fsmpb.Rollout_LOST, Reason: why, Gone: lost,
	}
}

func revisionOf(d fsm.Delivery, p *fsmpb.Proxy) uint64 {
	return d.RevisionFor(p.Id, fsm.Place(p.Tenant, p.Fleet, p.Id), p)
}
