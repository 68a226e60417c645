package api

import (
	"context"
	"sync"
	"time"

	"github.com/org/envoy-control-plane/internal/peerwait"
)

// maxQueued is how long a look with maxPeerWait waits for the previous one, which a hung node may hold up.
const maxQueued = 100 * time.Millisecond

// coalescer answers equal requests together. One look answers all requests that
// came before it began; those that come while it lasts wait for the next one. So no
// request gets an answer that is older than itself.
type coalescer[K comparable, V any] struct {
	mu sync.Mutex
	// running and next are, by key, the look that is under way and the one behind it.
	running, next map[lookKey[K]]*look[V]
}

// lookKey separates the requests with maxPeerWait from those that give the nodes more time.
type lookKey[K comparable] struct {
	question K
	limited  bool
}

// look is what one call of ask brings; out is set before done is closed.
type look[V any] struct {
	done   chan struct{}
	out    V
	budget *peerwait.Budget // of the first request
}

func newCoalescer[K comparable, V any]() *coalescer[K, V] {
	return &coalescer[K, V]{running: map[lookKey[K]]*look[V]{}, next: map[lookKey[K]]*look[V]{}}
}

// do returns what a look that began after the call has seen. The look is not
// ended by ctx, which may be that of one request of several.
func (c *coalescer[K, V]) do(ctx context.Context, question K, ask func(context.Context) V) (out V, err error) {
	budget := peerwait.From(ctx)
	key := lookKey[K]{question, budget != nil}
	c.mu.Lock()
	l := c.next[key]
	if l == nil {
		l = &look[V]{done: make(chan struct{}), budget: budget}
		c.next[key] = l
		go c.run(context.WithoutCancel(ctx), key, l, c.running[key], ask)
	}
	c.mu.Unlock()
	select {
	case <-l.done:
		budget.Include(l.budget)
		return l.out, nil
	case <-ctx.Done():
		return out, ctx.Err()
	}
}

func (c *coalescer[K, V]) run(ctx context.Context, key lookKey[K], l, before *look[V], ask func(context.Context) V) {
	if before != nil {
		var overdue <-chan time.Time
		if key.limited {
			overdue = time.After(maxQueued)
		}
		select {
		case <-before.done:
		case <-overdue:
		}
	}
	c.mu.Lock()
	delete(c.next, key)
	c.running[key] = l
	c.mu.Unlock()
	l.out = ask(ctx)
	c.mu.Lock()
	if c.running[key] == l {
		delete(c.running, key)
	}
	c.mu.Unlock()
	close(l.done)
}
