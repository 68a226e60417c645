package restarts

import (
	"fmt"
	"slices"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/rolloutstate"
)

// A rollout that has lost proxies never reaches the last proxy that serves without it. Apply sees to that
// when it chooses canaries. The end of a hold is the leader's decision, so the same rule is needed here.

// risksLastProxy reports whether a retry would give such a rollout to the last proxy without it.
func (j *Judgement) risksLastProxy(s *subject) bool {
	r := j.openRollout()
	trial := r.GetTrial()
	if len(trial.GetAbsent()) == 0 {
		return false
	}
	delivery := j.st.Delivery(j.f.Tenant, j.f.Name)
	// If the step waits for the retry, the retry cannot wait for the step. It is then enough that another proxy
	// survives the revision.
	isAwaited := slices.Contains(trial.Canaries, s.Proxy) || s.LastAccused > r.From
	for q := range j.st.ProxiesOf(j.f.Tenant, j.f.Name) {
		_, changesRole := j.changes[q.Id]
		if q.Id == s.Proxy || len(q.Streams) == 0 || changesRole {
			continue
		}
		if revisionOf(delivery, q) < trial.First || isAwaited && j.runsSteadily(q, trial.Since) {
			return false
		}
	}
	v := j.record()
	v.Experiment.Subjects = []*subject{{Proxy: s.Proxy, Role: retried}}
	return revisionOf(j.stateAfter(v).Delivery(j.f.Tenant, j.f.Name), j.proxy(s)) >= trial.First
}

// failWithoutSpare fails the open rollout if only a held proxy has been left for returnTime. The two would
// otherwise wait for each other.
func (j *Judgement) failWithoutSpare(s *subject) {
	r := j.openRollout()
	if !rolloutstate.IsJudged(r) || len(j.changes) > 0 {
		return
	}
	var lastLeft int64
	for q := range j.st.ProxiesOf(j.f.Tenant, j.f.Name) {
		if q.Id == s.Proxy || rolloutstate.IsSick(j.subject(q.Id)) {
			continue
		}
		if len(q.Streams) > 0 {
			return
		}
		lastLeft = max(lastLeft, q.ChangedAt)
	}
	if !j.reached(lastLeft, returnTime) {
		return
	}
	why := fmt.Sprintf("proxies disconnected after they received the change, and only %q still serves without it", s.Proxy)
	j.Verdict = &fsmpb.RolloutVerdict{
		Tenant: r.Tenant, Fleet: r.Fleet, To: r.To, Step: r.Step,
		Action: fsmpb.RolloutVerdict_FAIL, Cause: fsmpb.Rollout_LOST, Reason: why,
	}
	for _, a := range r.Trial.Absent {
		j.Verdict.Gone = append(j.Verdict.Gone, a.Proxy)
	}
}

func revisionOf(d fsm.Delivery, p *fsmpb.Proxy) uint64 {
	return d.RevisionFor(p.Id, fsm.Place(p.Tenant, p.Fleet, p.Id), p)
}
