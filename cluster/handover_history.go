package cluster

import (
	"cmp"
	"sync"
	"time"

	"github.com/org/envoy-control-plane/cluster/clusterpb"
)

// forgetHandoversAfter is the time without a handover after which the delays start over. It exceeds
// the longest delay.
const forgetHandoversAfter = 2 * time.Hour

// handoverHistory keeps a leader from undoing an operator's choice, and from handing over too
// often. Only the leader changes it, and its probes copy it to the other nodes. It is not in the
// replicated state, because its loss causes at most one early handover.
type handoverHistory struct {
	mu sync.Mutex
	// term and revision are those of the newest message. Probes may overtake each other.
	term, revision uint64
	// chosenTerm is the last term whose leader an operator has chosen.
	chosenTerm uint64
	// count is the number of recent handovers to a better placed voter, and last the time of the
	// newest.
	count uint32
	last  time.Time
}

// choose records that an operator has chosen the leader of a term, and returns the previous such
// term.
func (h *handoverHistory) choose(term uint64) (before uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	before, h.chosenTerm = h.chosenTerm, term
	h.revision++
	return before
}

// isChosen reports whether an operator has chosen the leader of a term, or is choosing its
// successor.
func (h *handoverHistory) isChosen(term uint64) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return term <= h.chosenTerm
}

// admit reports whether a handover may be attempted now, and counts it if so. A failed attempt
// counts too, because writes wait for it.
func (h *handoverHistory) admit(reason handoverReason, now time.Time) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if now.Sub(h.last) >= forgetHandoversAfter {
		h.count = 0
	}
	if now.Sub(h.last) < reason.delayAfter(h.count) {
		return false
	}
	h.count++
	h.last = now
	h.revision++
	return true
}

// message returns the history for the probes of a leader, nil if it has never had an entry.
func (h *handoverHistory) message(term uint64, now time.Time) *clusterpb.HandoverHistory {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.revision == 0 {
		return nil
	}
	m := &clusterpb.HandoverHistory{Term: term, Revision: h.revision, ChosenTerm: h.chosenTerm, Count: h.count}
	if h.count > 0 {
		m.Age = int64(now.Sub(h.last))
	}
	return m
}

// follow copies the leader's history, which may be nil.
func (h *handoverHistory) follow(m *clusterpb.HandoverHistory, now time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if m == nil || cmp.Or(cmp.Compare(m.GetTerm(), h.term), cmp.Compare(m.GetRevision(), h.revision)) <= 0 {
		return
	}
	h.term, h.revision = m.GetTerm(), m.GetRevision()
	h.chosenTerm = m.GetChosenTerm()
	h.count = m.GetCount()
	h.last = now.Add(-time.Duration(m.GetAge()))
}
