package fsm

import (
	"cmp"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// A rollback would also undo the changes that others have made since a site broke. From LevelProbes on,
// the leader therefore plans a change that undoes only the faulty revisions. No proxy has had its
// result, so unlike a rollback it gets a rollout of its own.

// isCurrentRevert reports whether the fleet is still as the leader saw it when it planned a revert.
func (t *transition) isCurrentRevert(f *fsmpb.Fleet, v *fsmpb.RolloutVerdict) bool {
	sameFleet := v.Revert.Tenant == f.Tenant && v.Revert.Fleet == f.Name
	if !sameFleet || len(v.Faulty) == 0 || t.next(f).checkTranslatedFrom(v.Revert) != nil {
		return false
	}
	if newest, open := t.openRollout(f); open && newest.State == fsmpb.Rollout_PAUSED {
		return false // the revert would take its place, and so end the pause
	}
	return !slices.ContainsFunc(v.Faulty, func(n uint64) bool {
		r, ok := t.Rollout(f.Tenant, f.Name, n)
		return !ok || n <= f.Proof.Stable || r.State == fsmpb.Rollout_DEGRADED
	})
}

// commutes reports whether a revert, which may be nil, is still right although it was planned for an older
// revision. That is so if the later ones have removed nothing, and have no link with the reverted resources.
//
// Apply cannot see links between documents. If both sides have documents, the leader therefore plans again.
func (t *transition) commutes(f *fsmpb.Fleet, planned uint64, revert *fsmpb.ChangeFleet) bool {
	then, kept := t.Revision(f.Tenant, f.Name, planned)
	if !kept || planned == 0 || revert == nil || revert.GetTranslatedFrom() != then.Info.Index {
		return false
	}
	now, _ := t.Revision(f.Tenant, f.Name, 0)
	isTranslated := func(url, name string) bool { return !IsServed(url) || then.IsGenerated(name) || now.IsGenerated(name) }
	reverted := slices.Clone(revert.Upsert) // both versions of each resource
	for _, res := range revert.Upsert {
		if old, ok := then.Resource(res.GetTypeUrl(), res.GetName()); ok {
			reverted = append(reverted, old)
		}
	}
	for _, k := range revert.Delete {
		if old, ok := then.Resource(k.GetTypeUrl(), k.GetName()); ok {
			reverted = append(reverted, old)
		}
	}
	revertsDocuments := slices.ContainsFunc(reverted, func(x *fsmpb.Resource) bool { return isTranslated(x.GetTypeUrl(), x.GetName()) })
	return !slices.ContainsFunc(Diff(then, now), func(c *fsmpb.Change) bool {
		res, exists := now.Resource(c.TypeUrl, c.Name)
		if !exists || revertsDocuments && isTranslated(c.TypeUrl, c.Name) {
			return true
		}
		return slices.ContainsFunc(reverted, func(x *fsmpb.Resource) bool { return leadsTo(x, res) || leadsTo(res, x) })
	})
}

// leadsTo reports whether a resource is another one, or refers to it.
func leadsTo(from, to *fsmpb.Resource) bool {
	isSame := from.GetTypeUrl() == to.GetTypeUrl() && from.GetName() == to.GetName()
	return isSame || slices.ContainsFunc(from.GetReferences(), func(ref *fsmpb.Reference) bool {
		return referenceTypes[ref.GetKind()] == to.GetTypeUrl() && ref.GetName() == to.GetName()
	})
}

// revertFaulty applies the revert of a verdict on the rollout judged. If that rollout is not faulty
// itself, its check continues. After a refusal, nothing has changed.
func (t *transition) revertFaulty(f *fsmpb.Fleet, judged *fsmpb.Rollout, v *fsmpb.RolloutVerdict, check *fsmpb.SiteCheck) *Error {
	by := t.by
	t.by = rolloutSubject
	defer func() { t.by = by }()

	running, open := t.openRollout(f)
	newest := cmp.Or(t.queuedRollout(f), running)
	change := shallowCopy(v.Revert)
	change.Message = fmt.Sprintf("revert of %s: %s", listRevisions(v.Faulty), check.Detail)
	change.Force = true // the guards are for people
	change.Strategy = quickStrategy(judged.Strategy)
	if open && !stepOf(newest).Reach.All {
		change.Strategy = newest.Strategy // the revert also carries changes that must not skip their steps
	}
	cause := undoCause{kind: fsmpb.Rollout_TRAFFIC, reason: check.Detail}
	result, refusal := t.applyChange(change, v.Faulty, cause)
	if refusal != nil {
		return refusal
	}
	if result.Unchanged {
		return Refusal(CodeInvalid, "a revert would change nothing")
	}
	if open && newest.Sites != nil && newest.Sites.Result == fsmpb.SiteCheck_PENDING {
		t.setSiteCheck(f, newest.Sites.Mode) // those changes have not been judged yet
	}
	for _, n := range v.Faulty {
		t.degradeReverted(f, n, result.Revision, cause, check)
	}
	f, _ = t.Fleet(f.Tenant, f.Name)
	if t.hasRevertedChange(f, f.Proof.Baking) {
		proof := proto.CloneOf(f.Proof)
		proof.Baking, proof.BakingSince = 0, 0 // the revert bakes instead, once it is complete
		t.putProof(f, proof)
	}
	return nil
}

// listRevisions returns a phrase such as "revision 2" or "revisions 2, 4".
func listRevisions(revisions []uint64) string {
	if len(revisions) == 1 {
		return fmt.Sprint("revision ", revisions[0])
	}
	list := fmt.Sprint("revisions ", revisions[0])
	for _, n := range revisions[1:] {
		list += fmt.Sprint(", ", n)
	}
	return list
}

// quickStrategy returns the default strategy with the bake time of s. A site is down, so the revert
// waits for no approval and no long step.
func quickStrategy(s *fsmpb.Strategy) *fsmpb.Strategy {
	quick := Preset(DefaultStrategy)
	if quick.BakeMs != s.GetBakeMs() {
		quick.Preset, quick.BakeMs = "", s.GetBakeMs()
	}
	return quick
}

// degradeReverted ends the rollout of a faulty revision. Clients follow a superseded rollout to learn
// its result, so the faulty one leaves that chain: its result is no longer that of any other.
// check is nil unless a site has broken.
func (t *transition) degradeReverted(f *fsmpb.Fleet, faulty, revert uint64, cause undoCause, check *fsmpb.SiteCheck) {
	for r := range t.Rollouts(f.Tenant, f.Name) {
		switch {
		case r.To == faulty:
			r = proto.CloneOf(r)
			r.State, r.Cause = fsmpb.Rollout_DEGRADED, cause.kind
			r.Reason = cause.reason
			r.Proxy = cmp.Or(cause.proxy, r.Proxy)
			r.Sites = cmp.Or(check, r.Sites)
			r.EndedAt, r.SupersededBy = t.stamp, 0
			r.Restored, r.RevertedThrough, r.RevertedBy = faulty-1, faulty, revert
			t.putRollout(r)
			t.emitMoved(r)
		case r.SupersededBy == faulty:
			r = proto.CloneOf(r)
			r.SupersededBy = revert
			t.putRollout(r)
		}
	}
}

// hasRevertedChange reports whether a revision lies between a faulty one and its revert. Such a revision
// must not become stable.
func (t *transition) hasRevertedChange(f *fsmpb.Fleet, revision uint64) bool {
	return t.revertedChangeIn(f, revision) != nil
}

// revertedChangeIn returns the rollout of a faulty change that a revision still contains, or nil.
func (t *transition) revertedChangeIn(f *fsmpb.Fleet, revision uint64) *fsmpb.Rollout {
	for r := range values(t.rollouts, prefix(f.Tenant, f.Name), "") {
		if r.To <= revision && revision < r.RevertedBy {
			return r
		}
	}
	return nil
}

// errAbortRestores refuses an abort that would bring back a faulty change. Nothing checks a rollback,
// so the site would stay down.
func (t *transition) errAbortRestores(f *fsmpb.Fleet, faulty *fsmpb.Rollout) *Error {
	advice := `if it was not the cause, run "ecpctl rollout retry`
	if t.level >= LevelSpans {
		advice += fmt.Sprint(" --revision ", faulty.To)
	}
	if faulty.RevertedBy != f.Revision {
		advice = fmt.Sprintf(`to undo only the later changes, run "ecpctl rollback --to %d`, faulty.RevertedBy)
	}
	return Refusal(CodeNoRollout,
		`revision %d broke a site, and revision %d has reverted it; an abort would restore it, so nothing was changed; %s --fleet %s --tenant %s"`,
		faulty.To, faulty.RevertedBy, advice, f.Name, f.Tenant)
}

// revertedByNewest returns the last rollout that the fleet's newest revision has reverted, or nil.
func (t *transition) revertedByNewest(f *fsmpb.Fleet) *fsmpb.Rollout {
	for r := range t.Rollouts(f.Tenant, f.Name) {
		if r.RevertedBy == f.Revision {
			return r
		}
	}
	return nil
}
