package node

import (
	"context"
	"os"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"github.com/org/envoy-control-plane/internal/wait"
)

const (
	// A node is at rest if it allocates less than restBytes in a restInterval, or less than a quarter of
	// its live heap, up to maxRestBytes. One metrics report about thousands of sites exceeds restBytes.
	restInterval = 15 * time.Second
	restBytes    = 16 << 20
	maxRestBytes = 64 << 20
	// releaseFactor times that limit must be allocated between two releases, so that a node at rest does
	// not keep collecting.
	releaseFactor = 8
)

// restDetector decides when a node has come to rest after work.
type restDetector struct {
	// These are the allocated bytes at the previous observation and at the previous release.
	observed, released uint64
}

// shouldRelease is called once per restInterval, with the total bytes allocated and the live heap size.
func (d *restDetector) shouldRelease(allocated, live uint64) bool {
	limit := max(restBytes, min(live/4, maxRestBytes))
	isAtRest := allocated-d.observed < limit
	d.observed = allocated
	if !isAtRest || allocated-d.released < releaseFactor*limit {
		return false
	}
	d.released = allocated
	return true
}

// releaseMemory returns free memory to the operating system whenever the node comes to rest, until ctx
// ends. The runtime would keep enough for the next collection cycle, which is up to twice the live heap.
// Like tuneGC, it does nothing if the operator has set GOGC.
func releaseMemory(ctx context.Context) {
	if os.Getenv("GOGC") != "" {
		return
	}
	var detector restDetector
	heap := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}, {Name: "/gc/heap/live:bytes"}}
	for wait.Sleep(ctx, restInterval) {
		metrics.Read(heap)
		if detector.shouldRelease(heap[0].Value.Uint64(), heap[1].Value.Uint64()) {
			debug.FreeOSMemory()
		}
	}
}
