package node

import (
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"testing"

	"github.com/org/envoy-control-plane/internal/test/testkit"
)

func TestGCPercent(t *testing.T) {
	for mib, want := range map[int64]int{0: 600, 12: 200, 48: 50, 128: 50, 320: 80, 4096: 100} {
		if got := gcPercent(mib<<20, false); got != want {
			t.Errorf("%d MiB get %d%%, want %d%%", mib, got, want)
		}
	}
	for mib, want := range map[int64]int{12: 500, 24: 200, 48: 50, 320: 80} {
		if got := gcPercent(mib<<20, true); got != want {
			t.Errorf("%d busy MiB get %d%%, want %d%%", mib, got, want)
		}
	}
}

func TestStreamsTakeOnlySpareMemory(t *testing.T) {
	heap := heapSize{live: 80 << 20, stacks: 20 << 20} // so each percent is 1 MiB
	for _, c := range []struct {
		streams  int
		spareMiB int64
		want     int
	}{
		{1000, 9000, 0},
		{3000, 9000, 250},
		{50_000, 9000, 380},
		{3000, 500, 100},
		{3000, 100, 0},
		{3000, -50, 0},
	} {
		if got := streamPercent(c.streams, heap, func() int64 { return c.spareMiB << 20 }); got != c.want {
			t.Errorf("%d streams with %d MiB to spare get %d%%, want %d%%", c.streams, c.spareMiB, got, c.want)
		}
	}
}

func TestNoMemoryIsSpareAboveTheLimit(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(1 << 20))
	if spare := spareMemory(); spare > 0 {
		t.Errorf("%d bytes are spare", spare)
	}
}

func TestGCFollowsTheLiveHeap(t *testing.T) {
	t.Setenv("GOGC", "100")
	noStreams := func() int { return 0 }
	tuneGC(t.Context(), noStreams) // it would block if it ignored the variable

	t.Setenv("GOGC", "")
	var running sync.WaitGroup
	running.Go(func() { tuneGC(t.Context(), noStreams) })
	t.Cleanup(running.Wait)
	now := []metrics.Sample{{Name: "/gc/gogc:percent"}, {Name: "/gc/heap/live:bytes"}}
	for _, mib := range []int{64, 320, 0} {
		held := make([]byte, mib<<20)
		testkit.Until(t, "the percentage fits the heap", func() bool {
			runtime.GC()
			metrics.Read(now)
			got, live := int(now[0].Value.Uint64()), int64(now[1].Value.Uint64())
			return got == gcPercent(live, false) || got == gcPercent(live, true)
		})
		runtime.KeepAlive(held)
	}
}

func TestMemoryIsReleasedOnceAfterWork(t *testing.T) {
	var d restDetector
	allocated := uint64(0)
	for i, interval := range []struct {
		mib  uint64
		want bool
	}{{20, false}, {1, false}, {500, false}, {50, false}, {1, true}, {1, false}, {50, false}, {1, false}, {100, false}, {1, true}} {
		allocated += interval.mib << 20
		if got := d.shouldRelease(allocated, 0); got != interval.want {
			t.Errorf("interval %d, with %d MiB: got %t", i, interval.mib, got)
		}
	}
}

func TestLargeHeapIsReleasedDespiteMetricsReports(t *testing.T) {
	const work, report, live = 500 << 20, 40 << 20, 200 << 20
	var d restDetector
	if d.shouldRelease(work, live) || !d.shouldRelease(work+report, live) {
		t.Error("memory must be released after the work, and not during it")
	}
}
