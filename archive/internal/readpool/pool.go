// Package readpool spreads the archive's reads over read replicas.
//
// The replicas are the addresses of the first host in the read URL, such as the ready pods of a
// headless Service. Each has its own connections, so capacity grows with their number. While none
// is usable, reads use the URL as it is, including its other hosts.
//
// One goroutine runs WatchReplicas. Any goroutine may call Read.
package readpool

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/org/envoy-control-plane/archive/postgres"
)

// Pool holds the connections for reading.
type Pool struct {
	fallback *pgxpool.Pool
	config   *pgxpool.Config
	waiting  prometheus.Gauge
	// interval is the pause between DNS lookups, and between attempts to reach a failed replica.
	interval time.Duration

	mu sync.Mutex
	// replicas is keyed by address. It has only those that DNS currently lists.
	replicas map[string]*replica
}

// New returns a pool that has not connected yet. The gauge counts the reads that wait for a connection.
func New(ctx context.Context, url string, waiting prometheus.Gauge) (*Pool, error) {
	fallback, err := postgres.Pool(ctx, url)
	if err != nil {
		return nil, err
	}
	return &Pool{
		fallback: fallback, config: fallback.Config(), waiting: waiting,
		interval: 5 * time.Second, replicas: map[string]*replica{},
	}, nil
}

// Close closes the connections that remain after WatchReplicas has returned.
func (p *Pool) Close() { p.fallback.Close() }

// Query reads from a connection. It must be safe to repeat.
type Query func(context.Context, *pgx.Conn) error

// outcome says how far an attempt to read got.
type outcome int

const (
	finished     outcome = iota // a success, or an error that another server would not avoid
	unreachable                 // there was no connection
	disconnected                // the connection was lost
)

// Read runs a query on the least busy replica, and repeats it on another if that one fails.
func (p *Pool) Read(ctx context.Context, query Query) error {
	if err := ctx.Err(); err != nil {
		return err // no replica is to blame
	}
	tried := map[*replica]bool{}
	for r := p.reserve(tried); r != nil; r = p.reserve(tried) {
		result, err := p.attemptReplica(ctx, r, query)
		if result == finished || errors.Is(ctx.Err(), context.Canceled) {
			return err
		}
		r.usable.Store(false)
		if ctx.Err() != nil {
			return err // the next ping tells a hung replica from a slow query
		}
		tried[r] = true
		r.pool.Reset()
	}
	result, err := p.attempt(ctx, p.fallback, query)
	if result == disconnected && ctx.Err() == nil {
		// A new connection may reach another server, for example through a load balancer.
		p.fallback.Reset()
		_, err = p.attempt(ctx, p.fallback, query)
	}
	return err
}

// reserve counts a read for the usable replica that has the fewest. It returns nil if there is none.
func (p *Pool) reserve(except map[*replica]bool) *replica {
	p.mu.Lock()
	defer p.mu.Unlock()
	var best *replica
	var lowest float64
	for _, r := range p.replicas {
		if except[r] || !r.usable.Load() {
			continue
		}
		load := float64(r.reads.Load()) + rand.Float64() // the fraction breaks ties
		if best == nil || load < lowest {
			best, lowest = r, load
		}
	}
	if best != nil {
		best.reads.Add(1)
	}
	return best
}

// attemptReplica runs a query on a reserved replica, and ends the reservation.
func (p *Pool) attemptReplica(ctx context.Context, r *replica, query Query) (outcome, error) {
	defer r.reads.Add(-1)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		select {
		case <-r.closed:
			cancel()
		case <-ctx.Done():
		}
	}()
	return p.attempt(ctx, r.pool, query)
}

func (p *Pool) attempt(ctx context.Context, pool *pgxpool.Pool, query Query) (outcome, error) {
	p.waiting.Inc()
	conn, err := pool.Acquire(ctx)
	p.waiting.Dec()
	if err != nil {
		return unreachable, err
	}
	defer conn.Release()
	err = query(ctx, conn.Conn())
	interrupted := conn.Conn().IsClosed() || ctx.Err() != nil
	if err != nil && interrupted {
		return disconnected, err
	}
	return finished, err
}
