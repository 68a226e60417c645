package journal

import (
	"sync"
	"time"

	"github.com/org/envoy-control-plane/fsm"
)

// Generated routes are named by position, so removing or inserting a rule gives its name to another one.
// The journal keeps revisions apart anyway. The stores of statistics and log entries do not, so they ask
// it which names must start again.

// Moves has the names that rules have recently vacated in a fleet. It is immutable, and its zero value
// has none.
type Moves struct {
	// sequence increases with each change.
	sequence uint64
	byName   map[string]Move
}

// Move says from which revision on a name no longer denotes its earlier rule.
type Move struct {
	Revision uint64
	// At is the time of that revision, in nanoseconds since the Unix epoch.
	At       int64
	sequence uint64
}

// Of returns the zero Move for a name that has kept its rule.
func (m *Moves) Of(name string) Move { return m.byName[name] }

// Advance replaces m with next unless that is older, and returns the names that were vacated in between.
func (m *Moves) Advance(next Moves) (vacated map[string]bool) {
	if next.sequence <= m.sequence {
		return nil
	}
	vacated = map[string]bool{}
	for name, move := range next.byName {
		if move.sequence > m.sequence {
			vacated[name] = true
		}
	}
	*m = next
	return vacated
}

// Follows reports whether a proxy's revision, which is 0 if unknown, still has the earlier rule.
func (m Move) Follows(revision uint64) bool { return revision > 0 && revision < m.Revision }

// tracker compares a fleet's revisions.
type tracker struct {
	used time.Time // guarded by Journal.mu

	mu       sync.Mutex
	revision *fsm.Revision
	moves    Moves
}

// Moves returns a fleet's moves up to its latest revision. It may have to compare two revisions, so the
// caller should hold no lock.
func (j *Journal) Moves(tenant, fleet string, now time.Time) Moves {
	if j == nil || j.Vacated == nil {
		return Moves{}
	}
	t := j.trackerOf(keyOf(j.state(), tenant, fleet), now)
	t.mu.Lock()
	defer t.mu.Unlock()
	st := j.state()
	before := t.revision
	t.revision, _ = st.Revision(tenant, fleet, 0)
	if before == t.revision || t.revision == nil {
		return t.moves
	}
	f, _ := st.Fleet(tenant, fleet)
	latest := Move{Revision: t.revision.Info.GetRevision(), At: t.revision.Info.GetAt(), sequence: j.moveSequence.Add(1)}
	byName := map[string]Move{}
	for name, move := range t.moves.byName {
		expired := move.Revision <= f.GetProof().GetStable() && now.Sub(time.Unix(0, move.At)) > 2*Retention
		if !expired && move.Revision <= latest.Revision { // a restore reuses numbers
			byName[name] = move
		}
	}
	if before != nil {
		for _, name := range j.Vacated(before, t.revision) {
			byName[name] = latest
		}
	}
	t.moves = Moves{latest.sequence, byName}
	return t.moves
}

func (j *Journal) trackerOf(key fleetKey, now time.Time) *tracker {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.sweep(now)
	t := j.trackers[key]
	if t == nil {
		t = &tracker{}
		j.trackers[key] = t
	}
	t.used = now
	return t
}

// ReportedRevision returns the proxy's revision at its latest report, or 0 if that is unknown.
func (s *Source) ReportedRevision() uint64 { return s.revision }

// CurrentRevision returns the proxy's revision, or 0 if that is unknown.
func (s *Source) CurrentRevision() uint64 {
	if s.Journal == nil {
		return 0
	}
	st := s.Journal.state()
	revision, _ := revisionOf(st, st.Delivery(s.Tenant, s.Fleet), keyOf(st, s.Tenant, s.Fleet), s.Proxy)
	return revision
}
