package blocking

import (
	"context"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
)

// Health is the state of an instance's checks. A higher value is worse.
type Health int

// Instances are published if they are Unchecked or Passing.
const (
	Unchecked Health = iota // the instance has no checks
	Passing
	Pending // a check has not run yet
	Failing
)

const (
	// Checks are read every checkEvery, pending ones every pendingEvery. An instance that had no checks
	// twice in a row is read every maxWait.
	checkEvery, pendingEvery = 5 * time.Second, time.Second
	// maxCheck is the timeout for reading checks. It is short, because the machine that has them may
	// be down, and the service's other changes wait meanwhile.
	maxCheck = 2 * time.Second
)

// check is the last known health of an instance.
type check struct {
	health Health
	known  bool      // some read has succeeded
	err    error     // why the last read failed
	due    time.Time // when to read again; zero if it was never read
}

// markUnhealthy marks the instances whose checks do not pass, and returns when to call it again. If
// the checks of an instance cannot be read, their last result stands; without one, it is unverified.
func (r *Registry) markUnhealthy(ctx context.Context, w *watch, all []Instance) (notes []string, wait time.Duration) {
	last, checks, seen := w.checks, map[string]check{}, map[string]bool{}
	var mu sync.Mutex
	var group errgroup.Group
	group.SetLimit(maxStarts)
	for _, x := range all {
		if x.Excluded || x.ID == "" || seen[x.ID] {
			continue
		}
		seen[x.ID] = true
		group.Go(func() error {
			c := r.refresh(ctx, w, x, last[x.ID])
			mu.Lock()
			defer mu.Unlock()
			checks[x.ID] = c
			return nil
		})
	}
	_ = group.Wait() // each check has its own error
	w.checks, wait = checks, maxWait
	for _, c := range checks {
		wait = min(wait, max(time.Until(c.due), pendingEvery))
		if c.err != nil {
			notes = append(notes, fmt.Sprintf("health checks cannot be read, so failing instances may get traffic (%v)", c.err))
		}
	}
	for i, x := range all {
		c := checks[x.ID]
		all[i].Unhealthy = c.health > Passing
		all[i].Unverified = c.err != nil && !c.known
	}
	return notes, wait
}

// refresh reads the checks of an instance if that is due.
func (r *Registry) refresh(ctx context.Context, w *watch, x Instance, last check) check {
	if time.Now().Before(last.due) {
		return last
	}
	release, err := r.admit(ctx)
	if err != nil { // the source has ended
		return last
	}
	defer release()
	ctx, cancel := context.WithTimeout(ctx, maxCheck)
	defer cancel()
	service, query := r.scope(w.SourceService)
	health, err := r.kind.Health(func(path string) ([]byte, error) {
		raw, _, err := r.request(ctx, path, query)
		return raw, err
	}, service, x)
	every := checkEvery
	switch {
	case err != nil:
		health = last.health
	case health == Pending:
		every = pendingEvery
	case health == Unchecked && last.health == Unchecked && last.err == nil && !last.due.IsZero():
		every = maxWait
	}
	return check{health: health, known: last.known || err == nil, err: err, due: time.Now().Add(every)}
}
