package readpool

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/org/envoy-control-plane/internal/wait"
)

// pingTimeout limits the check of an idle connection, whose server may have vanished.
const pingTimeout = 2 * time.Second

// replica holds the connections to one address.
type replica struct {
	pool *pgxpool.Pool
	// usable is set by a successful ping, and cleared by a read that fails or times out.
	usable atomic.Bool
	// reads counts the running and the waiting reads.
	reads atomic.Int64
	// removed is closed when DNS no longer lists the address, and closed when its reads must end.
	removed, closed chan struct{}
}

// WatchReplicas keeps the replicas in sync with DNS until ctx ends. A failed lookup removes none.
func (p *Pool) WatchReplicas(ctx context.Context) {
	cfg := p.config.ConnConfig
	if network, _ := pgconn.NetworkAddress(cfg.Host, cfg.Port); network != "tcp" {
		return
	}
	var running sync.WaitGroup
	defer running.Wait()
	for ctx.Err() == nil {
		if addresses, err := cfg.LookupFunc(ctx, cfg.Host); err == nil && len(addresses) > 0 {
			for _, r := range p.update(ctx, preferredFamily(addresses)) {
				running.Go(func() { p.maintain(ctx, r) })
			}
		}
		wait.Sleep(ctx, p.interval)
	}
}

// preferredFamily keeps the IP version of the first address, so that a dual-stack server counts once.
func preferredFamily(addresses []string) []string {
	isIPv4 := func(address string) bool { return net.ParseIP(address).To4() != nil }
	return slices.DeleteFunc(slices.Clone(addresses), func(a string) bool { return isIPv4(a) != isIPv4(addresses[0]) })
}

// update replaces the set of replicas, and returns the new ones.
func (p *Pool) update(ctx context.Context, addresses []string) (added []*replica) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for address, r := range p.replicas {
		if !slices.Contains(addresses, address) {
			delete(p.replicas, address)
			close(r.removed)
		}
	}
	for _, address := range addresses {
		if p.replicas[address] != nil {
			continue
		}
		pool, err := pgxpool.NewWithConfig(ctx, p.configFor(address))
		if err != nil {
			continue // only for an invalid pool size, which New has rejected
		}
		r := &replica{pool: pool, removed: make(chan struct{}), closed: make(chan struct{})}
		p.replicas[address] = r
		added = append(added, r)
	}
	return added
}

// configFor returns a configuration that connects only to one address. TLS still verifies the host name.
func (p *Pool) configFor(address string) *pgxpool.Config {
	pool := p.config.Copy()
	pool.PingTimeout = cmp.Or(pool.PingTimeout, pingTimeout)
	cfg := pool.ConnConfig
	cfg.LookupFunc = func(context.Context, string) ([]string, error) { return []string{address}, nil }
	// The fallbacks for the same host implement sslmode=prefer.
	cfg.Fallbacks = slices.DeleteFunc(cfg.Fallbacks, func(f *pgconn.FallbackConfig) bool {
		return f.Host != cfg.Host || f.Port != cfg.Port
	})
	if validate := cfg.ValidateConnect; validate != nil {
		// With prefer-standby, the driver would accept a primary because it sees no other address.
		cfg.ValidateConnect = func(ctx context.Context, conn *pgconn.PgConn) error {
			err := validate(ctx, conn)
			if notPreferred, ok := errors.AsType[*pgconn.NotPreferredError](err); ok {
				return notPreferred.Unwrap()
			}
			return err
		}
	}
	return pool
}

// maintain pings a replica while it is unusable, and closes it after its removal, or when it hangs.
func (p *Pool) maintain(ctx context.Context, r *replica) {
	defer r.pool.Close()
	defer close(r.closed)
	for {
		if !r.usable.Load() && p.responds(ctx, r) {
			r.usable.Store(true)
			p.fallback.Reset() // its idle connections would outlive their servers
		}
		if r.reads.Load() > 0 && r.hangs(ctx) && p.drop(r) {
			return // its reads are repeated elsewhere, and the next lookup adds it again
		}
		select {
		case <-ctx.Done():
			return
		case <-r.removed:
			// Let running reads finish. On a vanished server they never do, and are repeated elsewhere.
			wait.Sleep(ctx, 2*p.interval)
			return
		case <-time.After(p.interval):
		}
	}
}

// hangs reports whether a new connection times out. The pool's own may all be busy with slow queries.
func (r *replica) hangs(ctx context.Context) bool {
	conn, err := pgconn.ConnectConfig(ctx, &r.pool.Config().ConnConfig.Config)
	if err == nil {
		_ = conn.Close(ctx) // it was not used
	}
	return errors.Is(err, context.DeadlineExceeded)
}

// drop removes a replica and returns true, unless no other one could take over its reads.
func (p *Pool) drop(hung *replica) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, other := range p.replicas {
		if other != hung && other.usable.Load() {
			maps.DeleteFunc(p.replicas, func(_ string, r *replica) bool { return r == hung })
			return true
		}
	}
	return false
}

func (p *Pool) responds(ctx context.Context, r *replica) bool {
	ctx, cancel := context.WithTimeout(ctx, p.config.ConnConfig.ConnectTimeout)
	defer cancel()
	return r.pool.Ping(ctx) == nil
}
