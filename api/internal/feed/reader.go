package feed

import (
	"fmt"
	"sort"
	"sync"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// Gone is the error when the next events after a position are no longer retained.
type Gone struct {
	// Oldest is the number of the oldest event that is retained, or of the next one.
	Oldest uint64
}

// Error implements error.
func (g *Gone) Error() string {
	return fmt.Sprintf("the requested events are no longer available: the oldest event in memory is number %d", g.Oldest)
}

// EpochChanged is the error when the next events belong to another epoch.
type EpochChanged struct{ Epoch string }

// Error implements error.
func (e *EpochChanged) Error() string { return "the cluster is now in epoch " + e.Epoch }

// Reader reads one tenant's events. Only one goroutine may use it.
type Reader struct {
	hub    *Hub
	caller string
	feed   *feed
	row    *row
	epoch  string
	at     uint64
	close  sync.Once
}

// Open returns a reader of a tenant's events, "" for those of the cluster itself. Its position
// is the newest event. It must be closed. A named caller may have as many readers as are
// left for others, so that nobody takes all; "" names nobody.
func (h *Hub) Open(tenant, caller string) (*Reader, error) {
	if err := h.enter(caller); err != nil {
		return nil, err
	}
	h.takeIn(h.cluster.State())
	h.mu.Lock()
	defer h.mu.Unlock()
	f := h.feed(tenant)
	r := &Reader{hub: h, caller: caller, feed: f, row: f.seat(), epoch: h.st.Identity().GetEpoch()}
	if r.at = h.st.Seq(); tenant != "" {
		r.at = h.st.TenantSeq(tenant)
	}
	return r, nil
}

// Close ends the reading.
func (r *Reader) Close() {
	r.close.Do(func() {
		r.hub.mu.Lock()
		r.row.readers--
		r.hub.mu.Unlock()
		r.hub.leave(r.caller)
	})
}

// Epoch returns the epoch of the reader's positions.
func (r *Reader) Epoch() string { return r.epoch }

// Position returns the number of the last event that the reader has passed.
func (r *Reader) Position() uint64 { return r.at }

// Seek moves the reader to the position after an event, which need not exist yet.
func (r *Reader) Seek(n uint64) { r.at = n }

// Oldest returns the number from which on all events are in memory.
func (r *Reader) Oldest() uint64 {
	r.hub.mu.RLock()
	defer r.hub.mu.RUnlock()
	return r.feed.dropped + 1
}

// SeekIndex moves the reader to the position after all events up to a log index. The node's
// state must have reached the index before the reader was opened. The error is a *Gone when
// these events are no longer retained.
func (r *Reader) SeekIndex(index uint64) error {
	h, f := r.hub, r.feed
	h.mu.RLock()
	defer h.mu.RUnlock()
	i := sort.Search(len(f.window), func(i int) bool { return f.window[i].Event.Index > index })
	switch {
	case i > 0:
		r.at = f.window[i-1].Number()
	case f.dropped == 0 || index >= firstIndex(h):
		r.at = f.dropped
	default:
		return &Gone{Oldest: f.dropped + 1}
	}
	return nil
}

// firstIndex returns a log index that no dropped event exceeds.
func firstIndex(h *Hub) uint64 {
	for ev := range h.st.EventSummaries(0) {
		return ev.Index
	}
	return h.st.Index()
}

// Next returns the next events, as many as fit into room, and moves the reader past them. It
// also returns the log index up to which they are complete, and a channel that is closed when
// there may be more. The error is a *Gone, or an *EpochChanged after the last event of the
// reader's epoch.
func (r *Reader) Next(room []*Entry) (events []*Entry, index uint64, more <-chan struct{}, err error) {
	h, f := r.hub, r.feed
	h.mu.RLock()
	defer h.mu.RUnlock()
	if r.at < f.dropped {
		return nil, 0, nil, &Gone{Oldest: f.dropped + 1}
	}
	rest := f.above(r.at)
	if id := h.st.Identity(); id.GetEpoch() != r.epoch {
		rest = before(rest, id, r.epoch)
		if len(rest) == 0 {
			return nil, 0, nil, &EpochChanged{Epoch: id.GetEpoch()}
		}
	}
	events = room[:copy(room, rest)]
	if len(events) > 0 {
		r.at = events[len(events)-1].Number()
	}
	return events, h.st.Index(), r.row.more, nil
}

// before returns the events of an epoch before the present epoch began.
func before(events []*Entry, id *fsmpb.Identity, epoch string) []*Entry {
	if id.GetParentEpoch() != epoch {
		return nil
	}
	return events[:sort.Search(len(events), func(i int) bool { return events[i].Event.Seq > id.GetParentSeq() })]
}

// JSON returns an event as JSON. The caller must not modify it.
func (r *Reader) JSON(e *Entry) ([]byte, error) {
	if json := e.json.Load(); json != nil {
		return *json, nil
	}
	json, err := r.hub.encode(e.Event)
	if err != nil {
		return nil, err
	}
	r.hub.cache.keep(e, json)
	return json, nil
}
