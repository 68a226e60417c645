package fsm

import (
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/fsm/rolloutstate"
)

// A change waits while it names a secret that its fleet cannot get. Envoy would put the listener into
// service without the certificate, and the one that works would be gone.
//
// These never wait: a first revision, since a proxy that starts needs an answer; secrets that proxies use
// already; a fleet that goes back by itself.

// missingSecrets returns the secrets for which a rollout must wait. before is the rollout that decides what
// proxies have now beside r.From, nil for none.
func (t *transition) missingSecrets(r, before *fsmpb.Rollout, changed []*fsmpb.Change) []string {
	if r.From == 0 || t.level < LevelBounds {
		return nil
	}
	to, _ := t.Revision(r.Tenant, r.Fleet, r.To)
	var names []string
	for _, c := range changed {
		res, _ := to.Resource(c.TypeUrl, c.Name)
		for _, ref := range res.GetReferences() {
			if ref.Kind == fsmpb.Reference_SECRET && ref.Ours && t.whyMissing(r.Tenant, r.Fleet, ref) != "" {
				names = append(names, ref.Name)
			}
		}
	}
	slices.Sort(names)
	names = slices.Compact(names)
	for _, n := range []uint64{r.From, before.GetTo()} {
		if len(names) == 0 || n == 0 {
			break
		}
		had, _ := t.Revision(r.Tenant, r.Fleet, n)
		names = slices.DeleteFunc(names, func(name string) bool {
			return had.refers(fsmpb.Reference_SECRET, name)
		})
	}
	return names
}

// refers reports whether a resource of the revision names something of a kind. It looks at every one.
func (r *Revision) refers(kind fsmpb.Reference_Kind, name string) bool {
	for _, url := range r.Types() {
		for row := range r.rows(url) {
			if row.mayRefer(kind) && Refers(row.whole(), kind, name) {
				return true
			}
		}
	}
	return false
}

// wait keeps a rollout from beginning. r is not stored yet, or a copy.
func (t *transition) wait(r *fsmpb.Rollout, lacks []string) {
	quoted := make([]string, min(len(lacks), 10))
	for i := range quoted {
		quoted[i] = fmt.Sprintf("%q", lacks[i])
	}
	r.Waits, r.Recovers, r.State = true, true, fsmpb.Rollout_PAUSED
	r.KeptSince = 0
	reason := fmt.Sprintf("waits for secret %s, which fleet %q does not have", strings.Join(quoted, ", "), r.Fleet)
	if n := t.firstToNeed(r, lacks); n > 0 {
		// All later changes wait too, and their authors may know nothing about the secret.
		reason += fmt.Sprintf(`; create it, or undo revision %d, which needs it, with "ecpctl revert %d --fleet %s --tenant %s"`,
			n, n, r.Fleet, r.Tenant)
	}
	r.Reason = cutReason(reason)
	r.Step, r.Steps = 0, []*fsmpb.RolloutStep{t.emptyStep()}
}

// firstToNeed returns the oldest of a rollout's revisions that refers to one of some secrets, in a resource
// that still does. It returns 0 below LevelSpans, or if that revision may have left the history.
func (t *transition) firstToNeed(r *fsmpb.Rollout, secrets []string) uint64 {
	if t.level < LevelSpans {
		return 0
	}
	needs := func(rev *Revision, c *fsmpb.Change) bool {
		res, _ := rev.Resource(c.TypeUrl, c.Name)
		return slices.ContainsFunc(res.GetReferences(), func(ref *fsmpb.Reference) bool {
			return ref.Kind == fsmpb.Reference_SECRET && slices.Contains(secrets, ref.Name)
		})
	}
	to, _ := t.Revision(r.Tenant, r.Fleet, r.To)
	for n := r.From + 1; n <= r.To; n++ {
		rev, kept := t.Revision(r.Tenant, r.Fleet, n)
		if !kept {
			break
		}
		if slices.ContainsFunc(rev.Info.Changed, func(c *fsmpb.Change) bool { return needs(rev, c) && needs(to, c) }) {
			return n
		}
	}
	return 0
}

// emptyStep returns a step that reaches no proxy.
func (t *transition) emptyStep() *fsmpb.RolloutStep {
	return &fsmpb.RolloutStep{Step: &fsmpb.StrategyStep{Proxies: 1}, Reach: &fsmpb.Reach{}, Since: t.stamp}
}

// effective returns the rollout that decides what proxies should have while r is the newest: r itself, or the
// one behind it as long as r waits. nil if all should have the same revision.
func (s *State) effective(r *fsmpb.Rollout) *fsmpb.Rollout {
	if r.GetWaits() {
		r, _ = s.rollouts.Get(revisionKey(r.Tenant, r.Fleet, r.Behind))
	}
	return r
}

// stopWaiting begins the rollout of a change that has waited.
func (t *transition) stopWaiting(f *fsmpb.Fleet, r *fsmpb.Rollout) {
	before := t.effective(r)
	r = proto.CloneOf(r)
	t.endPause(r)
	r.Waits, r.Recovers, r.Behind, r.State, r.Reason = false, false, 0, fsmpb.Rollout_PROGRESSING, ""
	if t.level >= LevelSpans {
		r.Cause, r.Proxy = fsmpb.Rollout_CAUSE_UNSPECIFIED, "" // a kept pause may have passed them on
	}
	t.setSteps(f, r, before, t.changes(r))
	t.putRollout(r)
	t.pruneRetained(f)
	t.emitMoved(r)
}

// startUnlessMissing starts a rollout that waits, or lets it await its missing secrets. r must be a copy.
func (t *transition) startUnlessMissing(f *fsmpb.Fleet, r *fsmpb.Rollout) {
	lacks := t.missingSecrets(r, t.effective(r), t.changes(r))
	if len(lacks) == 0 {
		t.stopWaiting(f, r)
		return
	}
	t.wait(r, lacks)
	t.putRollout(r)
	t.emitMoved(r)
}

// secretsChanged lets the tenant's changes go on that waited for a secret.
func (t *transition) secretsChanged(tenant string) {
	if t.level < LevelBounds {
		return
	}
	for f := range t.Fleets(tenant, "") { // of the tree as it is now
		if f.Revision == f.GetProof().GetSpread() {
			continue
		}
		r, _ := t.RunningRollout(f)
		if rolloutstate.PhaseOf(r) != rolloutstate.AwaitingSecret {
			continue
		}
		if lacks := t.missingSecrets(r, t.effective(r), t.changes(r)); len(lacks) == 0 {
			t.stopWaiting(f, r)
		}
	}
}
