package feed

import (
	"sort"
	"sync"
	"sync/atomic"
	"weak"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// Entry is one event. It keeps its JSON after the first use.
type Entry struct {
	// Event is shared and must not be modified.
	Event *fsmpb.Event
	json  atomic.Pointer[[]byte]
}

// Number is the event's tenant_seq. Events of the cluster itself have their seq, which has
// holes where events of tenants are.
func (e *Entry) Number() uint64 { return number(e.Event) }

func number(ev *fsmpb.Event) uint64 {
	if ev.Tenant == "" {
		return ev.Seq
	}
	return ev.TenantSeq
}

// feed has the retained events of one tenant, or for "" those of the cluster itself.
type feed struct {
	tenant string
	// window holds the retained events, oldest first. Invariant: their numbers
	// rise, and all events of the feed above dropped are there.
	window  []*Entry
	dropped uint64
	rows    []*row
}

// row is a group of readers that are woken at the same time.
type row struct {
	readers int
	more    chan struct{} // closed, and replaced, when there is more
}

// maxRow is how many readers a row has.
const maxRow = 128

// seat adds a reader to a row with room, and returns the row.
func (f *feed) seat() *row {
	for _, r := range f.rows {
		if r.readers < maxRow {
			r.readers++
			return r
		}
	}
	r := &row{readers: 1, more: make(chan struct{})}
	f.rows = append(f.rows, r)
	return r
}

// reset empties a feed, before the events of a state are added.
func (f *feed) reset(st *fsm.State) {
	f.window = nil
	if f.tenant == "" {
		f.dropped = st.FirstSeq() - 1
		return
	}
	f.dropped = st.TenantSeq(f.tenant)
}

func (f *feed) add(ev *fsmpb.Event) {
	if len(f.window) == 0 {
		// reset set dropped to the last number of a state that has this event.
		f.dropped = min(f.dropped, number(ev)-1)
	}
	f.window = append(f.window, &Entry{Event: ev})
}

// drop removes the oldest event.
func (f *feed) drop() {
	f.dropped = f.window[0].Number()
	f.window[0] = nil
	f.window = f.window[1:]
}

// above returns the events above a number.
func (f *feed) above(n uint64) []*Entry {
	if last := len(f.window); last == 0 || f.window[last-1].Number() <= n {
		return nil
	}
	return f.window[sort.Search(len(f.window), func(i int) bool { return f.window[i].Number() > n }):]
}

// maxCached bounds the JSON that is kept for other readers, in bytes.
const maxCached = 16 << 20

// cache keeps the JSON of the events that were encoded last.
type cache struct {
	mu    sync.Mutex
	kept  []cachedJSON
	bytes int
}

// cachedJSON refers to its entry weakly, because an event can carry megabytes of configuration that
// its JSON omits. Only the state limits those.
type cachedJSON struct {
	entry weak.Pointer[Entry]
	bytes int
}

// keep stores the JSON of an entry, and drops the oldest when there are too many bytes.
func (c *cache) keep(e *Entry, json []byte) {
	if !e.json.CompareAndSwap(nil, &json) {
		return // another reader was faster
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.kept = append(c.kept, cachedJSON{weak.Make(e), len(json)})
	c.bytes += len(json)
	for c.bytes > maxCached {
		if old := c.kept[0].entry.Value(); old != nil {
			old.json.Store(nil)
		}
		c.bytes -= c.kept[0].bytes
		c.kept = c.kept[1:]
	}
}
