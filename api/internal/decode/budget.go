package decode

import (
	"context"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/envoy/envoyfile"
)

// These budgets limit the memory, in bytes, of all request bodies that a node handles concurrently.
// textBudget covers the raw text of bodies larger than smallBody, and decodedBudget covers decoded
// bodies. Bodies with at most fewValues values use fewBudget instead of decodedBudget, so that they
// never wait behind large ones. Raw and decoded bodies have separate budgets because requests that
// hold memory for their text and need more to decode it would otherwise deadlock.
//
// Memory use depends on the number of values, not on the size: 9 MB of "[0,0,...]" takes 600 MB in
// the YAML library. valueBytes is the memory that one value takes during decoding.
const (
	smallBody     = 64 << 10
	textBudget    = 128 << 20
	decodedBudget = 448 << 20
	fewBudget     = 64 << 20
	fewValues     = 4000
	valueBytes    = 300
)

// The requests that wait for a budget may total waitingFactor times its size. Each waits for at
// most maxBudgetWait.
const (
	waitingFactor = 4
	maxBudgetWait = 10 * time.Second
)

// Budgets limits the memory and CPU that a node spends on request bodies. turns limits how many
// large bodies are decoded concurrently, so that small requests always find a free CPU.
type Budgets struct{ texts, decoded, few, turns *budget }

// A body larger than largeBody needs a CPU slot (a turn). At most maxTurns bodies may wait for one.
const (
	largeBody = 1 << 20
	maxTurns  = 64
)

// NewBudgets returns the budgets for one node.
func NewBudgets() *Budgets {
	turns := newBudget(int64(max(1, runtime.GOMAXPROCS(0)/2)))
	turns.queue = maxTurns
	return &Budgets{texts: newBudget(textBudget), decoded: newBudget(decodedBudget), few: newBudget(fewBudget), turns: turns}
}

// budget is a weighted semaphore, of bytes or CPU slots, with a limited queue.
type budget struct {
	size    int64
	queue   int64 // limit on the total that may wait
	slots   *semaphore.Weighted
	waiting atomic.Int64
}

func newBudget(size int64) *budget {
	return &budget{size: size, queue: waitingFactor * size, slots: semaphore.NewWeighted(size)}
}

// acquire reserves part of the budget, waiting if necessary. A request that needs more than the
// whole budget runs alone.
func (b *budget) acquire(ctx context.Context, bytes int64) (release func(), err error) {
	bytes = min(bytes, b.size)
	release = func() { b.slots.Release(bytes) }
	if b.slots.TryAcquire(bytes) {
		return release, nil
	}
	defer b.waiting.Add(-bytes)
	if b.waiting.Add(bytes) <= b.queue {
		wait, cancel := context.WithTimeout(ctx, maxBudgetWait)
		defer cancel()
		if b.slots.Acquire(wait, bytes) == nil {
			return release, nil
		}
	}
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	return nil, problem.New(wire.CodeUnavailable, "the control plane node is busy with other large requests; try again")
}

// reserve waits for the memory to decode text. It rejects a text with too many values.
func (b *Body) reserve(ctx context.Context, text []byte) (release func(), err error) {
	values := envoyfile.Values(text)
	if values > wire.MaxBodyValues {
		return nil, problem.New(wire.CodeBodyTooLarge, "the request body must not contain more than %d JSON or YAML values", wire.MaxBodyValues)
	}
	pool := b.budgets.decoded
	if values <= fewValues {
		pool = b.budgets.few
	}
	return pool.acquire(ctx, int64(values)*valueBytes)
}

// awaitTurn waits for a CPU slot if the body is large.
func (b *Body) awaitTurn(ctx context.Context, body []byte) error {
	if len(body) <= largeBody {
		return nil
	}
	end, err := b.budgets.turns.acquire(ctx, 1)
	if err != nil {
		return err
	}
	b.endTurn = sync.OnceFunc(end)
	b.reserved = append(b.reserved, b.endTurn)
	return nil
}

// EndTurn lets the next large body be decoded. Call it when decoding is done, before any slow work.
func (b *Body) EndTurn() {
	if b.endTurn != nil {
		b.endTurn()
	}
}

// Release returns everything that the body has reserved. Call it once, when the request ends.
func (b *Body) Release() {
	for _, release := range b.reserved {
		release()
	}
}
