package node

import (
	"os"
	"runtime/metrics"

	"github.com/org/envoy-control-plane/internal/hostmem"
)

// A collection scans the stacks of all streams, and every goroutine that a push wakes meanwhile must
// assist it. That delays the API, so a node with many streams uses spare memory to collect less often.
const (
	// Each xDS stream beyond fewStreams earns headroomPerStream, up to maxStreamHeadroom in total.
	fewStreams        = 1000
	headroomPerStream = 128 << 10
	maxStreamHeadroom = 384 << 20
	// The node takes at most 1/spareShare of the spare memory, because other processes may grow too.
	spareShare = 4
)

// heapSize is the result of the last collection, in bytes. GOGC is a percentage of the sum.
type heapSize struct{ live, stacks int64 }

// streamPercent returns what a node with many streams adds to [gcPercent]. Nodes with few streams
// collect often, and do not call spare, which reads files.
func streamPercent(streams int, heap heapSize, spare func() int64) int {
	if streams <= fewStreams {
		return 0
	}
	size := max(1, heap.live+heap.stacks)
	unneeded := max(0, spare()-size) // the usual headroom may double the heap
	headroom := min(int64(streams-fewStreams)*headroomPerStream, maxStreamHeadroom, unneeded/spareShare)
	return int(10*headroom/size) * 10
}

// spareMemory returns the bytes that are left under GOMEMLIMIT, in the cgroups and on the machine.
func spareMemory() int64 {
	samples := []metrics.Sample{
		{Name: "/gc/gomemlimit:bytes"},
		{Name: "/memory/classes/total:bytes"},
		{Name: "/memory/classes/heap/released:bytes"},
	}
	metrics.Read(samples)
	limit := int64(samples[0].Value.Uint64())
	used := int64(samples[1].Value.Uint64() - samples[2].Value.Uint64())
	return min(limit-used, hostmem.Spare(os.DirFS("/")))
}
