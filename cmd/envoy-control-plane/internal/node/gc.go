package node

import (
	"context"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"time"
)

const (
	// minHeadroom is the garbage that a small heap may accumulate. With Go's default, a node under load
	// would collect dozens of times a second, and spend a tenth of its CPU on that.
	minHeadroom = 24 << 20
	// maxSaving limits the memory that is saved compared with Go's default. A large heap usually
	// holds many streams, whose updates would be delayed by more collections.
	maxSaving = 64 << 20
	// busyHeap is the size that a small heap may reach while it fills minHeadroom more than once a
	// second, on average over rateWindow. A stream of small writes does that.
	busyHeap   = 72 << 20
	rateWindow = 2 * time.Second
)

// gcPercent returns the value for GOGC that lets a live heap grow by half, within the limits above. It
// is a multiple of ten, because each change briefly stops the world.
func gcPercent(live int64, busy bool) int {
	live = max(live, 4<<20) // the runtime's smallest heap
	headroom := max(minHeadroom, live/2, live-maxSaving)
	if busy {
		headroom = max(headroom, busyHeap-live)
	}
	return int((10*headroom+live/2)/live) * 10
}

// tuneGC applies [gcPercent] and [streamPercent] after each collection until ctx ends, unless the
// operator has set GOGC. GOMEMLIMIT still applies.
func tuneGC(ctx context.Context, streams func() int) {
	if os.Getenv("GOGC") != "" {
		return
	}
	percent := 100
	defer debug.SetGCPercent(debug.SetGCPercent(percent))
	heap := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/heap/allocs:bytes"}, {Name: "/gc/scan/stack:bytes"}}
	metrics.Read(heap)
	since, allocated, busy := time.Now(), heap[1].Value.Uint64(), false
	for {
		collected := make(chan struct{})
		runtime.AddCleanup(new(*byte), func(c chan struct{}) { close(c) }, collected) // pointers are never batched
		metrics.Read(heap)
		if elapsed, total := time.Since(since), heap[1].Value.Uint64(); elapsed >= rateWindow {
			since, allocated, busy = time.Now(), total, float64(total-allocated) > minHeadroom*elapsed.Seconds()
		}
		size := heapSize{live: int64(heap[0].Value.Uint64()), stacks: int64(heap[2].Value.Uint64())}
		if next := gcPercent(size.live, busy) + streamPercent(streams(), size, spareMemory); next != percent {
			percent = next
			debug.SetGCPercent(percent)
		}
		select {
		case <-collected:
		case <-ctx.Done():
			return
		}
	}
}
