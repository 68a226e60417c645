package sources

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/org/envoy-control-plane/cluster/sources/internal/connections"
	"github.com/org/envoy-control-plane/cluster/sources/registry"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

const (
	// The first change goes at once. Later ones are gathered for minGather, under constant change for up to maxGather.
	minGather, maxGather = 200 * time.Millisecond, time.Second
	// After a failure, a registry is asked again after minRetry, then after twice as long each time, up to maxRetry.
	minRetry, maxRetry = time.Second, 30 * time.Second
	// maxEndpoints is how many endpoints of one service a source may have.
	maxEndpoints = 10_000
)

// follower follows one source.
type follower struct {
	driver *Driver
	log    *slog.Logger

	of    source
	spec  *fsmpb.SourceSpec
	basis basis
	stop  context.CancelFunc
	wake  chan struct{} // capacity 1

	mu      sync.Mutex
	answers map[string]registry.Answer // by service, the last ones
	dirty   map[string]bool            // services to judge
	failure string                     // why the registry cannot be followed
	last    time.Time                  // when it has answered last
	changed time.Time                  // when the first of dirty has come
	again   bool                       // judge again what was not believed

	// Only settle uses these.
	judge    judge
	arrivals arrivals
	touched  uint64                         // the version of the source that stored reflects
	stored   map[string][]registry.Endpoint // each service's endpoints from this source
	total    int                            // their number
	status   []*fsmpb.SourceServiceStatus

	doubts atomic.Bool // some service is empty, held or failing
}

func newFollower(d *Driver, row *fsmpb.Source, b basis, stop context.CancelFunc) *follower {
	return &follower{
		driver: d, log: d.Log.With("tenant", row.Tenant, "source", row.Name), of: source{row.Tenant, row.Name}, spec: row.Spec, basis: b, stop: stop, wake: make(chan struct{}, 1),
		answers: map[string]registry.Answer{}, dirty: map[string]bool{},
	}
}

func (f *follower) run(ctx context.Context) {
	var connected sync.WaitGroup
	defer connected.Wait()
	connected.Go(func() { f.connect(ctx) })
	gather, retry := minGather, time.Duration(0)
	for {
		var due <-chan time.Time
		if next := nextLook(f.spec, f.status, f.stored); !next.IsZero() {
			due = time.After(max(time.Until(next), minRetry)) // a read-only cluster lets it wait
		}
		select {
		case <-ctx.Done():
			return
		case <-f.wake:
		case <-due:
			f.lookAgain(true)
		}
		began := time.Now()
		pause := gather
		switch proposed, err := f.settle(ctx); {
		case err != nil:
			retry = min(max(2*retry, minRetry), maxRetry)
			pause = retry
			f.wakeUp()
		case !proposed:
			continue
		default:
			retry = 0
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause - time.Since(began)):
		}
		gather = minGather
		if len(f.wake) > 0 {
			gather = maxGather
		}
	}
}

// connect follows the registry, and begins anew after a failure.
func (f *follower) connect(ctx context.Context) {
	pause := minRetry
	for {
		began := time.Now()
		err := f.follow(ctx)
		if ctx.Err() != nil {
			return
		}
		f.fail(err)
		if time.Since(began) > maxRetry {
			pause = minRetry
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause/2 + rand.N(pause/2)):
		}
		pause = min(2*pause, maxRetry)
	}
}

func (f *follower) follow(ctx context.Context) error {
	r, err := f.driver.open(f.of.tenant, f.spec)
	if err != nil {
		return err
	}
	if err := r.Follow(connections.NewContext(ctx, &f.driver.servers), f.tell); err != nil {
		return err
	}
	return errors.New("the registry closed the connection")
}

// tell takes answers of the registry.
func (f *follower) tell(answers ...registry.Answer) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.last = time.Now()
	if f.failure != "" {
		f.failure, f.again = "", true
	}
	for _, a := range answers {
		if a.Err == nil {
			a = f.usable(a)
		}
		a.Excluded = slices.SortedFunc(slices.Values(a.Excluded), netip.AddrPort.Compare)
		a.Unhealthy = slices.SortedFunc(slices.Values(a.Unhealthy), netip.AddrPort.Compare)
		a.Unverified = slices.SortedFunc(slices.Values(a.Unverified), netip.AddrPort.Compare)
		a.Notes = slices.Compact(slices.Sorted(slices.Values(a.Notes)))
		old, known := f.answers[a.Service]
		if known && sameAnswer(old, a) || fsm.Follows(f.spec, a.Service) == nil {
			continue
		}
		f.answers[a.Service] = a
		f.mark(a.Service)
	}
	if len(f.dirty) > 0 || f.again {
		f.wakeUp()
	}
}

func (f *follower) mark(service string) {
	if len(f.dirty) == 0 {
		f.changed = time.Now()
	}
	f.dirty[service] = true
}

func sameAnswer(a, b registry.Answer) bool {
	return slices.Equal(a.Endpoints, b.Endpoints) && textOf(a.Err) == textOf(b.Err) && a.Late == b.Late &&
		slices.Equal(a.Excluded, b.Excluded) && slices.Equal(a.Unhealthy, b.Unhealthy) &&
		slices.Equal(a.Unverified, b.Unverified) && a.Unavailable == b.Unavailable && slices.Equal(a.Notes, b.Notes)
}

func textOf(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

// usable skips addresses that proxies must not be sent to unless --source-networks names them: a
// loopback address is the proxy itself, and a link-local one may be the cloud's metadata service.
func (f *follower) usable(a registry.Answer) registry.Answer {
	var refused netip.AddrPort
	var notes []string
	a.Endpoints = slices.DeleteFunc(slices.Clone(a.Endpoints), func(e registry.Endpoint) bool {
		ip := e.Address.Addr()
		bad := !ip.IsValid() || ip.IsUnspecified() || ip.IsMulticast() || (ip.IsLoopback() || ip.IsLinkLocalUnicast()) && !f.driver.Guard.Names(e.Address)
		if bad {
			refused = e.Address
			notes = append(notes, fmt.Sprintf("entry %q was skipped: the address is not allowed as an endpoint", e.Address))
		}
		return bad
	})
	switch {
	case len(a.Endpoints) == 0 && len(notes) > 0:
		a.Err = &unusableError{refused}
	case len(a.Endpoints) > maxEndpoints:
		a.Endpoints, a.Err = nil, errTooMany
	default:
		a.Endpoints, a.Notes = distinct(a.Endpoints), append(notes, a.Notes...)
	}
	return a
}

// distinct keeps one endpoint for each address, the one with the best priority.
func distinct(all []registry.Endpoint) []registry.Endpoint {
	slices.SortFunc(all, func(a, b registry.Endpoint) int {
		if a.Address != b.Address {
			return a.Address.Compare(b.Address)
		}
		return cmp.Or(cmp.Compare(a.Priority, b.Priority), cmp.Compare(a.Region, b.Region), cmp.Compare(a.Zone, b.Zone),
			cmp.Compare(a.Weight, b.Weight))
	})
	return slices.CompactFunc(all, func(a, b registry.Endpoint) bool { return a.Address == b.Address })
}

// unusableError means that a source names only endpoints that proxies must not be sent to.
type unusableError struct{ address netip.AddrPort }

func (e *unusableError) Error() string {
	return fmt.Sprintf("%s is not allowed as an endpoint: it is not routable, or it is a loopback or link-local "+
		"address whose network and port are not in --source-networks", e.address)
}

var errTooMany = fmt.Errorf("there are more than %d endpoints", maxEndpoints)

func (f *follower) fail(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.failure != err.Error() {
		f.failure, f.again = err.Error(), true
		f.log.Warn("cannot watch a source", "reason", f.failure)
	}
	f.wakeUp()
}

// lookAgain judges again what was not believed. Unless surely, it does that only if there is something.
func (f *follower) lookAgain(surely bool) {
	if !surely && !f.doubts.Load() {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.again = true
	f.wakeUp()
}

func (f *follower) heardAt() time.Time {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.last
}

func (f *follower) wakeUp() {
	select {
	case f.wake <- struct{}{}:
	default: // it will look anyway
	}
}
