package divergence

import (
	"context"
	"fmt"

	"github.com/org/envoy-control-plane/fsm"
)

// Cursor is the position of an epoch in the archive.
type Cursor struct {
	// Start is the last event that the epoch inherits from its parent, or 0.
	Start uint64
	// Seq is the last stored event.
	Seq uint64
	// Term is the Raft term of the last leader that claimed the cursor.
	Term uint64
}

// Marks returns the marks of an epoch's stored events from first through last, in any order. Some
// may be missing, for example because of retention.
type Marks func(ctx context.Context, first, last uint64) ([]Mark, error)

// page is the number of marks that are read at a time.
const page = 1000

// Comparison is the result of Compare.
type Comparison struct {
	// Shared is the last event that is known to be the same in the state and in the archive.
	Shared uint64
	// Diverged is true if a later event is known to differ.
	Diverged bool
}

// Compare compares the events that both the state and the archive have. Normally it reads only the
// last acknowledged event and those after it.
func Compare(ctx context.Context, st *fsm.State, c Cursor, marks Marks) (Comparison, error) {
	last := min(c.Seq, st.Seq())
	inherited := min(c.Start, last)
	trusted := max(inherited, min(st.ArchivedSeq(), last))
	found, err := scan(ctx, st, max(trusted, inherited+1), last, marks)
	if err != nil {
		return Comparison{}, err
	}
	if found.firstDifference == 0 || found.firstDifference > trusted {
		return Comparison{Shared: max(trusted, found.lastMatch), Diverged: found.firstDifference != 0}, nil
	}
	// Even an acknowledged event differs: the database has lost it, and received another one in its
	// place from a different copy of the state.
	found, err = scan(ctx, st, inherited+1, trusted, marks)
	return Comparison{Shared: max(inherited, found.lastMatch), Diverged: true}, err
}

// UsualRange returns the events whose marks Compare reads first, unless the archive lacks an
// acknowledged event. The range is empty if first exceeds last.
func UsualRange(st *fsm.State) (first, last uint64) {
	first = max(st.ArchivedSeq(), st.FirstSeq())
	return first, min(st.Seq(), first+page-1)
}

// scanned has two sequence numbers, each 0 if there is no such event.
type scanned struct {
	lastMatch, firstDifference uint64
}

// scan compares the events from first through last, and stops at the first difference. It skips the
// events that either side lacks.
func scan(ctx context.Context, st *fsm.State, first, last uint64, marks Marks) (scanned, error) {
	var found scanned
	for from := max(first, st.FirstSeq()); from <= last; from += page {
		through := min(last, from+page-1)
		stored, err := marks(ctx, from, through)
		if err != nil {
			return found, fmt.Errorf("compare events %d to %d with the archive: %w", from, through, err)
		}
		bySeq := make(map[uint64]Mark, len(stored))
		for _, m := range stored {
			bySeq[m.Seq] = m
		}
		for ev := range st.EventSummaries(from - 1) {
			if ev.Seq > through {
				break
			}
			m, ok := bySeq[ev.Seq]
			if !ok {
				continue
			}
			if !m.matches(ev) {
				found.firstDifference = ev.Seq
				return found, nil
			}
			found.lastMatch = ev.Seq
		}
	}
	return found, nil
}

// Branch returns the last event that the state's epoch inherits from its parent: the one at which it
// left the parent, or the parent's last stored event if that is earlier. If the parent had been
// reverted unnoticed, it is the last shared event. The cursor and the marks are the parent's.
func Branch(ctx context.Context, st *fsm.State, parent Cursor, marks Marks) (uint64, error) {
	parent.Seq = min(parent.Seq, st.Identity().GetParentSeq())
	found, err := Compare(ctx, st, parent, marks)
	if err != nil || found.Diverged {
		return found.Shared, err
	}
	return parent.Seq, nil
}
