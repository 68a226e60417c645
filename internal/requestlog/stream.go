package requestlog

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/org/envoy-control-plane/internal/traffic/journal"
)

const (
	// maxMessageBytes is the size of an access log message from a proxy. A larger one ends its stream
	// with RESOURCE_EXHAUSTED.
	maxMessageBytes = 1 << 20
	// maxReadRate is the number of bytes of access log messages that a node reads each second. They are
	// shared equally among tenants, then among a tenant's streams.
	maxReadRate = 8_000_000
	// maxLag is the time that an access log stream may wait for its share of that rate without catching
	// up. The node then ends the stream, and the API reports the log as incomplete.
	maxLag = 5 * time.Second
	// maxProxyStreams is the number of access log streams that one proxy may have to a node. A further
	// one gets RESOURCE_EXHAUSTED. Envoy opens one for each worker thread.
	maxProxyStreams = 512

	// quantum is the number of bytes that a stream gets in one turn.
	quantum = 16 << 10
	// minEntryCost is what an entry counts against the rate, however short it is. Envoy's are longer.
	minEntryCost = 200
	// idleWeight is the lag that a stream makes up by being idle for some time. A stream with a backlog
	// is idle only for a round trip after each message.
	idleWeight = 10
)

// Stream is an access log stream of one worker of a proxy. Only one goroutine may use it.
type Stream struct {
	store *Store
	fleet *fleet
	key   fleetKey
	proxy string

	lag       time.Duration
	idleSince time.Time
	debt      int // bytes that the last message cost beyond its size
}

// CheckSize refuses a message that is too large.
func (s *Store) CheckSize(size int) error {
	if size <= maxMessageBytes {
		return nil
	}
	s.metrics.tooLarge.Inc()
	return fmt.Errorf("the message size of %d bytes exceeds the limit of %d bytes; lower buffer_size_bytes", size, maxMessageBytes)
}

// Open starts a stream, which the caller must close. The text of an error is meant for the proxy.
func (s *Store) Open(tenant, fleet, proxy string) (*Stream, error) {
	key, ok := keyOf(s.deps.State(), tenant, fleet)
	if !ok {
		return nil, fmt.Errorf("fleet %q does not exist", fleet)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	f := s.fleetOf(key)
	if f.streams[proxy] >= maxProxyStreams {
		f.lostAt = s.advance(time.Now())
		s.metrics.tooMany.Inc()
		return nil, fmt.Errorf("proxy %.80q has reached the limit of %d access log streams", proxy, maxProxyStreams)
	}
	f.streams[proxy]++
	s.metrics.streams.Inc()
	return &Stream{store: s, fleet: f, key: key, proxy: proxy, idleSince: time.Now()}, nil
}

// Close ends the stream.
func (st *Stream) Close() {
	st.store.mu.Lock()
	defer st.store.mu.Unlock()
	if st.fleet.streams[st.proxy]--; st.fleet.streams[st.proxy] == 0 {
		delete(st.fleet.streams, st.proxy)
	}
	st.store.metrics.streams.Dec()
}

// Wait returns when the stream may read a message of some size. After an error, the caller must end
// the stream: Envoy then discards its backlog, which it would otherwise deliver minutes late.
func (st *Stream) Wait(ctx context.Context, size int) error {
	s, began := st.store, time.Now()
	if err := s.CheckSize(size); err != nil {
		st.lose()
		return err
	}
	st.lag = max(0, st.lag-idleWeight*began.Sub(st.idleSince))
	limited, cancel := context.WithTimeout(ctx, maxLag-st.lag)
	defer cancel()
	var err error
	for due := size + st.debt + minEntryCost; due > 0 && err == nil; due -= quantum {
		err = st.takeTurn(limited, min(due, quantum))
	}
	st.idleSince = time.Now()
	st.lag += st.idleSince.Sub(began)
	s.metrics.waited.Add(st.idleSince.Sub(began).Seconds())
	if err == nil {
		return nil
	}
	st.lose()
	if ctx.Err() == nil {
		s.metrics.behind.Inc()
	}
	return errors.New("this control plane node cannot keep up with the access log; its backlog is discarded")
}

// takeTurn waits in two queues, which both serve in order of arrival: the tenant's streams, and then
// the tenants. So each gets an equal share, and an unused share goes to the others.
func (st *Stream) takeTurn(ctx context.Context, bytes int) error {
	select {
	case st.fleet.tenant.turn <- struct{}{}:
		defer func() { <-st.fleet.tenant.turn }()
		return st.store.reading.WaitN(ctx, bytes) //nolint:wrapcheck // Wait replaces it
	case <-ctx.Done():
		return ctx.Err() //nolint:wrapcheck // Wait replaces it
	}
}

func (st *Stream) lose() {
	st.store.mu.Lock()
	defer st.store.mu.Unlock()
	st.fleet.lostAt = st.store.advance(time.Now())
}

// Field numbers of StreamAccessLogsMessage and of its HTTP entries.
const httpLogs, logEntry = 2, 1

// Add stores the HTTP entries of an encoded StreamAccessLogsMessage, and keeps no reference to it.
func (st *Stream) Add(message []byte, now time.Time) error {
	s, known, entries := st.store, st.sites(), 0
	if known == nil {
		return fmt.Errorf("fleet %q has been deleted", st.key.fleet)
	}
	s.applyMoves(st.key, now)
	source := journal.Source{Journal: s.deps.Journal, Tenant: st.key.tenant, Fleet: st.key.fleet, Proxy: st.proxy}
	revision := source.CurrentRevision()
	var r reader
	var evidence []journal.Count
	r.each(message, func(b []byte) {
		entries++
		x := r.record(b)
		o, logged := outcomeOf(&x)
		if !logged || r.err != nil {
			return
		}
		e := r.entry(&x, o)
		e.Proxy, e.Site = st.proxy, known.of(e)
		known.blamePolicy(e)
		o.effect = known.explainIntended(e, o.effect)
		o.cause, o.reason = e.Cause, e.Reason
		evidence = appendEvidence(evidence, e, o)
		s.mu.Lock()
		defer s.mu.Unlock()
		if e.Site != "" && !st.fleet.predates(e, revision) {
			s.count(st.fleet, countKey{e.Site, e.Route, o}, now)
		}
		e.Arrival = s.advance(now)
		s.push(st.fleet, e)
	}, httpLogs, logEntry)
	source.Log(evidence, now)
	st.debt, st.idleSince = max(0, entries*minEntryCost-len(message)), time.Now()
	s.metrics.received.Add(float64(entries))
	s.metrics.read.Add(float64(len(message)))
	if r.err != nil {
		return fmt.Errorf("decode the access log message: %w", r.err)
	}
	return nil
}

// sites returns the fleet's current sites, or nil if the fleet no longer exists.
func (st *Stream) sites() *sites {
	f := st.fleet
	f.readingSites.Lock()
	defer f.readingSites.Unlock()
	state := st.store.deps.State()
	if key, _ := keyOf(state, st.key.tenant, st.key.fleet); key != st.key {
		return nil
	}
	if old := f.sites.Load(); old == nil || !slices.Equal(old.revisions, servedRevisions(state, st.key)) {
		f.sites.Store(readSites(state, st.key))
	}
	return f.sites.Load()
}
