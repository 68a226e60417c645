package testkit

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestPollBacksOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, c := range []struct {
			eventAfter, attemptTakes, maxDelay time.Duration
			maxAttempts                        int
		}{
			{eventAfter: 20 * time.Millisecond, maxDelay: minPause, maxAttempts: 5},
			{eventAfter: 10 * time.Second, maxDelay: maxPause, maxAttempts: 100},
			{eventAfter: time.Second, attemptTakes: 100 * time.Millisecond, maxDelay: 200 * time.Millisecond, maxAttempts: 6},
		} {
			event, attempts := time.Now().Add(c.eventAfter), 0
			Until(t, "the event", func() bool {
				attempts++
				time.Sleep(c.attemptTakes)
				return !time.Now().Before(event)
			})
			if delay := time.Since(event); delay > c.maxDelay || attempts > c.maxAttempts {
				t.Errorf("%+v: noticed %v late, after %d attempts", c, delay, attempts)
			}
		}
		if poll(func() bool { return false }) {
			t.Error("a condition that never holds was reported as true")
		}
	})
}
