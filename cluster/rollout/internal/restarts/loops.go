package restarts

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// judgeLoops holds the proxies that are in a restart loop, or rolls the fleet back.
func (j *Judgement) judgeLoops() {
	isWidespread := j.isWidespread()
	for _, p := range j.restarted {
		switch s := j.subject(p.Id); {
		case s.GetRole() == retried:
			if j.hasFailedRetry(s, p) {
				j.rollBack(p, s.LastAccused, fmt.Sprintf("proxy %q keeps restarting with the change", p.Id))
			}
		case !p.isRepeated():
		case isWidespread && j.isFast(p):
			j.rollBackLoop(p)
		case j.loops(p):
			j.judgeLoop(p)
		case p.uptime() < max(j.bake, maxWindow):
			// The complete revision may have the fix, and the baking one must then not become stable.
			j.requestRebake(j.accuse(p), p.last().At)
		}
		if j.Verdict != nil {
			return
		}
	}
}

// loops reports whether a proxy that has restarted repeatedly is in a restart loop.
func (j *Judgement) loops(p restarted) bool {
	if len(p.evidence) >= loopRestarts {
		return true
	}
	running, _ := j.st.RunningRollout(j.f)
	newest := cmp.Or(running.GetTo(), j.f.Revision)
	hasNoFix := p.previous().Revision >= newest && p.last().Revision >= newest
	return hasNoFix && p.uptime() < max(j.bake, maxWindow)
}

// isFast reports whether a proxy has just restarted again, soon after its previous restart.
func (j *Judgement) isFast(p restarted) bool {
	return p.isRepeated() && p.uptime() < steadyTime && j.age(p.last().At) < steadyTime
}

// isWidespread reports whether a tenth of the fleet has restarted, and a third of those proxies repeatedly.
// Without the latter, one sick proxy would turn a rolling restart into a crash.
func (j *Judgement) isWidespread() bool {
	if j.age(j.judgedUntil()) < excuseTime {
		return false // a rollback has not helped, so the proxies may all be sick
	}
	all, repeated := len(j.restarted), 0
	for _, p := range j.restarted {
		if j.isFast(p) && j.history(p) < sickRestarts {
			repeated++
		}
	}
	for _, s := range j.subjects() {
		if s.Role == held && j.age(s.Since) < steadyTime && !looksSick(s) {
			all++
			repeated++
		}
	}
	return all >= minWidespread && isTenth(all, j.connected) && repeated*3 >= all
}

// looksSick reports whether a held subject had restarted repeatedly before the accused changes.
func looksSick(s *subject) bool { return s.RequiredRestarts >= retryRestarts+sickRestarts }

// hasFailedRetry reports whether a retried proxy has restarted often enough to convict the changes.
func (j *Judgement) hasFailedRetry(s *subject, p restarted) bool {
	missing := int(s.RequiredRestarts) - len(p.evidence)
	if missing != 1 {
		return missing <= 0
	}
	// With a long back-off, the last restart might come after the deadline.
	return len(p.Streams) == 0 && mayHaveCrashed(p.Proxy) && j.reached(p.ChangedAt, steadyTime)
}

// judgeLoop begins an experiment with a looping proxy, unless no other proxy speaks for the changes.
func (j *Judgement) judgeLoop(p restarted) {
	s := j.accuse(p)
	if j.hasWitness(p) || looksSick(s) && j.hasAlternative(p) {
		j.admit(s, held)
		return
	}
	// After several rolling restarts, all others are held. This proxy then takes the retry for them.
	isLastSteady := p.uptime() >= steadyTime && slices.ContainsFunc(j.subjects(), isTested)
	if isLastSteady && s.LastAccused <= j.f.Proof.Spread {
		j.admit(s, retried)
		return
	}
	j.rollBackLoop(p)
}

// admit gives a role to a looping proxy. Beyond the limit, it waits until another one's role ends.
func (j *Judgement) admit(s *subject, role fsmpb.Experiment_Subject_Role) {
	hasRoom := len(j.subjects())+len(j.changes) < fsm.MaxSubjects
	if hasRoom || fsm.SubjectOf(j.f.Experiment, s.Proxy) != nil {
		j.assign(s, role)
	}
}

// accuse returns the entry, still without a role, of a proxy that has restarted repeatedly.
func (j *Judgement) accuse(p restarted) *subject {
	first := p.evidence[0]
	if p.previous().Revision > j.f.Proof.Spread {
		first = p.previous() // the rollout on trial is the cheapest to undo
	}
	required := min(retryRestarts+j.history(p), maxRetryRestarts)
	return &subject{
		Proxy:            p.Id,
		FirstAccused:     j.lastInnocent(first, p.uptime()) + 1,
		LastAccused:      first.Revision,
		AccusedAt:        p.last().At,
		Window:           int64(windowFor(p.uptime(), j.bake)),
		RequiredRestarts: uint32(required), //nolint:gosec // it is at most maxRetryRestarts
	}
}

// lastInnocent returns the newest revision that a proxy has had for so long before its first restart
// that it is unlikely to be the cause. uptime is the time that the proxy survives now.
func (j *Judgement) lastInnocent(first *fsmpb.Restart, uptime time.Duration) uint64 {
	proof := j.f.Proof
	isInnocent := func(revision uint64, completeAt int64) bool {
		isEarlier := proof.Stable < revision && revision < first.Revision
		survived := time.Duration(first.At - completeAt)
		return isEarlier && completeAt > 0 && survived >= min(max(2*uptime, steadyTime), j.bake+steadyTime)
	}
	if r, _ := j.st.Rollout(j.f.Tenant, j.f.Name, proof.Spread); isInnocent(proof.Spread, r.GetSpreadAt()) {
		return proof.Spread
	}
	if isInnocent(proof.Baking, proof.BakingSince) {
		return proof.Baking
	}
	return proof.Stable
}

// hasWitness reports whether another proxy steadily runs the revision with which p restarted the time
// before last. While that is on trial, the witness must be of p's build, which has no other canary.
func (j *Judgement) hasWitness(p restarted) bool {
	delivery := j.st.Delivery(j.f.Tenant, j.f.Name)
	earlier := p.previous()
	isOnTrial := earlier.Revision > j.f.Proof.Spread
	for q := range j.st.ProxiesOf(j.f.Tenant, j.f.Name) {
		s := j.subject(q.Id)
		if q.Id == p.Id || s.GetRole() == held || isIgnored(s) {
			continue
		}
		if isOnTrial && !isSameBuild(p.Proxy, q) || !j.runsSteadily(q, earlier.At) {
			continue
		}
		if delivery.RevisionFor(q.Id, fsm.Place(q.Tenant, q.Fleet, q.Id), q) >= earlier.Revision {
			return true
		}
	}
	return false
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
	return hasOutlived || j.age(fsm.StartedAt(q)) >= steadyTime
}

// hasAlternative reports whether another proxy of p's build could try the changes instead, even if it is
// in a planned restart right now.
func (j *Judgement) hasAlternative(p restarted) bool {
	for q := range j.st.ProxiesOf(j.f.Tenant, j.f.Name) {
		s := j.subject(q.Id)
		isEligible := q.Id != p.Id && !isTested(s) && !isIgnored(s)
		isPresent := len(q.Streams) > 0 || j.age(q.ChangedAt) < steadyTime
		if isEligible && isPresent && isSameBuild(p.Proxy, q) {
			return true
		}
	}
	return false
}

func isSameBuild(p, q *fsmpb.Proxy) bool { return p.Build == q.Build && p.Extensions == q.Extensions }

func (j *Judgement) rollBackLoop(p restarted) {
	times := "twice"
	if n := len(p.evidence); n > 2 {
		times = fmt.Sprint(n, " times")
	}
	j.rollBack(p, j.accuse(p).LastAccused, fmt.Sprintf("proxy %q has restarted %s", p.Id, times))
}

// rollBack sets the verdict that undoes an accused revision because of a proxy.
func (j *Judgement) rollBack(p restarted, accused uint64, why string) {
	if j.hasFailed(accused) {
		return
	}
	looping := j.countLooping()
	j.changes = map[string]*subject{}
	j.rebake = false
	j.forget(p.Id)

	v := j.record()
	v.Experiment.JudgedUntil = max(j.judgedUntil(), j.lastRestart)
	v.To = accused
	v.Cause = fsmpb.Rollout_RESTARTED
	v.Reason = why
	if looping > 1 {
		v.Cause = fsmpb.Rollout_CRASHED
		v.Reason = fmt.Sprintf("%d proxies have restarted; %s", looping, why)
	}
	j.Verdict = v
}

// countLooping counts the proxies that have restarted repeatedly, and are not known to be sick.
func (j *Judgement) countLooping() int {
	n := 0
	for _, s := range j.subjects() {
		if isTested(s) && !looksSick(s) {
			n++
		}
	}
	for _, p := range j.restarted {
		isCounted := isTested(fsm.SubjectOf(j.f.Experiment, p.Id))
		if !isCounted && p.isRepeated() && j.history(p) < sickRestarts {
			n++
		}
	}
	return n
}
