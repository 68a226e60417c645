// Package yield lets a loop that wakes many goroutines give way to the network.
//
// [runtime.Gosched] cannot do that. Go polls sockets only when no goroutine is runnable, or else every
// 10 ms, so a Raft message would wait in the kernel behind thousands of ACKs. A [Pacer] joins that same
// queue: it writes to a pipe of its own, and waits until the poller reports it. In an idle process,
// that takes microseconds. It never waits for a peer or a timer, so it also works in simulated time.
package yield

import (
	"iter"
	"runtime"
	"time"
)

const (
	// Batch is the usual number of steps between two yields.
	Batch = 16
	// If other goroutines occupy all processors, each yield takes tens of milliseconds. So that they
	// cannot starve the loop, it earns a step for each waitPerStep that it has waited, up to maxBatch.
	// A step causes much less work than that, so a long batch does not earn another.
	waitPerStep = 500 * time.Microsecond
	maxBatch    = 128
)

// Pacer paces the loop of one goroutine. The zero value is ready to use, and must be closed.
type Pacer struct {
	poller poller
	steps  int           // since the last yield
	waited time.Duration // in the last yield
}

// Step is called before each unit of work. After a batch, it waits until the goroutines that the
// network has woken have run.
func (p *Pacer) Step() {
	if p.steps >= batchAfter(p.waited) {
		began := time.Now()
		p.poller.wait()
		runtime.Gosched() // the poller runs its newest event first
		p.waited = time.Since(began)
		p.steps = 0
	}
	p.steps++
}

func batchAfter(waited time.Duration) int {
	return min(max(Batch, int(waited/waitPerStep)), maxBatch)
}

// Close releases the pipe, and resets the Pacer for another loop.
func (p *Pacer) Close() {
	p.poller.close()
	*p = Pacer{}
}

// Paced iterates over items with a [Pacer]. The caller should hold no lock.
func Paced[T any](items []T) iter.Seq[T] {
	return func(visit func(T) bool) {
		var p Pacer
		defer p.Close()
		for _, item := range items {
			p.Step()
			if !visit(item) {
				return
			}
		}
	}
}
