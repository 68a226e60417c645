// Package fleetturn makes the writers of a fleet take turns. Concurrent changes would be translated from
// the same revision, so all but one would be translated again, and a slower node would lose every time.
//
// Each node queues its own requests, and the leader queues the nodes. A turn only saves work and keeps the
// order fair. Apply rejects an outdated translation, so a write without a turn is still correct.
package fleetturn

import (
	"context"
	"sync"
	"time"
)

// Slice is how long a node passes its turn on among its own requests. The nodes thus share a fleet by time,
// so that one slow node cannot set the pace of all. It also saves translating every revision on every node.
const Slice = 500 * time.Millisecond

// Fleet identifies a fleet.
type Fleet struct{ Tenant, Name string }

// Turn is the right to change a fleet.
type Turn struct {
	// Index is a read index that the leader has confirmed during the turn, or 0 if there is none.
	Index uint64
	// End must be called once.
	End func()
}

// Source waits for a node's turn among the nodes. It cannot fail: without a leader, the turn has no effect.
type Source func(ctx context.Context, fleet Fleet) Turn

// Queue gives the callers for each fleet their turns, in the order of arrival. The zero value is usable.
type Queue struct {
	// Source is nil if the queue has no peers to consider.
	Source Source

	mu    sync.Mutex
	lines map[Fleet]*line
}

// line is the queue of one fleet.
type line struct {
	callers int           // guarded by Queue.mu
	lock    chan struct{} // guards the other fields while there are callers
	// endShared ends the turn from the source, which began at sharedSince. It is nil without one.
	endShared   func()
	sharedSince time.Time
}

// Take waits for the caller's turn. It fails only if the context ends.
func (q *Queue) Take(ctx context.Context, fleet Fleet) (Turn, error) {
	l := q.join(fleet)
	select {
	case l.lock <- struct{}{}:
	case <-ctx.Done():
		q.leave(fleet, l)
		return Turn{}, ctx.Err()
	}
	var index uint64
	if q.Source != nil && l.endShared == nil {
		shared := q.Source(ctx, fleet)
		index, l.endShared, l.sharedSince = shared.Index, shared.End, time.Now()
	}
	end := func() {
		// A caller that has given up may have left the source without a turn.
		if time.Since(l.sharedSince) >= Slice || ctx.Err() != nil {
			l.yield()
		}
		<-l.lock
		q.leave(fleet, l)
	}
	return Turn{Index: index, End: end}, nil
}

func (q *Queue) join(fleet Fleet) *line {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.lines == nil {
		q.lines = map[Fleet]*line{}
	}
	l := q.lines[fleet]
	if l == nil {
		l = &line{lock: make(chan struct{}, 1)}
		q.lines[fleet] = l
	}
	l.callers++
	return l
}

func (q *Queue) leave(fleet Fleet, l *line) {
	q.mu.Lock()
	defer q.mu.Unlock()
	l.callers--
	if l.callers == 0 {
		l.yield()
		delete(q.lines, fleet)
	}
}

// yield lets the other nodes have their turns.
func (l *line) yield() {
	if l.endShared != nil {
		l.endShared()
		l.endShared = nil
	}
}
