package store

import (
	"math/rand/v2"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// TestRecent compares recent with a plain list, while the log grows, is cut at both ends,
// and is replaced.
func TestRecent(t *testing.T) {
	for seed := range testkit.Seeds(t, 20) {
		random := rand.New(rand.NewPCG(seed, 0))
		s, log := &Stores{recent: &recent{}}, []*raft.Log{}
		next := uint64(1)
		for range 100 {
			switch n := uint64(len(log)); {
			case random.IntN(4) > 0 || n < 3:
				var more []*raft.Log
				for range 1 + random.IntN(300) {
					more = append(more, &raft.Log{Index: next, Data: make([]byte, random.IntN(100_000)/(1+random.IntN(1000)))})
					next++
				}
				s.recent.add(more)
				log = append(log, more...)
			case random.IntN(3) == 0: // a conflict: the newest entries are deleted
				cut := 1 + random.Uint64N(n-1)
				s.recent.remove(log[cut].Index, next-1)
				log, next = log[:cut], log[cut].Index
			case random.IntN(10) == 0: // a snapshot replaces the whole log
				s.recent.remove(log[0].Index, next-1)
				log, next = nil, next+random.Uint64N(1000)
			default: // compaction
				cut := 1 + random.Uint64N(n-1)
				s.recent.remove(log[0].Index, log[cut-1].Index)
				log = log[cut:]
			}
			held := uint64(0)
			for _, e := range log {
				if got := s.recent.get(e.Index); got == e {
					held += uint64(sizeOf(e))
				} else if got != nil {
					t.Fatalf("seed %d: wrong entry at index %d", seed, e.Index)
				}
			}
			if held != s.recent.bytes || held > cachedBytes || s.recent.get(next) != nil {
				t.Fatalf("seed %d: %d bytes in memory, but the counter says %d", seed, held, s.recent.bytes)
			}
			if len(log) == 0 {
				continue
			}
			from, bytes := random.IntN(len(log)), uint64(0)
			for _, e := range log[from:] {
				bytes += uint64(sizeOf(e))
			}
			if got := s.LogBytes(log[from].Index - 1); got != bytes {
				t.Fatalf("seed %d: %d bytes from index %d on, want %d", seed, got, log[from].Index, bytes)
			}
			if got := s.EntriesWithin(bytes); got != uint64(len(log)-from) {
				t.Fatalf("seed %d: %d entries fit into %d bytes, want %d", seed, got, bytes, len(log)-from)
			}
		}
	}
}
