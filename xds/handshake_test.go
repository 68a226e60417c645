package xds

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// Proxies arrive five times as fast as the node can answer them.
func TestHandshakesSucceedUnderOverload(t *testing.T) {
	const (
		overload       = 10 * time.Second
		connectTimeout = time.Second
		keyExchange    = 10 * time.Millisecond
	)
	synctest.Test(t, func(t *testing.T) {
		s := New(Config{}, Deps{})
		limiter := s.newHandshakeLimiter(1)
		connect := func(timeout time.Duration) bool {
			began := time.Now()
			abandoned := func() bool { return time.Since(began) >= timeout }
			slot := limiter.enterTLS(abandoned)
			if slot == nil {
				return false
			}
			defer slot.release()
			if !abandoned() {
				time.Sleep(keyExchange)
			}
			return !abandoned()
		}

		var proxies sync.WaitGroup
		var connected atomic.Int64
		proxies.Go(func() {
			time.Sleep(2 * connectTimeout)
			if !connect(5 * connectTimeout) {
				t.Error("newer connections starve a proxy with a longer timeout")
			}
		})
		const interval = keyExchange / 5
		for range overload / interval {
			proxies.Go(func() {
				if connect(connectTimeout) {
					connected.Add(1)
				}
			})
			time.Sleep(interval)
		}
		if got := s.Queued(); got > int(2*connectTimeout/interval) {
			t.Errorf("abandoned connections accumulate: %d are queued", got)
		}
		proxies.Wait()

		capacity := int64(overload / keyExchange)
		if got := connected.Load(); got < capacity*9/10 {
			t.Errorf("%d proxies connected, but the node had time for %d", got, capacity)
		}
		if got := s.Queued(); got != 0 {
			t.Errorf("%d connections still count as queued", got)
		}
	})
}
