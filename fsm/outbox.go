package fsm

import (
	"iter"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// Limits on the outbox.
const (
	// maxRecentEvents is the number of events kept for history and event streams when there is no
	// archive. A stream that asks for older events gets events_gone.
	maxRecentEvents = 10_000
	maxRecentBytes  = 32 << 20
	// Archived events are kept for the replay window, up to this total size.
	maxReplayBytes        = 64 << 20
	defaultReplayWindowMs = 15 * 60 * 1000
	// defaultMaxOutboxBytes is the total size of the events buffered for the archive while Postgres
	// is down. When the buffer is full, a configuration write gets outbox_full. With
	// --archive-overflow=gap, the oldest events are dropped instead.
	defaultMaxOutboxBytes = 256 << 20
	// outboxReserveBytes is the extra room in a full buffer for writes that keep traffic working.
	// Beyond it, the oldest events are dropped.
	outboxReserveBytes     = 64 << 20
	maxCollapsedPerArchive = 1000
)

// outbox holds the events that the archive has not acknowledged, and recent
// ones that it has. While an archive is configured, the events that proxies cause may take half of it, so that
// they never stop a change of configuration. When their half is full, the state only notes which proxies have
// changed, and each gets one event with its status when there is room again. When the whole is full, changes of
// configuration are refused or, with the overflow GAP, the oldest events are dropped.
//
// Writes that keep traffic working are never refused, so even BLOCK drops the oldest events once a
// reserve is used up. The retained events stay contiguous, and the archive records the gap.
type outbox struct {
	settings *fsmpb.ArchiveSettings
	// seq is the last number given; archived the last one acknowledged.
	seq, archived uint64

	events *table[kept] // number
	// added are the events of the entry that is being applied. They go into the trees together.
	// Invariant: a finished state has none.
	added      []kept
	tenantSeqs *table[uint64] // tenant; its numbers go on when it is deleted and created again
	// collapsed names the proxies whose events did not fit: each gets one event with its state when
	// there is room again.
	collapsed *table[*fsmpb.ProxyKey] // tenant, id

	// bytes counts all retained events. Invariant: pending counts those above
	// archived, pendingProxies the ones of proxies among them; both are 0
	// while the archive is off.
	bytes, pending, pendingProxies uint64
}

// kept is a retained event and its size, which is counted when the event is added,
// archived and dropped.
type kept struct {
	*fsmpb.Event
	size uint64 // with whole resources, as the archive gets it
	// resources replaces the event's own list if any of them is stored in chunks.
	resources []*storedResource
}

// keptOf sets an event's resources, and returns the form in which it is retained.
func keptOf(ev *fsmpb.Event, resources []*storedResource) kept {
	ev.Resources = nil
	for _, row := range resources {
		ev.Resources = append(ev.Resources, row.whole())
	}
	k := kept{Event: ev, size: uint64(EventSize(ev))}
	if slices.ContainsFunc(resources, (*storedResource).isChunked) {
		k.Event, k.resources = shallowCopy(ev), resources
		k.Resources = nil
	}
	return k
}

// event returns the event with its resources in the given form.
func (k kept) event(form func(*storedResource) *fsmpb.Resource) *fsmpb.Event {
	if k.resources == nil {
		return k.Event
	}
	ev := shallowCopy(k.Event)
	for _, row := range k.resources {
		ev.Resources = append(ev.Resources, form(row))
	}
	return ev
}

func newOutbox() outbox {
	return outbox{
		settings:   &fsmpb.ArchiveSettings{},
		events:     newTable[kept](),
		tenantSeqs: newTable[uint64](),
		collapsed:  newTable[*fsmpb.ProxyKey](),
	}
}

// Seq returns the sequence number of the last event.
func (s *State) Seq() uint64 { return s.outbox.seq }

// TenantSeq returns the number of a tenant's last event.
func (s *State) TenantSeq(tenant string) uint64 {
	n, _ := s.outbox.tenantSeqs.Get(key(tenant))
	return n
}

// Archive returns the archive's settings.
func (s *State) Archive() *fsmpb.ArchiveSettings { return s.outbox.settings }

// ArchivedSeq returns the last sequence that the archive has acknowledged.
func (s *State) ArchivedSeq() uint64 { return s.outbox.archived }

// OutboxBytes returns the size of the events that the archive has not
// acknowledged; 0 while it is off.
func (s *State) OutboxBytes() uint64 { return s.outbox.pending }

// OutboxProxyBytes returns the size of the events among them that proxies caused, which may take
// half of the bound.
func (s *State) OutboxProxyBytes() uint64 { return s.outbox.pendingProxies }

// CollapsedProxies returns how many proxies have events that did not fit.
func (s *State) CollapsedProxies() int { return s.outbox.collapsed.Len() }

// Unarchived returns the log time of the oldest event that the archive has not
// acknowledged, in nanoseconds since the Unix epoch, and whether there is one.
func (s *State) Unarchived() (at int64, ok bool) {
	for ev := range s.EventSummaries(s.ArchivedSeq()) {
		return ev.At, true
	}
	return 0, false
}

// FirstSeq returns the oldest sequence that Events still yields, one above
// Seq when there is none.
func (s *State) FirstSeq() uint64 {
	if k, ok := first(s.outbox.events, nil); ok {
		return k.Seq
	}
	return s.outbox.seq + 1
}

// Events yields the retained events above a sequence, in order.
func (s *State) Events(after uint64) iter.Seq[*fsmpb.Event] {
	return func(yield func(*fsmpb.Event) bool) {
		for k := range values(s.outbox.events, nil, string(numberKey(after))) {
			if !yield(k.event((*storedResource).whole)) {
				return
			}
		}
	}
}

// EventSummaries is like Events, but may omit the field Resources, which is costly to assemble.
func (s *State) EventSummaries(after uint64) iter.Seq[*fsmpb.Event] {
	return func(yield func(*fsmpb.Event) bool) {
		for k := range values(s.outbox.events, nil, string(numberKey(after))) {
			if !yield(k.Event) {
				return
			}
		}
	}
}

// EventSize returns what an event counts against the outbox's bounds, in
// bytes.
func EventSize(ev *fsmpb.Event) int { return proto.Size(ev) }

// isProxyEvent reports whether an event is caused by proxies or sources, not by a write. There can be many of them at once.
func isProxyEvent(ev *fsmpb.Event) bool {
	switch ev.Data.(type) {
	case *fsmpb.Event_ProxyConnected, *fsmpb.Event_ProxyDisconnected,
		*fsmpb.Event_ProxyRejected, *fsmpb.Event_ProxyRecovered, *fsmpb.Event_ConvergenceRecorded,
		*fsmpb.Event_EndpointsDiscovered, *fsmpb.Event_ProxyCrashed, *fsmpb.Event_ProxiesRetired:
		return true
	}
	return false
}

// full reports whether configuration writes must be refused.
func (o *outbox) full() bool {
	return o.settings.Enabled && o.settings.Overflow == fsmpb.ArchiveSettings_BLOCK &&
		o.pending >= o.settings.MaxOutboxBytes
}

// proxiesFull reports whether the events that proxies cause must collapse.
func (o *outbox) proxiesFull() bool {
	return o.settings.Enabled && o.pendingProxies >= o.settings.MaxOutboxBytes/2
}

// maxSearched bounds the search for a tenant's last event among the added ones.
const maxSearched = 32

// add numbers and keeps an event.
func (o *outbox) add(ev *fsmpb.Event, resources []*storedResource) {
	o.seq++
	ev.Seq = o.seq
	if ev.Tenant != "" {
		ev.TenantSeq = o.tenantSeq(ev.Tenant) + 1
	}
	k := keptOf(ev, resources)
	o.added = append(o.added, k)
	o.count(k)
}

// tenantSeq returns the number of a tenant's last event.
func (o *outbox) tenantSeq(tenant string) uint64 {
	for i := len(o.added) - 1; i >= max(0, len(o.added)-maxSearched); i-- {
		if o.added[i].Tenant == tenant {
			return o.added[i].TenantSeq
		}
	}
	if len(o.added) > maxSearched {
		o.storeAdded()
	}
	n, _ := o.tenantSeqs.Get(key(tenant))
	return n
}

// storeAdded puts the added events into the trees.
func (o *outbox) storeAdded() {
	if len(o.added) == 0 {
		return
	}
	events, seqs := beginTxn(o.events), beginTxn(o.tenantSeqs)
	for _, k := range o.added {
		events.Insert(numberKey(k.Seq), k)
		if k.Tenant != "" {
			seqs.Insert(key(k.Tenant), k.TenantSeq)
		}
	}
	o.events, o.tenantSeqs, o.added = events.Commit(), seqs.Commit(), nil
}

// keep adds an event of a snapshot, which has its number already.
func (o *outbox) keep(ev *fsmpb.Event, resources []*storedResource) {
	k := keptOf(ev, resources)
	o.events = o.events.Insert(numberKey(ev.Seq), k)
	o.count(k)
}

func (o *outbox) count(k kept) {
	o.bytes += k.size
	if o.settings.Enabled && k.Seq > o.archived {
		o.addPending(k)
	}
}

func (o *outbox) addPending(k kept) {
	o.pending += k.size
	if isProxyEvent(k.Event) {
		o.pendingProxies += k.size
	}
}

// recount computes the counters of pending events again.
func (o *outbox) recount() {
	o.storeAdded()
	o.pending, o.pendingProxies = 0, 0
	if !o.settings.Enabled {
		return
	}
	for k := range values(o.events, nil, string(numberKey(o.archived))) {
		o.addPending(k)
	}
}

// acknowledge marks the events through a sequence as archived.
func (o *outbox) acknowledge(through uint64) {
	o.storeAdded()
	for k := range values(o.events, nil, string(numberKey(o.archived))) {
		if k.Seq > through {
			break
		}
		o.removePending(k)
	}
	o.archived = through
}

func (o *outbox) removePending(k kept) {
	o.pending -= k.size
	if isProxyEvent(k.Event) {
		o.pendingProxies -= k.size
	}
}

// trim drops the events that are no longer needed at a log time.
func (o *outbox) trim(now int64, level uint32) {
	o.storeAdded()
	events, left := beginTxn(o.events), o.events.Len()
	for _, k := range allRows(o.events) {
		if !o.droppable(k.Event, left, now, level) {
			break
		}
		if o.settings.Enabled && k.Seq > o.archived {
			o.removePending(k)
		}
		o.bytes -= k.size
		events.Delete(numberKey(k.Seq))
		left--
	}
	o.events = events.Commit()
}

// overflows reports whether unarchived events must be dropped.
func (o *outbox) overflows(level uint32) bool {
	if o.pending <= o.settings.MaxOutboxBytes {
		return false
	}
	if o.settings.Overflow == fsmpb.ArchiveSettings_GAP {
		return true
	}
	return level >= LevelSafeDefaults && o.pending-o.settings.MaxOutboxBytes > outboxReserveBytes
}

// droppable reports whether the oldest of count events can be dropped.
func (o *outbox) droppable(ev *fsmpb.Event, count int, now int64, level uint32) bool {
	if !o.settings.Enabled {
		return count > maxRecentEvents || o.bytes > maxRecentBytes
	}
	over := o.overflows(level)
	if ev.Seq > o.archived {
		return over
	}
	// Archived events go as well when the outbox is over its bound: only the oldest
	// event can be dropped.
	window := o.settings.ReplayWindowMs * 1e6
	return over || now-ev.At > window || o.bytes-o.pending > maxReplayBytes
}
