package restarts

import (
	"slices"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/fsm/rolloutstate"
)

// hasWitness reports whether another proxy steadily runs the revision with which p restarted the time
// before last. While that is on trial, the witness must be of p's build, which has no other canary.
func (j *Judgement) hasWitness(p restarted) bool {
	delivery := j.st.Delivery(j.f.Tenant, j.f.Name)
	earlier := p.previous()
	isOnTrial := earlier.Revision > j.f.Proof.Spread
	return j.hasOther(p, func(q *fsmpb.Proxy, s *subject) bool {
		isComparable := !isOnTrial || isSameBuild(p.Proxy, q)
		if s.GetRole() == held || !isComparable || !j.runsSteadily(q, earlier.At) {
			return false
		}
		return delivery.RevisionFor(q.Id, fsm.Place(q.Tenant, q.Fleet, q.Id), q) >= earlier.Revision
	})
}

// hasAlternative reports whether another proxy of p's build could try the changes instead, even if it is
// restarting right now.
func (j *Judgement) hasAlternative(p restarted) bool {
	return j.hasOther(p, func(q *fsmpb.Proxy, s *subject) bool {
		isPresent := len(q.Streams) > 0 || j.age(q.ChangedAt) < steadyTime
		return !isTested(s) && isPresent && isSameBuild(p.Proxy, q)
	})
}

// deservesReplacement reports whether another canary should try the changes instead of p. That risks
// nothing if p runs them for longer than its step requires, because without its first restart the step
// would have passed.
func (j *Judgement) deservesReplacement(p restarted) bool {
	r := j.openRollout()
	if !slices.Contains(r.GetTrial().GetCanaries(), p.Id) || p.uptime() < stepBake(r)+canaryTime {
		return false
	}
	isOtherLoss := func(a *fsmpb.Absence) bool { return a.Proxy != p.Id }
	if r.Trial.Replaced != "" || slices.ContainsFunc(r.Trial.Absent, isOtherLoss) {
		return false
	}
	steady := 0
	return j.hasOther(p, func(q *fsmpb.Proxy, s *subject) bool {
		if !isTested(s) && isSameBuild(p.Proxy, q) && j.runsSteadily(q, p.previous().At) {
			steady++
			return steady > 1 // the last proxy without the changes is not spare
		}
		return false
	})
}

// hasOther reports whether a proxy other than p, which is not ignored, meets a condition. An unresponsive
// proxy never crashes, because it never loads a change. The state only has the number of those, so more
// proxies than that must meet the condition.
func (j *Judgement) hasOther(p restarted, meets func(q *fsmpb.Proxy, s *subject) bool) bool {
	found, stragglers := 0, j.countStragglers()
	for q := range j.st.ProxiesOf(j.f.Tenant, j.f.Name) {
		s := j.subject(q.Id)
		if q.Id == p.Id || rolloutstate.IsSick(s) || !meets(q, s) {
			continue
		}
		found++
		if found > stragglers {
			return true
		}
	}
	return false
}

// countStragglers returns how many proxies had not responded when the last rollout completed.
func (j *Judgement) countStragglers() int {
	for r := range j.st.Rollouts(j.f.Tenant, j.f.Name) {
		if rolloutstate.HasSpread(r) {
			step := r.Steps[r.Step]
			return max(0, int(step.Proxies)-int(step.Synced)-int(step.Rejected))
		}
	}
	return 0
}

// runsSteadily reports whether a proxy serves its revision, and is not crashing immediately. A proxy that
// has never restarted only needs to be older than the given log time.
func (j *Judgement) runsSteadily(q *fsmpb.Proxy, since int64) bool {
	// All proxies reject an invalid certificate, and still apply other changes.
	blocksRevision := func(x *fsmpb.Rejection) bool { return x.TypeUrl != fsm.TypeSecret }
	if len(q.Streams) == 0 || slices.ContainsFunc(q.Rejections, blocksRevision) {
		return false
	}
	hasOutlived := len(q.RecentRestarts) == 0 && q.FirstSeen < since
	return hasOutlived || j.age(rolloutstate.StartedAt(q)) >= steadyTime
}

func isSameBuild(p, q *fsmpb.Proxy) bool { return p.Build == q.Build && p.Extensions == q.Extensions }
