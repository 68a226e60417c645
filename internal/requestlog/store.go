package requestlog

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/time/rate"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/traffic/journal"
)

const (
	// maxAge is the time for which a node keeps a logged request.
	maxAge = 24 * time.Hour
	// maxBytes is the memory that a node uses for the request log. Above it, the largest queues lose
	// their oldest entries. The last quarter is reserved for tenants that use at most 2 MiB.
	maxBytes = 64 << 20
	// maxQueueEntries is the number of requests that a node keeps for one fleet, site and status. A
	// further one replaces the oldest.
	maxQueueEntries = 4096

	sweepInterval = 30 * time.Second
)

// Deps are the parts that a Store needs.
type Deps struct {
	// Node is this node's ID.
	Node     string
	Registry prometheus.Registerer
	// State returns this node's newest state.
	State func() *fsm.State
	// Proxies counts a fleet's proxies on this node, and those of them that may send entries.
	Proxies func(tenant, fleet string) (reporting, connected int)
	// Journal also counts the entries. It may be nil.
	Journal *journal.Journal
}

// Store holds one node's share of the request log. It is safe for concurrent use.
type Store struct {
	deps    Deps
	limit   int // bytes
	reading *rate.Limiter
	metrics *metrics
	started time.Time

	mu      sync.Mutex // also guards everything that the maps lead to
	fleets  map[fleetKey]*fleet
	tenants map[string]*tenant
	// entryBytes and countBytes are the sums over the tenants.
	entryBytes, countBytes int
	// position is the last one that was given to an entry or a query.
	position int64
}

// fleetKey includes the index at which the fleet was created, so that the next owner of its name
// inherits nothing.
type fleetKey struct {
	tenant, fleet string
	created       uint64
}

type tenant struct {
	fleets                 int
	entryBytes, countBytes int
	queues                 queueHeap
	// turn is held by the one stream of the tenant that may wait for the node's read limit.
	turn chan struct{}
}

type fleet struct {
	tenant  *tenant
	streams map[string]int // by proxy
	queues  map[queueKey]*queue
	counts  map[countKey]*count
	moves   journal.Moves
	// oldest and newest are the ends of a list of all entries, so that a page costs the same however
	// many sites there are.
	oldest, newest *entry
	// lostAt is the position at which entries were last lost. evicted is the newest entry that had to
	// make room and whose queue is gone.
	lostAt, evicted int64
	// uncountedAt is the position at which an entry was last left out of the counts.
	uncountedAt int64

	sites        atomic.Pointer[sites]
	readingSites sync.Mutex // never held together with Store.mu
}

// NewStore returns an empty store and registers its metrics.
func NewStore(d Deps) *Store {
	s := &Store{
		deps: d, limit: maxBytes, reading: rate.NewLimiter(maxReadRate, maxMessageBytes), started: time.Now(),
		fleets: map[fleetKey]*fleet{}, tenants: map[string]*tenant{},
	}
	s.metrics = newMetrics(d.Registry, func() float64 {
		s.mu.Lock()
		defer s.mu.Unlock()
		return float64(s.bytes())
	})
	return s
}

// Run frees expired entries and those of deleted fleets, until the context ends.
func (s *Store) Run(ctx context.Context) error {
	tick := time.NewTicker(sweepInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
			s.sweep(time.Now())
		}
	}
}

func (s *Store) bytes() int { return s.entryBytes + s.countBytes }

// advance returns a new position. Positions are times, so a cursor outlasts a restart of the node.
func (s *Store) advance(now time.Time) int64 {
	s.position = max(s.position+1, now.UnixNano())
	return s.position
}

func keyOf(st *fsm.State, tenant, name string) (fleetKey, bool) {
	f, ok := st.Fleet(tenant, name)
	return fleetKey{tenant, name, f.GetCreatedIndex()}, ok
}

// fleetOf adds the fleet if it is new. s.mu is held.
func (s *Store) fleetOf(key fleetKey) *fleet {
	if s.fleets[key] == nil {
		if s.tenants[key.tenant] == nil {
			s.tenants[key.tenant] = &tenant{turn: make(chan struct{}, 1)}
		}
		t := s.tenants[key.tenant]
		t.fleets++
		s.fleets[key] = &fleet{tenant: t, streams: map[string]int{}, queues: map[queueKey]*queue{}, counts: map[countKey]*count{}}
	}
	return s.fleets[key]
}

func (s *Store) sweep(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	st, expired := s.deps.State(), now.Add(-maxAge).UnixNano()
	for key, f := range s.fleets {
		current, _ := keyOf(st, key.tenant, key.fleet)
		for f.oldest != nil && (current != key || f.oldest.Arrival < expired) {
			s.removeOldest(f.oldest.queue)
		}
		s.sweepCounts(f, now)
		if len(f.streams)+len(f.queues)+len(f.counts) > 0 {
			continue
		}
		delete(s.fleets, key)
		if f.tenant.fleets--; f.tenant.fleets == 0 {
			delete(s.tenants, key.tenant)
		}
	}
}
