package fsm

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/fsm/rolloutstate"
)

// These are the rules for lost proxies below LevelLosses. They remain for old logs, and for
// clusters that have not raised their level. They are frozen: the current rules are in losses.go.

// legacyLosses returns the proxies of a lost canary's build that count against a trial beside it.
func (t *transition) legacyLosses(r *fsmpb.Rollout, canary *fsmpb.Proxy) (lost []string) {
	for _, a := range r.Trial.Absent {
		p, _ := t.Proxy(r.Tenant, a.Proxy)
		counts := isFormerCanary(r, a.Proxy) || !t.isConnected(r, a.Proxy)
		if counts && buildOf(p) == buildOf(canary) {
			lost = append(lost, a.Proxy)
		}
	}
	return lost
}

// dropCanaries replaces the canaries that are set aside as if they were silent. Until a proxy is known to
// be sick, the revision on trial may be crashing it, so its loss stays on record and spends the step's
// replacement. A pause that waits for an operator gives the revision to no further proxy.
func (t *transition) dropCanaries(f *fsmpb.Fleet) {
	running, _ := t.RunningRollout(f)
	if !rolloutstate.IsJudged(running) || running.Trial == nil {
		return
	}
	r := proto.CloneOf(running)
	for _, s := range f.Experiment.Subjects {
		if rolloutstate.IsSick(s) {
			forgetLoss(r, s.Proxy)
		}
	}
	for _, id := range running.Trial.Canaries {
		if rolloutstate.IsSetAside(f, id) {
			t.dropCanary(f, r, id)
		}
	}
	if !proto.Equal(r, running) {
		t.putRollout(r)
		t.emitMoved(r)
	}
}

// dropCanary removes a canary from a trial, if the others cover it or the step can replace it. r must be
// a copy.
func (t *transition) dropCanary(f *fsmpb.Fleet, r *fsmpb.Rollout, id string) {
	s := t.successor(f, r, id)
	if !s.available {
		return
	}
	if s.id == "" {
		r.Trial.Canaries = except(r.Trial.Canaries, id)
		return
	}
	hasOtherLoss := slices.ContainsFunc(r.Trial.Absent, func(a *fsmpb.Absence) bool { return a.Proxy != id })
	risksLastProxy := s.last && hasAbsences(r)
	spendsReplacement := !rolloutstate.IsSick(rolloutstate.SubjectOf(f.Experiment, id))
	hasNoReplacement := r.Trial.Replaced != "" || hasOtherLoss
	if risksLastProxy || spendsReplacement && hasNoReplacement {
		return
	}
	step := stepOf(r)
	step.Silent = sortedUnion(step.Silent, []string{id})
	step.Since = t.stamp
	r.Trial.Canaries = except(r.Trial.Canaries, id)
	if spendsReplacement {
		r.Trial.Replaced = id
	}
	if spendsReplacement || r.Trial.Replacement == id {
		r.Trial.Replacement = s.id
	}
	t.addCanary(r, s.id)
}
