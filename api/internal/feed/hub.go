package feed

import (
	"context"
	"errors"
	"iter"
	"sync"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// Cluster publishes states.
type Cluster interface {
	// State returns the newest state applied here.
	State() *fsm.State
	// WaitApplied waits until the state here has reached an index.
	WaitApplied(ctx context.Context, index uint64) (*fsm.State, error)
}

// Errors that refuse a reader.
var (
	// ErrFull: the hub has as many readers as it allows.
	ErrFull = errors.New("the limit on event stream readers has been reached")
	// ErrShare: the caller has as many readers as the hub has room for.
	ErrShare = errors.New("the caller has reached its limit of event stream readers")
)

// Hub gives the events of a node's state to readers.
type Hub struct {
	cluster Cluster
	encode  func(*fsmpb.Event) ([]byte, error)
	events  func(st *fsm.State, after uint64) iter.Seq[*fsmpb.Event]
	limit   int
	cache   cache

	// life guards the number of readers, and the start and end of the pump.
	life    sync.Mutex
	readers int
	callers map[string]int // readers of each named caller
	end     context.CancelFunc
	ended   chan struct{}

	// mu guards what the pump writes: the last state (nil while nobody reads), the
	// feeds, and those whose readers must be woken. Feeds stay until the pump ends,
	// because readers refer to them.
	mu      sync.RWMutex
	st      *fsm.State
	feeds   map[string]*feed
	waiting map[*feed]struct{}
}

// New returns a hub for up to limit readers at a time. encode returns an event as JSON.
func New(cluster Cluster, encode func(*fsmpb.Event) ([]byte, error), limit int) *Hub {
	return &Hub{cluster: cluster, encode: encode, events: (*fsm.State).Events, limit: limit, callers: map[string]int{}}
}

// NewSummaries is like New, but its events are those of [fsm.State.EventSummaries], which saves memory.
func NewSummaries(cluster Cluster, encode func(*fsmpb.Event) ([]byte, error), limit int) *Hub {
	h := New(cluster, encode, limit)
	h.events = (*fsm.State).EventSummaries
	return h
}

// Readers returns how many readers there are.
func (h *Hub) Readers() int {
	h.life.Lock()
	defer h.life.Unlock()
	return h.readers
}

// enter adds a reader of a caller. The first one starts the pump. A caller may have as many readers as are left for
// others. So one caller takes half of them at most, and nobody has to set a limit.
func (h *Hub) enter(caller string) error {
	h.life.Lock()
	defer h.life.Unlock()
	free := h.limit - h.readers
	switch {
	case free <= 0:
		return ErrFull
	case caller != "" && h.callers[caller] >= free:
		return ErrShare
	case caller != "":
		h.callers[caller]++
	}
	h.readers++
	if h.readers > 1 {
		return nil
	}
	ctx, end := context.WithCancel(context.Background())
	h.end, h.ended = end, make(chan struct{})
	go func() {
		defer close(h.ended)
		h.pump(ctx)
	}()
	return nil
}

// leave removes a reader of a caller. The last one ends the pump.
func (h *Hub) leave(caller string) {
	h.life.Lock()
	defer h.life.Unlock()
	if h.callers[caller]--; h.callers[caller] <= 0 {
		delete(h.callers, caller)
	}
	if h.readers--; h.readers > 0 {
		return
	}
	h.end()
	<-h.ended
	h.mu.Lock()
	h.st, h.feeds, h.waiting, h.cache = nil, nil, nil, cache{}
	h.mu.Unlock()
}

// pump adds the events of each new state to the feeds.
func (h *Hub) pump(ctx context.Context) {
	for ctx.Err() == nil {
		index := h.takeIn(h.cluster.State())
		h.wake(ctx)
		// It fails only when the context ends.
		_, _ = h.cluster.WaitApplied(ctx, index+1)
	}
}

// rest is the pause of the pump for each reader that it has woken. It is twice the time that
// a reader needs for an event that it filters out.
const rest = 6 * time.Microsecond

// wake wakes the readers of feeds with new events, row by row and with a pause after each. If it
// woke 10,000 readers at once, every write would take ten times as long. Late readers find more
// events at once.
func (h *Hub) wake(ctx context.Context) {
	h.mu.Lock()
	var rows []*row
	for f := range h.waiting {
		rows = append(rows, f.rows...)
	}
	clear(h.waiting)
	h.mu.Unlock()
	for _, r := range rows {
		h.mu.Lock()
		n := r.readers
		close(r.more)
		r.more = make(chan struct{})
		h.mu.Unlock()
		select {
		case <-time.After(time.Duration(n) * rest):
		case <-ctx.Done():
			return
		}
	}
}

// takeIn updates the feeds to a state, unless they are newer, and returns their index.
func (h *Hub) takeIn(st *fsm.State) uint64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	before := h.st
	if before != nil && st.Index() <= before.Index() {
		return before.Index()
	}
	h.st = st
	if before == nil || st.FirstSeq() > before.Seq()+1 || st.Seq() < before.Seq() {
		h.rebuild()
		return st.Index()
	}
	for ev := range before.EventSummaries(before.FirstSeq() - 1) {
		if ev.Seq >= st.FirstSeq() {
			break
		}
		h.feed(ev.Tenant).drop()
	}
	for ev := range h.events(st, before.Seq()) {
		f := h.feed(ev.Tenant)
		f.add(ev)
		h.waiting[f] = struct{}{}
	}
	if st.Identity().GetEpoch() != before.Identity().GetEpoch() {
		for _, f := range h.feeds {
			h.waiting[f] = struct{}{}
		}
	}
	return st.Index()
}

// rebuild fills the feeds with all events that the state retains: at the beginning, and when
// the new state no longer has some of the events since the last one.
func (h *Hub) rebuild() {
	if h.feeds == nil {
		h.feeds, h.waiting = map[string]*feed{}, map[*feed]struct{}{}
	}
	for _, f := range h.feeds {
		f.reset(h.st)
	}
	for ev := range h.events(h.st, 0) {
		h.feed(ev.Tenant).add(ev)
	}
	for _, f := range h.feeds {
		h.waiting[f] = struct{}{}
	}
}

// feed returns a tenant's feed; h.mu is held.
func (h *Hub) feed(tenant string) *feed {
	f := h.feeds[tenant]
	if f == nil {
		f = &feed{tenant: tenant}
		f.reset(h.st)
		h.feeds[tenant] = f
	}
	return f
}
