package api_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
)

func TestListMarksRestartingProxies(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p, ids := newRestartingFleet(t, 2)
		expect := func(when string, want ...string) {
			t.Helper()
			var got []string
			for _, proxy := range decoded[wire.List[wire.Proxy]](p.get("/api/v1/tenants/default/proxies"), 200).Items {
				if proxy.Restarting {
					got = append(got, proxy.ID)
				}
			}
			if !slices.Equal(got, want) {
				t.Errorf("%s: got %q, want %q", when, got, want)
			}
		}
		for range 3 {
			expect("before the third restart")
			p.crash(ids[0], 1)
		}
		expect("after the third restart", ids[0])
		time.Sleep(10 * time.Minute)
		expect("ten minutes later")
	})
}
