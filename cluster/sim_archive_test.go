package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/divergence"
	"github.com/org/envoy-control-plane/internal/test/history"
)

// simArchive stands in for Postgres and for the SQL in package archive. Whether a writer may claim
// a cursor, and where an epoch starts, is decided by package divergence, as in the product.
type simArchive struct {
	mu     sync.Mutex
	down   bool
	epochs map[string]*simEpoch
}

// simEpoch is a timeline. Its events are those after cursor.Start, through cursor.Seq.
type simEpoch struct {
	parent string
	cursor divergence.Cursor
	events []*fsmpb.Event
}

var (
	errSimArchiveDown = errors.New("the database is unreachable")
	errSimCursorMoved = errors.New("another writer has the cursor")
)

func (a *simArchive) setDown(down bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.down = down
}

// marks implements divergence.Marks; the archive's mutex is held.
func (e *simEpoch) marks(_ context.Context, first, last uint64) (marks []divergence.Mark, _ error) {
	for _, ev := range e.events {
		if ev.Seq >= first && ev.Seq <= last {
			marks = append(marks, divergence.MarkOf(ev))
		}
	}
	return marks, nil
}

// claim gives the cursor of the state's epoch to a term, unless the archive is ahead. It returns a
// copy of the epoch.
func (a *simArchive) claim(ctx context.Context, st *fsm.State, term uint64) (_ simEpoch, ahead bool, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.down {
		return simEpoch{}, false, errSimArchiveDown
	}
	id := st.Identity()
	e := a.epochs[id.GetEpoch()]
	if e == nil {
		e = &simEpoch{parent: id.GetParentEpoch()}
		if parent := a.epochs[e.parent]; parent != nil {
			if e.cursor.Start, err = divergence.Branch(ctx, st, parent.cursor, parent.marks); err != nil {
				return simEpoch{}, false, err
			}
		}
		e.cursor.Seq = e.cursor.Start
		a.epochs[id.GetEpoch()] = e
	}
	writer := divergence.Writer{Epoch: id.GetEpoch(), Term: term, Marks: e.marks}
	ahead, err = writer.Ahead(ctx, st, e.cursor)
	if err == nil && !ahead {
		e.cursor.Term = term
	}
	return *e, ahead, err
}

// store appends a state's events after the cursor, if that is where the writer expects it.
func (a *simArchive) store(st *fsm.State, expected divergence.Cursor) (divergence.Cursor, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	e := a.epochs[st.Identity().GetEpoch()]
	switch {
	case a.down:
		return expected, errSimArchiveDown
	case e == nil || e.cursor != expected:
		return expected, errSimCursorMoved
	}
	for ev := range st.Events(e.cursor.Seq) {
		e.events = append(e.events, ev)
		e.cursor.Seq = ev.Seq
	}
	return e.cursor, nil
}

// history returns the events that lead to the end of an epoch, oldest first.
func (a *simArchive) history(epoch string) (events []*fsmpb.Event) {
	a.mu.Lock()
	defer a.mu.Unlock()
	e := a.epochs[epoch]
	if e != nil {
		events = slices.Clone(e.events)
	}
	for e != nil && a.epochs[e.parent] != nil {
		parent := a.epochs[e.parent]
		inherited := parent.events[:e.cursor.Start-parent.cursor.Start]
		events = slices.Concat(inherited, events)
		e = parent
	}
	return events
}

// simArchivePause separates the steps of a writer, so that faults can fall between them.
const simArchivePause = 300 * time.Millisecond

// runArchive runs the writer of each host whenever its node leads, until stop is called.
func (s *simulation) runArchive() (stop func()) {
	return background(context.Background(), func(ctx context.Context) {
		var writers sync.WaitGroup
		for _, h := range s.hosts {
			writers.Go(func() {
				for pause(ctx, simArchivePause) {
					x := s.net.at(h.id)
					if x == nil || !x.node.IsLeader() {
						continue
					}
					if err := (simWriter{x.node, x}).lead(ctx); err != nil {
						s.trace.note(h.id, "archive: %v", err)
					}
				}
			})
		}
		writers.Wait()
	})
}

// simWriter is the archive's writer on one node.
type simWriter struct {
	*Node
	x *simNode
}

// Term is 0 until the node has committed an entry as the leader, as in the product.
func (w simWriter) Term() uint64 {
	term, _ := w.Leadership()
	return term
}

// Propose has the writer's timeout. A process that has crashed does not see the result.
func (w simWriter) Propose(ctx context.Context, c *fsmpb.Command) (*fsmpb.Result, error) {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	defer context.AfterFunc(w.x.ctx, cancel)()
	r, err := w.Node.Propose(ctx, c)
	if w.x.crashed() {
		return nil, errSimReset
	}
	return r, err
}

// lead is one session of the writer.
func (w simWriter) lead(ctx context.Context) error {
	archive := w.x.sim.archive
	term := w.Term()
	st := w.State()
	if term == 0 || st.Identity().GetEpoch() == "" {
		return nil
	}
	// The outbox keeps every event, for the comparison at the end.
	settings := &fsmpb.ArchiveSettings{Enabled: true, ReplayWindowMs: 1 << 40}
	if !st.Archive().GetEnabled() {
		_, err := w.Propose(ctx, &fsmpb.Command{Op: &fsmpb.Command_ConfigureArchive{ConfigureArchive: &fsmpb.ConfigureArchive{Settings: settings}}})
		return err
	}
	// A leader may be replaced while it connects.
	if !pause(ctx, w.x.sim.net.upTo(4*simArchivePause)) || w.x.crashed() {
		return nil
	}
	epoch := st.Identity().GetEpoch()
	stored, ahead, err := archive.claim(ctx, st, term)
	if err != nil {
		return err
	}
	if ahead {
		writer := divergence.Writer{Epoch: epoch, Term: term, Marks: stored.marks}
		revert, err := writer.Resolve(ctx, w, stored.cursor)
		w.x.sim.trace.note(w.x.host.id, "archive: is ahead at %+v: %v", stored.cursor, revert)
		return err
	}
	for cursor := stored.cursor; w.x.ctx.Err() == nil && w.Term() == term; {
		if cursor, err = archive.store(w.State(), cursor); err != nil {
			return err
		}
		if !pause(ctx, simArchivePause) {
			return nil
		}
		if cursor.Seq > w.State().ArchivedSeq() {
			ack := &fsmpb.AckArchived{Epoch: epoch, ThroughSeq: cursor.Seq}
			_, _ = w.Propose(ctx, &fsmpb.Command{Op: &fsmpb.Command_AckArchived{AckArchived: ack}}) // repeated in the next pass
		}
	}
	return nil
}

// awaitArchive waits until the archive's history has exactly the events of the leader's state.
func (s *simulation) awaitArchive() {
	var st *fsm.State
	err := until("every event is archived", func() bool {
		st = s.target(simLeader).node.node.State()
		s.archived = s.archive.history(st.Identity().GetEpoch())
		complete := st.ArchivedSeq() == st.Seq() && uint64(len(s.archived)) == st.Seq()
		return complete && st.Seq() >= s.final.Seq()
	})
	if err != nil {
		s.checks.broken("%w: the state has %d and has acknowledged %d, the archive has %d", err, st.Seq(), st.ArchivedSeq(), len(s.archived))
		return
	}
	for ev := range st.Events(0) {
		if stored := s.archived[ev.Seq-1]; !proto.Equal(stored, ev) {
			s.checks.broken("the archive has %v instead of %v", stored, ev)
			return
		}
	}
}

// archiveVerdict checks that every acknowledged change set is archived once, and that only reverts
// have started epochs.
func (s *simulation) archiveVerdict(ops []*history.Operation) error {
	revisions := map[int][]uint64{}
	for _, ev := range s.archived {
		if created := ev.GetRevisionCreated(); created != nil {
			id := operationOf(created.Message)
			revisions[id] = append(revisions[id], created.Revision)
		}
	}
	if err := history.Present(ops, revisions); err != nil {
		return fmt.Errorf("in the archive: %w", err)
	}
	if epochs, reverts := len(s.archive.epochs), s.reverts.count(); epochs > 1+reverts {
		return fmt.Errorf("the archive has %d epochs after %d reverts", epochs, reverts)
	}
	return nil
}
