package traffic

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/org/envoy-control-plane/internal/traffic/journal"
)

const (
	// MaxWindow is the time for which a node keeps live traffic in memory.
	MaxWindow = 5 * time.Minute
	// MinWindow is the resolution of that history.
	MinWindow = 30 * time.Second

	// maxBytes is the memory that a node uses for live traffic. Above it, further clusters and
	// listeners are left out, and the API reports the fleet's traffic as truncated.
	maxBytes = 256 << 20
	// maxFleetBytes is the part of that memory that one fleet may use.
	maxFleetBytes = 128 << 20
	// maxFleetRows is the number of clusters and listeners for which a node keeps a fleet's live
	// traffic, and also the number of routes. Further ones are left out; split the fleet, or set a
	// stats_matcher in the bootstrap.
	//
	// An idle row needs far more memory in each response than in the store.
	maxFleetRows = 50_000
	// The last quarter of that memory is reserved for tenants that use at most smallTenant of it, so that
	// a tenant with many fleets cannot leave the others without data.
	smallTenant = 1. / 32

	// Approximate sizes, including map entries. A row's name is extra.
	rowBytes, historyBytes, seriesBytes = 192, 2304, 480

	slots = int64(MaxWindow/MinWindow) + 1
	// maxGap is the longest time between two reports of a stream. Envoy allows at most five minutes.
	maxGap = MaxWindow + MinWindow
)

// Store holds one node's share of the live traffic. It is safe for concurrent use.
type Store struct {
	// Journal also gets the responses of routes. Set it before the first call of Open.
	Journal *journal.Journal

	limit, fleetLimit int64
	bytes             atomic.Int64
	nextSweep         atomic.Int64 // nanoseconds since the Unix epoch
	dropped           prometheus.Counter

	mu      sync.Mutex // acquired before a fleet's
	fleets  map[fleetKey]*fleet
	tenants map[string]*tenant
}

type fleetKey struct{ tenant, fleet string }

type tenant struct {
	bytes  atomic.Int64
	fleets int // guarded by Store.mu
}

type fleet struct {
	store  *Store
	tenant *tenant

	mu      sync.Mutex // also guards the streams and rows
	streams map[*Stream]struct{}
	proxies map[string]*proxy
	opened  uint64 // streams so far
	queries uint64 // that have counted the proxies so far
	rows    [kinds]map[string]*row
	moves   journal.Moves
	bytes   int64
	since   time.Time // start of the history
	// lastError is the latest of all rows. It spares a healthy fleet the search for troubled clusters.
	lastError time.Time
	// truncatedUntil is when the last report that exceeded a limit stops being current.
	truncatedUntil, routesTruncatedUntil time.Time
}

// proxy is shared by the streams of one proxy, which overlap after a reconnect and during an upgrade.
type proxy struct {
	id      string
	streams int
	// lastQuery is the latest of fleet.queries that has counted the proxy.
	lastQuery uint64
}

// row is a cluster, listener or route, shared by all of a fleet's streams.
type row struct {
	name            string
	seen, lastError time.Time
	history         *[slots]slot // nil until there is traffic
	// lastSuccess and lastUnanswered are a route's, in nanoseconds since the Unix epoch, or 0.
	lastSuccess, lastUnanswered int64
	// lastConnected is when a cluster's request last got a connection. lastUnreachable is when a
	// connection failed, or a listener lacked a cluster.
	lastConnected, lastUnreachable int64
	// hosts is the latest count from a proxy that sees no unhealthy host. Keeping it here means that
	// an idle cluster costs no memory per proxy.
	hosts      uint32
	hostsUntil time.Time
	http       bool // a cluster has had HTTP connections
	route      bool
	reused     bool // the proxies' totals include the requests of another rule
	// pending pairs up the host gauges during Stream.Add.
	pending hostView
	// recent is the series that a stream has used last, or nil. It saves most map lookups during Stream.Add.
	recent *series
	// total saves a map lookup for each series during fleet.sumStreams, and is nil otherwise.
	total *total
}

// slot is the traffic of one MinWindow.
type slot struct {
	number int64 // since the Unix epoch
	amounts
}

func slotAt(t time.Time) int64    { return t.UnixNano() / int64(MinWindow) }
func slotStart(n int64) time.Time { return time.Unix(0, n*int64(MinWindow)) }

// NewStore returns an empty store and registers its metrics.
func NewStore(registry prometheus.Registerer) *Store {
	s := &Store{
		limit: maxBytes, fleetLimit: maxFleetBytes, fleets: map[fleetKey]*fleet{}, tenants: map[string]*tenant{},
		dropped: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "ecp_traffic_dropped_total",
			Help: "Proxy metric samples left out of live traffic because of the memory limit.",
		}),
	}
	registry.MustRegister(s.dropped, prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "ecp_traffic_bytes", Help: "Estimated memory used for live traffic. The limit is 256 MiB, and 128 MiB per fleet.",
	}, func() float64 {
		s.sweep(time.Now())
		return float64(s.bytes.Load())
	}))
	return s
}

// Open starts a stream of one Envoy process. The caller must close it.
func (s *Store) Open(tenantName, fleetName, proxyID string) *Stream {
	s.mu.Lock()
	defer s.mu.Unlock()
	key := fleetKey{tenantName, fleetName}
	f := s.fleets[key]
	if f == nil {
		if s.tenants[tenantName] == nil {
			s.tenants[tenantName] = &tenant{}
		}
		s.tenants[tenantName].fleets++
		f = &fleet{store: s, tenant: s.tenants[tenantName], streams: map[*Stream]struct{}{}, proxies: map[string]*proxy{}}
		for kind := range f.rows {
			f.rows[kind] = map[string]*row{}
		}
		s.fleets[key] = f
	}
	stream := &Stream{fleet: f, series: map[*row]*series{}}
	stream.journal = journal.Source{Journal: s.Journal, Tenant: tenantName, Fleet: fleetName, Proxy: proxyID}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.streams[stream] = struct{}{}
	f.opened++
	stream.number = f.opened
	if f.proxies[proxyID] == nil {
		f.proxies[proxyID] = &proxy{id: proxyID}
	}
	stream.proxy = f.proxies[proxyID]
	stream.proxy.streams++
	return stream
}

// Rows returns the number of clusters and listeners that the store has for some of a tenant's fleets.
func (s *Store) Rows(tenant string, fleets []string) (n int) {
	for _, name := range fleets {
		if f := s.find(tenant, name); f != nil {
			f.mu.Lock()
			n += f.rowCount()
			f.mu.Unlock()
		}
	}
	return n
}

func (s *Store) find(tenant, name string) *fleet {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.fleets[fleetKey{tenant, name}]
}

func (f *fleet) rowCount() (n int) {
	for _, kind := range fleetKinds() {
		n += len(f.rows[kind])
	}
	return n
}

// reserve accounts for n more bytes, unless that exceeds a limit. Routes reach the limits at half
// the usage, because the fleet's health depends on its clusters and listeners.
func (f *fleet) reserve(n int, route bool) bool {
	f.release(-n)
	limit, fleetLimit := f.store.limit, f.store.fleetLimit
	if float64(f.tenant.bytes.Load()) > smallTenant*float64(limit) {
		if limit -= limit / 4; route {
			limit /= 2
		}
	}
	if route {
		fleetLimit /= 2
	}
	if f.bytes > fleetLimit || f.store.bytes.Load() > limit {
		f.release(n)
		return false
	}
	return true
}

func (f *fleet) release(n int) {
	f.bytes -= int64(n)
	f.tenant.bytes.Add(-int64(n))
	f.store.bytes.Add(-int64(n))
}

// sweep frees expired data, at most once per MinWindow.
func (s *Store) sweep(now time.Time) {
	next := s.nextSweep.Load()
	if now.UnixNano() < next || !s.nextSweep.CompareAndSwap(next, now.Add(MinWindow).UnixNano()) {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for key, f := range s.fleets {
		if f.sweep(now) {
			delete(s.fleets, key)
			if f.tenant.fleets--; f.tenant.fleets == 0 {
				delete(s.tenants, key.tenant)
			}
		}
	}
}

func (f *fleet) sweep(now time.Time) (empty bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for s := range f.streams {
		if s.closed && !s.current(now) {
			s.remove()
		}
	}
	for _, rows := range f.rows {
		for name, r := range rows {
			// A stream that has been silent for this long starts over, and forgets its rows.
			if now.Sub(r.seen) <= maxGap+MinWindow {
				continue
			}
			delete(rows, name)
			f.release(rowBytes + len(name))
			if r.history != nil {
				f.release(historyBytes)
			}
		}
	}
	return len(f.streams) == 0 && f.bytes == 0
}
