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
	// cannot starve the loop, it uses maxBatch while it has waited maxDelay more than waitPerStep for
	// each step. maxDelay outlasts a garbage collection, during which long batches do the most harm.
	waitPerStep = 500 * time.Microsecond
	maxDelay    = time.Second
	maxBatch    = 128
)

// Pacer paces the loop of one goroutine. The zero value is ready to use, and must be closed.
type Pacer struct {
	poller poller
	steps  int           // since the last yield
	delay  time.Duration // the waiting time beyond waitPerStep, up to maxDelay
}

// Step is called before each unit of work. After a batch, it waits until the goroutines that the
// network has woken have run.
func (p *Pacer) Step() {
	if p.steps >= p.batch() {
		began := time.Now()
		p.poller.wait()
		runtime.Gosched() // the poller runs its newest event first
		p.endBatch(time.Since(began))
	}
	p.steps++
}

func (p *Pacer) batch() int {
	if p.delay >= maxDelay {
		return maxBatch
	}
	return Batch
}

func (p *Pacer) endBatch(waited time.Duration) {
	allowed := time.Duration(p.steps) * waitPerStep
	p.delay = min(max(0, p.delay+waited-allowed), maxDelay)
	p.steps = 0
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
