package yield

import (
	"os"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// With Gosched alone, the reader would wait for the runtime's periodic poll, thousands of steps later.
func TestPendingReadOvertakesTheLoop(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	var (
		reader   sync.WaitGroup
		received atomic.Bool
		p        Pacer
	)
	defer reader.Wait()
	defer w.Close()
	defer p.Close()
	reader.Go(func() {
		for {
			if _, err := r.Read(make([]byte, 1)); err != nil {
				return
			}
			received.Store(true)
		}
	})
	steps := make([]int, 101)
	for i := range steps {
		if _, err := w.WriteString("x"); err != nil {
			t.Fatal(err)
		}
		for !received.Swap(false) {
			p.Step()
			steps[i]++
		}
	}
	// The median ignores the rounds in which the kernel has preempted the reader's thread.
	slices.Sort(steps)
	if median := steps[len(steps)/2]; median > 2*maxBatch {
		t.Errorf("the reader waited for %d steps", median)
	}
}

func TestOnlyLastingCongestionLengthensBatches(t *testing.T) {
	var p Pacer
	stepsIn := func(yields int, each time.Duration) (steps int) {
		for range yields {
			p.steps = p.batch()
			steps += p.steps
			p.endBatch(each)
		}
		return steps
	}
	if got := stepsIn(10, 70*time.Millisecond); got != 10*Batch {
		t.Errorf("%d steps during a short stall, want %d", got, 10*Batch)
	}
	if got := stepsIn(250, 40*time.Millisecond); got < 15_000 {
		t.Errorf("only %d steps in ten congested seconds", got)
	}
	stepsIn(1, time.Millisecond)
	if got := stepsIn(10, time.Millisecond); got != 10*Batch {
		t.Errorf("%d steps after the congestion, want %d", got, 10*Batch)
	}
}

func checkVisitsAll(t *testing.T) {
	t.Helper()
	items := make([]int, 10*maxBatch)
	for i := range items {
		items[i] = i
	}
	if got := slices.Collect(Paced(items)); !slices.Equal(got, items) {
		t.Errorf("visited %v", got)
	}
}

func TestTakesNoSimulatedTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		checkVisitsAll(t)
		if took := time.Since(began); took != 0 {
			t.Errorf("the loop took %v", took)
		}
	})
}

func TestWorksWithoutFileDescriptors(t *testing.T) {
	checkVisitsAll(t) // the runtime needs descriptors to start its poller
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		t.Fatal(err)
	}
	set := func(limit syscall.Rlimit) {
		if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
			t.Fatal(err)
		}
	}
	set(syscall.Rlimit{Max: limit.Max})
	defer set(limit)
	checkVisitsAll(t)
}

func TestClosesItsPipe(t *testing.T) {
	count := func() int {
		open, err := os.ReadDir("/proc/self/fd")
		if err != nil {
			t.Fatal(err)
		}
		return len(open)
	}
	checkVisitsAll(t)
	before := count()
	checkVisitsAll(t)
	if after := count(); after > before {
		t.Errorf("the open files rose from %d to %d", before, after)
	}
}
