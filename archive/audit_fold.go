package archive

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/wait"
)

const (
	// foldPeriod is how long the unauthenticated denials of an address share one entry.
	foldPeriod = time.Minute
	// maxFoldedAddresses is the number of addresses whose unauthenticated denials a node counts
	// separately. Further addresses share one count.
	maxFoldedAddresses = 10_000
)

// denialFolder limits the entries that a client without valid credentials can cause. The first denial
// of an address is recorded immediately, and the following ones as one counted entry per period.
type denialFolder struct {
	record func(wire.AuditEntry)
	folded prometheus.Counter

	mu sync.Mutex
	// periods has the addresses that were denied recently. Those beyond the limit share the key "".
	periods map[string]*foldedDenials
}

// foldedDenials are the denials of one address in one period.
type foldedDenials struct {
	since time.Time
	count int
	// last is the latest denial, without the fields in which the denials differ. Otherwise, a tenant
	// would see the requests for other tenants, and a name would be blamed for those of others.
	last wire.AuditEntry
}

func newDenialFolder(record func(wire.AuditEntry)) *denialFolder {
	folded := prometheus.NewCounter(prometheus.CounterOpts{
		Name: "ecp_archive_refusals_folded_total",
		Help: "Unauthenticated requests that this node counted in a shared entry of the audit log.",
	})
	return &denialFolder{record: record, folded: folded, periods: map[string]*foldedDenials{}}
}

// add records or counts a denial.
func (f *denialFolder) add(e wire.AuditEntry, now time.Time) {
	isAuthenticated := e.By != "" && !strings.HasSuffix(e.By, wire.Unverified)
	if isAuthenticated || e.Address == "" {
		f.record(e)
		return
	}
	e = truncateFields(e)
	f.mu.Lock()
	defer f.mu.Unlock()
	key := e.Address
	if f.periods[key] == nil && len(f.periods) >= maxFoldedAddresses {
		key = ""
	}
	period := f.periods[key]
	if period == nil {
		f.periods[key] = &foldedDenials{since: now}
		f.record(e)
		return
	}
	period.add(e)
	f.folded.Inc()
}

// run ends the periods that are over, until ctx ends. Then it ends all.
func (f *denialFolder) run(ctx context.Context) {
	for wait.Sleep(ctx, time.Second) {
		f.endPeriods(time.Now())
	}
	f.endPeriods(time.Now().Add(foldPeriod))
}

// endPeriods records the counts of the periods that are over, and forgets the quiet addresses.
func (f *denialFolder) endPeriods(now time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for key, period := range f.periods {
		if now.Sub(period.since) < foldPeriod {
			continue
		}
		if period.count == 0 {
			delete(f.periods, key)
			continue
		}
		f.record(period.entry())
		*period = foldedDenials{since: now}
	}
}

func (d *foldedDenials) add(e wire.AuditEntry) {
	if d.count > 0 {
		e.What = sameOrEmpty(e.What, d.last.What)
		e.Tenant = sameOrEmpty(e.Tenant, d.last.Tenant)
		e.Fleet = sameOrEmpty(e.Fleet, d.last.Fleet)
		e.By = sameOrEmpty(e.By, d.last.By)
		e.Address = sameOrEmpty(e.Address, d.last.Address)
		e.Credential = sameOrEmpty(e.Credential, d.last.Credential)
	}
	d.last = e
	d.count++
}

// entry returns the entry for the period. The count is part of the detail, which nodes and clients
// of every release show.
func (d *foldedDenials) entry() wire.AuditEntry {
	e := d.last
	if d.count > 1 {
		e.Detail = fmt.Sprintf("%d denials in a minute, the last: %s", d.count, e.Detail)
	}
	return e
}

func sameOrEmpty(a, b string) string {
	if a != b {
		return ""
	}
	return a
}
