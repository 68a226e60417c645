package fsm

import (
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/fsm/rolloutstate"
)

// These are the crash rules of the levels below LevelExperiments. They remain for old logs, and for clusters
// that have not raised their level. They are frozen: the current rules are in
// cluster/rollout/internal/restarts.
//
// Below LevelSpans, restarts count only against one revision. At that level, they also count for as long as the
// change that they accuse is in the span, so that other jobs' writes cannot disarm the rollback. A crash
// names no resource, so nothing here asks whether a write is related to it. The lower thresholds stay per
// revision: across revisions, they would roll back nearly every rolling restart and fix.
//
// A proxy's record keeps its loop when the level rises, so spanRestarts and redirectLoops run at every later
// level too.

const (
	// minRestarts is how many proxies must have restarted before that is trouble, if they are a tenth of the
	// fleet.
	minRestarts = 10
	// maxRestarts is the number of restarts of one proxy that roll a revision back even though other
	// proxies run it. That proxy may be the only one with traffic.
	maxRestarts = 4
	// loopRestarts is the number of restarts in the span that make a crash loop. Any newer revision may be
	// the fix, which excuses one restart more than in a quiet fleet.
	loopRestarts = 3
)

// judgeLegacyRestart counts a restart against the proxy's revision, unless that revision is stable. A
// single restart is tolerated, because a planned one looks the same as a crash. p is a copy.
func (t *transition) judgeLegacyRestart(f *fsmpb.Fleet, p *fsmpb.Proxy) {
	if t.level >= LevelCanaries && p.LastOffered == f.Proof.Stable {
		t.noteStableRestart(p)
		t.store(p)
		return
	}
	if f.GetProof().GetUnprovedSince() == 0 || t.readOnly != nil {
		return
	}
	revision := t.delivery(f).RevisionFor(p.Id, Place(p.Tenant, p.Fleet, p.Id), p)
	if revision == f.Proof.Stable || t.pausedByRestore(f) {
		return
	}
	isEvidence := t.countSpanRestart(f, p, revision)
	t.judgeRestartWith(f, p, revision)
	if now, _ := t.Fleet(f.Tenant, f.Name); isEvidence && now.Revision == f.Revision {
		t.judgeLoop(now, p)
	}
}

// judgeRestartWith applies the rules that need fewer restarts than a loop, but all of them with
// the same revision. p is a copy.
func (t *transition) judgeRestartWith(f *fsmpb.Fleet, p *fsmpb.Proxy, revision uint64) {
	again := t.restartedWith(p, f, revision)
	if t.level >= LevelPreconditions {
		// A rollback discards every revision since the stable one. The restart is therefore no
		// evidence if the proxy was assigned another revision, or the fleet got a new one, while
		// the proxy was down. That revision may even be the fix.
		sawNewest := t.newestStarted(f) <= p.LastTarget && p.LastTarget <= f.Revision
		if p.LastOffered != revision || !sawNewest {
			return
		}
		p.RestartedWith = revision
	}
	if t.level >= LevelCanaries {
		if t.flapping(p) && t.hasWitness(f, p, revision) {
			return
		}
		if !again {
			p.Restarts = 0
		}
		p.Restarts++
	}
	p.RestartedAt = t.stamp
	t.store(p)
	proof := proto.CloneOf(f.Proof)
	proof.Restarts++
	t.putProof(f, proof)
	f, _ = t.Fleet(f.Tenant, f.Name)
	if again {
		t.judgeRepeatedRestart(f, p, revision)
	} else if n := t.restarts(f, revision); n >= minRestarts && n*10 >= t.connected(f.Tenant, f.Name) {
		t.failRevision(f, revision, fsmpb.Rollout_CRASHED, fmt.Sprintf("%d proxies have restarted", n))
	}
}

// judgeRepeatedRestart rolls a revision back, unless other proxies suggest that the problem is p's own.
// In that case the revision must bake again.
func (t *transition) judgeRepeatedRestart(f *fsmpb.Fleet, p *fsmpb.Proxy, revision uint64) {
	why := fmt.Sprintf("proxy %q has restarted twice", p.Id)
	if t.level < LevelCanaries {
		t.failRevision(f, revision, fsmpb.Rollout_RESTARTED, why)
		return
	}
	restarted := t.countRestarted(f, revision)
	r, _ := t.Rollout(f.Tenant, f.Name, revision)
	tolerated := rolloutstate.Tolerated(r, uint32(t.connected(f.Tenant, f.Name)))
	if p.Restarts < maxRestarts && restarted <= int(tolerated) && t.hasWitness(f, p, revision) {
		t.restartBake(f, revision)
		return
	}
	if p.Restarts > 2 {
		why = fmt.Sprintf("proxy %q has restarted %d times", p.Id, p.Restarts)
	}
	cause := fsmpb.Rollout_RESTARTED
	if restarted > 1 {
		cause, why = fsmpb.Rollout_CRASHED, fmt.Sprintf("%d proxies have restarted; %s", restarted, why)
	}
	t.failRevision(f, revision, cause, why)
}

// hasWitness reports whether another proxy of p's build runs a revision and has not restarted.
func (t *transition) hasWitness(f *fsmpb.Fleet, p *fsmpb.Proxy, revision uint64) bool {
	d := t.delivery(f)
	for q := range t.ProxiesOf(f.Tenant, f.Name) {
		healthy := len(q.Streams) > 0 && !t.rejectsRevision(q) && !t.restartedWith(q, f, revision) && !t.flapping(q)
		if healthy && q.Id != p.Id && buildOf(q) == buildOf(p) && d.RevisionFor(q.Id, Place(q.Tenant, q.Fleet, q.Id), q) == revision {
			return true
		}
	}
	return false
}

// rejectsRevision reports whether a proxy's rejections may keep it from running its revision. All proxies
// reject an invalid certificate, and still apply other changes.
func (t *transition) rejectsRevision(p *fsmpb.Proxy) bool {
	return slices.ContainsFunc(p.GetRejections(), func(x *fsmpb.Rejection) bool {
		return x.GetTypeUrl() != TypeSecret || t.level < LevelRetention
	})
}

// restartBake restarts the bake time of a revision's current step or, if all proxies have the
// revision, that of the fleet.
func (t *transition) restartBake(f *fsmpb.Fleet, revision uint64) {
	if r, open := t.openRollout(f); open && r.To == revision {
		r = proto.CloneOf(r)
		stepOf(r).Since = t.stamp
		t.putRollout(r)
	} else if f.Proof.Baking > 0 {
		proof := proto.CloneOf(f.Proof)
		proof.BakingSince = t.stamp
		t.putProof(f, proof)
	}
}

// restartedWith reports whether a proxy has a restart that counts against a revision. Below
// LevelPreconditions, a restart counts against all revisions that are not stable.
func (t *transition) restartedWith(p *fsmpb.Proxy, f *fsmpb.Fleet, revision uint64) bool {
	return p.RestartedAt >= f.Proof.UnprovedSince && (t.level < LevelPreconditions || p.RestartedWith == revision)
}

// restarts returns how many proxies have a restart that counts against a revision. A result below
// minRestarts is only an upper bound.
func (t *transition) restarts(f *fsmpb.Fleet, revision uint64) int {
	if t.level < LevelPreconditions || f.Proof.Restarts < minRestarts {
		return int(f.Proof.Restarts)
	}
	return t.countRestarted(f, revision)
}

func (t *transition) countRestarted(f *fsmpb.Fleet, revision uint64) int {
	n := 0
	for p := range t.ProxiesOf(f.Tenant, f.Name) {
		if t.restartedWith(p, f, revision) {
			n++
		}
	}
	return n
}

// spanRestarts returns how often a proxy has restarted with changes that are not stable yet.
func spanRestarts(f *fsmpb.Fleet, p *fsmpb.Proxy) uint32 {
	if p.GetLoop().GetRevision() <= f.GetProof().GetStable() {
		return 0
	}
	return p.Loop.Restarts
}

// countSpanRestart counts a restart against the span, and reports whether it is evidence. assigned is the
// revision that the proxy should have now. p is a copy.
func (t *transition) countSpanRestart(f *fsmpb.Fleet, p *fsmpb.Proxy, assigned uint64) bool {
	if t.level < LevelSpans {
		return false
	}
	had := p.LastOffered
	isUnproven := rolloutstate.IsInSpan(f, had) && !rolloutstate.IsUndone(f.Proof, had)
	if !isUnproven || t.flapping(p) && t.hasWitness(f, p, assigned) {
		return false
	}
	loop := &fsmpb.RestartLoop{Revision: had, Restarts: spanRestarts(f, p) + 1, At: t.stamp}
	if loop.Restarts > 1 {
		loop.Revision = p.Loop.Revision
	}
	p.Loop = loop
	t.store(proto.CloneOf(p))
	return true
}

// judgeLoop rolls the span back if p is in a crash loop, unless other proxies suggest that the problem is
// p's own. Before that, its restarts keep the span from becoming stable.
func (t *transition) judgeLoop(f *fsmpb.Fleet, p *fsmpb.Proxy) {
	switch n := spanRestarts(f, p); {
	case n <= 1:
	case n >= loopRestarts && !t.loopsAlone(f, p):
		t.failRevision(f, p.Loop.Revision, fsmpb.Rollout_RESTARTED, fmt.Sprintf("proxy %q has restarted %d times", p.Id, n))
	case n < maxRestarts:
		t.bakeComplete(f)
	}
}

// loopsAlone reports whether another proxy of p's build runs the accused changes without restarting
// repeatedly, and no more proxies do restart than a rollout tolerates.
func (t *transition) loopsAlone(f *fsmpb.Fleet, p *fsmpb.Proxy) bool {
	d := t.delivery(f)
	looping, hasWitness := uint32(0), false
	for q := range t.ProxiesOf(f.Tenant, f.Name) {
		serves := len(q.Streams) > 0 && !t.rejectsRevision(q) && !t.flapping(q)
		switch {
		case spanRestarts(f, q) >= 2:
			looping++
		case !hasWitness && serves && buildOf(q) == buildOf(p):
			hasWitness = d.RevisionFor(q.Id, Place(q.Tenant, q.Fleet, q.Id), q) >= p.Loop.Revision
		}
	}
	r, _ := t.RunningRollout(f)
	return hasWitness && looping <= rolloutstate.Tolerated(r, uint32(t.connected(f.Tenant, f.Name)))
}

// redirectLoops makes the restarts with the revisions that a rollback undoes count, as a single one,
// against the revision to which the fleet returns. The undone revisions may be innocent. If the restarts
// continue, the next rollback therefore goes further.
func (t *transition) redirectLoops(f *fsmpb.Fleet, to uint64) {
	if t.level < LevelSpans || to <= f.Proof.Stable {
		return
	}
	for p := range t.ProxiesOf(f.Tenant, f.Name) { // iterates over the tree as it was before the loop
		if p.Loop.GetRevision() > to {
			row, _ := t.edit(p.Tenant, p.Id)
			row.Loop = &fsmpb.RestartLoop{Revision: to, Restarts: 1, At: p.Loop.At}
			t.replaceRecord(p, row)
		}
	}
}
