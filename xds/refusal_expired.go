package xds

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/diagnosis"
)

const (
	// expiredListedFor spans several of Envoy's attempts to connect, which are up to 30 seconds apart.
	expiredListedFor = 2 * time.Minute
	// maxExpiredFleets keeps a node's findings small, because they are in each report to its peers.
	maxExpiredFleets = 100
)

// expiredProxies has the proxies that were recently refused with an expired certificate from a trusted
// CA. A certificate that a fleet shares has no proxy ID. The zero value is ready for use.
type expiredProxies struct {
	mu     sync.Mutex
	latest map[Identity]expiredRefusal
}

type expiredRefusal struct {
	at     time.Time
	reason string
	// enrolment is "" unless an agent obtained the certificate.
	enrolment string
}

func (e *expiredProxies) add(id Identity, r expiredRefusal) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.latest == nil {
		e.latest = map[Identity]expiredRefusal{}
	}
	if _, known := e.latest[id]; known || len(e.latest) < maxRefused {
		e.latest[id] = r
	}
}

// isResolved reports whether the proxy has connected to any node, has stopped trying, or is no longer wanted.
func (r expiredRefusal) isResolved(st *fsm.State, id Identity) bool {
	row, _ := st.Proxy(id.Tenant, id.Proxy)
	_, hasFleet := st.Fleet(id.Tenant, id.Fleet)
	connected := len(row.GetStreams()) > 0
	stopped := time.Since(r.at) > expiredListedFor
	unenrolled := r.enrolment != "" && !st.Access().Enrolled(id.Tenant, id.Fleet, id.Proxy, r.enrolment)
	return connected || stopped || unenrolled || !hasFleet
}

// ExpiredProxies returns one example for each fleet whose proxies this node refuses because their
// certificates have expired. It does not depend on the proxies' records, which expire too.
func (s *Server) ExpiredProxies() []diagnosis.Finding {
	st := s.reporter.state.Load()
	if st == nil {
		return nil
	}
	s.expired.mu.Lock()
	defer s.expired.mu.Unlock()
	examples := map[fleetKey]diagnosis.Finding{}
	for id, r := range s.expired.latest {
		if r.isResolved(st, id) {
			delete(s.expired.latest, id)
			continue
		}
		key := fleetKey{id.Tenant, id.Fleet}
		if other, found := examples[key]; !found || id.Proxy < other.Proxy.Name {
			proxy := diagnosis.Subject{Tenant: id.Tenant, Fleet: id.Fleet, Name: id.Proxy}
			examples[key] = diagnosis.Finding{Code: diagnosis.ProxiesRefused, Cause: r.reason, Proxy: proxy}
		}
	}
	findings := slices.SortedFunc(maps.Values(examples), func(a, b diagnosis.Finding) int {
		return cmp.Or(cmp.Compare(a.Proxy.Tenant, b.Proxy.Tenant), cmp.Compare(a.Proxy.Fleet, b.Proxy.Fleet))
	})
	return findings[:min(len(findings), maxExpiredFleets)]
}
