// Package peerwait limits how long one request waits for each of the other nodes, over all its queries.
//
// The API puts a Budget into the request's context, and the cluster charges each query to it. A plain
// deadline would not do: after a hung node had used it up, the request's next query would lose the
// healthy nodes too. A Budget is safe for concurrent use.
package peerwait

import (
	"context"
	"maps"
	"sync"
	"time"
)

// Budget is the time that a request has for each node. A nil Budget is unlimited.
type Budget struct {
	limit     time.Duration
	renewable bool

	mu    sync.Mutex
	spent map[string]time.Duration
}

type contextKey struct{}

// With returns a context with a new Budget.
func With(ctx context.Context, limit time.Duration) context.Context {
	return context.WithValue(ctx, contextKey{}, &Budget{limit: limit, spent: map[string]time.Duration{}})
}

// WithRenewable is like With, but each query that ends in time restores its node's limit. It suits work
// with any number of queries, in which healthy nodes would exceed a total.
func WithRenewable(ctx context.Context, limit time.Duration) context.Context {
	return context.WithValue(ctx, contextKey{}, &Budget{limit: limit, renewable: true, spent: map[string]time.Duration{}})
}

// Without returns a context that has no Budget.
func Without(ctx context.Context) context.Context {
	return context.WithValue(ctx, contextKey{}, (*Budget)(nil))
}

// From returns a context's Budget, or nil.
func From(ctx context.Context) *Budget {
	b, _ := ctx.Value(contextKey{}).(*Budget)
	return b
}

// Begin returns the context for one query to a node, which has already expired if the node's time is
// used up. The caller must call end after the query.
func Begin(ctx context.Context, node string) (_ context.Context, end func()) {
	b := From(ctx)
	if b == nil {
		return ctx, func() {}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	began, before := time.Now(), b.spent[node]
	ctx, cancel := context.WithTimeout(ctx, b.limit-before)
	return ctx, func() {
		cancel()
		if deadline, _ := ctx.Deadline(); b.renewable && time.Now().Before(deadline) {
			b.renew(node)
		} else {
			b.raise(node, before+time.Since(began))
		}
	}
}

func (b *Budget) renew(node string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.spent, node)
}

// raise takes the maximum rather than the sum, so that concurrent queries count once.
func (b *Budget) raise(node string, spent time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.spent[node] = max(b.spent[node], spent)
}

// Spent returns the time that is charged for the slowest node.
func (b *Budget) Spent() (longest time.Duration) {
	if b == nil {
		return 0
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, d := range b.spent {
		longest = max(longest, d)
	}
	return longest
}

// Exhausted reports whether some node has used up its time.
func (b *Budget) Exhausted() bool { return b != nil && b.Spent() >= b.limit }

// Include charges the time of another request, whose queries this one has shared.
func (b *Budget) Include(other *Budget) {
	if b == nil || other == nil {
		return
	}
	other.mu.Lock()
	spent := maps.Clone(other.spent)
	other.mu.Unlock()
	for node, d := range spent {
		b.raise(node, d)
	}
}
