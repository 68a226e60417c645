package rest

import (
	"context"
	"sync"
	"time"

	"github.com/org/envoy-control-plane/internal/peerwait"
	"github.com/org/envoy-control-plane/internal/recheck"
)

// maxQueued is how long a look with MaxPeerWait waits for the previous one, which a hung node may hold up.
const maxQueued = 100 * time.Millisecond

// Coalescer shares one query among concurrent identical requests. A query serves all requests that
// arrived before it started; those that arrive while it runs wait for the next one. So no request
// gets a result that is older than itself.
type Coalescer[K comparable, V any] struct {
	mu sync.Mutex
	// running and next are, by key, the look that is under way and the one behind it.
	running, next map[lookKey[K]]*look[V]
}

// lookKey separates the requests with MaxPeerWait from those that give the nodes more time.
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

// NewCoalescer returns a Coalescer that has no running query.
func NewCoalescer[K comparable, V any]() *Coalescer[K, V] {
	return &Coalescer[K, V]{running: map[lookKey[K]]*look[V]{}, next: map[lookKey[K]]*look[V]{}}
}

// Do returns the result of a call of ask that started after this call. Other requests may share ask, so
// ctx does not cancel it, and it does not depend on the caller's permissions.
func (c *Coalescer[K, V]) Do(ctx context.Context, question K, ask func(context.Context) V) (out V, err error) {
	budget := peerwait.From(ctx)
	key := lookKey[K]{question, budget != nil}
	c.mu.Lock()
	l := c.next[key]
	if l == nil {
		l = &look[V]{done: make(chan struct{}), budget: budget}
		c.next[key] = l
		shared := recheck.With(context.WithoutCancel(ctx), nil)
		go c.run(shared, key, l, c.running[key], ask)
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

func (c *Coalescer[K, V]) run(ctx context.Context, key lookKey[K], l, before *look[V], ask func(context.Context) V) {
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
