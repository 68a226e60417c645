package xds

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/org/envoy-control-plane/internal/gateway/substitute"
	"github.com/org/envoy-control-plane/internal/yield"
	"github.com/org/envoy-control-plane/xds/content"
)

// Each worker of a proxy that sends its request log opens a connection, and a node has no memory
// for those of 10,000 proxies. Refusing them does not help, because Envoy opens another stream for
// each batch. So only Config.RequestLogProxies of a node's proxies get the ECDS resource that turns
// the log on, and the others get an empty one. Switching drains no listener.

// logRole says whether a stream's proxy sends its request log.
type logRole uint8

const (
	// logUnable streams do not subscribe to ECDS, such as those of gRPC clients.
	logUnable logRole = iota
	logSilent
	logReporting
)

// shareInterval is the minimum time between two redistributions, which visit every fleet.
const shareInterval = time.Second

// logShares is the node's part of the distribution. It is guarded by hub.mu.
type logShares struct {
	limit, reporting int
	// outdated has a value if a redistribution may change something.
	outdated chan struct{}
}

func (l *logShares) outdate() {
	select {
	case l.outdated <- struct{}{}:
	default:
	}
}

// fleetLog is a fleet's part of the distribution. It is guarded by hub.mu.
type fleetLog struct {
	// enabled is true if a revision that is served has the request log.
	enabled bool
	// able counts the streams that are not logUnable, including the reporting ones.
	able, reporting int
}

// wanted returns how many of the fleet's proxies would report without a limit.
func (l fleetLog) wanted() int {
	if !l.enabled {
		return 0
	}
	return l.able
}

// enrol is called before a stream gets its first ECDS response, so that a proxy within the limit
// logs from its first connection.
func (h *hub) enrol(st *stream) {
	h.mu.Lock()
	defer h.mu.Unlock()
	st.fleet.log.able++
	st.logRole = logSilent
	switch {
	case !st.fleet.log.enabled:
	case h.logs.reporting < h.logs.limit:
		h.setReporting(st, true)
	default:
		h.logs.outdate()
	}
}

// withdraw is called when a stream ends; h.mu is held.
func (h *hub) withdraw(st *stream) {
	if st.logRole == logReporting {
		st.fleet.log.reporting--
		h.logs.reporting--
		h.logs.outdate()
	}
	if st.logRole != logUnable {
		st.fleet.log.able--
	}
}

// setReporting changes the role of a stream, which the caller must then pump; h.mu is held.
func (h *hub) setReporting(st *stream, on bool) {
	role, change := logSilent, -1
	if on {
		role, change = logReporting, 1
	}
	st.logRole = role
	st.fleet.log.reporting += change
	h.logs.reporting += change
	st.view.Store(st.fleet.viewOf(st))
}

// shareRequestLog keeps the distribution fair until the context ends.
func (s *Server) shareRequestLog(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.hub.logs.outdated:
		}
		for st := range yield.Paced(s.hub.redistribute()) {
			st.pump(false)
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(shareInterval):
		}
	}
}

// redistribute shares the limit equally among tenants, then among their fleets, and returns the
// streams whose role has changed.
func (h *hub) redistribute() (changed []*stream) {
	h.mu.Lock()
	defer h.mu.Unlock()
	tenants := map[string]*claim{}
	for key, f := range h.fleets {
		if f.log.wanted() == 0 && f.log.reporting == 0 {
			continue
		}
		t := cmp.Or(tenants[key.tenant], &claim{})
		t.wants += f.log.wanted()
		t.has += f.log.reporting
		t.parts = append(t.parts, &claim{wants: f.log.wanted(), has: f.log.reporting, fleet: f})
		tenants[key.tenant] = t
	}
	divide(h.logs.limit, slices.Collect(maps.Values(tenants)))
	for _, t := range tenants {
		divide(t.gets, t.parts)
		for _, c := range t.parts {
			changed = h.resize(c.fleet, c.gets, changed)
		}
	}
	return changed
}

// resize lets n proxies of a fleet report, and appends the streams that change.
func (h *hub) resize(f *fleet, n int, changed []*stream) []*stream {
	for _, st := range f.members.streams {
		if f.log.reporting == n {
			break
		}
		if more := f.log.reporting < n; more && st.logRole == logSilent || !more && st.logRole == logReporting {
			h.setReporting(st, more)
			changed = append(changed, st)
		}
	}
	return changed
}

// claim is a tenant's or a fleet's demand for reporting proxies.
type claim struct {
	wants, has, gets int
	parts            []*claim // of a tenant
	fleet            *fleet
}

// divide gives each claim an equal share of a total, but no more than it wants. A remainder goes to
// the claims that have the most, so that it does not move at every redistribution.
func divide(total int, claims []*claim) {
	slices.SortFunc(claims, func(a, b *claim) int { return cmp.Compare(a.wants, b.wants) })
	for len(claims) > 0 && claims[0].wants <= total/len(claims) {
		claims[0].gets = claims[0].wants
		total, claims = total-claims[0].wants, claims[1:]
	}
	slices.SortFunc(claims, func(a, b *claim) int { return cmp.Compare(b.has, a.has) })
	for i, c := range claims {
		c.gets = total / len(claims)
		if i < total%len(claims) {
			c.gets++
		}
	}
}

// RequestLogProxies returns how many of a fleet's proxies on this node send their request log, and
// how many are connected. If the log is on, clients that cannot send it are not counted.
func (s *Server) RequestLogProxies(tenant, fleet string) (reporting, connected int) {
	s.hub.mu.Lock()
	defer s.hub.mu.Unlock()
	f := s.hub.fleets[fleetKey{tenant, fleet}]
	switch {
	case f == nil:
		return 0, 0
	case !f.log.enabled:
		return 0, len(f.members.streams)
	}
	return f.log.reporting, f.log.able
}

// silentProxies returns how many proxies the limit keeps from sending their request log.
func (h *hub) silentProxies() (n int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, f := range h.fleets {
		n += max(0, f.log.wanted()-f.log.reporting)
	}
	return n
}

// addSilentViews adds to views their variants without the request log, and reports whether there
// are any. known are the views that the fleet had before.
func addSilentViews(views, known map[uint64]*content.View) (added bool) {
	for _, n := range slices.Collect(maps.Keys(views)) {
		silent := known[n|silentView]
		if known[n] != views[n] {
			silent = views[n].Substituting("silent", substitute.WithoutRequestLog)
		}
		if silent != nil {
			views[n|silentView], added = silent, true
		}
	}
	return added
}
