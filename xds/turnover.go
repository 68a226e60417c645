package xds

import (
	"sync"
	"time"
)

const (
	// reportDelay is how long a report about a stream normally takes at most to reach every node's state.
	reportDelay = 2 * time.Second
	// maxTurnover limits the remembered beginnings and ends. Beyond it, summaries are only less likely
	// to match the state.
	maxTurnover = 10_000
)

// turnover remembers the proxies whose streams have just begun or ended, so that the state may not show
// that yet. A summary of a fleet must name them (internal/syncsummary). The zero value is empty.
type turnover struct {
	mu sync.Mutex
	// begun and ended are each ordered by their expiry.
	begun, ended []streamChange
}

type streamChange struct {
	id     Identity
	expiry time.Time
}

// noteBeginning remembers a new stream.
func (t *turnover) noteBeginning(id Identity, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.begun = appendChange(t.begun, streamChange{id, now.Add(reportDelay)}, now)
}

// noteEnd remembers a stream's end, whose report can be deferred for a grace period.
func (t *turnover) noteEnd(id Identity, now time.Time, grace time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.ended = appendChange(t.ended, streamChange{id, now.Add(max(grace, 0) + reportDelay)}, now)
}

// byFleet returns the IDs of a tenant's proxies that have just connected or disconnected.
func (t *turnover) byFleet(tenant string, now time.Time) map[string][]string {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.begun = unexpired(t.begun, now)
	t.ended = unexpired(t.ended, now)
	proxies := map[string][]string{}
	for _, changes := range [][]streamChange{t.begun, t.ended} {
		for _, c := range changes {
			if c.id.Tenant == tenant {
				proxies[c.id.Fleet] = append(proxies[c.id.Fleet], c.id.Proxy)
			}
		}
	}
	return proxies
}

func appendChange(changes []streamChange, c streamChange, now time.Time) []streamChange {
	changes = unexpired(changes, now)
	if len(changes) == maxTurnover {
		changes = changes[1:]
	}
	return append(changes, c)
}

func unexpired(changes []streamChange, now time.Time) []streamChange {
	for i, c := range changes {
		if now.Before(c.expiry) {
			return changes[i:]
		}
	}
	return nil
}
