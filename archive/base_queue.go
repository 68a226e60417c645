package archive

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// baseAgain is the pause after a failure to store a base.
const baseAgain = 10 * time.Second

// baseQueue holds the fleets that may need a base (base.go). A fleet needs one if the archive could
// not build its next revision. Every session checks all fleets, so the cause does not matter: a gap,
// a quarantined event, or a restored backup whose history is in another database.
type baseQueue struct {
	// planned is false at first, and whenever all fleets must be checked again.
	planned bool
	tasks   []*baseTask
	// rejected has the fleets of which Postgres rejected a revision, with the last revision that a
	// task tried, if any. They are checked again when they have a newer one.
	rejected map[fleetKey]*fsmpb.Revision
	// failed has the last error of each fleet whose base could not be stored.
	failed  map[fleetKey]error
	retryAt time.Time
}

// baseTask checks one fleet, and stores its base if necessary.
type baseTask struct {
	fleetKey
	// st keeps the revisions in memory while the task waits.
	st      *fsm.State
	current *fsm.Revision
	// tried is the last revision that an earlier task tried, or nil.
	tried *fsmpb.Revision

	checked bool
	// missing has the revisions that remain to be copied, oldest first.
	missing []*fsm.Revision
	// last is the newest revision that is known to be stored, or nil.
	last *fsm.Revision
}

// plan queues the fleets that are due for a check.
func (q *baseQueue) plan(st *fsm.State) {
	if !q.planned {
		q.planned = true
		q.tasks = nil
		for tenant := range st.Tenants("") {
			for f := range st.Fleets(tenant.Name, "") {
				q.add(st, fleetKey{f.Tenant, f.Name})
			}
		}
	}
	if len(q.tasks) == 0 {
		for k := range q.rejected {
			q.add(st, k)
		}
	}
}

// add queues a fleet, unless it has no revision that is worth trying.
func (q *baseQueue) add(st *fsm.State, k fleetKey) {
	tried := q.rejected[k]
	current, ok := st.Revision(k.tenant, k.fleet, 0)
	if ok && current.Info == tried {
		return
	}
	delete(q.rejected, k)
	if ok {
		q.tasks = append(q.tasks, &baseTask{fleetKey: k, st: st, current: current, tried: tried})
	}
}

// noteQuarantined schedules a check of the fleet if a quarantined event created a revision.
func (q *baseQueue) noteQuarantined(ev *fsmpb.Event) {
	k := fleetKey{ev.Tenant, ev.Fleet}
	if _, known := q.rejected[k]; !known && ev.GetRevisionCreated() != nil {
		q.rejected[k] = nil
	}
}

// storeBases runs one transaction of the first task, and reports whether there is more to do. The
// events of the tasks' states must be stored. A failure stops neither the writer nor the other tasks.
func (s *session) storeBases(ctx context.Context) (more bool) {
	q := &s.bases
	if len(q.tasks) == 0 || time.Now().Before(q.retryAt) {
		return false
	}
	t := q.tasks[0]
	advance := s.checkFleet
	if t.checked {
		advance = s.copyNext
	}
	err := advance(ctx, t)
	if err == nil && len(t.missing) > 0 {
		return true
	}
	q.tasks = slices.Delete(q.tasks, 0, 1)
	if err != nil {
		s.baseFailed(t, err)
		q.tasks = append(q.tasks, t)
		q.retryAt = time.Now().Add(baseAgain)
		return false
	}
	if t.last != t.current {
		q.rejected[t.fleetKey] = t.current.Info
	} else {
		delete(q.failed, t.fleetKey)
	}
	return true
}

// publishBaseError updates the result of BaseError.
func (s *session) publishBaseError(st *fsm.State) {
	var example error
	for k, err := range s.bases.failed {
		if _, exists := st.Revision(k.tenant, k.fleet, 0); exists {
			example = err
		} else {
			delete(s.bases.failed, k)
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.baseError = example
}

// BaseError returns an error while the base of some fleet cannot be stored. Events are still archived,
// but that fleet's revisions are unavailable once they leave memory. Only the leader's result is current.
func (a *Archive) BaseError() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.baseError
}

func (s *session) baseFailed(t *baseTask, err error) {
	failure := fmt.Errorf("store a base of fleet %s/%s: %w", t.tenant, t.fleet, err)
	s.bases.failed[t.fleetKey] = failure
	s.noteError(failure)
	s.log.Error("archive: cannot store a fleet's base; its revisions may be unavailable once they leave memory",
		"tenant", t.tenant, "fleet", t.fleet, "error", err)
}

// checkFleet finds the revisions that a task must copy.
func (s *session) checkFleet(ctx context.Context, t *baseTask) error {
	err := s.inTx(ctx, func(tx pgx.Tx) error {
		spans, err := readLineage(ctx, tx, s.timeline, t.st.Seq())
		if err != nil {
			return err
		}
		dropBelow(spans, firstOf(t.st, t.tenant))
		p := &past{reading: &reading{tx: tx, st: t.st, spans: spans}, fleetKey: t.fleetKey}
		links, err := p.links(ctx, t.current.Info.Revision)
		if err != nil {
			return err
		}
		if l, ok := p.find(links, t.current); ok && l.laterGaps == 0 {
			t.last = t.current
			return nil
		}
		missing := slices.DeleteFunc(t.untried(), func(r *fsm.Revision) bool {
			_, stored := p.find(links, r)
			return stored && r != t.current
		})
		t.missing, err = s.withoutQuarantined(ctx, tx, t.tenant, missing)
		return err
	})
	t.checked = err == nil
	return err
}

// find returns a revision's link if the archive can build that revision. The numbers alone do not
// show that, because a deleted fleet with the same name had them too.
func (p *past) find(links []link, r *fsm.Revision) (link, bool) {
	chain, err := p.chain(links, r.Info.Revision)
	if err != nil {
		return link{}, false
	}
	for _, l := range chain {
		if known, ok := p.st.Revision(p.tenant, p.fleet, l.revision); ok && known.Info.Index != l.index {
			return link{}, false
		}
	}
	return chain[0], true
}

// untried returns the revisions in memory that no earlier task has tried, oldest first.
func (t *baseTask) untried() []*fsm.Revision {
	all := slices.Collect(t.st.Revisions(t.tenant, t.fleet, 0))
	// The targets of an automatic rollback stay in memory beyond the history limit.
	f, _ := t.st.Fleet(t.tenant, t.fleet)
	for _, n := range []uint64{f.GetProof().GetSpread(), f.GetProof().GetStable()} {
		if r, ok := t.st.Revision(t.tenant, t.fleet, n); ok && !slices.Contains(all, r) {
			all = append(all, r)
		}
	}
	slices.Reverse(all)
	tried := slices.IndexFunc(all, func(r *fsm.Revision) bool { return r.Info == t.tried })
	return all[tried+1:]
}

// withoutQuarantined removes the revisions that Postgres has already rejected as events. Otherwise,
// each rejected change would cost a copy of the whole fleet.
func (s *session) withoutQuarantined(ctx context.Context, tx pgx.Tx, tenant string, all []*fsm.Revision) ([]*fsm.Revision, error) {
	rows, err := tx.Query(ctx, `SELECT log_index FROM archive_quarantine
		WHERE cluster = $1 AND epoch = $2 AND tenant = $3 AND kind = 'revision_created'`, s.clusterID, s.epoch, tenant)
	if err != nil {
		return nil, err
	}
	indexes, err := pgx.CollectRows(rows, pgx.RowTo[uint64])
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(all, func(r *fsm.Revision) bool { return slices.Contains(indexes, r.Info.Index) }), nil
}

// copyNext stores one batch of a task's oldest missing revision. It skips a revision that Postgres
// rejects, because a later one may no longer have the offending resource.
func (s *session) copyNext(ctx context.Context, t *baseTask) error {
	next := t.missing[0]
	c := revisionCopy{fleetKey: t.fleetKey, st: t.st, revision: next}
	if t.last != nil && t.last.Info.Revision+1 == next.Info.Revision {
		c.previous = t.last
	}
	complete, err := s.storeCopy(ctx, c)
	switch {
	case refused(err) != nil:
		s.baseFailed(t, err)
	case err != nil, !complete:
		return err
	default:
		t.last = next
	}
	t.missing = t.missing[1:]
	if t.last == t.current {
		s.log.Info("archive: stored a new base for a fleet's revisions",
			"tenant", t.tenant, "fleet", t.fleet, "revision", next.Info.Revision)
	}
	return nil
}
