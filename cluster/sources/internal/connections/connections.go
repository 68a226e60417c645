// Package connections counts the connections that all of a node's sources have to each server.
// Consul and Nomad limit connections for each client address, so a count for each source would let
// one source lock out another. Any goroutine may call the package.
package connections

import (
	"context"
	"sync"
)

// maxRequests is how many non-blocking requests all sources may send to one server concurrently.
// Together with the blocking queries, it stays below the default limits of Consul and Nomad.
const maxRequests = 24

// Pool has the servers that sources use now. The zero value is ready for use.
type Pool struct {
	mu      sync.Mutex
	servers map[string]*Server
}

type poolKey struct{}

// NewContext returns a context whose sources share a pool. The pool travels in the context because
// the interface of registries is public, and the pool is not.
func NewContext(ctx context.Context, p *Pool) context.Context {
	return context.WithValue(ctx, poolKey{}, p)
}

// FromContext returns the pool of a context, or a new pool if the context has none.
func FromContext(ctx context.Context) *Pool {
	if p, ok := ctx.Value(poolKey{}).(*Pool); ok {
		return p
	}
	return &Pool{}
}

// Join returns the server at an IP address and port. The source must call Leave when it ends.
func (p *Pool) Join(address string) *Server {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.servers == nil {
		p.servers = map[string]*Server{}
	}
	s := p.servers[address]
	if s == nil {
		s = &Server{pool: p, address: address, Requests: make(Semaphore, maxRequests)}
		p.servers[address] = s
	}
	s.sources++
	return s
}

// Server has the counts for one server.
type Server struct {
	// Requests limits the non-blocking requests.
	Requests Semaphore

	pool    *Pool
	address string

	// The pool's lock guards these.
	sources int
	watches int64
}

// Leave undoes Join.
func (s *Server) Leave() {
	s.pool.mu.Lock()
	defer s.pool.mu.Unlock()
	s.sources--
	if s.sources == 0 {
		delete(s.pool.servers, s.address)
	}
}

// AddWatch reserves a connection for blocking queries, unless limit are already reserved.
func (s *Server) AddWatch(limit int64) bool {
	s.pool.mu.Lock()
	defer s.pool.mu.Unlock()
	if s.watches >= limit {
		return false
	}
	s.watches++
	return true
}

// RemoveWatch undoes a successful AddWatch.
func (s *Server) RemoveWatch() {
	s.pool.mu.Lock()
	defer s.pool.mu.Unlock()
	s.watches--
}

// Watches returns the number of reserved connections.
func (s *Server) Watches() int64 {
	s.pool.mu.Lock()
	defer s.pool.mu.Unlock()
	return s.watches
}

// Semaphore limits concurrent requests to its capacity.
type Semaphore chan struct{}

// Acquire waits for a free slot, and fails if ctx ends first.
func (s Semaphore) Acquire(ctx context.Context) error {
	select {
	case s <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Release undoes a successful Acquire.
func (s Semaphore) Release() { <-s }
