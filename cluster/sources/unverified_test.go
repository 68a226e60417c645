package sources

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/cluster/sources/registry"
)

func TestUnverifiedInstances(t *testing.T) {
	t.Parallel()
	initial := []registry.Answer{result("web", span(1, 3))}
	web := func(all, unverified []netip.AddrPort) registry.Answer {
		a := result("web", all)
		a.Unverified = unverified
		return a
	}
	scenario(t, "wait for their checks", initial, func(t *testing.T, f *fake) {
		f.report(web(span(1, 4), span(4, 4)))
		time.Sleep(time.Minute)
		f.settled("web", 3)
		if status := fmt.Sprint(f.status("a")); !strings.Contains(status, "no traffic") {
			t.Errorf("the status does not mention the new instance: %s", status)
		}
		f.report(result("web", span(1, 4)))
		f.settled("web", 4)
	})
	scenario(t, "wait beside instances whose checks are pending", initial, func(_ *testing.T, f *fake) {
		a := web(span(6, 6), span(6, 6))
		a.Unhealthy = span(4, 5)
		f.report(a)
		time.Sleep(time.Minute)
		f.report(web(span(4, 6), span(6, 6)))
		time.Sleep(time.Hour)
		f.settled("web", 2)
	})
	scenario(t, "stay in service under a new leader", initial, func(_ *testing.T, f *fake) {
		f.report(web(span(1, 3), span(3, 3)))
		f.failOver()
		time.Sleep(time.Hour)
		f.settled("web", 3)
	})
	scenario(t, "serve if most checks are unreadable", initial, func(_ *testing.T, f *fake) {
		f.report(web(span(1, 7), span(4, 7)))
		f.settled("web", 7)
	})
	scenario(t, "serve once the others are gone", initial, func(_ *testing.T, f *fake) {
		f.report(web(span(1, 5), span(4, 5)))
		time.Sleep(time.Minute)
		f.settled("web", 3)
		f.report(web(span(4, 5), span(4, 5)))
		f.settled("web", 2)
	})
}
