package statecheck

import (
	"cmp"
	"slices"
	"sync"
	"time"
)

// Status is what the comparisons so far say about one member.
type Status struct {
	// AgreedAt is when the member last had the state of a majority; zero if that is not known.
	AgreedAt time.Time
	// Difference is set from a comparison that finds one until a later comparison finds none. It
	// outlasts restarts and missed probes, which would otherwise end the alarm without evidence.
	Difference *Difference
	// Overdue is set if the member could have been checked for Period.OverdueAfter, and was not.
	Overdue bool
}

// Tracker compares the members' checkpoints, and remembers the results. It has no clock and does no
// I/O.
type Tracker struct {
	period Period

	mu         sync.Mutex
	observedAt time.Time
	histories  map[string]*history // by member ID
}

// history is what a Tracker remembers of one member.
type history struct {
	agreedAt time.Time
	// last is the newest verdict that has counted, or nil.
	last *verdict
	// splitSince is when a split began to wait for more hashes; zero if none waits.
	splitSince time.Time
	// unchecked is the time since agreedAt during which the member could have been checked. An
	// outage stops that clock but does not reset it, so that an unreliable node gets its note too.
	unchecked   time.Duration
	isCheckable bool
}

// NewTracker returns a Tracker that knows nothing yet.
func NewTracker(period Period) *Tracker { return &Tracker{period: period} }

// Observe compares the members, which must include those that did not respond, and returns the
// status of each by its ID.
func (t *Tracker) Observe(now time.Time, members []Member) map[string]Status {
	t.mu.Lock()
	defer t.mu.Unlock()
	elapsed := max(0, now.Sub(t.observedAt)) // concurrent callers may arrive out of order
	t.observedAt = now
	checking := 0
	histories := map[string]*history{}
	for _, m := range members {
		if m.Checks {
			checking++
		}
		histories[m.ID] = cmp.Or(t.histories[m.ID], &history{})
	}
	t.histories = histories

	statuses := map[string]Status{}
	for _, m := range members {
		h := histories[m.ID]
		isCheckable := m.Checks && checking > 1
		if isCheckable && h.isCheckable {
			h.unchecked += elapsed
		}
		h.isCheckable = isCheckable
		decided, split := compare(m, members)
		h.accept(now, decided)
		if h.splitCounts(now, split, t.period.splitGrace()) {
			h.accept(now, split)
		}
		statuses[m.ID] = t.statusOf(h)
	}
	return statuses
}

// AgreedAt returns Status.AgreedAt of a member.
func (t *Tracker) AgreedAt(id string) time.Time {
	t.mu.Lock()
	defer t.mu.Unlock()
	if h := t.histories[id]; h != nil {
		return h.agreedAt
	}
	return time.Time{}
}

func (t *Tracker) statusOf(h *history) Status {
	isMember := func(id string) bool { return t.histories[id] != nil }
	// After the whole other side has been replaced or removed, nothing is left to differ from.
	if h.last != nil && h.last.difference != nil && slices.ContainsFunc(h.last.difference.From, isMember) {
		return Status{AgreedAt: h.agreedAt, Difference: h.last.difference}
	}
	return Status{AgreedAt: h.agreedAt, Overdue: h.isCheckable && h.unchecked >= t.period.OverdueAfter()}
}

// accept records a verdict, unless it is nil or a newer checkpoint has been judged already.
func (h *history) accept(now time.Time, v *verdict) {
	if v == nil || h.last != nil && v.checkpoint.Index < h.last.checkpoint.Index {
		return
	}
	h.last = v
	if at := now.Add(-v.age); v.difference == nil && at.After(h.agreedAt) {
		h.agreedAt = at
		h.unchecked = min(h.unchecked, v.age)
	}
}

// splitCounts reports whether a split, which may be nil, is the best evidence to be had. Nodes hash
// at slightly different times, and until the last has done so, a good node looks as bad as the odd one.
func (h *history) splitCounts(now time.Time, split *verdict, grace time.Duration) bool {
	if split == nil || h.hasDecided(split.checkpoint) {
		h.splitSince = time.Time{}
		return false
	}
	if h.splitSince.IsZero() {
		h.splitSince = now
	}
	return split.isComplete || now.Sub(h.splitSince) >= grace
}

// hasDecided reports whether a majority has judged the checkpoint before some of it became silent.
func (h *history) hasDecided(c Checkpoint) bool {
	if h.last == nil || h.last.isSplit() {
		return false
	}
	return h.last.checkpoint.Position == c.Position && h.last.checkpoint.Hash == c.Hash
}
