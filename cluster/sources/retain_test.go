package sources

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/org/envoy-control-plane/cluster/sources/registry"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// span returns the addresses 10.0.0.from to 10.0.0.to.
func span(from, to int) (out []netip.AddrPort) {
	for i := from; i <= to; i++ {
		out = append(out, netip.MustParseAddrPort(fmt.Sprintf("10.0.0.%d:80", i)))
	}
	return out
}

func result(service string, addresses []netip.AddrPort, excluded ...netip.AddrPort) registry.Answer {
	a := registry.Answer{Service: service, Excluded: excluded}
	for _, address := range addresses {
		a.Endpoints = append(a.Endpoints, registry.Endpoint{Address: address})
	}
	return a
}

// report makes source "a" return these results from now on.
func (f *fake) report(results ...registry.Answer) {
	f.change(func() {
		for _, a := range results {
			f.results[a.Service] = a
		}
	})
}

// scenario runs a test in simulated time, with a Consul source whose services have settled.
func scenario(t *testing.T, name string, initial []registry.Answer, run func(*testing.T, *fake)) {
	t.Run(name, func(t *testing.T) {
		t.Parallel()
		synctest.Test(t, func(t *testing.T) {
			f := newFake(t)
			var names []string
			for _, a := range initial {
				names = append(names, a.Service)
			}
			f.put("a", "consul", names...)
			f.report(initial...)
			stop := f.lead()
			f.failOver = func() { stop(); stop = f.lead() }
			defer func() { stop() }()
			f.settled(names[0], len(initial[0].Endpoints))
			time.Sleep(10 * time.Second)
			run(t, f)
		})
	})
}

// unrelatedWrite waits until recent losses are forgotten, and then writes another service.
func (f *fake) unrelatedWrite() {
	time.Sleep(lossWindow + 10*time.Second)
	f.do(&fsmpb.Command{Op: &fsmpb.Command_PutEndpoints{PutEndpoints: &fsmpb.PutEndpoints{
		Tenant: "default", Service: "unrelated", Hash: []byte(time.Now().String()),
	}}})
}

func TestExclusions(t *testing.T) {
	t.Parallel()
	initial := []registry.Answer{result("api", span(1, 20)), result("web", span(21, 40))}
	scenario(t, "bypass the hold", initial, func(t *testing.T, f *fake) {
		f.report(result("api", span(1, 8), span(9, 20)...), result("web", span(21, 28), span(29, 40)...))
		f.settled("api", 8)
		f.settled("web", 8)
		f.report(result("api", span(1, 7), span(9, 20)...), result("web", span(21, 27), span(29, 40)...))
		f.settled("web", 7) // the exclusions were no losses
		if s := f.status("a"); s.State != fsmpb.SourceStatus_FOLLOWING {
			t.Errorf("the status is %v", s)
		}
	})
	scenario(t, "empty a service", initial, func(_ *testing.T, f *fake) {
		f.report(result("api", nil, span(1, 20)...), registry.Answer{Service: "web", Unavailable: true})
		f.settled("api", 0)
		f.settled("web", 0)
	})
	scenario(t, "apply during a hold", initial, func(_ *testing.T, f *fake) {
		f.report(result("api", span(1, 2)), result("web", nil))
		f.settled("api", 20)
		f.report(result("api", span(1, 1), span(2, 4)...), result("web", nil, span(21, 21)...))
		f.settled("api", 17)
		f.settled("web", 19)
	})
	scenario(t, "apply to a failing service", initial, func(_ *testing.T, f *fake) {
		f.report(registry.Answer{Service: "api", Err: errors.New("lookup failed"), Excluded: span(1, 5)})
		f.settled("api", 15)
	})
	scenario(t, "yield to another instance at the address", initial, func(_ *testing.T, f *fake) {
		f.report(result("api", span(1, 20), span(1, 20)...))
		f.settled("api", 20)
	})
}

func TestReusedAddresses(t *testing.T) {
	t.Parallel()
	initial := []registry.Answer{result("pay", span(9, 9)), result("shop", span(1, 2))}
	empty, moved := result("shop", nil), result("pay", span(1, 1))
	scenario(t, "after the loss", initial, func(_ *testing.T, f *fake) {
		f.report(empty)
		time.Sleep(time.Hour)
		f.settled("shop", 2)
		f.report(moved)
		f.settled("shop", 1)
		f.report(result("pay", span(1, 2)))
		f.settled("shop", 0)
	})
	scenario(t, "before the loss is reported", initial, func(_ *testing.T, f *fake) {
		f.report(moved)
		f.settled("shop", 2)
		f.report(empty)
		f.settled("shop", 1)
	})
	scenario(t, "during a change of leader", initial, func(_ *testing.T, f *fake) {
		f.report(empty)
		f.settled("shop", 2)
		f.breakDown("a", errors.New("down"))
		f.report(moved)
		f.failOver()
		f.breakDown("a", nil)
		time.Sleep(maxRetry)
		f.settled("shop", 1)
	})
	scenario(t, "by an instance that is not healthy yet", initial, func(_ *testing.T, f *fake) {
		f.report(empty)
		time.Sleep(time.Hour)
		starting := result("pay", span(9, 9))
		starting.Unhealthy = span(1, 1)
		f.report(starting)
		f.settled("shop", 1)
	})
	scenario(t, "not by an old registration", initial, func(_ *testing.T, f *fake) {
		stale := result("pay", span(9, 9))
		stale.Unhealthy = span(1, 1)
		f.report(stale)
		time.Sleep(time.Hour)
		stale.Endpoints = nil
		f.report(stale, empty)
		f.settled("shop", 2)
	})
	shared := []registry.Answer{result("alias", span(1, 2)), result("shop", span(1, 2))}
	scenario(t, "shared addresses stay when they fail", shared, func(_ *testing.T, f *fake) {
		for _, service := range []string{"alias", "shop"} {
			f.report(registry.Answer{Service: service, Unhealthy: span(1, 2)})
			time.Sleep(10 * time.Second)
		}
		f.settled("alias", 2)
		f.settled("shop", 2)
	})
	scenario(t, "shared addresses stay", shared, func(_ *testing.T, f *fake) {
		f.report(result("shop", span(1, 3)))
		time.Sleep(time.Second)
		f.report(result("alias", span(1, 3)))
		f.settled("alias", 3)
		f.report(empty)
		f.settled("shop", 3)
	})
}

func TestHoldLasts(t *testing.T) {
	t.Parallel()
	initial := []registry.Answer{result("api", span(1, 10)), result("web", span(11, 20))}
	collapse := func(f *fake) {
		f.report(result("api", span(1, 1)))
		time.Sleep(3 * time.Second)
		f.report(result("web", span(11, 11)))
		f.settled("web", 10)
	}
	scenario(t, "until it is released", initial, func(_ *testing.T, f *fake) {
		collapse(f)
		for _, disturb := range []func(){
			func() {},
			f.failOver,
			func() { f.report(result("api", span(1, 10))) },
			func() { f.report(registry.Answer{Service: "web", Err: errors.New("500")}) },
			func() { f.report(result("web", nil)) },
			func() { f.report(result("web", span(11, 12))) },
		} {
			disturb()
			f.unrelatedWrite()
			f.settled("web", 10)
		}
		f.release("a")
		f.settled("web", 2)
	})
	scenario(t, "until the source recovers", initial, func(t *testing.T, f *fake) {
		collapse(f)
		f.unrelatedWrite()
		f.report(result("web", span(11, 19)))
		f.settled("web", 9)
		if s := f.status("a"); s.State != fsmpb.SourceStatus_FOLLOWING {
			t.Errorf("the status is %v", s)
		}
	})
	large := []registry.Answer{result("api", span(21, 120)), result("web", span(11, 20))}
	scenario(t, "also for a small loss", large, func(_ *testing.T, f *fake) {
		f.report(result("api", span(21, 21)))
		f.settled("api", 1)
		f.report(result("web", span(11, 19)))
		f.unrelatedWrite()
		f.settled("web", 10)
	})
	scenario(t, "an old loss holds nothing else", large, func(_ *testing.T, f *fake) {
		f.report(result("api", nil))
		f.unrelatedWrite()
		f.report(result("web", span(11, 19)))
		f.settled("web", 9)
	})
}

func TestSkippedEntries(t *testing.T) {
	t.Parallel()
	scenario(t, "are named", []registry.Answer{result("web", span(1, 2))}, func(t *testing.T, f *fake) {
		a := result("web", append(span(3, 3), netip.MustParseAddrPort("127.0.0.1:9901")))
		a.Notes = []string{"z", "y", "x", "x"}
		f.report(a)
		f.settled("web", 1)
		s := f.status("a")
		if s.State != fsmpb.SourceStatus_FOLLOWING || !strings.HasPrefix(s.Detail, `web: entry "127.0.0.1:9901" was skipped`) ||
			!strings.HasSuffix(s.Services[0].Detail, "; x; y; and 1 more") {
			t.Errorf("the status is %v", s)
		}
		f.report(result("web", span(3, 3)))
		f.settled("web", 1)
		if s := f.status("a"); s.Detail != "" || s.Services != nil {
			t.Errorf("the status is %v", s)
		}
	})
	unusable := []registry.Answer{{Service: "web", Notes: []string{"no port"}}}
	scenario(t, "fail a service that never worked", unusable, func(t *testing.T, f *fake) {
		if s := f.status("a"); s.State != fsmpb.SourceStatus_FAILING || !strings.Contains(s.Detail, "no port") {
			t.Errorf("the status is %v", s)
		}
	})
}
