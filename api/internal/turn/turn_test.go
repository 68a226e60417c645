package turn

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

const (
	large   = 10 << 20
	maxWait = 10 * time.Second
)

// busy runs a test in simulated time, while a request holds the only turn of the tenant "noisy".
func busy(t *testing.T, test func(t *testing.T, s *Scheduler, holder *Request)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		s := NewScheduler(1, maxWait)
		holder := s.Request("noisy")
		holder.Charge(t.Context(), large)
		test(t, s, &holder)
		holder.End()
		if len(s.queues) > 0 {
			t.Errorf("idle tenants still have queues: %v", s.queues)
		}
	})
}

func TestWaits(t *testing.T) {
	const slice = minCost * waitPerByte
	for name, c := range map[string]struct {
		tenant string
		costs  []int
		// The total wait while the spare turn is free, and while it is held too.
		free, held time.Duration
	}{
		"cheap work":           {"noisy", []int{minCost - 1}, 0, 0},
		"another tenant":       {"quiet", []int{large, large}, 0, 0},
		"proportional to cost": {"noisy", []int{3 * minCost}, 3 * slice, 6 * slice},
		"small costs add up":   {"noisy", []int{minCost / 2, minCost / 2, minCost / 2, minCost / 2, 1}, slice, 4 * slice},
		"limited in total":     {"noisy", []int{large, large}, maxWait / 2, maxWait},
	} {
		t.Run(name, func(t *testing.T) {
			busy(t, func(t *testing.T, s *Scheduler, _ *Request) {
				for _, want := range []time.Duration{c.free, c.held} {
					r, began := s.Request(c.tenant), time.Now()
					for _, cost := range c.costs {
						r.Charge(t.Context(), cost)
					}
					if got := time.Since(began); got != want {
						t.Errorf("waited for %s, want %s", got, want)
					}
					r.End()
					spare := s.Request("noisy")
					spare.Charge(t.Context(), large)
					defer spare.End()
				}
			})
		})
	}
}

func TestSpareTurnsAreLeftToActiveTenants(t *testing.T) {
	for tenant, want := range map[string]time.Duration{"noisy": maxWait / 2, "quiet": 2 * maxWait} {
		busy(t, func(t *testing.T, s *Scheduler, _ *Request) {
			r, began := s.Request("noisy"), time.Now()
			time.AfterFunc(time.Second, func() { s.Request(tenant) })
			r.Charge(t.Context(), large)
			r.End()
			if got := time.Since(began); got != want {
				t.Errorf("beside a request of the tenant %s: waited for %s, want %s", tenant, got, want)
			}
		})
	}
}

func TestTurnsPassInOrder(t *testing.T) {
	busy(t, func(t *testing.T, s *Scheduler, holder *Request) {
		began, started := time.Now(), make([]chan time.Duration, 3)
		for i := range started {
			started[i] = make(chan time.Duration, 1)
			go func() {
				r := s.Request("noisy")
				r.Charge(t.Context(), large)
				at := time.Since(began)
				time.Sleep(time.Second)
				r.End()
				started[i] <- at
			}()
			synctest.Wait()
		}
		holder.End()
		holder.End() // must not release the next request's turn
		for i := range started {
			if got, want := <-started[i], time.Duration(i)*time.Second; got != want {
				t.Errorf("request %d started after %s, want %s", i, got, want)
			}
		}
	})
}

func TestCancelledRequestStopsWaiting(t *testing.T) {
	busy(t, func(t *testing.T, s *Scheduler, _ *Request) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		r, began := s.Request("noisy"), time.Now()
		r.Charge(ctx, large)
		r.End()
		if got := time.Since(began); got != time.Second || len(s.queues["noisy"].turns) != 1 {
			t.Errorf("waited for %s, and %d turns are held", got, len(s.queues["noisy"].turns))
		}
	})
}
