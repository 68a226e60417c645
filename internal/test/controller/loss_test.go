//go:build full

package controller

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/short"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// fragileFleet is a scenario whose proxies die when they are sent the route "fatal".
type fragileFleet struct {
	*scenario

	started int
	// deaths counts the dead proxies. Once it reaches maxDeaths, the route is harmless.
	deaths    atomic.Int64
	maxDeaths int64
}

func newFragileFleet(t *testing.T, proxies int, maxDeaths int64) *fragileFleet {
	t.Parallel()
	s := &fragileFleet{scenario: newScenario(t, sharedNodes), maxDeaths: maxDeaths}
	s.route("deleted", to("a"))
	s.start()
	s.growTo(proxies)
	s.wantSynced(proxies) // a rollout is planned only for the proxies that have connected
	s.wantResponse("deleted", "a")
	s.waitUntilStable()
	strategy := &wire.Strategy{Timeout: "1s", Steps: []wire.StrategyStep{{Proxies: 1}, {Percent: 100}}}
	s.ok(s.api.PatchFleet(t.Context(), s.fleet, wire.FleetPatch{Settings: &wire.FleetSettingsPatch{Strategy: strategy}}))
	return s
}

// growTo replaces the dead proxies, as a Deployment would.
func (s *fragileFleet) growTo(proxies int) {
	for ; s.started-int(s.deaths.Load()) < proxies; s.started++ {
		relay := must(net.Listen("tcp", launch.Loopback(0)))
		s.Cleanup(func() { relay.Close() })
		envoy := s.startProxy(fmt.Sprint("proxy-", s.started), relay.Addr().String())
		go func() {
			for conn, err := relay.Accept(); err == nil; conn, err = relay.Accept() {
				go s.forward(conn, envoy)
			}
		}()
	}
}

// forward passes a proxy's xDS connection on to a node, until the fatal route arrives.
func (s *fragileFleet) forward(proxy net.Conn, envoy *launch.Envoy) {
	defer proxy.Close()
	node, err := net.Dial("tcp", s.nodes.XDS()[0])
	if err != nil {
		return
	}
	go func() {
		defer node.Close()
		_, _ = io.Copy(node, proxy)
	}()
	for buffer := make([]byte, 1<<20); err == nil; {
		n, readErr := node.Read(buffer)
		if bytes.Contains(buffer[:n], []byte("fatal.test")) && s.deaths.Load() < s.maxDeaths {
			s.deaths.Add(1)
			envoy.Kill()
			return
		}
		if _, err = proxy.Write(buffer[:n]); readErr != nil {
			return
		}
	}
}

// skipDelays brings the release of every hold forward, so that only a second is left.
func (s *scenario) skipDelays() {
	labels, soon := s.state().Labels, time.Now().Add(time.Second).UTC().Format(time.RFC3339)
	for key, value := range labels {
		labels[key] = regexp.MustCompile(`"after":"[^"]+"`).ReplaceAllString(value, `"after":"`+soon+`"`)
	}
	s.ok(s.api.PatchFleet(s.Context(), s.fleet, wire.FleetPatch{Labels: labels}))
}

func (s *scenario) wantSynced(proxies int) {
	s.Helper()
	testkit.Until(s, "synced proxies", func() bool {
		status, err := s.api.FleetStatus(s.Context(), s.fleet, client.StatusQuery{})
		return err == nil && status.Proxies.Synced == proxies && s.state().Connected == proxies
	})
}

func (s *scenario) wantNoRollback() {
	s.Helper()
	s.wantHeld("")
	for _, r := range s.rollouts(0) {
		if r.State == wire.RolloutDegraded {
			s.Errorf("revision %d was rolled back: %s", r.To, r.Reason)
		}
	}
}

func TestFatalRouteNeverReachesLastProxy(t *testing.T) {
	s := newFragileFleet(t, 3, 100)
	// wantDeaths checks that a new controller serves new routes, but leaves the held ones alone.
	wantDeaths := func(want int64) {
		t.Helper()
		s.skipDelays()
		time.Sleep(time.Second)
		s.restart()
		s.addRoute(fmt.Sprint("new-", want))
		if got := s.deaths.Load(); got != want {
			t.Fatalf("%d proxies have died, want %d", got, want)
		}
	}
	s.stop()
	s.delete("HTTPRoute/deleted")
	s.route("fatal", to("b"))
	s.route("bystander", to("b"))
	s.start()
	testkit.Until(t, "a hold", func() bool { return s.held() != "" || s.deaths.Load() > 2 })
	if s.deaths.Load() > 2 {
		t.Fatal("the search has killed the last proxy")
	}
	s.wantCondition("HTTPRoute/bystander", rolloutFailed, "disconnected", "may not be the cause", "is at least 3")
	s.wantResponse("deleted", "404")
	wantDeaths(2)

	// The search continues once the fleet has its size again.
	s.growTo(3)
	s.wantCondition("HTTPRoute/fatal", rolloutFailed, "tried once more")
	s.wantResponse("bystander", "b")
	wantDeaths(4)

	// The leader changes during the only retry.
	s.growTo(3)
	testkit.Until(t, "the retry", func() bool { return s.deaths.Load() > 4 })
	s.restart()
	s.wantHeld("HTTPRoute/$NS/fatal")
	s.growTo(3)
	wantDeaths(6)
	if got := s.conditions("HTTPRoute/fatal"); strings.Contains(got, "tried") {
		t.Errorf("the status promises another attempt: %s", got)
	}
}

func TestChangeIsRetriedAfterCoincidence(t *testing.T) {
	s := newFragileFleet(t, 3, 2)
	s.route("fatal", to("b"))
	s.wantHeld("HTTPRoute/$NS/fatal")
	s.growTo(3)
	s.addRoute("other")
	s.wantResponse("fatal", "404")
	s.setStrategy("1ms")
	s.skipDelays()
	s.wantResponse("fatal", "b")
	s.wantCondition("HTTPRoute/fatal", "Accepted=True")
}

func TestCanaryDisappearsAtTwoEditsPerSecond(t *testing.T) {
	s := newFragileFleet(t, 3, 1)
	s.route("fatal", to("b"))
	testkit.Until(t, "the canary is gone", func() bool { return s.deaths.Load() > 0 })
	s.delete("HTTPRoute/deleted")
	edits := []string{"fatal"}
	testkit.Until(t, "the fleet moves on during the edits", func() bool {
		edits = append(edits, fmt.Sprint("edit-", len(edits)))
		s.route(edits[len(edits)-1], to("b"))
		time.Sleep(500 * time.Millisecond)
		return strings.Contains(s.conditions("HTTPRoute/edit-1"), "Accepted=True") && s.rollouts(0)[0].From > s.state().Stable
	})
	for _, name := range edits {
		s.wantCondition("HTTPRoute/"+name, "Accepted=True")
		s.wantResponse(name, "b")
	}
	s.wantResponse("deleted", "404")
	s.wantNoRollback()
}

func TestRemovalWhileRolloutWaitsForSpareProxy(t *testing.T) {
	s := newFragileFleet(t, 2, 1)
	s.route("fatal", to("b"))
	s.wantCondition("Gateway/edge", "Programmed=False Pending", "no other proxy of its build to spare")
	s.delete("HTTPRoute/deleted")
	s.await("the routes", "fatal steady", func() string { return s.documents("HTTPRoute") })
	if short.Soaking() { // the rollback takes two minutes
		s.wantResponse("deleted", "404")
		s.wantHeld("HTTPRoute/$NS/fatal")
		s.wantResponse("fatal", "404")
		s.skipDelays()
	}
	s.growTo(2)
	s.wantCondition("Gateway/edge", "Programmed=True")
	s.wantResponse("fatal", "b")
	s.wantResponse("deleted", "404")
	s.wantHeld("")
}

func TestOneRestartingProxyCausesNoHold(t *testing.T) {
	s := running(t)
	s.startProxy("restarting")
	s.wantSynced(2)
	s.waitUntilStable()
	s.setStrategy("1h")
	s.addRoute("good")
	for range 2 {
		s.envoy.Kill()
		s.wantSynced(1)
		s.startProxy("restarting")
		s.wantSynced(2)
	}
	s.addRoute("later")
	s.wantResponse("good", "a")
	s.wantNoRollback()
}
