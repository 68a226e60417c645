package store

import (
	"sync"

	"github.com/hashicorp/raft"
)

// Limits of the newest entries that stay in memory, for the followers and for Apply.
const (
	cachedEntries = 512
	cachedBytes   = 4 << 20
)

// recent knows the size of every entry in the log, and keeps the newest entries in memory.
// Raft's own LogCache and compaction only count entries and ignore their size.
type recent struct {
	mu    sync.RWMutex
	first uint64   // index of the first entry
	sizes []uint32 // of all entries
	// entries are the newest ones, bytes the sum of their sizes.
	entries []*raft.Log
	bytes   uint64
}

func sizeOf(e *raft.Log) uint32 { return uint32(len(e.Data) + len(e.Extensions) + entryOverhead) }

// entryOverhead is about how many bytes an entry takes on disk in addition to its data.
const entryOverhead = 64

// get returns an entry if it is in memory, else nil.
func (r *recent) get(index uint64) *raft.Log {
	r.mu.RLock()
	defer r.mu.RUnlock()
	from := r.first + uint64(len(r.sizes)-len(r.entries))
	if index < from || index >= from+uint64(len(r.entries)) {
		return nil
	}
	return r.entries[index-from]
}

// add adds entries that were stored, in order.
func (r *recent) add(entries []*raft.Log) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, e := range entries {
		if len(r.sizes) == 0 || e.Index != r.first+uint64(len(r.sizes)) {
			r.truncate(e.Index)
		}
		r.sizes = append(r.sizes, sizeOf(e))
		r.entries = append(r.entries, e)
		r.bytes += uint64(sizeOf(e))
	}
	n := 0
	for ; len(r.entries)-n > cachedEntries || r.bytes > cachedBytes && len(r.entries)-n > 1; n++ {
		r.bytes -= uint64(sizeOf(r.entries[n]))
		r.entries[n] = nil
	}
	r.entries = r.entries[n:]
}

// truncate drops the entries from an index on. If there are no entries before it, the log
// begins there. The caller holds r.mu.
func (r *recent) truncate(from uint64) {
	if len(r.sizes) == 0 || from <= r.first || from > r.first+uint64(len(r.sizes)) {
		r.first, r.sizes, r.entries, r.bytes = from, nil, nil, 0
		return
	}
	r.sizes = r.sizes[:from-r.first]
	r.entries, r.bytes = nil, 0
}

// remove removes a range of entries that was deleted, at the beginning or at the end.
func (r *recent) remove(first, last uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	end := r.first + uint64(len(r.sizes))
	switch {
	case len(r.sizes) == 0 || last < r.first || first >= end:
	case first > r.first:
		r.truncate(first)
	case last+1 >= end:
		r.first, r.sizes, r.entries, r.bytes = last+1, nil, nil, 0
	default:
		n := last + 1 - r.first
		r.first, r.sizes = last+1, append([]uint32(nil), r.sizes[n:]...)
		for len(r.entries) > len(r.sizes) {
			r.bytes -= uint64(sizeOf(r.entries[0]))
			r.entries = r.entries[1:]
		}
	}
}

// LogBytes returns about how much the log's entries after an index take on disk.
func (s *Stores) LogBytes(after uint64) (bytes uint64) {
	r := s.recent
	r.mu.RLock()
	defer r.mu.RUnlock()
	for i := len(r.sizes) - 1; i >= 0 && r.first+uint64(i) > after; i-- {
		bytes += uint64(r.sizes[i])
	}
	return bytes
}

// EntriesWithin returns how many of the newest entries fit into the given number of bytes.
func (s *Stores) EntriesWithin(bytes uint64) (entries uint64) {
	r := s.recent
	r.mu.RLock()
	defer r.mu.RUnlock()
	for i := len(r.sizes) - 1; i >= 0 && uint64(r.sizes[i]) <= bytes; i-- {
		bytes -= uint64(r.sizes[i])
		entries++
	}
	return entries
}
